package initiators

import (
	"context"
	"path/filepath"
	"testing"
	"time"

	"clade/integration/lab"
	"clade/integration/need"
)

// newLab starts a cluster of one node, with the volume e7.1, that the test's end takes away.
func newLab(t testing.TB, mtu int) *lab.Lab {
	t.Helper()
	needs(t, map[string]string{"ip": "iproute2"})
	dir := need.ShortDir(t, "cl-")
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	l, err := lab.Up(ctx, lab.Spec{Name: filepath.Base(dir), Dir: filepath.Join(dir, "lab"), Binary: program, Held: true, Nodes: 1, Layout: "1+0", Slots: 1,
		Shelf: 7, MTU: mtu, SizeBytes: 64 << 20}.WithSmallDisks(), nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := l.Down(); err != nil {
			t.Error(err)
		}
	})
	return l
}

// nic is the initiators' interface in a lab.
const nic = "san0"

// TestCladeConforms runs the suite, as the command, on a cluster in namespaces: real sockets, frames without padding, and other
// initiators' MACs in promiscuous mode. It passes as well over the port that other systems use.
func TestCladeConforms(t *testing.T) {
	t.Parallel()
	for _, run := range []struct {
		mtu  int
		args []string
	}{{1500, nil}, {9000, nil}, {9000, []string{"--portable"}}} {
		l, mtu := newLab(t, run.mtu), run.mtu
		results, err := conformance(t, l.InitiatorNamespace(), nic, "e7.1", run.args...)
		if err != nil {
			t.Error(err)
		}
		if len(results) != len(checkNames(t)) {
			t.Errorf("MTU %d: %d checks made", mtu, len(results))
		}
		for _, r := range results {
			if r.Verdict != "PASS" {
				t.Errorf("MTU %d: %s %s: %s", mtu, r.Verdict, r.Name, r.Found)
			}
		}
	}
}
