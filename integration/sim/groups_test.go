package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// TestGroupSeeds takes, clones and rolls back the sets of a group while owners and leaders fail,
// disks fill up and the cluster is recovered. Any change of the protocol changes what a seed does,
// so the test continues until each of these events has occurred.
func TestGroupSeeds(t *testing.T) {
	runUntilSeen(t, modes{group: true}, 6, "set ready: manual", "set ready: scheduled", "group rolled back",
		"late rollback proposed", "group cloned", "consistent state read", "disks full")
	runUntilSeen(t, modes{group: true, recover: true}, 2, "cluster recovered", "member rolled back")
}

func runUntilSeen(t *testing.T, m modes, minSeeds uint64, events ...string) {
	const maxSeeds = 60
	for seed := uint64(1); seed <= minSeeds || len(events) > 0; seed++ {
		if seed > maxSeeds {
			t.Fatalf("%d seeds never have: %q", maxSeeds, events)
		}
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := runSeed(t, seed, m.apply(options{}))
			events = slices.DeleteFunc(events, func(event string) bool { return r.faults.counts[event] > 0 })
			printRun(t, r)
		})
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
