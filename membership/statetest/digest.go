// Package statetest builds replicated states for tests: scripted clusters (cluster.go), and random
// Raft logs (history.go) whose results are pinned by digests (digest.go).
package statetest

import (
	"os"
	"strings"
	"testing"
)

// CompareDigests compares lines with those of a file. If the file does not exist, CompareDigests
// writes it and fails, so that new digests are always recorded deliberately.
func CompareDigests(t *testing.T, file string, lines []string, advice string) {
	t.Helper()
	text, err := os.ReadFile(file)
	if os.IsNotExist(err) {
		err = os.WriteFile(file, []byte(strings.Join(lines, "\n")+"\n"), 0o644)
		t.Fatalf("%s was missing and has been written (error: %v): review and commit it", file, err)
	}
	if err != nil {
		t.Fatal(err)
	}
	want := strings.Split(strings.TrimSpace(string(text)), "\n")
	if len(want) != len(lines) {
		t.Fatalf("%s has %d digests, the test computes %d", file, len(want), len(lines))
	}
	for i := range want {
		if lines[i] != want[i] {
			t.Errorf("%s: got %q, want %q", file, lines[i], want[i])
		}
	}
	if t.Failed() {
		t.Log(advice)
	}
}
