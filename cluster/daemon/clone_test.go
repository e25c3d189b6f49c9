package daemon

import (
	"slices"
	"testing"

	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// A clone changes its layout, survives the loss of all metadata, and then outlives its parent.
func TestACloneThroughALayoutChangeAndARecovery(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 3, 3)
	l.create(1, layout21, 8<<20)
	n, image := l.nodes[0], pattern(1<<20, 1)
	ask := func(slot membership.Slot, kind string, q *wire.SnapshotRequest) {
		t.Helper()
		vol := volumeIn(n.status(), slot).ID
		reply, err := n.r.Command(l.within(patience), wire.AdminRequest{Kind: kind, Vol: vol, Snapshot: q})
		l.must(err)
		l.must(reply.Failure())
	}
	until := func(what string, so func(*report.VolumeStatus) bool) {
		t.Helper()
		n.until(what, func(s *report.LocalStatus) bool {
			v := volumeIn(s, 2)
			return v != nil && v.Health == "healthy" && so(v)
		})
	}
	parent := l.open(1)
	l.must(parent.WriteAt(l.within(patience), image, 0))
	ask(1, "snapshot", &wire.SnapshotRequest{Op: wire.SnapshotClone,
		Clone: &wire.CloneRequest{Volume: membership.Create{Slot: 2, Name: "clone"}}})
	l.must(parent.WriteAt(l.within(patience), pattern(1<<20, 2), 0))
	clone, own := l.open(2), pattern(64<<10, 3)
	l.must(clone.WriteAt(l.within(patience), own, 512))
	want := slices.Concat(image[:512], own, image[512+len(own):])
	check := func(when string) {
		t.Helper()
		t.Log("reading the clone", when)
		l.expectData(clone, want, 0)
	}

	mirror := raid.Layout{K: 1, M: 1, UnitBytes: layout21.UnitBytes}
	n.propose(&membership.VolumeMove{Vol: volumeIn(n.status(), 2).ID, Layout: mirror})
	until("it has its new layout", func(v *report.VolumeStatus) bool { return v.Layout == "1+1" && v.NextLayout == "" })
	check("after its layout has changed")

	l.awaitBackups()
	l.stopAll()
	l.loseDirectories()
	for _, v := range l.recoverAll(l.nodes[2]).Volumes {
		if v.Loss != membership.LossNone || v.Parent != "" {
			t.Errorf("%+v", v)
		}
	}
	l.withDisks(3)
	until("it is linked", func(v *report.VolumeStatus) bool { return v.Origin.State == report.OriginLinked })
	check("after the recovery")

	ask(2, "snapshot", &wire.SnapshotRequest{Op: wire.SnapshotFlatten})
	until("it is independent", func(v *report.VolumeStatus) bool { return v.Origin.State == report.OriginIndependent })
	ask(1, "delete", nil)
	check("without its parent")
}
