package backup

import (
	"encoding/pem"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"clade/integration/need"
	"clade/integration/wait"
)

var (
	s3Port        = flag.Int("s3.port", 0, "run TestS3 against the server on this port of 127.0.0.1")
	s3Credentials = flag.String("s3.credentials", "", "credentials file for -s3.port")
	s3Dir         = flag.String("s3.dir", "", "set by TestS3 itself: the directory of the server that it starts")
)

// inNamespaces runs the test again in a network of its own, where it starts SeaweedFS.
func inNamespaces(t *testing.T) {
	if testing.Short() {
		t.Skip("starts an S3 server")
	}
	need.Namespaces(t)
	need.Program(t, "weed", "seaweedfs (conda-forge)")
	need.Program(t, "nginx", "nginx-light")
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", `ip link set lo up
		"$0" -test.run '^TestS3$' -test.v -s3.dir "$1" || ! tail "$1/log"`, os.Args[0], need.ShortDir(t, "s3"))
	// The servers end with their PID namespace.
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWPID}
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	must(t, err)
}

// startSeaweedFS returns before the server is ready.
func startSeaweedFS() (*exec.Cmd, error) {
	keys := []string{"AWS_ACCESS_KEY_ID=test-access", "AWS_SECRET_ACCESS_KEY=test-secret"}
	cmd := exec.Command("sh", "-c", `exec weed -logdir="$0" server -dir="$0" -ip=127.0.0.1 -master.telemetry=false \
		-volume.max=100 -volume.minFreeSpace=0 -s3 -s3.port.iceberg=0 >>"$0/log" 2>&1`, *s3Dir)
	cmd.Env = append(os.Environ(), keys...)
	return cmd, errors.Join(os.WriteFile(*s3Credentials, []byte(strings.Join(keys, "\n")), 0o600), cmd.Start())
}

func TestS3(t *testing.T) {
	var server *exec.Cmd
	if *s3Dir != "" {
		*s3Port, *s3Credentials = 8333, *s3Dir+"/credentials"
		var err error
		server, err = startSeaweedFS()
		must(t, err)
	} else if *s3Port == 0 {
		inNamespaces(t)
		return
	}
	t.Run("backups", testS3Backups)
	t.Run("errors", testS3Errors)
	t.Run("proxy", testS3BehindAProxy)
	t.Run("lock", testS3Lock)
	t.Run("rehearsal", testS3Rehearsal)
	if server != nil {
		t.Run("restart", func(t *testing.T) { testS3RestartsBehindNginx(t, server) })
	}
}

// testS3Rehearsal uses a bucket whose default retention is in governance mode.
func testS3Rehearsal(t *testing.T) {
	c, b := makeBucket(t, true)
	must(t, b.s3.SetObjectLockConfig(t.Context(), b.name, new(minio.Governance), new(uint(1)), new(minio.Days)))
	for _, c.Lock = range []time.Duration{2 * day, 0} {
		c.URL += "x"
		f := initialized(t, &c, 1)
		f.write(0, 1)
		f.backUp()
		f.lock = 2 * day
		for range 2 {
			if warnings, err := f.Rehearse(t.Context()); err != nil || len(warnings) > 0 {
				t.Fatal(warnings, err)
			}
		}
		f.backUp()
		f.wantLockedOnServer()
	}
}

func makeBucket(t *testing.T, locking bool) (Config, *bucket) {
	c := Config{URL: "s3://b" + randomID() + "/some dir/", Endpoint: fmt.Sprint("http://127.0.0.1:", *s3Port)}
	var err error
	c.AccessKey, c.SecretKey, err = ReadCredentials(*s3Credentials)
	must(t, err)
	b, err := newBucket(c)
	must(t, err)
	wait.NoError(t, func() error {
		_, err := b.s3.ListBuckets(t.Context())
		return err
	})
	must(t, b.s3.MakeBucket(t.Context(), b.name, minio.MakeBucketOptions{ObjectLocking: locking}))
	return c, b
}

func testS3Backups(t *testing.T) {
	c, b := makeBucket(t, false)
	f := initialized(t, &c, partBlocksMax+8)
	f.partBlocks = partBlocksMax
	f.write(0, partBlocksMax+8)
	first := f.backUp().Run
	must(t, b.delete(t.Context(), testSeries+"/"+first+"/part-000002"))
	wantError(t, f.restore(f.series().Newest()), ErrDamaged)
	f.write(7, 1)
	if read := f.backUp().ReadBytes; read != 9*BlockBytes {
		t.Errorf("read %d bytes", read)
	}
	_, err := f.Forget(t.Context(), f.job(), []string{first})
	must(t, err)
	f.restoreAll(1)
	must(t, f.DeleteSeries(t.Context(), testSeries))
	must(t, b.list(t.Context(), "", func(name string, _ int64) {
		if name != markerName {
			t.Errorf("%s is left", name)
		}
	}))
}

func testS3Errors(t *testing.T) {
	good, _ := makeBucket(t, false)
	initialized(t, &good, 1)
	for want, spoil := range map[string]func(*Config){
		"wrong key":                  func(c *Config) { c.Key, _ = generateKey() },
		"rejected the credentials":   func(c *Config) { c.SecretKey += "x" },
		"check the keys":             func(c *Config) { c.AccessKey += "x" },
		"bucket none does not exist": func(c *Config) { c.URL = "s3://none" },
		"no backup repository":       func(c *Config) { c.URL += "other" },
		"does not have object lock":  func(c *Config) { c.Lock = day },
		"connection refused":         func(c *Config) { c.Endpoint = "http://" + need.Port(t, "127.0.0.1") },
	} {
		c := good
		spoil(&c)
		_, err := Open(t.Context(), c)
		has := func(text string) bool { return strings.Contains(fmt.Sprint(err), text) }
		if !has(want) || has(c.Key) || has(c.AccessKey) || has(c.SecretKey) {
			t.Errorf("got %v, want %q and no secret", err, want)
		}
	}
}

// testS3BehindAProxy adds TLS, and faults that the server cannot be made to produce.
func testS3BehindAProxy(t *testing.T) {
	c, _ := makeBucket(t, false)
	server, err := url.Parse(c.Endpoint)
	must(t, err)
	var full atomic.Bool
	var faults atomic.Int32
	proxy := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		put := r.Method == http.MethodPut
		if put && (r.Header.Get("Content-Md5") == "" || r.Header.Get("X-Amz-Decoded-Content-Length") != "") {
			t.Errorf("not a plain PUT: %v", r.Header)
		}
		switch {
		case r.URL.Query().Has("object-lock"):
			w.WriteHeader(http.StatusForbidden)
		case put && full.Load():
			w.WriteHeader(http.StatusForbidden)
			fmt.Fprint(w, "<Error><Code>QuotaExceeded</Code></Error>")
		case !strings.Contains(r.URL.Path, "part") || faults.Add(-1) < 0:
			httputil.NewSingleHostReverseProxy(server).ServeHTTP(w, r)
		case put:
			w.WriteHeader(http.StatusServiceUnavailable)
		default: // the download breaks off
			w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
			w.Header().Set("Content-Length", "1000")
			fmt.Fprint(w, "age")
		}
	}))
	proxy.Config.ErrorLog = log.New(io.Discard, "", 0)
	proxy.StartTLS()
	defer proxy.Close()
	c.Endpoint = proxy.URL
	if _, _, err := Init(t.Context(), c, t.TempDir()+"/key"); !strings.Contains(fmt.Sprint(err), "certificate") {
		t.Fatal(err)
	}
	c.CA = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: proxy.Certificate().Raw}))
	f := initialized(t, &c, 8)
	f.write(0, 8)
	faults.Store(1)
	f.backUp()
	full.Store(true)
	_, err = f.Run(t.Context(), f.job())
	wantError(t, err, ErrFull)
	full.Store(false)
	faults.Store(4)
	if _, err := f.Verify(t.Context(), testSeries, VerifyOptions{}); err != nil || f.series().NeedsRepair() {
		t.Fatal("a broken download must be repeated, and is no damage:", err)
	}
	locked := Series{Backups: []Backup{{Manifest: Manifest{LockedUntil: time.Now()}}}}
	if f.MayHideBackups([]Series{f.series()}) || !f.MayHideBackups([]Series{locked}) {
		t.Error("a denied lock configuration must matter exactly if backups are locked")
	}
	f.restoreAll(1)
}

func testS3Lock(t *testing.T) {
	c, intruder := makeBucket(t, true)
	f := initialized(t, &c, 16)
	f.write(0, 16)
	f.backUp()
	must(t, f.DeleteSeries(t.Context(), testSeries)) // nothing is locked yet
	f.row.Committed = ""
	for i, period := range []time.Duration{0, day, 30 * day, day} {
		f.lock = period
		f.write(i, 1)
		f.backUp()
	}
	wantError(t, f.DeleteSeries(t.Context(), testSeries), ErrLocked)
	var names []string
	must(t, f.store.list(t.Context(), "", func(name string, _ int64) { names = append(names, name) }))
	for i, name := range names {
		wantError(t, f.delete(t.Context(), name), ErrLocked)
		_, err := intruder.s3.PutObject(t.Context(), intruder.name, intruder.prefix+name, strings.NewReader("x"), 1,
			"", "", minio.PutObjectOptions{DisableContentSha256: true})
		if must(t, err); i%2 == 0 {
			must(t, intruder.delete(t.Context(), name)) // adds a delete marker
		}
	}
	var err error
	f.Repository, err = Open(t.Context(), c) // a reader need not know about --lock
	must(t, err)
	f.restoreAll(4)
	if s := f.series(); len(s.Damaged) > 0 {
		t.Fatal(s.Damaged)
	}
}
