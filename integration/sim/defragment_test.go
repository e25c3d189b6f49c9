package sim

import (
	"slices"
	"testing"

	"clade/membership"
)

// TestDefragmentSeeds moves blocks that snapshots share, while nodes and disks fail.
func TestDefragmentSeeds(t *testing.T) {
	var total totals
	for seed := uint64(0); seed < 8 && total.faults["block moved"] == 0; seed++ {
		total.run(t, firstSeeds[genSalvage]+seed, options{features: featSnap, only: true})
	}
	total.expect(t, "block moved", "volume defragmented at rest")
}

// TestTheDisksAreCheckedDuringAMove checks them while a map's head holds a move record.
func TestTheDisksAreCheckedDuringAMove(t *testing.T) {
	const event = "block still moving at the end"
	script := func(w *world) {
		moving := func(mv *membership.Volume) bool {
			o := w.poolOwner(mv)
			return o != nil && o.Map.Blocks.Snapshots.Sweep.Status().Recorded && o.Status.Queued == 0
		}
		paused := func() bool { return slices.ContainsFunc(w.intactPools(), moving) && w.restless() == "" }
		if w.runUntil(w.sched.nowNs+4*second, paused) {
			w.settleVolumes()
		}
	}
	light := func(s *shape) {
		s.combine(featSnap)
		s.features = 0 // the script replaces their operators
	}
	var total totals
	for seed := uint64(0); seed < 16 && total.faults[event] == 0; seed++ {
		total.run(t, firstSeeds[genSalvage]+seed, options{profile: light, script: script})
	}
	total.expect(t, event)
}
