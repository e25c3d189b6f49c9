package blockmap

import (
	"fmt"
	"testing"
)

// zeroesBesideAMove repairs the rows of a move's copies, which are free blocks until it ends.
func zeroesBesideAMove(t testing.TB) string {
	s := newSpilt(t)
	s.m.cfg.DurableNs = cacheNs
	s.resumeShrinking()
	for !s.m.Snapshots.Sweep.Status().Queued {
		s.vacateStep()
	}
	list := &LostRows{}
	for place := range s.m.cfg.Parts[0] {
		list.Rows = append(list.Rows, []uint64{place})
	}
	for len(list.Rows) > 0 {
		s.must(func(token uint64) { s.m.Snapshots.ZeroUnused(token, list) })
	}
	for ; !s.vacateStep().Empty; s.nowNs++ {
		if s.nowNs > 10*cacheNs {
			return "the move does not end"
		}
	}
	return s.has(0, 1)
}

// deletesContinually deletes a snapshot in each nanosecond, so that several marks always wait.
func deletesContinually(t testing.TB) string {
	c := thin
	c.DurableNs = 6
	s := newStraight(t, c)
	k := &s.m.Snapshots
	for ; s.nowNs < 200; s.nowNs++ {
		gen := s.create(fmt.Sprint("s", s.nowNs))
		s.must(func(token uint64) { k.Delete(token, gen) })
		for range 4 { // one deletion takes three steps
			k.Step(true)
			s.settle()
		}
		if waiting := s.run((*Keeper).List).Deletions; waiting > 2*int(c.DurableNs) {
			return fmt.Sprintf("%d deletions wait after %d", waiting, s.nowNs+1)
		}
	}
	return ""
}

func TestADeletionWaitsUnlessAnotherSnapshotKeepsItsTree(t *testing.T) {
	for name, c := range map[string]struct {
		successors func(s *straight) (deleted []uint32)
		waiting    int
	}{
		"an identical snapshot": {func(s *straight) []uint32 { s.create("b"); return nil }, 0},
		"a deleted one":         {func(s *straight) []uint32 { return []uint32{s.create("b")} }, 2},
		"a different one": {func(s *straight) []uint32 {
			s.mustWrite(0, filled(2))
			s.create("b")
			return nil
		}, 1},
		"the live volume": {func(*straight) []uint32 { return nil }, 1},
	} {
		config := thin
		config.DurableNs = cacheNs
		s := newStraight(t, config)
		s.mustWrite(0, filled(1))
		deleted := []uint32{s.create("a")}
		for _, gen := range append(deleted, c.successors(s)...) {
			s.must(func(token uint64) { s.m.Snapshots.Delete(token, gen) })
		}
		for range 10 {
			s.m.Snapshots.Step(true)
			s.settle()
		}
		if waiting := s.run((*Keeper).List).Deletions; waiting != c.waiting {
			t.Errorf("%s: %d deletions wait, not %d", name, waiting, c.waiting)
		}
	}
}

func init() {
	stories["DURABLE_HELD"] = zeroesBesideAMove
	stories["DURABLE_OLDEST"] = deletesContinually
}
