package page

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"sync/atomic"
	"testing"

	"clade/cluster/core/report"
)

// testLaggingNode: the node learns only through a barrier that the volume has another name.
func testLaggingNode(t *testing.T, b *browser) {
	nodeWith := func(name string) http.Handler {
		node, err := url.Parse(serveRecorded(t, func(s *report.LocalStatus) { s.Volumes[0].Name = name }, working))
		if err != nil {
			t.Fatal(err)
		}
		return httputil.NewSingleHostReverseProxy(node)
	}
	stale, current := nodeWith("db"), nodeWith("keep")
	var caughtUp atomic.Bool
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		switch {
		case req.URL.Path == "/v1/sync":
			caughtUp.Store(true)
			w.Header().Set("Clade-Role", "admin")
			_, _ = io.WriteString(w, "{}")
		case caughtUp.Load():
			current.ServeHTTP(w, req)
		default:
			stale.ServeHTTP(w, req)
		}
	}))
	t.Cleanup(srv.Close)
	b.openAsAdmin(t, srv.URL)
	b.visit(t, "volumes/e7.1")
	b.begin(t, "#volume", "Delete")
	b.shows(t, "#dialog-error", "Volume db has been renamed to keep. Close this dialog, and choose again.")
	b.click(t, "#dialog .buttons .plain")
}
