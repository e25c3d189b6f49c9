package page

import (
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"testing"

	"clade/cluster/report"
	"clade/cluster/runtime"
	"clade/cluster/wire"
)

const markup = `<img src=x onerror="document.title='run'">`

// someSnapshots answers for any volume with 12 snapshots. The first one is shown; people have named the last two.
func someSnapshots(w http.ResponseWriter, _ *http.Request) {
	var out wire.SnapshotReply
	for i := range 12 {
		out.Snapshots = append(out.Snapshots, wire.Snapshot{Name: fmt.Sprintf("auto-20261225-%02d0000", i), ID: fmt.Sprint(i),
			CreatedMs: 1798156800000 + int64(i)*3600_000, WrittenBytes: uint64(1+i*i%7) * 300 << 20})
	}
	out.Snapshots[10].Name, out.Snapshots[11].Name = markup, longName[:58]
	_ = json.NewEncoder(w).Encode(out) // Chromium may have left the page
}

// withSnapshots makes the first volume a thin one with snapshots and little room, and adds one that has enough.
func withSnapshots(s *runtime.Status) {
	s.Volumes = append(s.Volumes[:1], s.Volumes[0])
	v, calm := &s.Volumes[0], &s.Volumes[1]
	v.Thin, v.SizeBytes, v.DisksBytes = true, 10<<40, 1230<<30
	v.Room = &report.VolumeRoom{Known: true, UsedBytes: 790 << 30, AvailableBytes: 210 << 30, Percent: 79, Snapshots: 12, DaysLeft: 11.5,
		Schedule: wire.Schedule{Hourly: 24, Daily: 7}}
	v.Shown = []report.ShownStatus{{ID: 9, Address: "e7.8", Snapshot: "0"}}
	calm.ID, calm.Address, calm.Name, calm.Health, calm.Resync = 2, "e7.2", "mail", "healthy", nil
	calm.Room = &report.VolumeRoom{Known: true, UsedBytes: 12 << 30, AvailableBytes: 200 << 30, Percent: 5, Snapshots: 1}
}

func TestAChosenVolumeShowsItsSnapshots(t *testing.T) {
	b := openBrowser(t)
	url := serveRecorded(t, withSnapshots, working)
	for _, width := range []int{360, 1440} {
		screen := map[string]any{"width": width, "height": 900, "deviceScaleFactor": 1, "mobile": width < 600}
		if err := b.call("Emulation.setDeviceMetricsOverride", screen, nil); err != nil {
			t.Fatal(err)
		}
		b.open(t, url)
		b.click(t, ".volume .pick")
		var seen struct {
			Names            []string
			Shown, Low       string
			Wide, Room, High int
		}
		eventually(t, func() error {
			return b.eval(`(() => {
				const rows = [...document.querySelectorAll("#snapshots tbody tr")], all = document.documentElement;
				return {Names: rows.map((r) => r.firstChild.textContent), Shown: rows.at(-1).lastChild.textContent,
					Low: document.querySelector(".pool.low").textContent, Wide: all.scrollWidth, Room: all.clientWidth, High: all.scrollHeight};
			})()`, &seen)
		})
		if len(seen.Names) != 9 || slices.Index(seen.Names, markup) != 1 || seen.Shown != "e7.8" || seen.Wide > seen.Room ||
			seen.Low != "12 snapshots · 790 GiB used · 210 GiB left" {
			t.Errorf("on a screen %d wide: %+v", width, seen)
		}
		if *pictures != "" {
			picture(t, b, filepath.Join(*pictures, fmt.Sprintf("snapshots-%d.png", width)), width, seen.High)
		}
	}
}
