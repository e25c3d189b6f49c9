package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"clade/cluster/backup/s3test"
)

// proxied is a repository in a bucket with object lock, behind a proxy.
type proxied struct {
	*fixture
	bucket *s3test.Bucket
	config Config

	mu     sync.Mutex
	answer func(*http.Request) *http.Response // if it returns nil, the bucket answers
}

func newProxied(t *testing.T, lock, governance time.Duration) *proxied {
	p := &proxied{bucket: s3test.New(), answer: func(*http.Request) *http.Response { return nil }}
	p.bucket.Locks, p.bucket.Governance = map[string]s3test.Lock{}, governance
	p.config = configOf(s3test.Transport(func(req *http.Request) (*http.Response, error) {
		p.mu.Lock()
		defer p.mu.Unlock()
		if resp := p.answer(req); resp != nil {
			return resp, nil
		}
		return p.bucket.RoundTrip(req)
	}))
	p.config.Lock, p.config.Region = lock, ""
	p.fixture = initialized(t, &p.config, 16)
	p.write(0, 16)
	return p
}

func (p *proxied) wantLocked(names []string) {
	p.t.Helper()
	for _, name := range names {
		if l := p.bucket.Locks[name]; l.Mode != s3test.Compliance || time.Until(l.Until) < p.lock {
			p.t.Errorf("%s has the lock %v", name, l)
		}
	}
}

func (p *proxied) tryBackup() error {
	p.snapshot()
	_, err := p.Run(p.t.Context(), p.job())
	return err
}

// lifeCycle renews the locks of a series, restores it, and deletes it when the locks have ended.
func (p *proxied) lifeCycle(ctx context.Context) {
	t := p.t
	var err error
	p.Repository, err = Open(ctx, p.config)
	must(t, err)
	p.write(0, 1)
	if p.backUp().Full {
		t.Error("the backup is not incremental")
	}
	p.wantLocked(p.bucket.Names(""))
	all, err := p.List(ctx, "")
	if err != nil || len(all) != 1 || len(all[0].Backups) != 2 || all[0].NeedsRepair() {
		t.Fatal(all, err)
	}
	b := all[0].Newest()
	image, gaps, err := extract(ctx, p.Repository, b, b.Volumes[0], true)
	if err != nil || gaps != nil || !bytes.Equal(image, p.image) {
		t.Error("the restore differs:", gaps, err)
	}
	if err := p.DeleteSeries(ctx, testSeries); !errors.Is(err, ErrLocked) {
		t.Error("deleting locked backups:", err)
	}
	time.Sleep(2 * p.lock)
	if err := p.DeleteSeries(ctx, testSeries); err != nil || len(p.bucket.Objects) != 1 {
		t.Error("after the deletion:", p.bucket.Names(""), err)
	}
}

// The proxy answers the first attempts at each request, while others reach the server.
func TestAProxyMayAnswerAnyRequest(t *testing.T) {
	bodies := []string{"", "OK", "<html><body>Over quota</body></html>", `{"code": "NoSuchKey"}`, "<Error/>"}
	for _, status := range []int{200, 202, 204, 206, 301, 302, 304, 307, 400, 401, 403, 404, 405, 500, 501, 507} {
		for i, body := range bodies {
			if status != 200 && status != 403 && i != status%3 {
				continue
			}
			t.Run(fmt.Sprint(status, "-", i), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					p := newProxied(t, day, 0)
					p.backUp()
					time.Sleep(day)
					answered := map[string]time.Time{}
					p.answer = func(req *http.Request) *http.Response {
						request := req.Method + req.URL.String()
						if time.Since(answered[request]) > time.Hour {
							answered[request] = time.Now()
						}
						if time.Since(answered[request]) > 10*time.Second {
							return nil
						}
						resp := s3test.Reply(status, body)
						resp.Header.Set("ETag", `"page"`)
						resp.Header.Set("Location", "/maintenance")
						resp.Header.Set("Expires", "-1")
						return resp
					}
					p.lifeCycle(WaitOutOutages(t.Context(), func(string) {}))
				})
			})
		}
	}
}

func TestAProxyMayReplaceTheServersErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newProxied(t, 2*day, 0)
		p.answer = func(req *http.Request) *http.Response {
			resp, _ := p.bucket.RoundTrip(req)
			if resp.StatusCode >= http.StatusBadRequest {
				return s3test.Reply(resp.StatusCode, "<html>Sorry</html>")
			}
			return resp
		}
		p.backUp()
		p.config.Lock = 3 * day / 2 // the server refuses to shorten the locks
		p.lifeCycle(t.Context())

		p.bucket, p.config.Lock = s3test.New(), 0
		must(t, initialized(t, &p.config, 1).Probe(t.Context()))
	})
}

