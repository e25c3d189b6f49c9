package membership_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"clade/membership"
	"clade/membership/statetest"
	"clade/raid"
)

// errorKinds are the errors that callers tell apart. Their positions are part of the digests; their
// texts are not.
var errorKinds = []error{
	membership.ErrNotInit, membership.ErrInvalid, membership.ErrNotFound, membership.ErrExists, membership.ErrTerm,
	membership.ErrHeld, membership.ErrOwned, membership.ErrNotOwner, membership.ErrVotes, membership.ErrInUse,
	membership.ErrNoSpace, membership.ErrFeature, membership.ErrNotRelease, membership.ErrToken,
	membership.ErrOvertaken, raid.ErrEpoch, raid.ErrVersion, raid.ErrNotActive, raid.ErrActive, raid.ErrTooFew,
	raid.ErrSet, raid.ErrEnough, raid.ErrNothingLeft,
}

// TestApplyIsUnchangedAtReleasedLevels: during a rolling upgrade, replicas of different releases
// apply the same log. Any difference in their results would split the cluster without an error.
//
// Each log is a subtest, so that a failure names its seed, and can be repeated alone.
func TestApplyIsUnchangedAtReleasedLevels(t *testing.T) {
	const advice = "Never regenerate these digests: put the change behind a capability of a new feature level."
	levels := []struct{ level, seeds int }{
		{6, 10}, {7, 10}, {8, 10}, {9, 120}, {10, 60}, {11, 80}, {12, 80}, {13, 60}, {14, 60}, {15, 60}, {16, 60},
	}
	var counts []map[string]int // of each log
	t.Cleanup(func() { checkCoverage(t, counts) })
	for _, c := range levels {
		file := fmt.Sprintf("testdata/apply-level%d.txt", c.level)
		recorded, missing := os.ReadFile(file)
		digests := make([]string, c.seeds)
		for seed := range c.seeds {
			effective := map[string]int{}
			counts = append(counts, effective)
			t.Run(fmt.Sprintf("level%d-seed%d", c.level, seed), func(t *testing.T) {
				t.Parallel()
				digests[seed] = replayLog(t, c.level, seed, effective)
				if missing == nil && !bytes.Contains(recorded, []byte(digests[seed]+"\n")) {
					t.Errorf("%s lacks %q. %s", file, digests[seed], advice)
				}
			})
		}
		t.Cleanup(func() { // this records the digests of a new level
			if !slices.Contains(digests, "") {
				statetest.CompareDigests(t, file, digests, advice)
			}
		})
	}
}

// replayLog applies a random log, counts what takes effect, and returns the log's line of digests.
func replayLog(t *testing.T, level, seed int, effective map[string]int) string {
	sum := sha256.New()
	statetest.History(uint64(seed), level, 500, func(step statetest.Step) {
		r := step.Result
		if r.Stop != nil {
			t.Fatal(r.Stop)
		}
		kind := slices.IndexFunc(errorKinds, func(kind error) bool { return errors.Is(r.Err, kind) })
		values := []any{r.Index, r.Type, r.OK(), kind, r.Node, r.Term, r.Disk, r.Volume, r.Grows}
		if err := json.NewEncoder(sum).Encode(append(values, r.Control, r.Note)); err != nil {
			t.Fatal(err)
		}
		snapshot := step.State.Snapshot()
		sum.Write(snapshot)
		if r.Index%100 == 0 {
			if _, err := membership.Restore(snapshot); err != nil {
				t.Fatalf("index %d: %v", r.Index, err)
			}
		}
		if r.OK() {
			effective[r.Type]++
			countRareStates(effective, step)
		}
	})
	return fmt.Sprintf("seed %d %.12x", seed, sum.Sum(nil))
}

// checkCoverage checks that the logs together cover every command, unless some have not run.
func checkCoverage(t *testing.T, counts []map[string]int) {
	effective := map[string]int{}
	for _, ofLog := range counts {
		if len(ofLog) == 0 {
			return
		}
		for what, n := range ofLog {
			effective[what] += n
		}
	}
	fields, err := os.ReadFile("testdata/fields-level16.txt")
	if err != nil {
		t.Fatal(err)
	}
	wanted := []string{"cutover", "cutover to a new layout", "added parity", "shrunk pool", "rewound volume",
		"NVMe reservation"}
	for line := range strings.Lines(string(fields)) {
		wanted = append(wanted, strings.Fields(line)[0])
	}
	for _, what := range slices.Compact(wanted) {
		if effective[what] < 5 {
			t.Errorf("%s took effect only %d times: the digests hardly cover it", what, effective[what])
		}
	}
}

// countRareStates counts states that only a long sequence of effective commands reaches.
func countRareStates(counts map[string]int, step statetest.Step) {
	switch v := step.State.Volume(step.Result.Volume); {
	case v == nil:
	case v.Access.Reservation.Type != membership.NotReserved:
		counts["NVMe reservation"]++
	case v.Data.Swapped && v.Data.Recodes():
		counts["cutover to a new layout"]++
	case v.Data.Swapped:
		counts["cutover"]++
	case v.ShrinkStage() == membership.ShrinkKnown:
		counts["shrunk pool"]++
	case v.Data.Unrotated > 0:
		counts["added parity"]++
	case v.Data.Rewinds > 0:
		counts["rewound volume"]++
	}
}

// TestFormerLevel: as long as nodes of an older release may be in a cluster, its state has no key
// that they do not know.
func TestFormerLevel(t *testing.T) {
	for level, newer := range map[int][]string{
		6:  {"invites", "tokens", "ancestors", "founded", "public", "unsure"},
		7:  {"founded", "repairs"},
		8:  {"hosts", "moving", "pool", "round", "machine", "access", "limit", "shown"},
		9:  {"replication", "labels", "origin", "priority", "copy_of"},
		11: {"nqn", "nvme_index", "login_index"},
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

func TestStatesWithNVMeCanBeRestored(t *testing.T) {
	attachments := 0
	for seed := range uint64(8) {
		statetest.History(seed, membership.MinServingLevel, 300, func(step statetest.Step) {
			snapshot := step.State.Snapshot()
			if !bytes.Contains(snapshot, []byte("nvme_index")) {
				return
			}
			attachments++
			if s, err := membership.Restore(snapshot); err != nil || !bytes.Equal(s.Snapshot(), snapshot) {
				t.Fatalf("seed %d: %v:\n%s", seed, err, snapshot)
			}
		})
	}
	if attachments == 0 {
		t.Error("no history has attached a host over NVMe/TCP")
	}
}
