// Package s3test is an S3 bucket in memory. Tests use it as an HTTP transport, so no request leaves
// the process. It has no authentication, and one version of each object. lock.go adds object lock.
package s3test

import (
	"cmp"
	"crypto/md5"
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

	Locks      map[string]Lock // nil: the bucket has no object lock
	Governance time.Duration   // the default retention; 0: none
	MayBypass  bool            // the client has s3:BypassGovernanceRetention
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
		return Reply(http.StatusOK, b.listing("ListBucketResult", "Contents", query.Get("prefix"))), nil
	case query.Has("versions"):
		return Reply(http.StatusOK, b.listing("ListVersionsResult", "Version", query.Get("prefix"))), nil
	case query.Has("location"):
		return Reply(http.StatusOK, "<LocationConstraint/>"), nil
	case query.Has("object-lock") && b.Locks != nil:
		return Reply(http.StatusOK, lockEnabled), nil
	case query.Has("retention") && b.Locks != nil:
		return b.retention(req, name, data), nil
	case query.Has("lifecycle") && b.Lifecycle != "":
		return Reply(http.StatusOK, b.Lifecycle), nil
	case len(query) > 0:
		return Failure(http.StatusNotImplemented, "NotImplemented"), nil
	case req.Method == http.MethodPut && b.QuotaBytes > 0 && b.UsedBytes()+len(data) > b.QuotaBytes:
		return Failure(http.StatusForbidden, "QuotaExceeded"), nil
	case req.Method == http.MethodPut:
		b.Objects[name] = data
		b.lockUpload(req, name)
		resp := Reply(http.StatusOK, "")
		resp.Header.Set("ETag", fmt.Sprintf(`"%x"`, md5.Sum(data)))
		return resp, nil
	case req.Method == http.MethodDelete && b.Locks[name].active():
		return Failure(http.StatusForbidden, "AccessDenied"), nil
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

func (b *Bucket) listing(root, element, prefix string) string {
	var out strings.Builder
	for name, data := range b.Objects {
		class := "STANDARD"
		if b.Archived[name] {
			class = "GLACIER"
		}
		if strings.HasPrefix(name, prefix) {
			fmt.Fprintf(&out, "<%s><Key>%s</Key><Size>%d</Size><StorageClass>%s</StorageClass></%[1]s>",
				element, name, len(data), class)
		}
	}
	return fmt.Sprintf("<%s>%s</%[1]s>", root, &out)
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
