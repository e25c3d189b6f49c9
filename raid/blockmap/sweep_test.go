package blockmap

import (
	"bytes"
	"testing"

	"clade/raid"
)

// beginMove starts a step of Vacate with the token 99, which stops at the read of its data.
func (s *straight) beginMove() (read late) {
	s.run((*Keeper).List)
	s.m.Confine(1)
	return s.late(func() { s.m.Snapshots.Sweep.Vacate(99) })
}

func TestAMoveWhoseReadIsDroppedIsRepeated(t *testing.T) {
	s := newSpilt(t)
	s.owner.reads = s.beginMove().reads
	s.owner.dropQueued()
	s.settle()
	expect(t, "the step", s.results[99].Err, ErrBusy)
	s.vacateStep()
	expect(t, "blocks that the next step moves", s.m.Snapshots.Sweep.Status().Moved, 1)
}

func TestAMoveReadsItsTreesAgainIfTheyWereEvicted(t *testing.T) {
	s := newSpilt(t)
	s.owner.reads = s.beginMove().reads
	s.m.cache.clear()
	s.settle()
	expect(t, "moved blocks", s.m.Snapshots.Sweep.Status().Moved, 1)
	s.expectBlock(0, 0, 1)
}

func TestAnUnreadableBlockCostsNoCommitAndIsRepairedInPlace(t *testing.T) {
	s := newSpilt(t)
	s.owner.lost, s.blocks = map[uint64]bool{s.placeOf(0): true}, nil
	s.m.Confine(1)
	expect(t, "the obstacle", s.vacateStep().Skipped, ErrUnreadable)
	expect(t, "commits", len(s.blocks), 0)
	s.m.Confine(0)
	s.mustWrite(0, filled(2))
	expect(t, "repairs", s.m.Snapshots.Sweep.Status().Repaired, 1)
}

func TestARootStaysIfTheSnapshotTableIsUnwritable(t *testing.T) {
	s := newShared(t, 2, true)
	s.m.space.stuck[thin.Home+1] = true
	expect(t, "the obstacle", s.vacateStep().Skipped, ErrUnwritable)
}

func TestWhenVacatingIsRefused(t *testing.T) {
	s := newSpilt(t)
	expect(t, "before the map is confined", s.vacateStep().Err, ErrBusy)
	s.m.Confine(1)
	s.stream(1, 17, 9)
	expect(t, "without space in the other parts", s.vacateStep().Err, ErrFull)
	s.expectBlock(0, 0, 1)
}

func TestANewOwnerFindsAnEmptyPartWithoutAPass(t *testing.T) {
	s := newSpilt(t)
	s.mustWrite(0, filled(0))
	s.resumeShrinking()
	expect(t, "empty after one step", s.vacateStep().Empty, true)
}

func TestOnePassMovesAllBlocksInCommitsOfLimitedSize(t *testing.T) {
	for name, c := range map[string]struct {
		limit func(*straight)
		most  int
	}{
		"the journal's quota": {func(s *straight) { s.m.cfg.BatchBlocks = func() int { return 32 } }, 32},
		"a quota, and records": {func(s *straight) {
			s.m.cfg.BatchBlocks = func() int { return 32 }
			s.m.Snapshots.Sweep.AllowRecords(true)
			for l := range uint64(12) { // each snapshot has a leaf that must be relinked
				s.create(string(rune('a' + l)))
				s.mustWrite(100+l, filled(3))
			}
		}, 32},
		"the size of a commit": {func(s *straight) { s.m.shape.commitBlocks = 16 }, 16},
		"and records": {func(s *straight) {
			s.m.shape.commitBlocks = 16
			s.m.Snapshots.Sweep.AllowRecords(true)
		}, 16},
	} {
		t.Run(name, func(t *testing.T) {
			s, _ := newSpiltWide(t, 1)
			s.m.Confine(0)
			s.run((*Keeper).List)
			s.m.head.next = cursorAt(1, 64)
			data := bytes.Repeat(filled(2), 40)
			s.mustWrite(10, data)
			s.m.Confine(1)
			c.limit(s)
			s.blocks = nil
			for s.vacateStep().More {
			}
			expect(t, "moved blocks", s.m.Snapshots.Sweep.Status().Moved, 41)
			for _, blocks := range s.blocks {
				expect(t, "the commit is too large", blocks > c.most, false)
			}
			expect(t, "data", bytes.Equal(s.read(0, 10*perBlock, len(data)), data), true)
		})
	}
}

