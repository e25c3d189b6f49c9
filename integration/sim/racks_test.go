package sim

import (
	"fmt"
	"testing"
)

// TestRackSeeds has whole racks lose power: at random, and whenever status says that they may.
func TestRackSeeds(t *testing.T) {
	seen := map[string]int{}
	for seed, m := range []modes{{racks: true}, {racks: true, predict: true}} {
		t.Run(fmt.Sprint(m.predict), func(t *testing.T) {
			r := runSeed(t, uint64(seed+1), m.apply(options{}))
			printRun(t, r)
			for what, n := range r.faults.counts {
				seen[what] += n
			}
		})
	}
	for _, what := range []string{"rack lost", "rack may fail", "rack may fail while weakened"} {
		if seen[what] == 0 {
			t.Errorf("these seeds never test: %s", what)
		}
	}
}
