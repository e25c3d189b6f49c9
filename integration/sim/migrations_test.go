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

func TestADiskIsEvacuatedUnderLoad(t *testing.T) {
	printRun(t, runSeed(t, 1, options{quiet: true, nodes: 4, tweak: calm(4, 2, 1), script: func(w *world) {
		w.sleep(500 * ms)
		from := w.newestState().Slot(0).Data.Members[0].Disk
		w.operator.empty(from)
		w.await("the disk is empty", 60*second, func() bool { return w.newestState().UsedMiB(from) == 0 })
		w.sleep(second)
	}}))
}

// Shards migrate continuously, while nodes and disks fail and operators cancel their commands.
func TestMoveSeeds(t *testing.T) {
	for _, seed := range []uint64{1, 3, 5} {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := runSeed(t, seed, options{profile: moving})
			if printRun(t, r); r.faults.counts["shards moved"] == 0 {
				t.Errorf("nothing has moved: %v", r.faults.counts)
			}
		})
	}
}

// A migration waits for metadata backups even if the disks are slow. The cluster can therefore be
// recovered without any Raft log as soon as the migration has started (T10).
func TestAMigrationWaitsForMetadataBackups(t *testing.T) {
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
			w.fail("the migration starts, but at most one disk has a metadata backup that includes it")
		}
		w.await("the migration is running", 10*second, func() bool {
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

// A volume gains a parity shard while it is served, and then tolerates the loss of two nodes.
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
