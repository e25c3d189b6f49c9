package sim

import (
	"fmt"
	"testing"
)

// TestShelfSeeds runs volumes with equal minors on several shelves.
func TestShelfSeeds(t *testing.T) {
	for seed, m := range []modes{1: {}, 2: {recover: true}, 3: {clone: true}} {
		if seed == 0 {
			continue
		}
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			m.shelves = true
			r := runSeed(t, uint64(seed), m.apply(options{safetyNs: 2 * second}))
			if printRun(t, r); r.faults.counts["shelf added"] == 0 {
				t.Error("no shelf was added")
			}
		})
	}
}
