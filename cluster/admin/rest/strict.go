package rest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"clade/cluster/api"
)

// BodyMax limits the size of a request body, in bytes.
const BodyMax = 1 << 20

// problemsShown limits how many problems of a request one response lists.
const problemsShown = 5

// unsupportedHeaders would change the meaning of a request, but no route implements them.
var unsupportedHeaders = []string{"If-Match", "If-None-Match", "If-Modified-Since", "If-Unmodified-Since", "If-Range",
	"Range", "Content-Range", "Content-Encoding", "Idempotency-Key", "X-HTTP-Method-Override"}

// Params lists the query parameters of a route, and says whether each may be repeated.
type Params map[string]bool

// Strict keeps a route from silently ignoring a part of a request. A read proceeds, with a Warning
// header for each such part. A change is rejected: a misspelled dry_run must not delete anything.
func Strict(params Params, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		query, err := url.ParseQuery(req.URL.RawQuery)
		if err != nil {
			reject(w, invalid("%.200s", err))
			return
		}
		ignored := ignoredParts(req, query, params)
		if ignored = ignored[:min(len(ignored), problemsShown)]; len(ignored) > 0 && !isRead(req) {
			reject(w, invalid("%s", strings.Join(ignored, "; ")))
			return
		}
		for _, text := range ignored {
			w.Header().Add("Warning", "299 - "+strconv.QuoteToASCII("ignored: "+text))
		}
		next.ServeHTTP(w, req)
	})
}

func isRead(req *http.Request) bool {
	return req.Method == http.MethodGet || req.Method == http.MethodHead
}

func ignoredParts(req *http.Request, query url.Values, params Params) (ignored []string) {
	for _, name := range slices.Sorted(maps.Keys(query)) {
		switch repeatable, known := params[name]; {
		case !known:
			ignored = append(ignored, fmt.Sprintf("query.%.100s: unknown query parameter", name))
		case !repeatable && len(query[name]) > 1:
			ignored = append(ignored, fmt.Sprintf("query.%s: more than one value", name))
		}
	}
	for _, name := range unsupportedHeaders {
		if value := req.Header.Get(name); value != "" && value != "identity" {
			ignored = append(ignored, "header."+name+": unsupported header")
		}
	}
	if isRead(req) && req.ContentLength != 0 {
		ignored = append(ignored, "body: a GET has no body")
	}
	return ignored
}

// checkInput rejects what huma would accept and misread. It takes an empty parameter for a missing
// one, so that "?name=" would select every volume.
func checkInput(w http.ResponseWriter, req *http.Request, params Params, takesBody bool) *api.Error {
	for name, values := range req.URL.Query() {
		if _, known := params[name]; known && slices.Contains(values, "") {
			return invalid("the query parameter %q needs a value", name)
		}
	}
	// The service takes 0 for none, so a caller's unset variable would turn its guard off.
	isZero := func(guard string) bool {
		_, known := params[guard]
		value, err := strconv.ParseUint(req.URL.Query().Get(guard), 10, 64)
		return known && err == nil && value == 0
	}
	switch {
	case isZero("id"):
		return invalid("no volume or node has the id 0; give the id that GET returns")
	case isZero("seen"):
		return invalid("seen is never 0; give the value of applied from GET /v1/sync")
	}
	if isRead(req) {
		return nil
	}
	body, err := BufferBody(w, req)
	if _, tooLarge := errors.AsType[*http.MaxBytesError](err); tooLarge {
		return &api.Error{Status: http.StatusRequestEntityTooLarge, Code: api.CodeTooLarge, Refused: true,
			Message: fmt.Sprintf("request: its body is longer than %d bytes", BodyMax)}
	} else if err != nil {
		return invalid("its body did not arrive")
	}
	if body = bytes.TrimSpace(body); !takesBody && len(body) > 0 && string(body) != "{}" {
		return invalid("this route takes no body; its options are query parameters")
	}
	if err := CheckJSON(body); err != nil {
		return invalid("%v", err)
	}
	return nil
}

// BufferBody reads a request's body, and leaves a copy in the request.
func BufferBody(w http.ResponseWriter, req *http.Request) ([]byte, error) {
	if req.ContentLength == 0 {
		return nil, nil
	}
	body, err := io.ReadAll(http.MaxBytesReader(w, req.Body, BodyMax))
	if err != nil {
		w.Header().Set("Connection", "close")
		return nil, fmt.Errorf("request: its body did not arrive: %w", err)
	}
	req.Body = io.NopCloser(bytes.NewReader(body))
	_ = http.NewResponseController(w).SetReadDeadline(time.Time{}) // the response may take minutes
	return body, nil
}

// CheckJSON rejects what encoding/json would silently change: it replaces invalid UTF-8, and keeps
// the last of two keys that are equal, ignoring case. Syntax errors are left to the decoder.
func CheckJSON(body []byte) error {
	if !utf8.Valid(body) {
		return errors.New("the body is not UTF-8")
	}
	if !json.Valid(body) { // which also limits the depth of the recursion below
		return nil
	}
	return checkKeys(json.NewDecoder(bytes.NewReader(body)), "")
}

// checkKeys consumes the value of a key. Only the keys of labels are case-sensitive.
func checkKeys(d *json.Decoder, of string) error {
	open, _ := d.Token() // the syntax is valid
	if _, nested := open.(json.Delim); !nested {
		return nil
	}
	for seen := map[string]bool{}; d.More(); {
		var key string
		if open == json.Delim('{') {
			token, _ := d.Token()
			key, _ = token.(string)
			if of != "labels" {
				key = strings.ToLower(key)
			}
			if seen[key] {
				return fmt.Errorf("the body has the key %.100q twice", key)
			}
			seen[key] = true
		}
		if err := checkKeys(d, key); err != nil {
			return err
		}
	}
	_, err := d.Token()
	return err
}

func invalid(format string, args ...any) *api.Error {
	return &api.Error{Status: http.StatusBadRequest, Code: api.CodeInvalid, Refused: true,
		Message: fmt.Sprintf("request: "+format, args...)}
}

func reject(w http.ResponseWriter, e *api.Error) {
	w.Header().Set("Content-Type", mediaJSON)
	w.WriteHeader(e.Status)
	_ = json.NewEncoder(w).Encode(e) // the client is gone if this fails
}
