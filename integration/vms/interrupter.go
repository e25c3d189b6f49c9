package vms

import (
	"context"
	"net"
	"net/http"
	"net/http/httputil"
	"sync"
	"testing"
)

// Interrupter passes requests to a node's admin API. On demand, it kills the caller after the
// cluster has made a change, and before the caller learns of it.
type Interrupter struct {
	mu        sync.Mutex
	countdown int
	kill      func()
}

// NewInterrupter serves until the test ends.
func NewInterrupter(t testing.TB, listener net.Listener, adminSocket string) *Interrupter {
	i := &Interrupter{}
	server := &http.Server{Handler: &httputil.ReverseProxy{ //nolint:gosec // only tests connect
		Rewrite: func(r *httputil.ProxyRequest) { r.Out.URL.Scheme, r.Out.URL.Host, r.Out.Host = "http", "node", "" },
		Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", adminSocket)
		}},
		ModifyResponse: func(r *http.Response) error {
			if r.Request.Method != http.MethodGet && !r.Request.URL.Query().Has("dry_run") {
				i.count()
			}
			return nil
		},
		ErrorHandler: func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) },
	}}
	go func() { _ = server.Serve(listener) }() // until it is closed
	t.Cleanup(func() { _ = server.Close() })
	return i
}

func (i *Interrupter) count() {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.countdown--; i.countdown == 0 {
		i.kill()
	}
}

// During runs a step, calls kill at its nth change, and reports whether it has made that many.
func (i *Interrupter) During(n int, kill, step func()) (interrupted bool) {
	i.mu.Lock()
	i.countdown, i.kill = n, kill
	i.mu.Unlock()
	step()
	i.mu.Lock()
	defer i.mu.Unlock()
	interrupted, i.countdown = i.countdown <= 0, 0
	return interrupted
}
