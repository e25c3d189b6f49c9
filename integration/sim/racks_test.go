package sim

import "testing"

// TestRackSeeds has whole racks lose power: at random, and whenever status says that they may.
func TestRackSeeds(t *testing.T) {
	var total totals
	total.run(t, 1, modes{racks: true}.apply(options{}))
	total.run(t, 2, modes{racks: true, predict: true}.apply(options{}))
	total.expect(t, "rack lost", "rack may fail", "rack may fail while weakened")
}
