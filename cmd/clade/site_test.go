package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"clade/cluster/core/report"
	"clade/cluster/refusal"
)

// TestASiteInUseStaysOn: hosts would lose what they have not written yet.
func TestASiteInUseStaysOn(t *testing.T) {
	asked := ""
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if req.Method != http.MethodGet {
			asked = req.URL.Path
		}
		_, _ = w.Write([]byte(`{"volumes": [{"address": "e7.1", "clients": [{"mac": "02:00:00:00:00:01", "open": true}, {"mac": "02:00:00:00:00:02"}]},
			{"address": "e7.2", "shown": [{"address": "e7.8", "clients": [{"mac": "02:00:00:00:00:03", "open": true}]}]}]}`))
	}))
	defer node.Close()
	out, code := execute("site", "off", "--yes", "--api", strings.TrimPrefix(node.URL, "http://"))
	said := strings.Join(strings.Fields(out), " ")
	if code != refusal.Refused || asked != "" || !strings.Contains(said, "e7.1 by 02:00:00:00:00:01; e7.8 by 02:00:00:00:00:03") {
		t.Errorf("code %d, asked for %q:\n%s", code, asked, out)
	}
}

// TestAnUnattendedSiteOnNeedsOnlyAMajority: n3 stays dark.
func TestAnUnattendedSiteOnNeedsOnlyAMajority(t *testing.T) {
	for leader, want := range map[int]int{0: refusal.Unreachable, 1: 0} {
		var on atomic.Bool
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			if req.Method == http.MethodPost {
				on.Store(true)
			}
			problem := map[bool]string{false: report.SiteOffKey, true: "node-3"}[on.Load()]
			fmt.Fprintf(w, `{"self": 1, "leader": %d, "problems": [{"key": %q}], "volumes": [{"id": 1}],
				"nodes": [{"id": 1, "name": "n1", "state": "up"}, {"id": 3, "name": "n3", "state": "down"}]}`,
				leader, problem)
		}))
		t.Cleanup(node.Close)
		out, code := execute("site", "on", "--unattended", "--timeout", "2s", "--api", node.URL)
		if code != want || on.Load() != (want == 0) || strings.Contains(out, "without node n3") != on.Load() {
			t.Errorf("with leader %d: exit code %d, switched on: %t\n%s", leader, code, on.Load(), out)
		}
	}
}

// TestSiteOnAdvisesOnItsLastObservation: the node reports that n2 is down. If later requests
// fail, starting n2 no longer helps. A request that the command's timeout interrupts says nothing.
func TestSiteOnAdvisesOnItsLastObservation(t *testing.T) {
	for _, c := range []struct {
		advice string
		later  func(*http.Request)
	}{
		{"site on --without n2", func(*http.Request) {}},
		{"site on --without n2", func(req *http.Request) { <-req.Context().Done() }},
		{"systemctl status clade", func(*http.Request) { panic(http.ErrAbortHandler) }},
	} {
		var requests atomic.Int32
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			if requests.Add(1) > 1 {
				c.later(req)
			}
			fmt.Fprintf(w, `{"self": 1, "leader": 1, "problems": [{"key": %q}],
				"nodes": [{"id": 1, "name": "n1", "state": "up"}, {"id": 2, "name": "n2", "state": "down"}]}`,
				report.SiteOffKey)
		}))
		t.Cleanup(node.Close)
		out, code := execute("site", "on", "--timeout", "2s", "--api", strings.TrimPrefix(node.URL, "http://"))
		said := strings.Join(strings.Fields(out), " ")
		if code != refusal.Unreachable || !strings.Contains(said, "waiting for node n2") ||
			!strings.Contains(said, c.advice) {
			t.Errorf("exit code %d, want the advice %q:\n%s", code, c.advice, out)
		}
	}
}
