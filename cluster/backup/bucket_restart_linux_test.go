package backup

import (
	"bytes"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"clade/cluster/backup/s3test"
)

// nginxConfig answers for a server that is down, with a status that the test picks in a header.
const nginxConfig = `daemon off; master_process off; user root; pid nginx.pid; events {}
http {
	access_log off;
	client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
	server {
		listen 127.0.0.1:8000;
		location / {
			proxy_pass http://127.0.0.1:8333;
			proxy_set_header Host $http_host;
			error_page 502 = @down;
		}
		location @down {
			add_header Server-Down yes always;
			add_header Last-Modified "Thu, 01 Jan 2026 00:00:00 GMT";
			if ($http_fallback = 0) { return 404; }
			if ($http_fallback = 1) { return 302 /maintenance; }
			if ($http_fallback = 2) { return 403; }
			return 200 "<html><body>Back soon</body></html>";
		}
	}
}`

// restarter kills the S3 server before a chosen request. It starts the server again once nginx has
// answered in each way.
type restarter struct {
	sync.Mutex
	server    *exec.Cmd
	before    func(*http.Request) bool // nil: none
	down      bool
	fallbacks int
	restarts  int
}

func (r *restarter) send(req *http.Request) (_ *http.Response, err error) {
	r.Lock()
	defer r.Unlock()
	if r.before != nil && r.before(req) {
		_ = r.server.Process.Kill()
		_ = r.server.Wait()
		r.before, r.down, r.fallbacks = nil, true, 0
	} else if r.down && r.fallbacks == 4 {
		if r.server, err = startSeaweedFS(); err != nil {
			return nil, err
		}
		r.down = false
		r.restarts++
	}
	req.Header.Set("Fallback", fmt.Sprint(r.fallbacks%4))
	resp, err := http.DefaultTransport.RoundTrip(req)
	if err == nil && resp.Header.Get("Server-Down") != "" {
		r.fallbacks++
	}
	return resp, err
}

func testS3RestartsBehindNginx(t *testing.T, server *exec.Cmd) {
	dir := t.TempDir()
	must(t, os.WriteFile(dir+"/nginx.conf", []byte(nginxConfig), 0o600))
	nginx := exec.CommandContext(t.Context(), "nginx", "-p", dir, "-c", "nginx.conf", "-e", *s3Dir+"/log")
	must(t, nginx.Start())
	t.Cleanup(func() { _ = nginx.Wait() })
	r := &restarter{server: server}
	c, _ := makeBucket(t, true)
	c.Endpoint, c.Transport, c.Lock = "http://127.0.0.1:8000", s3test.Transport(r.send), day
	f := initialized(t, &c, 32)
	f.write(0, 32)
	f.backUp()

	isPart := func(req *http.Request) bool { return strings.Contains(req.URL.Path, "/part-") }
	r.before = func(req *http.Request) bool { return isPart(req) && req.URL.Query().Has("retention") }
	f.lock = 30 * day
	f.write(0, 1)
	f.backUp()
	f.wantLockedOnServer()

	b := f.series().Newest()
	r.before = isPart
	image, gaps, err := extract(t.Context(), f.Repository, b, b.Volumes[0], true)
	if err != nil || gaps != nil || !bytes.Equal(image, f.image) || r.restarts != 2 {
		t.Fatalf("after %d restarts, the restore differs: %v, %v", r.restarts, gaps, err)
	}
}

// wantLockedOnServer checks the marker and all objects of the series.
func (f *fixture) wantLockedOnServer() {
	b := f.store.(*bucket)
	names := []string{markerName}
	must(f.t, f.list(f.t.Context(), testSeries, func(name string, _ int64) { names = append(names, name) }))
	for _, name := range names {
		mode, until, err := b.s3.GetObjectRetention(f.t.Context(), b.name, b.prefix+name, "")
		if must(f.t, err); *mode != minio.Compliance || time.Until(*until) < f.lock {
			f.t.Errorf("%s is locked in %s mode until %v", name, *mode, until)
		}
	}
}
