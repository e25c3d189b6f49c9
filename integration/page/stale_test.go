package page

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"sync/atomic"
	"testing"

	"clade/cluster/admin/lowlevel"
	"clade/cluster/core/report"
)

// testStaleLooksStale: whatever is wrong with an answer, the page stops saying HEALTHY, and it
// recovers with the next good answer.
func testStaleLooksStale(t *testing.T, b *browser) {
	node, err := url.Parse(serveRecorded(t, func(s *report.LocalStatus) {
		s.Health, s.Problems = "healthy", nil
	}, working))
	if err != nil {
		t.Fatal(err)
	}
	var fault atomic.Pointer[http.HandlerFunc]
	proxy := httputil.NewSingleHostReverseProxy(node)
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if f := fault.Load(); f != nil && req.URL.Path == lowlevel.PathStatus {
			(*f)(w, req)
			return
		}
		proxy.ServeHTTP(w, req)
	}))
	t.Cleanup(srv.Close)
	reply := func(body string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, body) }
	}
	const poll = `document.dispatchEvent(new Event("refresh"))`
	b.open(t, srv.URL)
	b.shows(t, "#health", "HEALTHY")
	for name, f := range map[string]http.HandlerFunc{
		"truncated":    reply(`{"health":"healthy","nodes":[`),
		"empty":        reply(""),
		"login page":   reply("<html>Sign in</html>"),
		"no status":    reply("{}"),
		"cannot draw":  reply(`{"health":"healthy","name":"x","nodes":null}`),
		"server error": func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) },
	} {
		t.Log(name)
		fault.Store(&f)
		b.holds(t, poll+` && document.querySelector("#health").textContent === "UNKNOWN"`)
		b.holds(t, `getComputedStyle(document.querySelector("#view")).filter.includes("grayscale")`)
		b.shows(t, "#silent h2", "This node does not answer")
		b.visit(t, "volumes") // drawing the old status again must not make it look current
		b.visit(t, "")
		b.shows(t, "#health", "UNKNOWN")
		fault.Store(nil)
		b.holds(t, poll+` && document.querySelector("#health").textContent === "HEALTHY"`)
		b.shows(t, "#seen", "live")
	}
}

// testSizes: the web UI reads sizes as the command line does.
func testSizes(t *testing.T, b *browser) {
	b.open(t, serveRecorded(t, nil, working))
	b.shows(t, "#health", "DEGRADED")
	b.holds(t, `import("./format.js").then((m) => { window.parseSize = m.parseSize; })`)
	b.holds(t, `window.parseSize && parseSize("100GB") === Math.ceil(100e9 / 4096) * 4096`)
	b.holds(t, `parseSize("100G") === 100 * 2 ** 30`)
	b.holds(t, `parseSize("1 Ti") === 2 ** 40 && parseSize("1.5gib") === 1.5 * 2 ** 30`)
}
