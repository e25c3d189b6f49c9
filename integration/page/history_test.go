package page

import (
	"encoding/json"
	"net/http"
	"strconv"
	"testing"

	"clade/cluster/admin"
	"clade/cluster/admin/lowlevel"
	"clade/cluster/api"
	"clade/cluster/core/report"
)

// serveHistory ranks the volumes and disks of a status for any period, with one gap.
func serveHistory(mux *http.ServeMux, s *report.LocalStatus) {
	mux.HandleFunc(lowlevel.PathTop, func(w http.ResponseWriter, req *http.Request) {
		since, _ := strconv.ParseInt(req.URL.Query().Get("since_ms"), 10, 64)
		top := lowlevel.Top{Gaps: []lowlevel.Gap{{SinceMs: since, UntilMs: since + 600e3}}}
		for i, v := range s.Volumes {
			iops := 40e3 / float64(i+1)
			top.Volumes = append(top.Volumes, lowlevel.TopVolume{ID: uint32(v.ID), Name: v.Name, Address: v.Address,
				WriteIOPS: iops, WriteBytesPerSecond: iops * 4096, WriteLatencyNs: 2e6, PeakIOPS: 2 * iops,
				PeakMs: since, Deleted: i == 1})
		}
		for _, d := range s.Disks {
			top.Disks = append(top.Disks, lowlevel.TopDisk{ID: uint32(d.ID), Node: d.NodeName, IOPS: 900,
				WriteLatencyNs: 9e7 / int64(d.ID), PeakLatencyNs: 2e8, PeakMs: since})
		}
		json.NewEncoder(w).Encode(top)
	})
	mux.HandleFunc(lowlevel.PathTrends, func(w http.ResponseWriter, _ *http.Request) {
		json.NewEncoder(w).Encode([]lowlevel.Trend{{Days: 7, BytesPerDay: new(4.0 * (1 << 40)), FullInDays: new(20.0)}})
	})
}

func testHistory(t *testing.T, b *browser) {
	if err := b.call("Emulation.setTimezoneOverride", map[string]any{"timezoneId": "Asia/Tokyo"}, nil); err != nil {
		t.Fatal(err)
	}
	b.open(t, serveRecorded(t, large, func(nowMs int64) *admin.LoadHistory { // a gap in the middle third
		h := &admin.LoadHistory{}
		for i := range 300 {
			if i/100 != 1 {
				h.AtMs, h.AfterGap = append(h.AtMs, nowMs-int64(300-i)*60e3), append(h.AfterGap, i == 200)
				h.IOPS = append(h.IOPS, 1000)
			}
		}
		return h
	}))
	b.shows(t, ".trend",
		"Allocated space grows by 4 TiB a day. At that rate, the cluster will be full in about 20 days. History")
	b.holds(t, `((c) => {
		const coloured = (x) => c.getContext("2d").getImageData(c.width * x, 0, 1, c.height).data
			.some((red, i, p) => i % 4 === 0 && p[i + 3] > 100 && Math.abs(red - p[i + 2]) > 60);
		return coloured(0.35) && !coloured(0.6) && coloured(0.85);
	})(document.querySelector("#chart-iops canvas"))`)

	b.visit(t, "history")
	b.shows(t, "#busiest tbody tr:first-child a", "vm-web0")
	b.shows(t, "#busiest tbody tr:nth-child(2) td:first-child", "mail1 deleted")
	b.fill(t, "#period [name=from]", "2026-03-01T02:00")
	b.fill(t, "#period [name=to]", "2026-03-01T04:00")
	b.click(t, "#period button")
	b.shows(t, "#busiest tbody tr:first-child td:last-child", "2026-03-01T02:00:00+09:00")
	b.holds(t, `document.querySelector("#gaps").textContent.includes("to 2026-03-01T02:10:00+09:00")`)
	b.click(t, "#slowest tbody tr:first-child a")
	b.shows(t, "#disk .title", "Disk 1")

	b.holds(t, `Promise.all([import("./widgets.js"), import("./format.js")]).then((m) => Object.assign(window, ...m))`)
	b.holds(t, `window.inLocalTime?.("db@2026-03-01T00:00:00Z of 2026-03-01T00:00:00Z.") ===
		"db@2026-03-01T00:00:00Z of 2026-03-01T09:00:00+09:00."`)
	b.holds(t, `withLocalZone("2026-03-01 2:00") === "2026-03-01 2:00+09:00" && withLocalZone("6h") === "6h"`)
}

// rotting makes disk 2 one that the overview says to replace.
func rotting(s *report.LocalStatus) {
	large(s)
	s.Disks[1].BadBlocks = 12
	s.Notices = []report.Problem{{Key: "disk-2-rots", What: "disk 2 has returned 12 bad blocks",
		Do: "replace it: clade disk replace 2 PATH --node n1; to keep using it: clade disk dismiss 2"}}
	s.Volumes[1].Protected, s.Volumes[1].Labels = true, map[string]string{"env": "production", "owner": longName}
	s.Volumes[2].Trash = &api.Trash{Name: longName, ExpiresMs: s.NowMs}
	s.Volumes[5].Group = "vm"
	s.Groups = []api.Group{{ID: 1, Name: "vm", Health: "healthy", Volumes: []string{longName}, VolumeIDs: []uint64{6},
		SnapshotCount: 1, Schedule: api.Schedule{Hourly: 24, Daily: 7}}}
	s.Problems = []report.Problem{{Key: "slow-logs", What: "the system disks are slow"}}
}

func testRemedies(t *testing.T, b *browser) {
	b.openAsAdmin(t, serveRecorded(t, rotting, working))
	for _, page := range []string{"disks", "disks/2", ""} {
		b.visit(t, page)
		b.shows(t, "#problems [data-action]", "Replace disk 2", "Dismiss the errors of disk 2")
	}
	b.shows(t, ".bay.warn", "disk 2")
	b.visit(t, "disks")
	b.shows(t, "#disks .badge.warn", "suspect")
	b.click(t, `[data-view="Details"]`)
	b.begin(t, "#disks [data-key='2']", "Dismiss")
	b.shows(t, "#dialog .cli code", "clade disk dismiss 2")
	b.click(t, "#dialog .buttons .plain")
	b.visit(t, "nodes")
	b.shows(t, "#problems .what", "the system disks are slow") // no other page has it
	b.visit(t, "disks/1")
	b.counts(t, "#problems article", 0)
}
