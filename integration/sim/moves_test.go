package sim

import (
	"fmt"
	"slices"
	"testing"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/membership/plan"
	"clade/raid"
)

// TestADiskIsEmptied: the shards of a disk move to another one while initiators read and write. Nobody notices.
func TestADiskIsEmptied(t *testing.T) {
	printRun(t, runSeed(t, 1, options{quiet: true, nodes: 4, tweak: calm(4, 2, 1), script: func(w *world) {
		w.sleep(500 * ms)
		from := w.newestState().Slot(0).Data.Members[0].Disk
		w.operator.empty(from)
		w.await("the disk is empty", 60*second, func() bool { return w.newestState().UsedMiB(from) == 0 })
		w.sleep(second)
	}}))
}

// TestMoveSeeds has shards move all the time, while nodes and disks fail and operators change their minds.
func TestMoveSeeds(t *testing.T) {
	for _, seed := range []uint64{1, 5} {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := runSeed(t, seed, options{profile: moving})
			if printRun(t, r); r.faults.counts["shards moved"] == 0 {
				t.Errorf("nothing has moved: %v", r.faults.counts)
			}
		})
	}
}

// TestNoRoundBeginsBeforeCopiesKnowIt, though the disks that take these copies are slow. So the cluster can be founded anew as soon as the round has
// begun, without any log (T10).
func TestNoRoundBeginsBeforeCopiesKnowIt(t *testing.T) {
	tweak := func(s *shape) {
		calm(4, 2, 1)(s)
		s.recovers, s.afterNs = true, 300*ms
	}
	printRun(t, runSeed(t, 1, options{quiet: true, nodes: 4, tweak: tweak, script: func(w *world) {
		w.sleep(2 * second)
		volume := func() *membership.Volume { return w.newestState().Slot(0) }
		members := volume().Data.Disks()
		for _, d := range members {
			w.called[d].slow = 100
		}
		w.operator.empty(members[0])
		w.await("the new disk is ready", 10*second, func() bool {
			return volume().Planned != nil && len(volume().Planned.Made) > 0
		})
		if !slices.ContainsFunc(members, func(d raid.DiskID) bool {
			return w.driverOf(d).copied >= volume().Planned.Index
		}) {
			w.fail("the round begins, and one disk at most has a copy of the control state that knows it")
		}
		w.await("the round is under way", 10*second, func() bool {
			return len(volume().Data.Dests) > 0 && volume().Data.Active
		})
		w.loseAllLogs()
		if r := (&recovery{w: w, rnd: newRandom(w.shape.seed, "recover")}); !r.recover(w.hosts) {
			w.fail("the cluster is not recovered")
		}
		w.heal()
		w.await("the disk is empty", 60*second, func() bool { return w.newestState() != nil && w.newestState().UsedMiB(members[0]) == 0 })
	}}))
}

// TestAVolumeGetsMoreParity while it is served, and then bears the loss of two nodes' disks.
func TestAVolumeGetsMoreParity(t *testing.T) {
	tweak := func(s *shape) {
		calm(5, 2, 1)(s)
		s.volumes[0].sizeMiB, s.volumes[0].extentMiB = 12, 6
	}
	printRun(t, runSeed(t, 1, options{quiet: true, nodes: 5, tweak: tweak, script: func(w *world) {
		w.sleep(500 * ms)
		volume := func() *raid.Volume { return w.newestState().Slot(0).Data }
		c := &membership.VolumeMove{Vol: volume().ID, Parity: 2}
		if _, err := plan.DryRun(w.newestState(), c); err != nil {
			w.fail("%v", err)
		}
		w.hosts[0].proc.ask(proposal(c.CommandType(), c), func(wire.AdminReply) {})
		w.await("the new parity is filled", 30*second, func() bool { return volume().Layout.M == 2 && len(volume().InSync()) == len(volume().Members) })
		for _, at := range volume().Extents[0].Shards[:2] {
			w.called[at.Disk].h.powerLoss(4 * second)
		}
		w.sleep(2 * second)
		ops := w.stats.ops
		if w.sleep(second); w.stats.ops == ops {
			w.fail("nothing is served without two nodes")
		}
	}}))
}
