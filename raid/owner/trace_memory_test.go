package owner_test

import (
	"slices"
	"testing"

	. "clade/raid"
)

func init() {
	stories = append(stories, story{"FORCE_WITNESS", staleParitiesAreNotTrusted},
		story{"FORCE_OLD_STALE", oldDataOutdatesAnAbsentParity},
		story{"FORCE_OLD_UNMARKED", aLaterOwnerRebuildsAnAbsentParity},
		story{"FORCE_OLD_PENDING", oldDataWaitsForADelayedInSync},
		story{"FORCE_OLD_DEAD", aDeadOwnerOutdatesAnAbsentParity},
		story{"FORCE_OLD_AGAIN", oldDataSurvivesAFailoverOfAShortVolume})
}

// The owner's term ends during C's resync, and the same node takes the volume again. The new owner
// inherits the record of C's missing regions, including those not yet copied.
func TestAnInterruptedResyncIsRemembered(t *testing.T) {
	tr, w := leftC(t)
	tr.memory = true
	w.write(0, 2)
	w.held = func(r DiskRequest) bool { return r.Env().Disk == diskC && is[*ReqFill](r) }
	tr.restore(diskC)
	tr.until("C is being filled", func() bool { return w.fills() > 0 })
	w.write(20, 3)
	w.o.Release(tr.now)
	tr.until("the owner has released the volume", func() bool { return w.o.State() == OwnerDead && tr.v.Released == tr.v.Epoch })
	w = tr.takeover()
	tr.returnsC(w, 0, 10)
}

// The volume was once forced, so it may have holes. Reading A's corrupt block fails while B is
// down. When B returns, the block can be rebuilt, and a write to B's block must not treat the
// parity as lost.
func TestLostWhileADiskWasAway(t *testing.T) {
	tr := newTrace21(t)
	tr.v.Holes = true
	w := tr.serve()
	w.write(0, 1)
	w.write(1, 2)
	tr.pass(second)
	for _, m := range tr.disks {
		tr.applyOn(m.ID())
	}
	w = w.restart() // with an empty cache
	tr.leaveOut(diskB, DiskSet{diskA, diskC})
	tr.disk(diskA).Spoil(0)
	if _, ok := w.look(0); ok {
		t.Fatal("a block is read that is corrupt")
	}
	tr.bringBack(diskB, DiskSet{diskA, diskB, diskC})
	w.begin(1, 3)
	tr.pass(second)
	w.mustRead(1, 3)
	w.mustRead(0, 1)
}

// C is stale, B was declared lost but has returned, and A is down. A may hold the only copy of
// acknowledged writes.
func TestALostDiskThatIsBackReplacesNone(t *testing.T) {
	tr, _ := leftC(t)
	v, err := tr.v.Force(DiskSet{diskB}, false)
	if err != nil {
		t.Fatal(err)
	}
	v.Epoch, v.Active = v.Epoch+1, false
	for _, f := range []DiskSet{{diskB}, {diskA}, {diskA, diskB}} {
		_, err := v.Apply(VolumeCommand{Kind: CmdActivate, Epoch: v.Epoch, Ver: v.Ver, F: f, End: 9})
		if ok := f.Has(diskA); ok != (err == nil) {
			t.Errorf("the volume continues with disks %v: %v", f, err)
		}
	}
}

// staleParitiesAreNotTrusted tests FORCE_WITNESS on a 2+2 volume. Disks 3 and 4 become stale at the
// same batch. A block then changes only on disk 2, which is lost permanently. Disk 3's parity is
// marked as lost, and no owner may reconstruct the outdated block from disk 4's parity.
func staleParitiesAreNotTrusted(t testing.TB) {
	for _, another := range []bool{false, true} {
		tr := newTrace(t, Layout{K: 2, M: 2, UnitBytes: 4096})
		o := tr.serve()
		o.write(0, 1)
		o.write(1, 1)
		tr.pass(second)
		tr.lose(3)
		tr.leaveOut(4, DiskSet{1, 2})                                  // both are stale
		o.held = func(r DiskRequest) bool { return r.Env().Disk == 1 } // disk 1 misses the commit
		o.write(1, 2)
		w := tr.giveUp(false, 2)
		tr.restore(3)
		tr.serves(w)
		if another {
			w = w.restart()
		}
		tr.bringBack(4, DiskSet{1, 3, 4}) // both are resynced
		tr.rightOrLost(w)
	}
}

// The parity that disk 4 received during its resync predates the lost block's last write, so it
// must not be used to reconstruct that block.
func TestAPartlyResyncedParityIsNotTrusted(t *testing.T) {
	tr := newTrace(t, Layout{K: 2, M: 2, UnitBytes: 4096})
	o := tr.serve()
	o.write(0, 1)
	o.write(1, 1)
	tr.pass(second)
	tr.lose(3)
	tr.leaveOut(4, DiskSet{1, 2}) // both are stale
	o.write(0, 2)
	o.mute = func(r *DiskReply) bool { return r.Disk == 4 && r.Kind == RepFilled }
	tr.restore(4)
	tr.until("4 takes part", func() bool { return o.o.Status().Joining.Has(4) })
	tr.pass(second)
	o.write(1, 2)
	tr.pass(second)
	o.held = func(r DiskRequest) bool { return r.Env().Disk != 2 }
	o.write(1, 3)
	w := tr.giveUp(false, 2)
	tr.bringBack(3, DiskSet{1, 3, 4}) // all are resynced
	tr.rightOrLost(w)
}

