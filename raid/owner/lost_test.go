package owner_test

import (
	"slices"
	"testing"

	. "clade/raid"
	"clade/raid/raidtest"
)

// Rows that have lost more blocks than their parities bear: what needs none of them can be written.

// lostRow is a volume RS(4+1) in whose first row the blocks of data 0 and the parity are lost; no row is in the cache.
func lostRow(t *testing.T) (*trace, *tracedOwner) {
	tr := newTrace(t, Layout{K: 4, M: 1, UnitBytes: 4096})
	w := tr.serve()
	for i := range 4 {
		w.write(i, 1)
	}
	tr.pass(second)
	for _, d := range []DiskID{1, 5} {
		tr.applyOn(d)
		tr.disk(d).Spoil(0)
	}
	w.kill()
	return tr, tr.serve()
}

// Writing the lost block itself needs the other three data blocks and not the parity, though that would be fewer reads. Afterwards
// the row is whole again: this is how a file system heals a sector.
func TestALostBlockIsHealedByWritingIt(t *testing.T) {
	tr, w := lostRow(t)
	delete(tr.want, 0)
	w.write(0, 9)
	w.mustRead(0, 9)
	tr.heal()
	tr.lose(2) // the parity is good, too
	tr.until("disk 2 is stale", func() bool { return tr.inSync(1, 3, 4, 5) })
	w = w.restart()
	w.mustRead(1, 1)
	tr.heal()
}

// A write that does need what is lost fails alone: one that heals the row and one of another row, all queued at once, are done.
func TestOnlyWhatNeedsALostBlockFails(t *testing.T) {
	tr, w := lostRow(t)
	w.held = func(r DiskRequest) bool { return is[*ReqRead](r) }
	needs := w.begin(1, 7) // block 1 alone: by parity (lost) or by the other data blocks (one is lost)
	tr.run()
	far := w.begin(4, 5)
	tr.run()
	w.held = nil
	tr.run()
	if k := w.done[needs].Kind; k != DoneUnreadable {
		t.Fatalf("the write ended as %d", k)
	}
	w.mustAck(far, 4, 5)
	w.mustRead(1, 1)
	w.write(0, 9)
	w.write(1, 8)
	tr.heal()
}

// A write that arrives while the row's old blocks are being read for another one, and that makes them superfluous, saves both.
func TestWhatHealsARowSavesTheWritesBeforeIt(t *testing.T) {
	tr, w := lostRow(t)
	w.held = func(r DiskRequest) bool { return is[*ReqRead](r) }
	first := w.begin(1, 7)
	tr.run()
	second := w.begin(0, 9)
	tr.run()
	w.held = nil
	tr.run()
	w.mustAck(first, 1, 7)
	w.mustAck(second, 0, 9)
	tr.heal()
}

// A disk that is replaced by a blank one after it was fenced counts for nothing, though the owner has its report: the others may suffice, once
// they are all back.
func TestADiskThatIsReplacedAfterItsReportDoesNotCount(t *testing.T) {
	tr, w := writtenTrace(t)
	w.write(1, 2)
	w.kill()
	tr.lose(diskB)
	w = tr.takeover()
	w.shelve = only(CmdActivate)
	tr.run()
	if len(w.pending) != 1 {
		t.Fatalf("%d proposals", len(w.pending))
	}
	tr.lose(diskC)
	tr.disks[diskC-1] = raidtest.New(diskC)
	v := tr.v.Clone() // somebody has given up what the disk held
	v.Ver++
	tr.set(v)
	w.shelve = nil
	tr.run()
	tr.restore(diskC)
	tr.pass(second)
	tr.restore(diskB)
	tr.until("all disks are in-sync", func() bool {
		if w.o.State() == OwnerDead {
			w.kill()
			w = tr.takeover()
		}
		return tr.v.Active && tr.inSync(diskA, diskB, diskC)
	})
	w.mustRead(0, 1)
	w.mustRead(1, 2)
}

// secondRegion is the first block of the volume's second region, where B, C and A have the roles 0, 1 and 2.
const secondRegion = 2 * BlocksPerRegion

// missedByC is a volume of which C has missed a write there; what A and B have of it is in place.
func missedByC(t *testing.T) (*trace, *tracedOwner) {
	tr, w := scrubbedTrace(t)
	tr.leaveOut(diskC, DiskSet{diskA, diskB})
	w.write(secondRegion+2, 7)
	tr.pass(second)
	tr.applyOn(diskA)
	tr.applyOn(diskB)
	return tr, w
}

