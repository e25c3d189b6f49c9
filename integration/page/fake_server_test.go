package page

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strconv"
	"testing"

	"clade/cluster/admin"
	"clade/cluster/admin/lowlevel"
	"clade/cluster/api"
	"clade/cluster/core/events"
	"clade/cluster/core/report"
)

// serveRecorded serves the web UI with a fixed status: testdata/resync.json, modified by edit. That
// file is the output of `clade status --json` during a resync on three nodes. There is no
// Content-Security-Policy, so injected code would run.
func serveRecorded(t testing.TB, edit func(*report.LocalStatus),
	load func(nowMs int64) *admin.LoadHistory) (url string) {
	t.Helper()
	raw, err := os.ReadFile("testdata/resync.json")
	if err != nil {
		t.Fatal(err)
	}
	s := &report.LocalStatus{}
	d := json.NewDecoder(bytes.NewReader(raw))
	d.DisallowUnknownFields()
	if err := d.Decode(s); err != nil {
		t.Fatalf("testdata/resync.json is no status of this release, record it again: %v", err)
	}
	s.Capacity = &report.Capacity{Layout: "2+1", Rebuild: report.Rebuild{Possible: true}}
	s.Hosts, s.Volumes[0].IO, s.Volumes[0].Access = []report.HostStatus{}, &report.VolumeIO{}, report.AccessOpen
	if edit != nil {
		edit(s)
	}
	s.Findings = report.Findings(s.Problems)
	var rates report.FillRates
	s.Filling = rates.Fillings(0, s.Volumes)
	for i := range s.Filling {
		s.Filling[i].LeftNs = 95e9
	}
	if raw, err = json.Marshal(s); err != nil {
		t.Fatal(err)
	}
	mux := http.NewServeMux()
	mux.Handle("/", http.FileServer(http.Dir("../../cluster/admin/page")))
	mux.HandleFunc(lowlevel.PathStatus, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("Clade-Role", "admin")
		_, _ = w.Write(raw) // Chromium may have left the page
	})
	mux.HandleFunc(lowlevel.PathLoad, func(w http.ResponseWriter, req *http.Request) {
		h := load(s.NowMs)
		if !req.URL.Query().Has("volume") {
			_ = json.NewEncoder(w).Encode(h) // Chromium may have left the page
			return
		}
		_ = json.NewEncoder(w).Encode(admin.VolumeLoadHistory{AtMs: h.AtMs, ReadIOPS: h.IOPS, WriteIOPS: h.IOPS,
			ReadBytes: h.ReadBytes, WriteBytes: h.WriteBytes, ReadLatencyNs: h.TypicalNs, WriteLatencyNs: h.SlowNs,
			AllocatedBytes: h.UsableBytes, WrittenBytes: h.AllocatedBytes})
	})
	serveHistory(mux, s)
	for route, answer := range map[string]any{
		"snapshot-schedules": []api.SnapshotRule{{All: true, Schedule: api.Schedule{Daily: 7}},
			{Label: "owner=" + longName, Schedule: api.Schedule{Hourly: 24, Monthly: 6, Timezone: "America/St_Johns"}}},
		"tokens": []api.Token{{Name: longName, Role: "admin", CreatedMs: s.NowMs, ExpiresMs: s.NowMs + 1}},
		"alerts": api.Alerts{Targets: []api.AlertTarget{{Kind: "mail", To: longName, Error: "550 " + longName}},
			Open: []api.OpenAlert{{BeganMs: s.NowMs, What: "node " + longName + " is down"}}},
		"group-snapshots": []api.GroupSnapshot{{ID: "1", Name: longName[:58], Group: "vm", Kind: "manual",
			CreatedMs: s.NowMs, Complete: true, Members: []api.GroupMember{}}},
	} {
		mux.HandleFunc("GET /v1/"+route, func(w http.ResponseWriter, _ *http.Request) {
			_ = json.NewEncoder(w).Encode(answer) // Chromium may have left the page
		})
	}
	mux.HandleFunc("GET /v1/events", func(w http.ResponseWriter, _ *http.Request) {
		list := api.EventList{Events: []api.Event{}, More: true}
		for i, x := range s.Past {
			list.Events = append(list.Events, api.Event{ID: strconv.Itoa(i), TimeMs: x.TimeMs, Message: x.Text,
				Severity: events.Severities[i%3], Kind: api.EventNodeDown, By: s.LeaderName, Outcome: api.OutcomeDone})
		}
		_ = json.NewEncoder(w).Encode(list) // Chromium may have left the page
	})
	mux.HandleFunc("GET /v1/volumes/{name}/snapshots", someSnapshots)
	mux.HandleFunc(lowlevel.PathSnapshots, someSnapshots)
	mux.HandleFunc("/v1/", func(w http.ResponseWriter, req *http.Request) { // shows a test what was sent
		w.WriteHeader(http.StatusConflict)
		sent := req.Method + " " + req.URL.Path
		if req.URL.Query().Get("dry_run") == "true" {
			sent += "?dry_run=true"
		}
		_ = json.NewEncoder(w).Encode(map[string]string{"err": "recorded: " + sent})
	})
	srv := httptest.NewServer(mux)
	t.Cleanup(srv.Close)
	return srv.URL
}

// markup would run code if it were not kept as text.
const markup = `<img src=x onerror=ran=1><script>ran=1</script>"'&amp;ü`

// someSnapshots answers for any volume with 12 snapshots. The oldest is exported, and people have
// named the newest two.
func someSnapshots(w http.ResponseWriter, req *http.Request) {
	var out []map[string]any
	for i := range 12 {
		out = append(out, map[string]any{"name": fmt.Sprintf("auto-20261225-%02d0000", i), "id": fmt.Sprint(i),
			"created_ms": 1798156800000 + int64(i)*3600_000, "frees_bytes": (1 + i*i%7) * 300 << 20})
	}
	out[0]["export"] = map[string]any{"address": "e7.8"}
	out[10]["name"], out[11]["name"] = markup, longName[:58]
	var answer any = out
	if req.URL.Path == lowlevel.PathSnapshots {
		answer = map[string]any{"snapshots": out, "frees_bytes": 20 << 30}
	}
	_ = json.NewEncoder(w).Encode(answer) // Chromium may have left the page
}