// forceOldDataOfDisk2 lets disk 2 miss a write. The absent disks leave afterwards, with every
// write. The volume is then forced to use old data.
func (tr *trace) forceOldDataOfDisk2(absent DiskSet, gone ...DiskID) *tracedOwner {
	o := tr.serve()
	o.write(0, 1)
	o.write(1, 1)
	tr.pass(second)
	tr.leaveOut(2, tr.v.InSync().Without(2))
	o.write(1, 7)
	tr.pass(second)
	for _, d := range absent {
		tr.leaveOut(d, tr.v.InSync().Without(d))
	}
	return tr.giveUp(true, gone...)
}

// keepOldDataOfDisk2 also lets disk 2 return.
func (tr *trace) keepOldDataOfDisk2(absent DiskSet, gone ...DiskID) *tracedOwner {
	w := tr.forceOldDataOfDisk2(absent, gone...)
	tr.restore(2)
	tr.until("disk 2 is in sync", func() bool { return tr.v.InSync().Has(2) })
	return w
}

func expectNoMix(t testing.TB, w *tracedOwner) {
	w.mustRead(1, 1)
	if got, ok := w.look(0); ok && got != 1 {
		t.Fatalf("the block of disk 1 reads as %d, a mix of old and new", got)
	}
}

func oldDataOutdatesAnAbsentParity(t testing.TB) {
	for _, c := range []struct{ memory, restart bool }{{false, false}, {true, false}, {false, true}, {true, true}} {
		tr := newTrace(t, Layout{K: 2, M: 2, UnitBytes: 4096})
		tr.memory = c.memory
		w := tr.keepOldDataOfDisk2(DiskSet{4}, 1)
		if c.restart {
			w = w.restart()
		}
		tr.bringBack(4, DiskSet{2, 3, 4})
		expectNoMix(t, w)
	}
}

// No parity is in sync, so no disk records that the region has changed.
func aLaterOwnerRebuildsAnAbsentParity(t testing.TB) {
	tr := newTrace(t, Layout{K: 2, M: 2, UnitBytes: 4096})
	w := tr.keepOldDataOfDisk2(DiskSet{4}, 3).restart()
	tr.bringBack(4, DiskSet{1, 2, 4})
	tr.leaveOut(1, DiskSet{2, 4})
	w.mustRead(0, 1)
}

func oldDataSurvivesAFailoverOfAShortVolume(t testing.TB) {
	tr := newTrace(t, Layout{K: 3, M: 3, UnitBytes: 4096})
	tr.keepOldDataOfDisk2(DiskSet{5, 6}, 1, 3).kill()
	w := tr.takeover()
	tr.bringBack(5, DiskSet{2, 4, 5})
	tr.bringBack(6, DiskSet{2, 4, 5, 6})
	expectNoMix(t, w)
}

// shelveInSync forces a 2+2 volume to use old data. Disk 2 has missed a write, disk 4 has the
// parity of that write, and only disk 1 is in sync. Disk d returns, and Raft delays its InSync.
func (tr *trace) shelveInSync(d DiskID) *tracedOwner {
	w := tr.forceOldDataOfDisk2(DiskSet{4}, 3)
	w.shelve = func(c VolumeCommand) bool { return c.Kind != CmdActivate }
	tr.restore(d)
	isInSync := func(c VolumeCommand) bool { return c.Kind == CmdInSync }
	tr.until("InSync is proposed", func() bool { return slices.ContainsFunc(w.pending, isInSync) })
	return w
}

// Disk 4 is unreachable for a moment while its InSync is in flight. If disk 2 kept its old block
// meanwhile, disk 4 would be in sync with the parity of the new block.
func oldDataWaitsForADelayedInSync(t testing.TB) {
	tr := newTrace(t, Layout{K: 2, M: 2, UnitBytes: 4096})
	tr.memory = true
	w := tr.shelveInSync(4)
	w.cut(4)
	tr.restore(2)
	tr.pass(50 * ms)
	w.connect(4)
	w.shelve = nil
	tr.until("both disks are in sync", func() bool { return tr.inSync(1, 2, 4) })
	w = w.restart()
	tr.leaveOut(1, DiskSet{2, 4})
	w.mustRead(0, 1)
	w.mustRead(1, 7)
}

// Disk 2 fails before its old data is used, so disk 4 can still save the current data.
func TestOldDataThatIsNeverUsedCostsNoAbsentParity(t *testing.T) {
	tr := newTrace(t, Layout{K: 2, M: 2, UnitBytes: 4096})
	tr.memory = true
	w := tr.shelveInSync(2)
	tr.lose(2)
	w.pending, w.shelve = nil, nil
	tr.bringBack(4, DiskSet{1, 4})
	w.mustRead(1, 7)
	tr.bringBack(2, DiskSet{1, 2, 4})
	w.restart().mustRead(1, 7)
}

// The owner ends before it learns that disk 2 is in sync. The next owner inherits its list of the
// blocks that disk 4 has missed.
func aDeadOwnerOutdatesAnAbsentParity(t testing.TB) {
	tr := newTrace(t, Layout{K: 2, M: 2, UnitBytes: 4096})
	tr.memory = true
	w := tr.shelveInSync(2)
	w.o.Release(tr.now)
	tr.until("the owner has ended", func() bool { return w.o.State() == OwnerDead })
	w.shelve = nil
	tr.until("disk 2 is in sync", func() bool { return tr.inSync(1, 2) })
	w = w.restart()
	tr.bringBack(4, DiskSet{1, 2, 4})
	tr.leaveOut(1, DiskSet{2, 4})
	expectNoMix(t, w)
}
