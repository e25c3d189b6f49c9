package daemon

import (
	"slices"
	"testing"

	"clade/cluster/core/report"
)

// TestEveryNodeHearsWhatAnOperatorDid, once, also one that starts again later.
func TestEveryNodeHearsWhatAnOperatorDid(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3, 0)
	l.allUp()
	const did = "drain n2; by root, through node n1: done"
	l.nodes[0].r.Said(1000, did)
	l.nodes[0].r.Tell(1000, did)
	count := func(s *report.LocalStatus) int {
		return len(slices.Collect(func(yield func(int) bool) {
			for i, e := range s.Events {
				if e.Kind == "operator" && e.Text == did && e.TimeMs == 1000 && !yield(i) {
					return
				}
			}
		}))
	}
	for _, n := range l.nodes {
		n.until("it has heard", func(s *report.LocalStatus) bool { return count(s) == 1 })
	}
	l.nodes[2].kill()
	l.nodes[2].start()
	l.allUp()
	if n := count(l.nodes[2].status()); n != 0 {
		t.Errorf("after its restart a node hears again what it had heard before, %d times", n)
	}
}
