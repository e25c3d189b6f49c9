package sim

import "testing"

// TestPredictionSeeds does what status says is safe. Together, the seeds test every prediction.
// In seed 110, two nodes reach each other only through the third.
func TestPredictionSeeds(t *testing.T) {
	var total totals
	for _, seed := range []uint64{6, 12, 110} {
		total.run(t, seed, modes{predict: true}.apply(options{}))
	}
	total.expect(t, "may stop", "tolerates disks", "tolerates nodes", "is healthy", "has space")
}
