package core

import (
	"flag"
	"fmt"
	"slices"
	"testing"
	"testing/cryptotest"

	"clade/cluster/core/front"
	"clade/cluster/core/report"
	"clade/membership"
	"clade/membership/statetest"
	"clade/raid"
)

// integration/growth runs TestWorkload with statement counters, for few and for many volumes.
var (
	workloadVolumes = flag.Int("workload-volumes", 16, "TestWorkload: number of volumes")
	workloadStages  = flag.Int("workload-stages", 4, "TestWorkload: number of stages to run")
)

// TestWorkload has four stages: a setup, in which node 1 gets all volumes; work that visits each
// volume; work that must visit no idle volume; and the death of node 1.
func TestWorkload(t *testing.T) {
	cryptotest.SetGlobalRandom(t, 1)
	l := newLab(t, 3)
	l.unchecked, l.batching = true, true
	l.found()
	busy := l.createThin(0, 8<<20)
	l.moveTo(busy, 0, 1)
	stages := []func(){func() { l.multiply(busy, *workloadVolumes) }, l.visitAll, l.serveOne, l.failOver}
	for _, stage := range stages[:*workloadStages] {
		stage()
	}
}

// multiply puts copies of a volume directly into every node's state. Node 1 gets all of them.
func (l *lab) multiply(id raid.VolumeID, volumes int) {
	for _, node := range []raid.NodeID{2, 3} {
		l.must(1, &membership.SetDraining{Node: node, On: true})
	}
	l.pass(second)
	for _, b := range l.boxes {
		s := b.node.State()
		for i := range s.Disks {
			s.Disks[i].CapacityMiB *= uint64(volumes)
		}
		addShelves(s, volumes/membership.SlotsPerShelf)
		for len(s.Volumes) < volumes {
			v, d := *s.Volume(id), s.Volume(id).Data
			v.Data = &raid.Volume{ID: s.NextVolume, Layout: d.Layout, Size: d.Size, Extents: d.Extents}
			for _, m := range d.Members {
				v.Data.Members = append(v.Data.Members, raid.Member{Disk: m.Disk, InSync: true})
			}
			v.Name, v.Slot = fmt.Sprint("copy", s.NextVolume), statetest.NthSlot(len(s.Volumes))
			s.Volumes, s.NextVolume = append(s.Volumes, &v), s.NextVolume+1
		}
	}
	l.must(1, &membership.SetDraining{Node: 3, On: true}) // the nodes look at their state
	l.pass(2 * second)
	l.until("all volumes sleep", l.asleep)
	if owners := l.box(1).node.Owners(l.now); len(owners) != volumes || !owners[volumes-1].Serving {
		l.t.Fatalf("node 1 owns %d of %d volumes", len(owners), volumes)
	}
}

func addShelves(s *membership.State, count int) {
	for i := range uint16(count) {
		next, _ := s.DryRun(&membership.ShelfSeek{Number: 100 + i})
		next, _ = next.DryRun(&membership.ShelfClaim{Search: s.Applied})
		next, _ = next.DryRun(&membership.ShelfReady{Number: 100 + i})
		s.Shelves = next.Shelves
	}
}

// visitAll lets all timers expire, applies a command, and judges a healthy and a stopped cluster.
func (l *lab) visitAll() {
	l.pass(5 * second)
	l.must(1, &membership.SetDraining{Node: 3, On: true})
	var moves report.MoveWatch
	for _, laterNs := range []int64{0, 60 * second} {
		view := l.box(2).node.View(l.now + laterNs)
		status := report.Judge(view)
		moves.Add(view, status)
		report.Findings(status.Problems)
	}
	l.station(1).read(0, 0) // the first read divides the cache again
	l.pass(200 * ms)
}

// serveOne runs turns that serve a host, with the heartbeats and plans that such turns may include.
func (l *lab) serveOne() {
	s, n := l.station(1), l.box(1).node
	for range 20 {
		n.Frames(l.now, []front.SANFrame{{RxNs: l.now, Data: s.readRequest(0, 0)}})
		n.beatAfter(0)
		n.plan()
		n.reclaim.dueNs = 0
		reclaimStep(n)
		if len(n.Turn(l.now).Frames) != 1 || n.leader.planner == nil {
			l.t.Fatal("node 1 does not answer the read, or does not lead")
		}
	}
}

// failOver lets the other nodes take over all volumes.
func (l *lab) failOver() {
	began, applied := l.now, l.box(2).node.State().Applied
	l.box(1).kill()
	l.box(1).proveDeath()
	unserved := func(v *membership.Volume) bool { return v.Data.Owner == 1 || !v.Data.Active }
	for slices.ContainsFunc(l.box(2).node.State().Volumes, unserved) {
		l.pass(10 * ms)
		if l.now-began > 3*second {
			l.t.Fatal("the takeovers take more than three seconds")
		}
	}
	l.t.Logf("the takeovers took %d ms and %d commands", (l.now-began)/ms, l.box(2).node.State().Applied-applied)
	l.until("all volumes sleep", l.asleep)
}

func TestIdleVolumesYieldWhenANodeIsLost(t *testing.T) {
	const volumes = 300
	l := newLab(t, 3)
	l.unchecked, l.batching = true, true
	l.found()
	first := l.createThin(0, 8<<20)
	l.moveTo(first, 0, 1)
	l.multiply(first, volumes)
	degraded := func() int {
		whole := func(v *membership.Volume) bool { return len(v.Whole()) == 3 }
		return len(slices.DeleteFunc(slices.Clone(l.box(1).node.State().Volumes), whole))
	}
	l.box(3).kill()
	l.box(3).proveDeath()
	l.pass(200 * ms)
	l.box(1).node.front.SetCacheBytes(32 << 20) // each takeover divides the cache again, too
	l.pass(800 * ms)
	if got := degraded(); got > volumes/2 {
		t.Errorf("%d idle volumes have dropped the disk in the first second", got)
	}
	l.until("all volumes have dropped the disk", func() bool { return degraded() == volumes })

	l.until("all volumes sleep", l.asleep)
	l.box(2).kill()
	n := l.box(1).node
	for range 100 {
		l.pass(10 * ms)
		if ready := n.front.Schedule.Len(); ready > volumes/2 {
			t.Fatalf("the loss of the lease has woken %d volumes simultaneously", ready)
		}
	}
	if n.lease.Valid(l.now) {
		t.Error("node 1 has kept its lease without a quorum")
	}
}
