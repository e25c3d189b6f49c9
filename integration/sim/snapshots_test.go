package sim

import (
	"fmt"
	"testing"
)

// TestSnapshotSeeds takes, shows, deletes and rolls back snapshots while nodes and disks fail, and the disks run full.
func TestSnapshotSeeds(t *testing.T) {
	var total totals
	for _, seed := range []uint64{5, 10} {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := runSeed(t, seed, options{tweak: snapshotted})
			total.add(r)
			printRun(t, r)
		})
	}
	for _, what := range []string{"snapshot taken", "snapshot read", "shown snapshot read",
		"snapshot deleted", "rolled back", "scheduled snapshot", "disks full"} {
		if total.faults[what] == 0 {
			t.Errorf("these seeds never have: %s", what)
		}
	}
}
