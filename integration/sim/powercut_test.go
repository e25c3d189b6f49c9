package sim

import "testing"

// firstCutSeed is the first of the seeds that the tests of power cuts run.
const firstCutSeed = 10000000100000

func TestPowerCutsOnHonestDisks(t *testing.T) {
	var total totals
	for i := range uint64(3) {
		total.run(t, firstCutSeed+i, options{features: featCaches, without: cutData | cutSystem})
	}
	total.expect(t, honestCut)
}
