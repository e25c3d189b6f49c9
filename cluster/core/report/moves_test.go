package report

import (
	"fmt"
	"strings"
	"testing"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// movingCluster has four nodes with one 100 GiB disk each. A 2+1 volume has 40 shards of 1 GiB on
// each of the first three.
func movingCluster() *View {
	s := &membership.State{FeatureLevel: membership.MaxFeatureLevel, Shelf: 7, NextDisk: 5, NextNode: 5}
	d := &raid.Volume{ID: 1, Layout: raid.Layout{K: 2, M: 1}, Owner: 1, OwnerTerm: 1, Epoch: 1, Active: true}
	w := &View{State: s, Self: 1, Leader: 1, Open: raid.NewDiskSet(1, 2, 3, 4), Volumes: make([]KnownVolume, 1)}
	for i := range raid.DiskID(4) {
		s.Nodes = append(s.Nodes, membership.Node{ID: raid.NodeID(i + 1), Name: fmt.Sprint("n", i+1), Held: true, Term: 1})
		s.Nodes[i].SANPaths = 1
		s.Disks = append(s.Disks, membership.Disk{ID: i + 1, Node: raid.NodeID(i + 1), CapacityMiB: 100 << 10, State: membership.DiskOK, Label: "/dev/sdb"})
		if i < 3 {
			d.Members = append(d.Members, raid.Member{Disk: i + 1, InSync: true})
		}
	}
	for range 40 {
		d.Extents = append(d.Extents, raid.Extent{Regions: 1024, Shards: []raid.Placement{{Disk: 1}, {Disk: 2}, {Disk: 3}}})
	}
	s.Volumes = []*membership.Volume{{Data: d, Slot: 1, Name: "v", Domain: membership.DomainNode}}
	return w
}

func (t *MoveWatch) look(w *View) *Status {
	out := &Status{Leader: 1, FeatureLevel: w.State.FeatureLevel}
	w.disks(out)
	t.Add(w, out)
	return out
}

// The estimate first assumes the minimum rate, and later uses the measured rate.
func TestAMigrationReportsItsProgress(t *testing.T) {
	w, watch := movingCluster(), &MoveWatch{}
	w.Self, w.State.Disks[3].Node = 3, 3
	old, d := &w.State.Disks[2], w.State.Volumes[0].Data
	old.Evacuating, old.Replacement, old.Removes, old.EvacuationMiB = true, 4, true, 50<<10
	d.Dests, w.State.Volumes[0].MovesFor = []raid.DestShard{{Position: 2, Placement: raid.Placement{Disk: 4, Gen: 2}}},
		membership.MoveEvacuate
	for _, c := range []struct {
		copied uint32
		want   string
	}{{0, "10.0 of 50.0 GiB, about 17 minutes left"}, {1000, "11.0 of 50.0 GiB, about 7 minutes left"}} {
		d.Copied, w.NowNs = c.copied, w.NowNs+10e9
		s := watch.look(w)
		if len(s.Moves) != 1 || s.Moves[0].Text() != "moving disk 3 to disk 4: "+c.want+"; all volumes keep their redundancy" || len(s.Problems) > 0 {
			t.Fatalf("%+v, want %s", s.Moves, c.want)
		}
	}
	w.State.Disks[3].State = membership.DiskFailed
	if s := watch.look(w); s.Health != "degraded" || !s.Moves[0].Held || !strings.Contains(s.Problems[0].Do,
		"clade disk evacuate 3") {
		t.Errorf("the new disk has failed: %+v", s.Problems)
	}
}

// clade migration --wait relies on the list.
func TestAMigrationIsListedUntilItsCutoverIsFinal(t *testing.T) {
	for _, why := range []membership.MoveReason{membership.MoveRebalance, membership.MoveLost,
		membership.MoveSeparate, membership.MoveReturn, membership.MoveMakeSpace} {
		w := movingCluster()
		v := w.State.Volumes[0]
		v.MovesFor = why
		v.Data.Dests = []raid.DestShard{{Position: 2, Placement: raid.Placement{Disk: 4, Gen: 2}}}
		v.Data.Copied = v.Data.DestRegions()
		copied := new(MoveWatch).look(w).Moves

		v.Data.Exchange()
		moves := new(MoveWatch).look(w).Moves
		if len(moves) != 1 || moves[0].What != copied[0].What || moves[0].DoneMiB != copied[0].TotalMiB {
			t.Errorf("%s, during the cutover: %+v, before it: %+v", why, moves, copied)
		}

		v.Data.DropDests()
		if moves := new(MoveWatch).look(w).Moves; len(moves) > 0 {
			t.Errorf("%s, after the cutover: %+v", why, moves)
		}
	}
}

// An upgraded cluster only suggests rebalancing. A new cluster plans it automatically.
func TestRebalancingIsOfferedOnce(t *testing.T) {
	w, watch := movingCluster(), &MoveWatch{}
	if s := watch.look(w); len(s.Moves) > 0 || len(s.Notices) != 1 || !strings.Contains(s.Notices[0].What, "would move 29 GiB") {
		t.Errorf("upgraded: %+v, %+v", s.Moves, s.Notices)
	}
	w.State.Moving.Declined = true
	if s := watch.look(w); len(s.Moves)+len(s.Notices) > 0 {
		t.Errorf("switched off: %+v, %+v", s.Moves, s.Notices)
	}
	w.State.Moving = membership.Moving{Rebalance: true}
	if s := watch.look(w); len(s.Moves) != 1 || s.Moves[0].TotalMiB != 29<<10 || !strings.Contains(s.Moves[0].Waits, "half an hour") {
		t.Errorf("new: %+v", s.Moves)
	}
}

// The volume stays degraded while the rebuild is paused.
func TestAPausedRebuildIsAProblem(t *testing.T) {
	w := movingCluster()
	w.State.Disks[2].State, w.State.Disks[2].Rebuilding, w.State.Moving.Stopped = membership.DiskFailed, true, true
	if s := new(MoveWatch).look(w); len(s.Problems) != 1 || s.Problems[0].Do != "clade migration resume" ||
		s.Moves[0].Reason != MoveHeal {
		t.Errorf("%+v, %+v", s.Problems, s.Moves)
	}
}

// Progress is shown as soon as the change is requested.
func TestALayoutChangeReportsItsProgress(t *testing.T) {
	w := movingCluster()
	v := w.State.Volumes[0]
	w.State.Moving.Declined, v.Choice.Layout = true, raid.Layout{K: 3, M: 1}
	says := func(want string) {
		t.Helper()
		s := new(MoveWatch).look(w)
		if len(s.Moves) != 1 || !strings.HasPrefix(s.Moves[0].Text(), "moving e7.1 to layout 3+1: "+want) || nextLayout(v) != "3+1" {
			t.Fatalf("%+v, want %s", s.Moves, want)
		}
	}
	says("0.0 of 106.7 GiB, about 46 minutes left")
	for i := range w.State.Disks { // this node has no heartbeats from others
		w.State.Disks[i].Node = 1
	}
	for i := range 40 * 4 {
		at := raid.Placement{Disk: raid.DiskID(i%4 + 1)}
		v.Data.Dests = append(v.Data.Dests,
			raid.DestShard{Extent: uint32(i / 4), Position: i % 4, Placement: at, Regions: 683})
	}
	v.Data.Recoding.Layout, v.Data.Copied, v.MovesFor = v.Choice.Layout, 10*683, membership.MoveLayout
	says("26.7 of 106.7 GiB, about 34 minutes left")
	w.State.Moving.Stopped = true
	says("26.7 of 106.7 GiB; waiting: all migrations are paused")
}

// None of the disk's shards migrates, but an operator would pull a disk that is reported as empty.
func TestADiskIsNotEmptyBeforeItsVolumeHasAnotherLayout(t *testing.T) {
	w := movingCluster()
	w.State.Moving.Declined, w.State.Volumes[0].Choice.Layout = true, raid.Layout{K: 1, M: 1}
	w.State.Disks[2].Evacuating, w.State.Disks[2].EvacuationMiB = true, 40<<10
	s, want := new(MoveWatch).look(w), "moving disk 3 to other disks: 0.0 of 40.0 GiB; waiting: e7.1 gets its new layout first"
	if len(s.Moves) != 2 || s.Moves[0].Text() != want {
		t.Errorf("%+v, want %s", s.Moves, want)
	}
}

func TestTheMachineOfARetiredNodeMayStillBeNeeded(t *testing.T) {
	w := movingCluster()
	w.State.Moving.Declined, w.State.Moving.Gone = true, []membership.Gone{{Node: "n1b", Shared: true}}
	if n := new(MoveWatch).look(w).Notices; len(n) != 1 || !strings.Contains(n[0].Do, "--now clade@n1b") || strings.Contains(n[0].What, "switched off") {
		t.Errorf("%+v", n)
	}
}

// clade migration --wait relies on this.
func TestAMigrationReportsThatItNeedsAnOperator(t *testing.T) {
	w := movingCluster()
	s := w.State
	s.Moving.Declined, s.Voters.Cur, w.Self = true, []raid.NodeID{2, 3, 4}, 4
	s.Nodes[3].Retires, s.Nodes[3].Leaving = true, true
	if moves := new(MoveWatch).look(w).Moves; len(moves) > 0 {
		t.Errorf("the node may never hear that it has left: %+v", moves)
	}
	s.Nodes[2].Held = false
	if moves := new(MoveWatch).look(w).Moves; len(moves) != 1 || !moves[0].Held {
		t.Errorf("without its vote there is no majority: %+v", moves)
	}
}

func TestEvacuatingALostDiskPromisesNoRedundancy(t *testing.T) {
	w := movingCluster()
	w.State.Moving.Declined, w.State.Disks[2].Evacuating, w.State.Disks[2].State = true, true, membership.DiskFailed
	if moves := new(MoveWatch).look(w).Moves; len(moves) != 1 || strings.Contains(moves[0].Text(), "redundancy") {
		t.Errorf("%+v", moves)
	}
}

func TestEstimatesSkipUnwrittenSpace(t *testing.T) {
	w, watch := movingCluster(), &MoveWatch{}
	load := &wire.Load{Volumes: []wire.VolumeLoad{{Vol: 1, ShardsMiB: 40 << 10, WrittenMiB: 2 << 10}}}
	w.Heard = []Heard{{Node: 1, Load: load}}
	w.Self, w.State.Disks[3].Node = 3, 3
	old, v := &w.State.Disks[2], w.State.Volumes[0]
	old.Evacuating, old.Replacement, old.EvacuationMiB = true, 4, 40<<10
	v.Data.Dests = []raid.DestShard{{Position: 2, Placement: raid.Placement{Disk: 4, Gen: 2}}}
	v.MovesFor = membership.MoveEvacuate
	for _, copied := range []uint32{0, 1000} {
		v.Data.Copied = copied
		w.NowNs += 10e9
		if got := watch.look(w).Moves[0].Text(); !strings.Contains(got, "about 51 seconds left") {
			t.Error(got)
		}
	}
}