func TestABackupFailsIfItsLocksNeverArrive(t *testing.T) {
	for _, c := range []struct {
		status int
		body   string
		want   error
	}{{200, "", errForeign}, {404, "", errForeign}, {404, "<Error><Code>NoSuchKey</Code></Error>", fs.ErrNotExist}} {
		synctest.Test(t, func(t *testing.T) {
			p := newProxied(t, day, 0)
			committed := p.backUp().Run
			time.Sleep(day)
			p.answer = func(req *http.Request) *http.Response {
				if req.URL.Query().Has("retention") && strings.Contains(req.URL.Path, "part-") {
					return s3test.Reply(c.status, c.body)
				}
				return nil
			}
			if err := p.tryBackup(); !errors.Is(err, c.want) || p.row.Committed != committed {
				t.Errorf("%v: %v", c, err)
			}
		})
	}
}

func TestAnIgnoredLockIsNoticed(t *testing.T) {
	p := newProxied(t, day, 0)
	p.answer = func(req *http.Request) *http.Response {
		req.Header.Del("X-Amz-Object-Lock-Retain-Until-Date")
		return nil
	}
	_, rehearsal := p.Rehearse(t.Context())
	for _, err := range []error{rehearsal, p.tryBackup()} {
		if !strings.Contains(fmt.Sprint(err), "ignores the lock") {
			t.Error(err)
		}
	}
}

func TestAnETagNeedNotBeAnMD5(t *testing.T) {
	p := newProxied(t, day, 0)
	p.answer = func(req *http.Request) *http.Response {
		resp, _ := p.bucket.RoundTrip(req)
		resp.Header.Set("ETag", `"encrypted"`)
		return resp
	}
	p.backUp()
	p.restoreAll(1)
}

func TestAStoredPageIsDamage(t *testing.T) {
	p := newProxied(t, 0, 0)
	p.backUp()
	copy(p.bucket.Objects[p.bucket.Names("part-")[0]], "<html>")
	wantError(t, p.restore(p.series().Newest()), ErrDamaged)
}

func TestAnOutageDoesNotHideObjectLockFromAReader(t *testing.T) {
	for outage := 1; outage < 6; outage++ {
		synctest.Test(t, func(t *testing.T) {
			p := newProxied(t, 0, 0)
			p.config.Region = "here"
			left := outage
			p.answer = func(*http.Request) *http.Response {
				if left--; left < 0 {
					return nil
				}
				return s3test.Reply(http.StatusNotFound, "")
			}
			if b, err := openBucket(t.Context(), p.config); err != nil || !b.locking {
				t.Errorf("after %d foreign replies: %v", outage, err)
			}
		})
	}
}

func TestARehearsalAgreesWithTheBackupUnderGovernance(t *testing.T) {
	for name, c := range map[string]struct {
		firstLock, governance time.Duration
		backedUp, mayBypass   bool
		want                  error
	}{
		"new repository":            {firstLock: 7 * day, governance: day},
		"new, with a long default":  {firstLock: 7 * day, governance: 90 * day},
		"old marker":                {governance: day},
		"old marker, long default":  {governance: 90 * day, mayBypass: true},
		"old backups, with bypass":  {governance: day, backedUp: true, mayBypass: true},
		"old backups":               {governance: day, backedUp: true, want: errGovernance},
		"old backups, long default": {governance: 90 * day, backedUp: true, mayBypass: true, want: errGovernance},
	} {
		p := newProxied(t, c.firstLock, c.governance)
		p.bucket.MayBypass = c.mayBypass
		if c.backedUp {
			p.backUp()
		}
		p.lock = 7 * day
		_, rehearsal := p.Rehearse(t.Context())
		switch err := p.tryBackup(); {
		case !errors.Is(rehearsal, c.want) || !errors.Is(err, c.want):
			t.Errorf("%s: the rehearsal gives %v, and the backup %v", name, rehearsal, err)
		case c.firstLock != 0:
			p.wantLocked(append(p.bucket.Names(testSeries), markerName))
		case err == nil:
			p.wantLocked(p.bucket.Names(testSeries))
		}
	}
}
