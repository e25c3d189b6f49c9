package owner_test

import (
	"errors"
	"testing"

	. "clade/raid"
	"clade/raid/raidtest"
)

// Stories of volumes that have permanently lost more than m disks (docs/dev/lost-state.md). Each
// read must then return the correct data or an error.

func init() {
	stories = append(stories, []story{
		{"FORCE_MIX", staleParityIsNotUsed},
		{"FORCE_GAP", batchesAfterAGapAreKept},
		{"FORCE_SEQ", seqsContinueAboveWhatIsKnown},
		{"FORCE_EARLY", writesWaitForEnoughDisks},
		{"FORCE_RETURN", aDiscardedDiskIsErased},
		{"FORCE_ORDER", theLeastStaleDiskResyncsFirst},
		{"FORCE_UNC", readsWaitForLateDisks},
		{"FORCE_OLD", oldDataIsNotUsedToRebuild},
		{"FORCE_BARE", parityBesideHolesIsLost},
		{"LOST_RECORDED", lostRowsOutlastARestart},
		{"LOST_WRITABLE", lostRowsOutlastARestart},
		{"LOST_AVOIDED", aNewBlockIsNotStoredWithoutParity},
		{"LOST_CONFIRMED", aTransientErrorCostsNoParity},
		{"STRIPE_LOST", aLostRowEndsTheWaitForAStripe},
		{"LOST_CONFLICT", writesThatConflictInALostRowAreSeparated},
	}...)
}

// giveUp forces the volume to discard disks permanently, and lets another owner take over.
func (tr *trace) giveUp(oldData bool, gone ...DiskID) *tracedOwner {
	tr.t.Helper()
	for _, d := range gone {
		tr.lose(d)
	}
	v, err := tr.v.Force(NewDiskSet(gone...), oldData)
	if err != nil {
		tr.t.Fatal(err)
	}
	tr.set(v)
	tr.run()
	for _, w := range tr.owners {
		if !w.over && w.o.State() == OwnerActive {
			tr.t.Fatal("the owner stays active after the force")
		}
		w.kill()
	}
	return tr.takeover()
}

// blank replaces a lost disk with an empty one.
func (tr *trace) blank(d DiskID) {
	tr.disks[d-1] = raidtest.New(d)
	tr.restore(d)
}

// look reads a block: ok is false if the answer is an error.
func (w *tracedOwner) look(block int) (val byte, ok bool) {
	w.tr.t.Helper()
	w.tr.tokens++
	id := w.tr.tokens
	w.o.Read(w.tr.now, &IO{Token: id, Offset: uint64(block) * BlockBytes, Bytes: BlockBytes})
	w.tr.pass(10 * ms)
	switch w.done[id].Kind {
	case DoneRead:
		return w.answer(id)
	case DoneUnreadable:
		return 0, false
	}
	w.tr.t.Fatalf("block %d is not answered: %+v", block, w.o.Status())
	return 0, false
}

// rightOrLost checks that each written block returns its latest value or an error, and counts the
// errors.
func (tr *trace) rightOrLost(w *tracedOwner) (lost int) {
	tr.t.Helper()
	for block := range int(tr.v.Size / BlockBytes) {
		want, written := tr.want[block]
		if !written {
			continue
		}
		if got, ok := w.look(block); !ok {
			lost++
		} else if got != want {
			tr.t.Fatalf("block %d reads as %d, the last acknowledged write there was %d", block, got, want)
		}
	}
	return lost
}

// again rewrites everything: nothing is lost any more.
func (tr *trace) again(w *tracedOwner) {
	tr.t.Helper()
	for block := range tr.want {
		tr.want[block]++
	}
	for range 2 { // whole rows: a block beside a lost one cannot be written alone
		tokens := map[int]uint64{}
		for block := range int(tr.v.Size / BlockBytes) {
			if val, written := tr.want[block]; written {
				tokens[block] = w.begin(block, val)
			}
		}
		tr.pass(second)
	}
	if n := tr.rightOrLost(w); n > 0 {
		tr.t.Fatalf("%d blocks are lost though they were rewritten", n)
	}
}

// serves waits until the volume takes writes.
func (tr *trace) serves(w *tracedOwner) {
	tr.t.Helper()
	tr.until("the volume takes writes", func() bool { return w.o.State() == OwnerActive && w.o.Admitting() })
}