// What has rotted on a source while another disk was away keeps that disk from nothing but the block that is lost.
func TestARottenBlockDoesNotHoldUpAResync(t *testing.T) {
	tr, w := missedByC(t)
	w = w.restart() // one that has nothing in memory
	tr.disk(diskA).Spoil(3)
	tr.restore(diskC)
	tr.pass(20 * second)
	if tr.inSync(diskA, diskB, diskC) || w.count(EventUnreadable) != 1 {
		t.Fatalf("in-sync %v, told %d times: what cannot be read now may be back soon", tr.v.InSync(), w.count(EventUnreadable))
	}
	w.begin(secondRegion+4, 8)
	w.write(secondRegion+5, 9) // C has it, so nothing is lost if A loses its parity
	tr.pass(second)
	tr.applyOn(diskA)
	tr.disk(diskA).Spoil(5)
	tr.until("C is in-sync", func() bool { return tr.inSync(diskA, diskB, diskC) })
	w = w.restart()
	w.mustRead(secondRegion, 11)
	w.mustRead(secondRegion+3, 14)
	w.mustRead(secondRegion+4, 8)
	w.mustRead(secondRegion+5, 9)
	w.mustNotRead(secondRegion + 1)
	w.begin(secondRegion, 1)
	w.write(secondRegion+1, 2)
	w.mustRead(secondRegion+1, 2)
	tr.heal()
}

// Its neighbours are copied, and stay if the resync has to begin once more: their sources may have rotted by then.
func TestTheNeighboursOfARottenBlockAreCopiedForGood(t *testing.T) {
	for _, again := range []bool{false, true} {
		tr, w := missedByC(t)
		w.write(1, 6)
		w.write(secondRegion+3, 7)
		tr.pass(second)
		tr.applyOn(diskA)
		tr.applyOn(diskB)
		w = w.restart() // one that has nothing in memory
		tr.disk(diskA).Spoil(3)
		fills := 0
		w.held = func(r DiskRequest) bool {
			if is[*ReqFill](r) && !last(r) {
				fills++
			}
			return last(r) && again
		}
		tr.restore(diskC)
		tr.until("C has both regions", func() bool { return fills == 2 })
		if again {
			tr.lose(diskC)
			tr.pass(second)
			tr.disk(diskA).Spoil(4)
			w = w.restart()
			tr.restore(diskC)
		}
		tr.until("C is in-sync", func() bool { return tr.inSync(diskA, diskB, diskC) })
		w = w.restart()
		w.mustNotRead(secondRegion + 1)
		w.mustRead(secondRegion+3, 7)
	}
}

// A source that was away for long is given the same time to read its blocks as any other before they are called lost.
func TestASourceThatComesBackIsWaitedFor(t *testing.T) {
	tr, w := missedByC(t)
	w = w.restart()
	w.held = func(r DiskRequest) bool { return is[*ReqRead](r) }
	tr.restore(diskC)
	tr.pass(second) // C is being refilled
	tr.lose(diskA)
	w.held = nil
	tr.pass(60 * second)
	if !tr.inSync(diskA, diskB) {
		t.Fatalf("in-sync %v", tr.v.InSync())
	}
	tr.disk(diskA).Spoil(3) // it cannot read that yet
	tr.restore(diskA)
	tr.pass(10 * second)
	if tr.inSync(diskA, diskB, diskC) {
		t.Fatal("C is in-sync without a block that A may read in a moment")
	}
	tr.until("C is in-sync", func() bool { return tr.inSync(diskA, diskB, diskC) })
}

// What the owner has in memory is not lost.
func TestWhatIsCachedIsNotLost(t *testing.T) {
	tr, w := missedByC(t)
	tr.disk(diskA).Spoil(3)
	tr.bringBack(diskC, DiskSet{diskA, diskB, diskC})
	w = w.restart()
	w.mustRead(secondRegion+1, 12)
	tr.heal()
}

