package page

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"
	"time"

	"clade/cluster/admin"
	"clade/cluster/report"
	"clade/cluster/runtime"
)

// TestPageOfMoves: each move has its progress, and what is left or what it waits for.
func TestPageOfMoves(t *testing.T) {
	b := openBrowser(t)
	b.open(t, serveRecorded(t, func(s *runtime.Status) {
		s.Moves = []report.Move{{Reason: report.MoveReplace, What: "disk 3 to disk 9", DoneMiB: 40, TotalMiB: 100, LeftNs: 95e9},
			{Reason: report.MoveRetire, What: "node <b>n1</b> to other nodes", TotalMiB: 100, Waits: "other moves go first"}}
	}, working))
	const want = "moving disk 3 to disk 9: 40 of 100 MiB, 1m35s left|moving node <b>n1</b> to other nodes: 0 of 100 MiB; waiting: other moves go first"
	eventually(t, func() error {
		var shown string
		err := b.eval(`[...document.querySelectorAll("#moves:not([hidden]) p")].map((p) => p.textContent).join("|")`, &shown)
		if err == nil && shown != want {
			err = fmt.Errorf("the page shows %q", shown)
		}
		return err
	})
}

// serveRecorded serves the files of the page with a status that does not change: testdata/resync.json, after edit. `clade status --json` has printed
// that file while a volume of three nodes was resyncing. The node's Content-Security-Policy is not there, so nothing stops code that gets into the page.
func serveRecorded(t *testing.T, edit func(*runtime.Status), load func(nowMs int64) *admin.LoadHistory) (url string) {
	t.Helper()
	raw, err := os.ReadFile("testdata/resync.json")
	if err != nil {
		t.Fatal(err)
	}
	s := &runtime.Status{}
	d := json.NewDecoder(bytes.NewReader(raw))
	d.DisallowUnknownFields()
	if err := d.Decode(s); err != nil {
		t.Fatalf("testdata/resync.json is no status of this release, record it again: %v", err)
	}
	if edit != nil {
		edit(s)
	}
	s.Findings = report.Findings(s.Problems)
	var paces report.Paces
	s.Filling = paces.Fillings(0, s.Volumes)
	for i := range s.Filling {
		s.Filling[i].LeftNs = 95e9
	}
	if raw, err = json.Marshal(s); err != nil {
		t.Fatal(err)
	}
	mux := http.NewServeMux()
	mux.Handle("/", http.FileServer(http.Dir("../../cluster/admin/page")))
	mux.HandleFunc(admin.PathStatus, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("Clade-Role", "admin")
		_, _ = w.Write(raw) // Chromium may have left the page
	})
	mux.HandleFunc(admin.PathLoad, func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(load(time.Now().UnixMilli())) // Chromium may have left the page
	})
	mux.HandleFunc(admin.PathSnapshots, someSnapshots)
	srv := httptest.NewServer(mux)
	t.Cleanup(srv.Close)
	return srv.URL
}