// staleParityIsNotUsed (FORCE_MIX): B's block changes while C is stale, and then B is lost. A has
// seen no change, and together with C's parity would reconstruct the outdated block.
func staleParityIsNotUsed(t testing.TB) {
	tr, o := leftC(t)
	o.write(1, 2)
	tr.pass(second)
	w := tr.giveUp(false, diskB)
	tr.restore(diskC)
	tr.serves(w)
	if n := tr.rightOrLost(w); n != 1 {
		t.Fatalf("%d blocks are errors, not the one that is lost", n)
	}
	tr.blank(diskB)
	tr.until("B is resynced", func() bool { return tr.inSync(diskA, diskB, diskC) })
	if n := tr.rightOrLost(w); n != 1 {
		t.Fatalf("%d blocks are errors, not the one that is lost", n)
	}
	tr.again(w)
	tr.heal()
}

// batchesAfterAGapAreKept (FORCE_GAP): batch 3 is only on B, and batch 4 only on A. Both are
// acknowledged, but A has not yet learned that they are committed.
func batchesAfterAGapAreKept(t testing.TB) {
	tr, o := leftC(t)
	tr.pass(second)
	o.mute = func(r *DiskReply) bool { return r.Disk == diskB && r.Kind == RepAck }
	first := o.begin(1, 2)
	tr.run()
	then := o.begin(0, 2)
	tr.pass(10 * ms)
	o.mute = nil
	tr.run()
	o.mustAck(first, 1, 2)
	o.mustAck(then, 0, 2)
	w := tr.giveUp(false, diskB)
	tr.restore(diskC)
	tr.serves(w)
	if n := tr.rightOrLost(w); n != 1 {
		t.Fatalf("%d blocks are errors, not the one that is lost", n)
	}
}

// seqsContinueAboveWhatIsKnown (FORCE_SEQ): B and C have written up to seq 4, and C is stale as of
// 4. A knows only seq 2. If 3 and 4 were reused, C's resync would miss their changes.
func seqsContinueAboveWhatIsKnown(t testing.TB) {
	tr, o := writtenTrace(t)
	tr.pass(second)
	for val := byte(1); val < 5; val++ {
		o.write(1, val)
	}
	tr.leaveOut(diskC, DiskSet{diskA, diskB})
	s := tr.v.Member(diskC).Stale
	w := tr.giveUp(false, diskB)
	tr.until("A continues", func() bool { return w.o.State() == OwnerActive })
	if at := w.o.Committed(); at < s {
		t.Fatalf("C is stale as of %d, and seqs continue at %d", s, at+1)
	}
	tr.restore(diskC)
	tr.serves(w)
	tr.rightOrLost(w)
}

// writesWaitForEnoughDisks (FORCE_EARLY): only A is left, so no disk would store a write to B's
// block.
func writesWaitForEnoughDisks(t testing.TB) {
	tr, _ := leftC(t)
	w := tr.giveUp(false, diskB)
	tr.until("A continues", func() bool { return w.o.State() == OwnerActive })
	tr.pass(second)
	w.mustRead(0, 1)
	token := w.begin(1, 9)
	tr.pass(second)
	if w.acked(token) {
		t.Fatal("a write was answered that no disk has")
	}
	tr.restore(diskC)
	tr.serves(w)
	tr.rightOrLost(w)
}

// aDiscardedDiskIsErased (FORCE_RETURN): B's block changes while B is stale, so only C's parity
// records the change. C is discarded, and B keeps the old block. When C returns, its parity is
// wrong.
func aDiscardedDiskIsErased(t testing.TB) {
	tr, o := writtenTrace(t)
	o.write(1, 1)
	tr.pass(second)
	tr.leaveOut(diskB, DiskSet{diskA, diskC})
	o.write(1, 7)
	tr.pass(second)
	w := tr.giveUp(true, diskC)
	tr.restore(diskB)
	tr.serves(w)
	w.mustRead(1, 1)
	tr.bringBack(diskC, DiskSet{diskA, diskB, diskC})
	w.kill()
	tr.lose(diskA)
	tr.serve().mustRead(0, 1)
	tr.heal()
}

