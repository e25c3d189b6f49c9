package backup

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"clade/cluster/backup/s3test"
)

func configOf(transport http.RoundTripper) Config {
	return Config{URL: "s3://bucket", Endpoint: "http://s3.test", Region: "eu-west-1", AccessKey: "id",
		SecretKey: "secret", Transport: transport}
}

func TestASavedKeyCreatesNoRepositoryUnasked(t *testing.T) {
	b := s3test.New()
	c := configOf(b)
	_, _, err := Init(t.Context(), c, "testdata/v1.key")
	wantError(t, err, ErrNoRepository)

	keyFile := t.TempDir() + "/key"
	b.Deny = http.MethodPut
	_, _, err = Init(t.Context(), c, keyFile)
	wantError(t, err, ErrDenied)
	b.Deny = ""
	if _, created, err := Init(t.Context(), c, keyFile); !created {
		t.Fatal("a failed attempt hinders the next one:", err)
	}
}

func TestNoBackupGoesIntoAnotherRepository(t *testing.T) {
	b := s3test.New()
	c := configOf(b)
	f := initialized(t, &c, 8)
	var err error
	f.id, err = f.ID(t.Context())
	must(t, err)
	f.backUp()
	job := f.job()
	job.Admit = func(ctx context.Context, _ uint64) error { // a lost mount uncovers one with the same key
		_, err := f.putJSON(ctx, markerName, versioned{Version}, time.Time{})
		return err
	}
	_, err = f.Run(t.Context(), job)
	wantError(t, err, ErrNoRepository)

	delete(b.Objects, markerName)
	f.id, err = Adopt(t.Context(), c)
	must(t, err)
	f.backUp()
	clear(b.Objects)
	_, err = Adopt(t.Context(), c)
	wantError(t, err, ErrNoRepository)
}

func TestARehearsalNamesWhatWillGoWrong(t *testing.T) {
	b := s3test.New()
	f := initialized(t, new(configOf(b)), 8)
	b.Deny = http.MethodDelete
	const rule = "<Rule><ID>%s</ID><Status>Enabled</Status><Prefix>%s</Prefix>" +
		"<Expiration><Days>9</Days></Expiration></Rule>"
	b.Lifecycle = fmt.Sprintf("<LifecycleConfiguration>"+rule+rule+"</LifecycleConfiguration>", "all", "", "x", "logs/")
	warnings, err := f.Rehearse(t.Context())
	must(t, err)
	if len(warnings) != 2 || !strings.Contains(warnings[0], "deleted") || !strings.Contains(warnings[1], `"all"`) {
		t.Errorf("the warnings are %q", warnings)
	}
	f.lock = day
	if _, err := f.Rehearse(t.Context()); !strings.Contains(fmt.Sprint(err), "cannot lock") {
		t.Error("on a server that cannot extend locks:", err)
	}
}

// The transport only records the requests, so no provider is contacted.
func TestRequestsGoToTheGivenEndpoint(t *testing.T) {
	const private = "bucket.vpce-1a-2b.s3.eu-west-1.vpce.amazonaws.com"
	for _, x := range []struct{ host, addressing, want string }{
		{"s3.eu-west-1.amazonaws.com", "", "bucket.s3.eu-west-1.amazonaws.com/x"},
		{"s3.dualstack.eu-west-1.amazonaws.com", "", "bucket.s3.dualstack.eu-west-1.amazonaws.com/x"},
		{private, "path", private + "/bucket/x"},
		{"s3.test", "auto", "s3.test/bucket/x"},
		{"s3.test", "virtual", "bucket.s3.test/x"},
	} {
		var got string
		c := configOf(s3test.Transport(func(req *http.Request) (*http.Response, error) {
			got = req.URL.Host + req.URL.Path + " " + req.Header.Get("X-Amz-Security-Token")
			return s3test.Reply(http.StatusNoContent, ""), nil
		}))
		c.Endpoint, c.Addressing, c.SessionToken = "https://"+x.host, x.addressing, "token"
		b, err := newBucket(c)
		must(t, err)
		if must(t, b.delete(t.Context(), "x")); got != x.want+" token" {
			t.Errorf("%+v: got %s", x, got)
		}
	}
}

func TestRequestsGoThroughTheProxy(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	var authorized atomic.Bool
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		authorized.Store(req.Header.Get("Proxy-Authorization") != "")
		w.WriteHeader(http.StatusNoContent)
	}))
	defer proxy.Close()
	c := configOf(nil)
	c.Endpoint, c.Proxy = server.URL, strings.Replace(proxy.URL, "//", "//me:HUSH@", 1)
	b, err := newBucket(c)
	must(t, err)
	if must(t, b.delete(t.Context(), "x")); !authorized.Load() {
		t.Error("the proxy has not got the request with its password")
	}
	c.Proxy = "me:HUSH@proxy"
	if err := c.Check(); err == nil || strings.Contains(err.Error(), "HUSH") {
		t.Error(err)
	}
}

func TestOnlyReadersAcceptTemporaryCredentials(t *testing.T) {
	file := t.TempDir() + "/s3.env"
	must(t, os.WriteFile(file, []byte("AWS_ACCESS_KEY_ID=a\nAWS_SECRET_ACCESS_KEY=b\nAWS_SESSION_TOKEN=c"), 0o600))
	var c Config
	must(t, c.LoadCredentials(file))
	_, _, err := ReadCredentials(file)
	if c.SessionToken != "c" || !strings.Contains(fmt.Sprint(err), "AWS_SESSION_TOKEN") {
		t.Errorf("token %q, error %v", c.SessionToken, err)
	}
}

func TestArchivedObjectsAreNotListedAsIntact(t *testing.T) {
	b := s3test.New()
	f := initialized(t, new(configOf(b)), 8)
	f.write(0, 8)
	f.backUp()
	b.Archived[b.Names("part-")[0]] = true
	f.backUp()
	if s := f.series(); !strings.Contains(s.Backups[0].Damage, "archive") || f.restore(s.Backups[1]) != nil {
		t.Errorf("the backups are %+v", s.Backups)
	}
	if clear(b.Archived); len(f.series().Damaged) > 0 {
		t.Error("a retrieved object still counts as damaged")
	}
}