func (w *tracedOwner) mustNotRead(block int) {
	w.tr.t.Helper()
	w.tr.tokens++
	id := w.tr.tokens
	w.o.Read(w.tr.now, &IO{Token: id, Offset: uint64(block) * BlockBytes, Bytes: BlockBytes})
	w.tr.run()
	if kind := w.done[id].Kind; kind != DoneUnreadable {
		w.tr.t.Fatalf("block %d, which is lost: %d instead of an error", block, kind)
	}
}

// A write may have brought a joining disk what nobody else has any more. The next owner has not seen that; the disk keeps it, unless it has
// missed a later one.
func TestTheNextOwnerDoesNotLoseWhatAJoiningDiskHas(t *testing.T) {
	for i := range 4 {
		missed, wiped := i&1 != 0, i&2 != 0
		tr, w := missedByC(t)
		w = w.restart() // one that has nothing in memory
		tr.disk(diskA).Spoil(3)
		if wiped { // and nothing will be filled: it looks as if the disk had to be wiped once more
			tr.disk(diskA).Spoil(0)
			tr.disk(diskC).Damage()
		}
		tr.restore(diskC)
		tr.pass(second) // the region waits for A's block
		w.begin(secondRegion+4, 8)
		w.write(secondRegion+5, 9)
		tr.want[secondRegion+4] = 8
		tr.lose(diskC)
		if missed {
			w.write(secondRegion+5, 10)
		}
		tr.pass(second)
		tr.applyOn(diskA)
		tr.disk(diskA).Spoil(5)
		w = w.restart()
		w.mute = func(r *DiskReply) bool { return r.Disk == diskB && r.Kind == RepAck }
		before := w.begin(3, 5)
		tr.run()
		tr.restore(diskC)
		tr.run()
		since := w.begin(secondRegion+7, 6) // the region changes before anybody is asked when it did
		tr.run()
		w.mute = nil
		tr.run()
		w.mustAck(before, 3, 5)
		w.mustAck(since, secondRegion+7, 6)
		tr.until("C is in-sync", func() bool { return tr.inSync(diskA, diskB, diskC) })
		w = w.restart()
		w.mustRead(secondRegion+4, 8)
		if missed {
			w.mustNotRead(secondRegion + 5)
		} else {
			w.mustRead(secondRegion+5, 9)
		}
	}
}

// A source whose checksums of a region have rotted cannot say when that has changed last. If another one knows that a disk which was away has missed
// nothing there, what that disk has is kept: it may be all that is left.
func TestWhatADiskHasNotMissedIsNotLost(t *testing.T) {
	for _, missed := range []bool{false, true} {
		tr, w := scrubbedTrace(t)
		tr.leaveOut(diskC, DiskSet{diskA, diskB})
		if missed {
			w.write(secondRegion+1, 7)
			tr.pass(second)
			tr.applyOn(diskA)
			tr.applyOn(diskB)
		}
		w = w.restart() // one that has nothing in memory
		w.write(0, 5)
		tr.disk(diskB).SpoilPage(0, 1) // A has the parity there
		tr.bringBack(diskC, DiskSet{diskA, diskB, diskC})
		w = w.restart()
		if missed {
			w.mustNotRead(secondRegion + 3)
			continue
		}
		for i := range 6 {
			w.mustRead(secondRegion+i, byte(i+11))
		}
		tr.heal()
	}
}

// A drive tries for seconds to read a bad sector, each time that it is asked. Who is refilled from it waits for its answer, in the end.
func TestASlowSourceIsHeard(t *testing.T) {
	tr, w := missedByC(t)
	w = w.restart()
	w.held = func(r DiskRequest) bool {
		return is[*ReqRead](r) && r.Env().Disk == diskA && r.(*ReqRead).Count == BlocksPerRegion
	}
	tr.restore(diskC)
	type late struct {
		r  DiskRequest
		ns int64
	}
	var list []late
	for range 1200 {
		tr.pass(second / 10)
		if slices.ContainsFunc(w.wires[diskA].reqs, func(r DiskRequest) bool { return is[*ReqRead](r) }) {
			for _, r := range take[*ReqRead](w, diskA) {
				list = append(list, late{r, tr.now + 5*second})
			}
		}
		for len(list) > 0 && list[0].ns <= tr.now {
			w.o.Reply(tr.now, tr.disk(diskA).Handle(list[0].r))
			list = list[1:]
		}
		if tr.inSync(diskA, diskB, diskC) {
			return
		}
	}
	t.Fatal("C is still not in-sync")
}
