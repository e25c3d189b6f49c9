package membership_test

import (
	"bytes"
	"testing"

	"clade/membership/statetest"
)

// TestFormerLevel: as long as nodes of an older release may be in a cluster, its state has no key
// that they do not know.
func TestFormerLevel(t *testing.T) {
	for level, newer := range map[int][]string{
		6: {"invites", "tokens", "ancestors", "founded", "public", "unsure"},
		7: {"founded", "repairs"},
		8: {"hosts", "moving", "pool", "round", "machine", "access", "limit", "shown"},
	} {
		for seed := range uint64(5) {
			statetest.History(seed, level, 300, func(step statetest.Step) {
				snapshot := step.State.Snapshot()
				for _, key := range newer {
					if bytes.Contains(snapshot, []byte(`"`+key+`"`)) {
						t.Fatalf("seed %d: at level %d the state has %s:\n%s", seed, level, key, snapshot)
					}
				}
			})
		}
	}
}
