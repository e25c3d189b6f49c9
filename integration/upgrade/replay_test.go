package upgrade

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"clade/membership/statetest"
)

// TestBothReleasesAgree: nodes of two releases apply the same log side by side, and read each
// other's snapshots. So each release must compute the same states from random logs as this tree,
// byte for byte, at all feature levels that it knows.
func TestBothReleasesAgree(t *testing.T) {
	t.Parallel()
	for _, r := range rolling {
		t.Run(r.name, func(t *testing.T) {
			cmd := exec.Command(buildReplay(t, r))
			cmd.Stdin = histories(t, r.level)
			out, err := cmd.CombinedOutput()
			if err != nil {
				t.Fatalf("%v\n%.20000s", err, out)
			}
			t.Log(strings.TrimSpace(string(out)))
		})
	}
}

// histories returns the input of testdata/replay.
func histories(t *testing.T, level int) *bytes.Buffer {
	type entry struct {
		Seed, Index            uint64
		OK                     bool
		Command, Sum, Snapshot []byte
	}
	var out bytes.Buffer
	for seed := uint64(1000); seed < 1030; seed++ { // other seeds than those of the digests
		statetest.History(seed, level, 400, func(step statetest.Step) {
			snapshot := step.State.Snapshot()
			sum := sha256.Sum256(snapshot)
			e := entry{Seed: seed, Index: step.Result.Index, OK: step.Result.OK(), Command: step.Command, Sum: sum[:]}
			if e.Index%50 == 0 { // the release continues from this snapshot
				e.Snapshot = snapshot
			}
			if err := json.NewEncoder(&out).Encode(e); err != nil {
				t.Fatal(err)
			}
		})
	}
	return &out
}

// buildReplay compiles testdata/replay against the source of a release.
func buildReplay(t *testing.T, r release) string {
	main, err := filepath.Abs("testdata/replay/main.go")
	replay := filepath.Join(t.TempDir(), "replay")
	if err == nil {
		err = build(fromHistory(t, r.source), main, replay)
	}
	if err != nil {
		t.Fatal(err)
	}
	return replay
}
