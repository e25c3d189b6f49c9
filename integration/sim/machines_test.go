package sim

import (
	"fmt"
	"testing"
)

// TestMachineSeeds has nodes share machines, whose power and cables fail for all of them.
func TestMachineSeeds(t *testing.T) {
	for _, seed := range []uint64{1, 2} {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { printRun(t, runSeed(t, seed, options{profile: crowded})) })
	}
}
