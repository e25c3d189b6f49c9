package page

import (
	"testing"

	"clade/cluster/core/report"
)

// withSweeps has a fragmented volume, and one that waits to be defragmented.
func withSweeps(s *report.LocalStatus) {
	nodeDown(s)
	idle, busy := &s.Volumes[0], &s.Volumes[1]
	idle.Space.Fragmentation = &report.Fragmentation{Percent: new(35)}
	busy.SizeBytes, busy.Resync, busy.Space = 100<<30, nil, new(*idle.Space)
	busy.Space.Fragmentation = &report.Fragmentation{Running: true, Requested: true, DoneBytes: 40 << 30,
		Waiting: "the volume is returning unused space"}
	busy.Space.Shrinking = &report.Shrinking{Bytes: 20 << 30, State: "running", Percent: 10}
}

func testDefragment(t *testing.T, b *browser) {
	b.openAsAdmin(t, serveRecorded(t, withSweeps, working))
	b.visit(t, "volumes/e7.1")
	b.holds(t, `document.querySelector("#space").textContent.includes("Fragmentationabout 35 %")`)
	b.begin(t, "#space", "Defragment")
	b.shows(t, "#dialog-error", "recorded: PUT /v1/volumes/id:1/defragment?dry_run=true")
	b.click(t, "#dialog .buttons .plain")

	b.visit(t, "volumes/e7.2")
	b.shows(t, "#moves .progress p", "defragmenting: 40 of 100 GiB; waiting: the volume is returning unused space",
		"scan to return 20 GiB of unused space: 10 of 100 GiB")
	b.holds(t, `document.querySelector("#space").textContent.includes("not measured yet")`)
	b.begin(t, "#space", "Stop defragmenting")
	b.submit(t)
	b.shows(t, "#dialog-error", "recorded: DELETE /v1/volumes/id:2/defragment")
	b.click(t, "#dialog .buttons .plain")
}
