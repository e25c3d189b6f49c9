package owner_test

import (
	"maps"
	"slices"
	"testing"

	. "clade/raid"
)

func init() {
	stories = append(stories, story{"MISSED_INFLIGHT", missedIsWhatWasUnderWay})
}

// filled notes which of C's blocks Fills bring it.
func (w *tracedOwner) filled() map[uint32]int {
	got := map[uint32]int{}
	seen := map[uint64]bool{}
	w.held = func(r DiskRequest) bool {
		if f, ok := r.(*ReqFill); ok && f.Disk == diskC && !seen[f.ID] {
			seen[f.ID] = true
			for _, b := range f.Blocks {
				got[b.No]++
			}
		}
		return false
	}
	return got
}

func (tr *trace) returnsC(w *tracedOwner, want ...uint32) {
	tr.t.Helper()
	got := w.filled()
	tr.bringBack(diskC, DiskSet{diskA, diskB, diskC})
	if blocks := slices.Sorted(maps.Keys(got)); !slices.Equal(blocks, want) {
		tr.t.Fatalf("C is given the blocks %v, not %v", blocks, want)
	}
	tr.heal()
}

// missedIsWhatWasUnderWay (A.4.5): C is given up while a batch is on its way to it, which commits without C. That is the first that it lacks.
func missedIsWhatWasUnderWay(t testing.TB) {
	tr, w := writtenTrace(t)
	w.write(1, 1)
	tr.pass(second)
	w.held = func(r DiskRequest) bool { return r.Env().Disk == diskC }
	token := w.begin(0, 2)
	tr.run()
	tr.leaveOut(diskC, DiskSet{diskA, diskB})
	w.mustAck(token, 0, 2)
	tr.returnsC(w, 0)
}

// TestAReturningDiskIsGivenWhatItHasMissed: no more than that, and all of it.
func TestAReturningDiskIsGivenWhatItHasMissed(t *testing.T) {
	tr, w := leftC(t)
	w.write(0, 2)
	w.write(1, 3)
	w.write(40, 4)
	w.write(2*BlocksPerRegion+6, 5) // in region 1 A has the parity, and C half of the data
	w.write(2*BlocksPerRegion+9, 6)
	tr.returnsC(w, 0, 20, BlocksPerRegion+4)
}

// TestATakeoverKnowsWhatTheDeadHasMissed: what its former owner had under way when it died with C.
func TestATakeoverKnowsWhatTheDeadHasMissed(t *testing.T) {
	tr, w := writtenTrace(t)
	tr.pass(second)
	w.mute = func(r *DiskReply) bool { return r.Kind == RepAck }
	w.begin(60, 2)
	tr.run()
	w.kill()
	tr.lose(diskC)
	w = tr.serve()
	tr.want[60] = 2 // A and B have it
	w.write(8, 3)
	tr.returnsC(w, 4, 30)
}

// TestAResyncThatBreaksOffForgetsNothing: what the disk has missed before, what came while it was filled, and what came after.
func TestAResyncThatBreaksOffForgetsNothing(t *testing.T) {
	tr, w := leftC(t)
	w.write(0, 2)
	w.held = func(r DiskRequest) bool { return r.Env().Disk == diskC && is[*ReqFill](r) }
	tr.restore(diskC)
	tr.until("C is being filled", func() bool { return w.fills() > 0 })
	w.write(20, 3)
	tr.lose(diskC)
	w.held = nil
	tr.pass(second)
	w.write(40, 4)
	tr.returnsC(w, 0, 10, 20)
}

// TestARefusedBlockBringsTheRegion: a disk that cannot read a region's checksums takes nothing less than the whole.
func TestARefusedBlockBringsTheRegion(t *testing.T) {
	tr, w := staleC(t)
	refused := 0
	w.refuse = func(r DiskRequest) bool {
		if r.Env().Disk == diskC && is[*ReqFill](r) && !r.(*ReqFill).Last && len(r.(*ReqFill).Blocks) < BlocksPerRegion {
			refused++
			return true
		}
		return false
	}
	tr.bringBack(diskC, DiskSet{diskA, diskB, diskC})
	if refused != 1 {
		t.Fatalf("it was refused %d times", refused)
	}
	tr.heal()
}

// TestMuchMissedIsARegion: many blocks here and there cost more than all of them.
func TestMuchMissedIsARegion(t *testing.T) {
	tr, w := leftC(t)
	for i := range 33 {
		w.write(2*6*i, 2)
	}
	for i := range 32 {
		w.write(2*BlocksPerRegion+1+2*6*i, 2) // of which C has all
	}
	got := w.filled()
	tr.bringBack(diskC, DiskSet{diskA, diskB, diskC})
	n := [2]int{}
	for no := range got {
		n[no/BlocksPerRegion]++
	}
	if n != [2]int{BlocksPerRegion, 32} {
		t.Fatalf("%v blocks are copied", n)
	}
	tr.heal()
}

