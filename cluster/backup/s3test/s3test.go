// Package s3test is an S3 bucket in memory. Tests use it as an HTTP transport, so no request leaves
// the process. It has neither versions nor authentication. Everything is in s3test.go.
package s3test

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
)

// Bucket is the bucket named "bucket". Hold its lock to change it while requests may arrive.
type Bucket struct {
	sync.Mutex
	Objects    map[string][]byte
	Archived   map[string]bool
	QuotaBytes int    // 0: none
	Deny       string // a method that is forbidden
	Lifecycle  string // XML
}

// New returns an empty bucket.
func New() *Bucket { return &Bucket{Objects: map[string][]byte{}, Archived: map[string]bool{}} }

// Names returns the sorted names that contain a text.
func (b *Bucket) Names(text string) []string {
	other := func(name string) bool { return !strings.Contains(name, text) }
	return slices.DeleteFunc(slices.Sorted(maps.Keys(b.Objects)), other)
}

// UsedBytes returns the size of all objects.
func (b *Bucket) UsedBytes() (sum int) {
	for _, data := range b.Objects {
		sum += len(data)
	}
	return sum
}

// Reply returns a response.
func Reply(status int, body string) *http.Response {
	header := http.Header{"Content-Length": {fmt.Sprint(len(body))},
		"Last-Modified": {time.Now().UTC().Format(http.TimeFormat)}}
	return &http.Response{StatusCode: status, Header: header, Body: io.NopCloser(strings.NewReader(body))}
}

// Failure returns the response for an S3 error code.
func Failure(status int, code string) *http.Response {
	return Reply(status, "<Error><Code>"+code+"</Code></Error>")
}

// RoundTrip implements http.RoundTripper.
func (b *Bucket) RoundTrip(req *http.Request) (*http.Response, error) {
	data, err := io.ReadAll(cmp.Or[io.Reader](req.Body, http.NoBody))
	if err != nil {
		return nil, err
	}
	b.Lock()
	defer b.Unlock()
	name := strings.TrimPrefix(strings.TrimPrefix(req.URL.Path, "/bucket"), "/")
	switch query := req.URL.Query(); {
	case req.Method == b.Deny:
		return Failure(http.StatusForbidden, "AccessDenied"), nil
	case query.Has("list-type"):
		return Reply(http.StatusOK, b.listing(query.Get("prefix"))), nil
	case query.Has("lifecycle") && b.Lifecycle != "":
		return Reply(http.StatusOK, b.Lifecycle), nil
	case len(query) > 0:
		return Failure(http.StatusNotImplemented, "NotImplemented"), nil
	case req.Method == http.MethodPut && b.QuotaBytes > 0 && b.UsedBytes()+len(data) > b.QuotaBytes:
		return Failure(http.StatusForbidden, "QuotaExceeded"), nil
	case req.Method == http.MethodPut:
		b.Objects[name] = data
		return Reply(http.StatusOK, ""), nil
	case req.Method == http.MethodDelete:
		delete(b.Objects, name)
		return Reply(http.StatusNoContent, ""), nil
	case b.Objects[name] == nil:
		return Failure(http.StatusNotFound, "NoSuchKey"), nil
	case b.Archived[name]:
		return Failure(http.StatusForbidden, "InvalidObjectState"), nil
	}
	return Reply(http.StatusOK, string(b.Objects[name])), nil
}

func (b *Bucket) listing(prefix string) string {
	var out strings.Builder
	for name, data := range b.Objects {
		class := "STANDARD"
		if b.Archived[name] {
			class = "GLACIER"
		}
		if strings.HasPrefix(name, prefix) {
			fmt.Fprintf(&out, "<Contents><Key>%s</Key><Size>%d</Size><StorageClass>%s</StorageClass></Contents>",
				name, len(data), class)
		}
	}
	return "<ListBucketResult>" + out.String() + "</ListBucketResult>"
}

// Transport returns a transport that calls a function. Unlike the function, it can be compared.
func Transport(send func(*http.Request) (*http.Response, error)) http.RoundTripper {
	return &transport{send}
}

type transport struct {
	send func(*http.Request) (*http.Response, error)
}

// RoundTrip implements http.RoundTripper.
func (t *transport) RoundTrip(req *http.Request) (*http.Response, error) { return t.send(req) }
