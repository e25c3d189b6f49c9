package main

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"clade/cmd/clade/internal/cli"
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
	if code != cli.Refused || asked != "" || !strings.Contains(said, "e7.1 by 02:00:00:00:00:01; e7.8 by 02:00:00:00:00:03") {
		t.Errorf("code %d, asked for %q:\n%s", code, asked, out)
	}
}
