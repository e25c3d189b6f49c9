package sim

import "testing"

// TestDefragmentSeeds moves blocks that snapshots share, while nodes and disks fail.
func TestDefragmentSeeds(t *testing.T) {
	var total totals
	for seed := uint64(0); seed < 8 && total.faults["block moved"] == 0; seed++ {
		total.run(t, firstSeeds[genSalvage]+seed, options{features: featSnap, only: true})
	}
	total.expect(t, "block moved", "volume defragmented at rest")
}

// TestARunEndsDuringAMove checks the disks while a map's head holds a move record.
func TestARunEndsDuringAMove(t *testing.T) {
	var total totals
	total.run(t, 100000600064, options{features: featNVMe})
	total.expect(t, "block still moving at the end")
}
