package sim

import "testing"

// tightGroupSeeds returns the seeds in which a group fills its disks. In most of them, manual sets
// hold the space, so that deleting scheduled ones does not help.
func tightGroupSeeds() (seeds []uint64) {
	for seed := uint64(67); len(seeds) < 40; seed++ {
		if newShape(seed, modes{group: true}.apply(options{})).volumes[0].tight {
			seeds = append(seeds, seed)
		}
	}
	return seeds
}

func TestEvictionSeeds(t *testing.T) {
	for _, seed := range tightGroupSeeds() {
		r := runSeed(t, seed, modes{group: true}.apply(options{}))
		printRun(t, r)
		if r.faults.counts["snapshot deleted for space"] > 0 {
			return
		}
	}
	t.Error("no seed deletes a snapshot for space")
}
