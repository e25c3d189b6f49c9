package sim

import "testing"

// TestStreamSeeds writes volumes from one end to the other, over and over: regions get new places while nodes and disks fail.
func TestStreamSeeds(t *testing.T) {
	var total totals
	for _, seed := range []uint64{3, 8} {
		total.run(t, seed, options{tweak: func(s *shape) { s.initiators[0].streams, s.lateBytes = true, 32<<20 }})
	}
	total.expect(t, regionMoved)
}