// theLeastStaleDiskResyncsFirst (FORCE_ORDER): in a 2+2 volume, disk 3 has missed a write whose
// parity is on disk 4. If disk 3 were resynced first, reads of that block would fail until disk 4
// is back, although nothing is lost.
func theLeastStaleDiskResyncsFirst(t testing.TB) {
	tr := newTrace(t, Layout{K: 2, M: 2, UnitBytes: 4096})
	o := tr.serve()
	at := 2 * BlocksPerRegion // there, disks 2 and 3 hold data, and disks 4 and 1 parity
	o.write(at, 1)
	o.write(at+1, 1)
	tr.pass(second)
	tr.leaveOut(3, DiskSet{1, 2, 4})
	o.write(at+1, 2)
	tr.pass(second)
	tr.leaveOut(4, DiskSet{1, 2})
	w := tr.giveUp(false, 2)
	w.held = func(r DiskRequest) bool { return r.Env().Disk == 4 && last(r) }
	tr.restore(3)
	tr.restore(4)
	tr.pass(20 * second)
	if w.o.Admitting() {
		tr.mustLackNothing(w)
	}
	w.held = nil
	tr.serves(w)
	tr.mustLackNothing(w)
}

func (tr *trace) mustLackNothing(w *tracedOwner) {
	if n := tr.rightOrLost(w); n != 0 {
		tr.t.Fatalf("%d blocks are errors though enough disks have them", n)
	}
}

// readsWaitForLateDisks (FORCE_UNC): a read that C might satisfy must not fail before C is back.
func readsWaitForLateDisks(t testing.TB) {
	tr, _ := leftC(t)
	w := tr.giveUp(false, diskB)
	tr.until("A continues", func() bool { return w.o.State() == OwnerActive })
	w.o.Read(tr.now, &IO{Token: 999, Offset: BlockBytes, Bytes: BlockBytes})
	tr.pass(second)
	if kind := w.done[999].Kind; kind != 0 {
		t.Fatalf("a read was answered with %d before C was there", kind)
	}
}

// oldDataIsNotUsedToRebuild (FORCE_OLD): the operator prefers old data to errors. C keeps its old
// block, but A's parity covers the new one. B's block must not be reconstructed from these two.
func oldDataIsNotUsedToRebuild(t testing.TB) {
	tr := newTrace21(t)
	o := tr.serve()
	at := 2 * 2 * BlocksPerRegion / 2 // in region 1 B and C have the data, and A the parity
	o.write(at, 1)
	o.write(at+1, 1)
	tr.pass(second)
	tr.leaveOut(diskC, DiskSet{diskA, diskB})
	o.write(at+1, 7)
	tr.pass(second)
	w := tr.giveUp(true, diskB)
	tr.restore(diskC)
	tr.serves(w)
	tr.blank(diskB)
	tr.until("B is resynced", func() bool { return tr.inSync(diskA, diskB, diskC) })
	if got, ok := w.look(at + 1); !ok || got != 1 {
		t.Fatalf("C's old block reads as %d (%v)", got, ok)
	}
	if got, ok := w.look(at); ok && got != 1 {
		t.Fatalf("B's block reads as %d, a mix of old and new", got)
	}
}

// parityBesideHolesIsLost (FORCE_BARE): a 4+1 row loses two data blocks. The other two are
// overwritten, and then one of the lost ones. If the parity stayed valid, the last block would be
// reconstructed from a mix of old and new data.
func parityBesideHolesIsLost(t testing.TB) {
	tr := newTrace(t, Layout{K: 4, M: 1, UnitBytes: 4096})
	o := tr.serve()
	for block := range 4 {
		o.write(block, 1)
	}
	tr.pass(second)
	w := tr.giveUp(false, 3, 4)
	tr.blank(3)
	tr.blank(4)
	tr.serves(w)
	tr.until("all are resynced", func() bool { return tr.inSync(1, 2, 3, 4, 5) })
	if n := tr.rightOrLost(w); n != 2 {
		t.Fatalf("%d blocks are errors, not the two that are lost", n)
	}
	w.write(0, 2)
	w.write(1, 2)
	w.write(2, 2)
	if got, ok := w.look(3); ok {
		t.Fatalf("a block that is lost reads as %d", got)
	}
	w.write(3, 2)
	tr.leaveOut(1, DiskSet{2, 3, 4, 5})
	w.mustRead(0, 2) // the row is redundant again
	tr.restore(1)
	tr.again(w)
	for block := range int(tr.v.Size / BlockBytes) { // blocks that were never written are lost too
		w.begin(block, 1)
		tr.run()
	}
	tr.until("all disks are in-sync", func() bool { return tr.inSync(1, 2, 3, 4, 5) })
	w.o.Scrub(tr.now)
	tr.until("it has no holes", func() bool { return !tr.v.Holes })
}

