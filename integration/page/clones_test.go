package page

import (
	"fmt"
	"slices"
	"testing"

	"clade/cluster/core/report"
)

// withClones gives e7.1 a linked clone and one that is being flattened, and has an orphan.
func withClones(s *report.LocalStatus) {
	nodeDown(s)
	parent := &s.Volumes[0]
	for i, state := range []string{report.OriginLinked, report.OriginFlattening} {
		v := &s.Volumes[1+i]
		v.Thin, parent.Clones = true, append(parent.Clones, v.Name)
		v.Origin = &report.OriginStatus{ParentID: parent.ID, Snapshot: markup, SnapshotID: "10", State: state,
			SizeBytes: 100 << 30, DoneBytes: 40 << 30, Percent: 40}
	}
	s.Volumes[3].Origin = &report.OriginStatus{ParentID: 999, State: report.OriginIndependent}
}

func testClones(t *testing.T, b *browser) {
	b.openAsAdmin(t, serveRecorded(t, withClones, working))
	b.visit(t, "volumes/e7.1")
	b.shows(t, "#clones .badge", "linked", "flattening, 40 %")
	b.shows(t, "#clones span.name", markup, markup)
	b.shows(t, "#snapshots a.name", "mail1", "postgres-replica2")
	b.visit(t, "volumes/e7.3")
	b.shows(t, "#origin b", markup)
	b.shows(t, "#origin .progress p", "flatten: 40 of 100 GiB")
	b.begin(t, "#origin", "Cancel flatten")
	b.shows(t, "#dialog .cli code", "clade volume flatten e7.3 --cancel")
	b.submit(t) // a real flatten of a small volume would be over before the click
	b.shows(t, "#dialog-error", "recorded: DELETE /v1/volumes/id:3/flatten")
	b.click(t, "#dialog .buttons .plain")
	b.visit(t, "volumes/e7.4")
	b.counts(t, "#origin :is(a, button)", 0)
	b.visit(t, "volumes")
	b.fill(t, "[type=search]", "clone")
	b.shows(t, "#volumes a.name", "mail1", "postgres-replica2")
	b.click(t, `[data-action="Select all"]`)
	b.click(t, "#volumes tbody tr:first-child [role=checkbox]")
	b.begin(t, "#volumes", "Delete 1 volume")
	b.shows(t, "#dialog .cli code", "clade volume delete e7.3")
	b.shows(t, "#dialog-error", "recorded: DELETE /v1/volumes/id:3?dry_run=true")
	b.click(t, "#dialog .buttons .plain")
}

// clones clones the volume and a snapshot, flattens one clone, and deletes both.
func (c *console) clones(t *testing.T) {
	state := func(clone, want string) {
		t.Helper()
		c.until(t, clone+" is "+want, func(s *report.LocalStatus) bool {
			return slices.ContainsFunc(s.Volumes, func(v report.VolumeStatus) bool {
				return v.Name == clone && v.Origin != nil && v.Origin.Parent == name && v.Origin.State == want
			})
		})
	}
	for _, x := range [][2]string{{"#volume", "live"}, {"#snapshots tbody tr:last-child", "earlier"}} {
		c.begin(t, x[0], "Clone", "name", x[1])
		c.finish(t)
		c.shows(t, "#volume .title", x[1])
		state(x[1], report.OriginLinked)
		c.click(t, "#origin a")
		c.shows(t, "#volume .title", name)
	}
	c.shows(t, "#clones a.name", "live", "earlier")
	picture(t, c.browser, "real-clones")
	c.begin(t, "#volume", "Delete")
	c.holds(t, `document.querySelector("#dialog[open] .error").textContent.includes("earlier")`)
	c.click(t, "#dialog .buttons .plain")

	c.begin(t, "#clones tbody tr:last-child", "Flatten")
	c.finish(t)
	state("earlier", report.OriginIndependent)
	c.shows(t, "#clones a.name", "live")
	for _, clone := range []string{"live", "earlier"} {
		c.visit(t, "volumes/"+clone)
		c.begin(t, "#volume", "Delete")
		c.confirm(t, clone, clone)
		c.holds(t, fmt.Sprintf(`!document.querySelector("#volumes [title=%s]")`, clone))
	}
	c.visit(t, "volumes/e7.2")
}