func TestAPassWithoutMovesTakesSmallStepsAndCommitsOnlyItsEnd(t *testing.T) {
	s, _ := newSpiltWide(t, 1)
	s.run((*Keeper).List)
	s.m.shape.sweepEntries, s.m.head.sweep.VacateAt = 256, 10 // past the block that has to move
	s.blocks = nil
	s.vacateStep()
	expect(t, "the first step ends within the leaf", s.m.Snapshots.Sweep.Status().VacateAt < leafBlocks, true)
	for s.vacateStep().More {
	}
	expect(t, "commits", len(s.blocks), 1)
}

func TestASweepReadsTheNextLeavesTogetherExceptDamagedOnes(t *testing.T) {
	s, leaves := newSpiltWide(t, 4)
	s.expectBlock(0, 5*leafBlocks, 0)
	above := s.m.cache.get(s.pathTo(5 * leafBlocks)[levelsMax-2])
	above.setEntry(4, at(1, 2*gib))
	s.m.Snapshots.Sweep.Vacate(99)
	reads := map[uint64]int{}
	for _, r := range s.requests() {
		if r.Kind == Read {
			reads[r.IO.Offset/raid.BlockBytes]++
		}
	}
	expect(t, "reads of the last leaf", reads[leaves[3]], 1)
	expect(t, "reads beyond the volume", reads[2*gib], 0)
}

func TestOnlyAnAutomaticRunUsesUpTheCredit(t *testing.T) {
	sweep := func(s *straight) *Sweep { return &s.m.Snapshots.Sweep }
	for name, c := range map[string]struct {
		work func(*straight)
		uses bool
	}{
		"an automatic run": {func(s *straight) {
			sweep(s).begin()
			s.defragment()
		}, true},
		"a requested run": {func(s *straight) { s.requestDefragment(); s.defragment() }, false},
		"a move to shrink the pool": {func(s *straight) {
			sweep(s).begin()
			s.m.Confine(1)
			s.vacateStep()
		}, false},
	} {
		s := newSpilt(t)
		sweep(s).SetAutomatic(true)
		s.mustWrite(1, filled(2))
		c.work(s)
		expect(t, name, s.m.head.sweep.Credit < creditPerBlock, c.uses)
	}
}

func TestAnOperatorCannotCancelAnAutomaticRun(t *testing.T) {
	s := newScattered(t, 1, 24*leafBlocks)
	sweep := &s.m.Snapshots.Sweep
	sweep.SetAutomatic(true)
	s.stream(2*leafBlocks, 2*leafBlocks+60, 1)
	s.must(sweep.Measure)
	s.must(func(token uint64) { sweep.Defragment(token, false) })
	s.must(func(token uint64) { sweep.Request(token, true) })
	expect(t, "running", s.defragmentation().Running, true)
}

func TestARunThatMayNotGrowThePoolBorrowsNothing(t *testing.T) {
	s := newScattered(t, 8, 100)
	s.requestDefragment()
	expect(t, "moved blocks", s.defragment(), 0)
	expect(t, "outcome", s.defragmentation().Outcome, OutOfSpace)
	expect(t, "borrowed", s.m.Space().Borrowed, false)
}

func TestVacatingPrefersAnOpenSegment(t *testing.T) {
	s, _ := newSpiltWide(t, 1)
	s.expectBlock(0, 9, 1)
	s.m.head.next = cursorAt(0, 0)
	s.m.alloc.search.nextOpen = cursorAt(0, 5*leafBlocks)
	s.vacateStep()
	expect(t, "its segment", s.m.space.segmentOf(s.placeOf(9)), segment{0, 5})
}

func TestAnEvacuationLooksAtAllPagesBeforeItChooses(t *testing.T) {
	last := 2 * fullShape.stepPages
	for name, c := range map[string]struct {
		free map[int]int
		want error
	}{
		"free space at the end":  {map[int]int{last: 4096}, nil},
		"less than two segments": {map[int]int{last: 512}, ErrFull},
	} {
		s := fullPool(t, last+1, c.free)
		sweep := &s.m.Snapshots.Sweep
		var err error
		for range 3 {
			err = s.ask(func(token uint64) { sweep.step(token, func() error { return sweep.evacuate(token) }) }).Err
		}
		expect(t, name, err, c.want)
		expect(t, name+": segments are chosen", len(s.m.alloc.evacuating) > 0, err == nil)
	}
}