// leftLastOfFour brings the last disk of RS(2+2) to be stale: there is one source more than it takes.
func leftLastOfFour(t testing.TB) (*trace, *tracedOwner) {
	tr := newTrace(t, Layout{K: 2, M: 2, UnitBytes: 4096})
	w := tr.serve()
	w.write(0, 1)
	tr.pass(second)
	tr.leaveOut(4, DiskSet{1, 2, 3})
	return tr, w
}

// TestARangeElsewhere: one of a source's ranges is not to be had, and another disk has all of them.
func TestARangeElsewhere(t *testing.T) {
	tr, w := leftLastOfFour(t)
	w.write(0, 2)
	w.write(40, 3)
	w.write(80, 4)
	w.held = func(r DiskRequest) bool { return r.Env().Disk == 1 && is[*ReqRead](r) && r.(*ReqRead).First == 20 } // for ever
	tr.bringBack(4, DiskSet{1, 2, 3, 4})
	tr.heal()
}

// TestATakeoverDoesNotKnowWhatOthersHaveCopied: a disk that was stale before may have been given whole regions, and have lost some of that with its power.
func TestATakeoverDoesNotKnowWhatOthersHaveCopied(t *testing.T) {
	tr, w := staleC(t) // A and B have not heard that its write is committed
	w = w.restart()
	got := w.filled()
	tr.bringBack(diskC, DiskSet{diskA, diskB, diskC})
	if len(got) != BlocksPerRegion {
		t.Fatalf("%d blocks are copied", len(got))
	}
	tr.heal()
}

// TestAWholeRegionIsCopiedWholeAgain, though what comes in between makes fewer ranges of it.
func TestAWholeRegionIsCopiedWholeAgain(t *testing.T) {
	tr, w := leftC(t)
	for i := range 33 {
		w.write(2*6*i, 2)
	}
	w.held = func(r DiskRequest) bool { return r.Env().Disk == diskC && is[*ReqFill](r) }
	tr.restore(diskC)
	tr.until("C is being filled", func() bool { return w.fills() > 0 })
	tr.lose(diskC)
	for i := range 15 {
		w.write(2*(6*i+3), 3)
	}
	got := w.filled()
	tr.bringBack(diskC, DiskSet{diskA, diskB, diskC})
	if len(got) != BlocksPerRegion {
		t.Fatalf("%d blocks are copied", len(got))
	}
	tr.heal()
}

// TestAHangingSourceIsLeftWithAllItsRanges: the region is locked until it is.
func TestAHangingSourceIsLeftWithAllItsRanges(t *testing.T) {
	tr, w := leftLastOfFour(t)
	for i := range 8 {
		w.write(40*i, 2)
	}
	w.held = func(r DiskRequest) bool { return r.Env().Disk == 1 && is[*ReqRead](r) } // for ever
	tr.restore(4)
	tr.until("it is asked", func() bool { return len(w.wires[1].reqs) == 8 })
	token := w.begin(0, 3)
	tr.pass(3 * second)
	w.mustAck(token, 0, 3)
	tr.until("all are in-sync", func() bool { return tr.inSync(1, 2, 3, 4) })
	tr.heal()
}

// TestWhatIsCopiedWithTheMissedIsNotLost: a block between two that the disk has missed, or anywhere in a region that is copied whole, has rotted on
// a source. What the disk has of its row is all that is left.
func TestWhatIsCopiedWithTheMissedIsNotLost(t *testing.T) {
	for _, whole := range []bool{false, true} {
		tr, w := scrubbedTrace(t)
		w = w.restart() // one that has nothing in memory
		tr.leaveOut(diskC, DiskSet{diskA, diskB})
		w.write(0, 7)
		w.write(4, 8)
		for i := 0; whole && i < 40; i++ {
			w.write(100+10*i, 9)
		}
		tr.disk(diskA).Spoil(1)
		tr.bringBack(diskC, DiskSet{diskA, diskB, diskC})
		w = w.restart()
		w.mustRead(2, 3)
		tr.heal()
	}
}

// TestARegionThatTwoDisksHaveLost: C has lost the checksums of a region, and A too. C takes nothing less than most of it, which nobody has; it is in-sync
// without that all the same.
func TestARegionThatTwoDisksHaveLost(t *testing.T) {
	tr, w := scrubbedTrace(t)
	w = w.restart() // one that has nothing in memory
	tr.leaveOut(diskC, DiskSet{diskA, diskB})
	w.write(0, 7)
	tr.pass(second)
	tr.applyOn(diskA)
	tr.disk(diskA).SpoilPage(0, 0)
	w.refuse = func(r DiskRequest) bool {
		return r.Env().Disk == diskC && is[*ReqFill](r) && !r.(*ReqFill).Last && len(r.(*ReqFill).Blocks) <= MissedBlocksMax
	}
	tr.restore(diskC)
	tr.pass(120 * second) // what cannot be read may be back soon
	tr.until("C is in-sync", func() bool { return tr.inSync(diskA, diskB, diskC) })
	w.mustRead(0, 7)
}
