package sim

import (
	"fmt"
	"strings"
	"testing"
)

// TestGroupSeeds takes, clones and rolls back the sets of a group while owners and leaders fail,
// disks fill up and the cluster is recovered.
func TestGroupSeeds(t *testing.T) {
	var total totals
	for _, c := range []struct {
		seed    uint64
		recover bool
	}{{5, false}, {6, false}, {7, false}, {8, false}, {9, false}, {36, false}, {1, true}, {2, true}} {
		t.Run(fmt.Sprint(c.seed), func(t *testing.T) {
			r := runSeed(t, c.seed, modes{group: true, recover: c.recover}.apply(options{}))
			total.add(r)
			printRun(t, r)
		})
	}
	for _, what := range []string{"set ready: manual", "set ready: scheduled", "group rolled back", "group cloned",
		"consistent state read", "disks full", "founded anew"} {
		if total.faults[what] == 0 {
			t.Errorf("these seeds never have: %s", what)
		}
	}
}

// TestSeparateSnapshotsAreInconsistent shows that the checker can fail, and why groups exist.
func TestSeparateSnapshotsAreInconsistent(t *testing.T) {
	o := modes{group: true}.apply(options{})
	o.script = testGroups(true)
	for seed := uint64(1); seed <= 10; seed++ {
		switch r := runSeed(t, seed, o); {
		case strings.Contains(r.failure, "is inconsistent"):
			t.Logf("seed %d: %s", seed, r.failure)
			return
		case r.failure != "":
			printRun(t, r)
		}
	}
	t.Error("separate snapshots pass for consistent ones")
}
