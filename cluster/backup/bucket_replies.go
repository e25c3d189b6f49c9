package backup

import (
	"bytes"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
)

// While an S3 server is down, a proxy or load balancer may answer in its place, with any status.
// The S3 library takes such a 404 for a missing object, and a web page for an empty listing. So a
// reply counts only if it has the form that S3 prescribes (B30). The success of a write, a lock or
// a deletion has no body to show that, so those requests are confirmed by their effects. Clade
// sends no HEAD requests, whose errors have no body either.

// errForeign means that a reply says nothing about the bucket. Like a lost connection, it may pass.
var errForeign = errors.New("the reply is not from an S3 server")

// foreignError does not quote the reply, because error pages may repeat the request's credentials.
type foreignError struct{ sign string }

func (e *foreignError) Error() string {
	return fmt.Sprintf("%v (%s); check --endpoint, the server, and any proxy or load balancer", errForeign, e.sign)
}

func (e *foreignError) Unwrap() error { return errForeign }

// documentRoots says how the root element of the reply to a GET request begins, by query parameter.
// It allows for servers that name it differently, or that list the bucket instead.
var documentRoots = map[string][]string{
	"list-type":   {"List"},
	"versions":    {"List"},
	"location":    {"Location", "GetBucketLocation", "CreateBucket", "List"},
	"object-lock": {"ObjectLockConfiguration"},
	"retention":   {"Retention"},
	"lifecycle":   {"LifecycleConfiguration"},
}

// checkReply returns errForeign unless S3 could have sent the reply.
func checkReply(req *http.Request, resp *http.Response) error {
	valid, err := validReply(req, resp)
	if err == nil && !valid {
		return &foreignError{fmt.Sprint("status ", resp.StatusCode, " ", http.StatusText(resp.StatusCode))}
	}
	return err
}

func validReply(req *http.Request, resp *http.Response) (bool, error) {
	query := req.URL.Query()
	switch status := resp.StatusCode; {
	case status >= http.StatusMultipleChoices:
		root, code, err := peekDocument(resp)
		if root == "Error" {
			return code != "", err
		}
		// If a proxy blocks this request, the library guesses a region, which the server corrects.
		return status == http.StatusForbidden && query.Has("location"), err
	case req.Method == http.MethodDelete:
		return status == http.StatusNoContent, nil
	case req.Method == http.MethodPut:
		return status == http.StatusOK || (status == http.StatusNoContent && query.Has("retention")), nil
	case status != http.StatusOK:
		return false, nil
	}
	for parameter, roots := range documentRoots {
		if query.Has(parameter) {
			root, _, err := peekDocument(resp)
			return slices.ContainsFunc(roots, func(start string) bool { return strings.HasPrefix(root, start) }), err
		}
	}
	// The library rejects an object with an invalid Expires, as in a page's "Expires: -1".
	resp.Header.Del("Expires")
	isObject := !strings.HasSuffix(req.URL.Path, "/")
	return !isObject || resp.Header.Get("Last-Modified") != "", nil // bucket.fetch examines the contents
}

// peekDocument returns the root element of a reply and its error code, if they exist.
func peekDocument(resp *http.Response) (root, code string, _ error) {
	start, err := peek(&resp.Body, 4096)
	var document struct {
		XMLName xml.Name
		Code    string
	}
	_ = xml.Unmarshal(start, &document) // the end of a long document is missing
	return document.XMLName.Local, document.Code, err
}

// peek returns up to limit bytes of a body, and replaces the body with one that still has them.
func peek(body *io.ReadCloser, limit int64) ([]byte, error) {
	start, err := io.ReadAll(io.LimitReader(*body, limit))
	*body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(bytes.NewReader(start), *body), *body}
	return start, err
}