// If only a mirror's stale copy is left, any block may be outdated. The copy is served only if the
// operator asks for old data.
func TestAStaleMirrorIsOldData(t *testing.T) {
	tr := newTrace(t, Layout{K: 1, M: 1, UnitBytes: 4096})
	o := tr.serve()
	o.write(0, 1)
	o.write(1, 1)
	tr.pass(second)
	tr.leaveOut(diskB, DiskSet{diskA})
	o.write(0, 2)
	tr.pass(second)
	if _, err := tr.v.Force(DiskSet{diskA}, false); !errors.Is(err, ErrNothingLeft) {
		t.Fatalf("Force = %v, want ErrNothingLeft", err)
	}
	w := tr.giveUp(true, diskA)
	tr.restore(diskB)
	tr.serves(w)
	w.mustRead(0, 1)
	w.mustRead(1, 1)
	w.write(0, 3)
	tr.restore(diskA) // its newer data is no longer wanted
	tr.heal()
}

// The lost disk is replaced before the next takeover. The old data must come from B, not from the
// empty replacement.
func TestAnEmptyDiskHasNoOldData(t *testing.T) {
	tr := newTrace(t, Layout{K: 1, M: 1, UnitBytes: 4096})
	o := tr.serve()
	o.write(0, 1)
	tr.pass(second)
	tr.leaveOut(diskB, DiskSet{diskA})
	o.write(0, 2)
	tr.pass(second)
	tr.lose(diskA)
	v, err := tr.v.Force(DiskSet{diskA}, true)
	if err != nil {
		t.Fatal(err)
	}
	tr.set(v)
	tr.run()
	o.kill()
	tr.blank(diskA)
	tr.restore(diskB)
	w := tr.takeover()
	tr.serves(w)
	w.mustRead(0, 1)
	tr.heal()
}

// The owner that saw C fail knows which blocks C has missed. A later owner in the same process
// inherits that knowledge, so only those blocks are lost.
func TestOnlyWhatWasMissedIsLost(t *testing.T) {
	for _, memory := range []bool{false, true} {
		tr := newTrace21(t)
		tr.memory = memory
		o := tr.serve()
		for block := range 40 {
			o.write(block, 1)
		}
		tr.pass(second)
		tr.leaveOut(diskC, DiskSet{diskA, diskB})
		o.write(1, 2)
		tr.pass(second)
		w := tr.giveUp(false, diskB)
		tr.restore(diskC)
		tr.serves(w)
		want := 20 // all of B's blocks
		if memory {
			want = 1
		}
		if n := tr.rightOrLost(w); n != want {
			t.Errorf("memory %t: %d of 40 blocks are lost, not %d", memory, n, want)
		}
	}
}

// The force has no effect if the disk returns before the takeover.
func TestADiskThatReturnsInTimeIsNotDiscarded(t *testing.T) {
	tr, o := leftC(t)
	o.write(1, 2)
	tr.pass(second)
	tr.lose(diskB)
	tr.pass(second)
	v, err := tr.v.Force(DiskSet{diskB}, false)
	if err != nil {
		t.Fatal(err)
	}
	tr.set(v)
	tr.run()
	tr.restore(diskB)
	o.kill()
	w := tr.serve()
	w.mustRead(1, 2)
	if !tr.inSync(diskA, diskB) || tr.v.GoneForGood != nil {
		t.Fatalf("%+v", tr.v)
	}
	tr.heal()
}

func TestInvalidForcesAreRefused(t *testing.T) {
	tr, _ := leftC(t)
	if _, err := tr.v.Force(DiskSet{diskC}, false); !errors.Is(err, ErrEnough) {
		t.Errorf("without a stale disk: %v", err)
	}
	if _, err := tr.v.Force(DiskSet{9}, false); !errors.Is(err, ErrSet) {
		t.Errorf("without a disk that is not its own: %v", err)
	}
	if _, err := tr.v.Force(DiskSet{diskA, diskB}, false); !errors.Is(err, ErrNothingLeft) {
		t.Errorf("without any: %v", err)
	}
}
