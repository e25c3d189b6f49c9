package sim

import (
	"fmt"
	"testing"
)

// TestPredictionSeeds does what status says is safe. Together, the seeds test every prediction.
// In seed 110, two nodes reach each other only through the third.
func TestPredictionSeeds(t *testing.T) {
	var total totals
	for _, seed := range []uint64{6, 12, 110} {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := runSeed(t, seed, modes{predict: true}.apply(options{}))
			total.add(r)
			printRun(t, r)
		})
	}
	for _, prediction := range []string{"may stop", "tolerates disks", "tolerates nodes", "is healthy", "has space"} {
		if total.faults[prediction] == 0 {
			t.Errorf("these seeds never test: %s", prediction)
		}
	}
}
