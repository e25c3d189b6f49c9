package backup

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// interrupt fails all requests for a while, from the request with a given number on.
func (f *fixture) interrupt(request int32, length time.Duration, failure error) (happened func() bool) {
	var count atomic.Int32
	var began atomic.Pointer[time.Time]
	f.memory.hook = func(kind, _ string) error {
		if count.Add(1) == request {
			began.Store(new(time.Now()))
		}
		if at := began.Load(); at == nil || time.Since(*at) > length {
			return nil
		}
		if errors.Is(failure, fs.ErrNotExist) && kind != "get" { // as at an empty mount point
			return noRepository("/memory")
		}
		return failure
	}
	return func() bool { return began.Load() != nil }
}

func TestLongJobsWaitOutAnOutageAtAnyRequest(t *testing.T) {
	jobs := map[string]func(*fixture, Backup, func(Progress)){
		"backup": func(f *fixture, _ Backup, progress func(Progress)) {
			f.row.Progress = progress
			f.write(9, 1)
			if result := f.backUp(); result.Full {
				f.t.Error("the outage has cost a full backup")
			}
		},
		"verify": func(f *fixture, _ Backup, progress func(Progress)) {
			s, err := f.Verify(f.t.Context(), testSeries, VerifyOptions{Progress: progress})
			if err != nil || s.Damaged != nil {
				f.t.Error(s.Damaged, err)
			}
		},
		"salvage": func(f *fixture, b Backup, progress func(Progress)) {
			image := make([]byte, len(f.image))
			gaps, err := f.Restore(f.t.Context(), b, "db",
				Target{Write: into(image), Salvage: true, Progress: progress})
			if err != nil || gaps != nil || !bytes.Equal(image, f.image) {
				f.t.Error(gaps, err)
			}
		},
	}
	for name, job := range jobs {
		for _, failure := range []error{&busyError{}, errServer, syscall.ESTALE, fs.ErrNotExist} {
			for request, happened := int32(1), true; happened && !t.Failed(); request++ {
				synctest.Test(t, func(t *testing.T) {
					f := twoBackups(t)
					b := f.series().Newest()
					interrupted := f.interrupt(request, 10*time.Minute, failure)
					defer func() {
						if t.Failed() {
							t.Logf("%s, with %v at request %d", name, failure, request)
						}
					}()
					said, last := 0, ""
					job(f, b, func(p Progress) {
						if last = p.Waiting; last != "" {
							said++
						}
					})
					if happened = interrupted(); happened && (said < 60 || last != "") {
						t.Errorf("it has said %d times that it waits, and finally %q", said, last)
					}
				})
			}
		}
	}
}

func TestAnEndlessOutageIsNoDamage(t *testing.T) {
	for _, failure := range []error{&busyError{}, errServer, errConnection, syscall.EIO, fs.ErrNotExist} {
		synctest.Test(t, func(t *testing.T) {
			f := twoBackups(t)
			b := f.series().Newest()
			f.interrupt(4, day, failure)
			began := time.Now()
			_, gaps, err := extract(t.Context(), f.Repository, b, b.Volumes[0], true)
			if err == nil || errors.Is(err, ErrDamaged) || gaps != nil || time.Since(began) != OutageMax {
				t.Errorf("%v: gaps %v and %v, after %v", failure, gaps, err, time.Since(began))
			}
		})
	}
}

type replyFunc func(*http.Request) (status int, body string)

func (f replyFunc) RoundTrip(req *http.Request) (*http.Response, error) {
	status, body := f(req)
	return &http.Response{StatusCode: status, Header: http.Header{"Retry-After": {"7"}}, Request: req,
		Body: io.NopCloser(strings.NewReader(body))}, nil
}

func (f replyFunc) config(t *testing.T) Config {
	key, err := generateKey()
	must(t, err)
	return Config{URL: "s3://bucket", Key: key, Endpoint: "http://127.0.0.1", Region: "here", AccessKey: "a",
		SecretKey: "s", Transport: f}
}

func TestRepliesAreClassified(t *testing.T) {
	for _, c := range []struct {
		status     int
		code, want string
		temporary  bool
	}{
		{503, "ServiceUnavailable", "busy or unavailable", true},
		{429, "TooManyRequests", "busy or unavailable", true},
		{400, "RequestTimeout", "busy or unavailable", true},
		{500, "InternalError", "server failed", true},
		{400, "AuthorizationHeaderMalformed", "--region", false},
		{403, "SignatureDoesNotMatch", "rejected the credentials", false},
		{403, "AllAccessDisabled", "denied the request (AllAccessDisabled)", false},
		{403, "RequestTimeTooSkewed", "clock", false},
		{404, "NoSuchBucket", "does not exist", false},
	} {
		synctest.Test(t, func(t *testing.T) {
			config := replyFunc(func(*http.Request) (int, string) {
				return c.status, "<Error><Code>" + c.code + "</Code></Error>"
			}).config(t)
			for _, config.Lock = range []time.Duration{0, day} {
				began := time.Now()
				_, err := Open(t.Context(), config)
				text := fmt.Sprint(err)
				right := strings.Contains(text, c.want) && !strings.Contains(text, "delete")
				if took := time.Since(began); !right || Temporary(err) != c.temporary || took > 30*time.Second {
					t.Errorf("%s: %v, after %v", c.code, err, took)
				}
			}
		})
	}
}

func TestAThrottledListingKeepsItsPlaceAndObeysRetryAfter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		requests := 0
		b, err := newBucket(replyFunc(func(req *http.Request) (int, string) {
			if requests++; requests%2 == 0 {
				return http.StatusServiceUnavailable, ""
			}
			page := req.URL.Query().Get("continuation-token") + "x"
			return http.StatusOK, fmt.Sprintf("<ListBucketResult><IsTruncated>%t</IsTruncated><Contents><Key>%s</Key>"+
				"</Contents><NextContinuationToken>%[2]s</NextContinuationToken></ListBucketResult>",
				len(page) < 4, page)
		}).config(t))
		must(t, err)
		began, found := time.Now(), 0
		must(t, b.list(t.Context(), "", func(string, int64) { found++ }))
		if took := time.Since(began); found != 4 || took != 3*7*time.Second {
			t.Errorf("%d objects after %v", found, took)
		}
	})
}
