package owner_test

import (
	"testing"

	"clade/raid"
)

func init() { stories = append(stories, story{"SCRUB_CACHED", aScrubRestoresLostBlocksFromTheCache}) }

// A block that hosts can read after a scrub is still readable after the next failover.
func aScrubRestoresLostBlocksFromTheCache(t testing.TB) {
	for _, c := range []struct {
		damagedDisks, readable int
		lostRows               uint64
	}{{2, 2, 0}, {3, 1, 1}} {
		tr, w := scrubbedTrace(t)
		w = w.restart()
		w.mustRead(0, 1) // now the only cached block of its row
		for _, d := range tr.disks[:c.damagedDisks] {
			d.Spoil(0)
		}
		w.o.Scrub(tr.now)
		tr.until("the pass is over", func() bool { return w.o.Status().Scrub.Left == 0 })
		if s := w.o.Status().Scrub; s.Lost != c.lostRows {
			t.Fatalf("%d damaged disks: %+v", c.damagedDisks, s)
		}
		tr.pass(second)
		w = w.restart()
		for block := range c.readable {
			w.mustRead(block, byte(block+1))
		}
	}
}

// Without redundancy, a scrub either restores a cached block or reports its loss.
func TestAScrubNeverHidesALossBehindTheCache(t *testing.T) {
	for k := 1; k <= 2; k++ {
		for lasts, lostRows := range map[bool]uint64{true: 0, false: 1} {
			tr := newTrace(t, raid.Layout{K: k, UnitBytes: 4096})
			w := tr.serve()
			w.write(0, 1)
			tr.pass(second)
			tr.applyOn(diskA)
			tr.disk(diskA).Spoil(0)
			w.held = func(r raid.DiskRequest) bool {
				if !lasts && is[*raid.ReqRead](r) {
					tr.disk(diskA).Spoil(0)
				}
				return false
			}
			w.o.Scrub(tr.now)
			tr.until("the pass is over", func() bool { return w.o.Status().Scrub.Left == 0 })
			if s := w.o.Status().Scrub; s.Lost != lostRows || tr.disk(diskA).Spoilt() == lasts {
				t.Errorf("%d+0, the repair lasts: %v: %+v", k, lasts, s)
			}
		}
	}
}

func TestAFailedReadShowsTheLossWithoutAPass(t *testing.T) {
	tr, w := scrubbedTrace(t)
	w = w.restart()
	for _, d := range tr.disks[:2] {
		d.Spoil(0)
	}
	for range 3 {
		if _, ok := w.look(0); ok {
			t.Fatal("the block is readable")
		}
		tr.pass(second)
	}
	if s := w.o.Status().Scrub; s.Lost != 1 {
		t.Errorf("%+v", s)
	}
}
