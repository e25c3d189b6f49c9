package owner_test

import (
	"errors"
	"slices"
	"testing"

	. "clade/raid"
	. "clade/raid/owner"
)

// In these stories, disks are restored from images while Raft remembers everything.

func init() {
	stories = append(stories, []story{
		{"FLOOR", aRestoredMirrorWaitsForTheCurrentDisk},
		{"FLOOR_STORED", aFloorIsNeverAheadOfADisk},
		{"FLOOR_REVEALED", revealedImagesAreNotServedLater},
		{"FLOOR_REVEALED", aTakeoverRemembersWhatADiskRevealed},
		{"FLOOR_FINAL", switchingOffRecordsTheLastWrite},
		{"KNOWN_END", aStaleDiskDatesTheLastInSyncDisk},
		{"SECOND_STEP", anImageThatLacksOneWriteIsNoticed},
		{"COPY_STEPS", anImageOfAnUnfinishedMigrationIsNoticed},
		{"REWIND_TRIMMED", anImageOfATrimmedEpochIsAccepted},
		{"KEEP_NEWER", aDiskWithNewerWritesStopsTheVolume},
		{"DISCARDED", theRestoredSideIsKept},
		{"AWAITS_WIPE", aFailoverPrecedesTheWipeOfADiscardedSide},
		{"FORK_HISTORY", theOriginalSideIsKept},
		{"FORK_WRITTEN", theOriginalSideIsKept},
		{"FORK_UNHEARD", aForkWaitsForEveryDisk},
	}...)
}

var mirrorLayout = Layout{K: 1, M: 1, UnitBytes: 4096}

// takeoverAbove kills an owner, and returns the next one, which knows the first one's floor.
func (w *tracedOwner) takeoverAbove() *tracedOwner {
	w.tr.floor = w.o.Floor()
	w.kill()
	return w.tr.takeover()
}

func (w *tracedOwner) mustWaitBecauseOf(behind ...DiskID) {
	w.tr.t.Helper()
	w.tr.pass(10 * second)
	if w.o.State() != OwnerFencing || !slices.Equal(w.o.Behind(), behind) || w.count(EventBehind) != 1 {
		w.tr.t.Fatalf("behind: %v, status: %+v, events: %+v", w.o.Behind(), w.o.Status(), w.events)
	}
}

// restoredMirror restores B from an image in which block 0 is 1, and loses A.
func restoredMirror(t testing.TB, earlierEpoch bool) (*trace, *tracedOwner) {
	tr, w := rostered(t, mirrorLayout)
	image := tr.disk(diskB).Copy()
	if earlierEpoch {
		w = w.restart()
	}
	tr.writesFor(w, 2, 100)
	w = w.takeoverAbove()
	tr.disks[diskB-1] = image
	tr.lose(diskA)
	w.mustWaitBecauseOf(diskB)
	return tr, w
}

func aRestoredMirrorWaitsForTheCurrentDisk(t testing.TB) {
	for _, earlierEpoch := range []bool{false, true} {
		tr, _ := restoredMirror(t, earlierEpoch)
		tr.heal()
	}
}

// Disk A reveals that B and C were restored. The next takeover does not reach A.
func revealedImagesAreNotServedLater(t testing.TB) {
	tr, w := rostered(t, Layout{K: 2, M: 1, UnitBytes: 4096})
	imageB, imageC := tr.disk(diskB).Copy(), tr.disk(diskC).Copy()
	tr.writesFor(w, 2, 100)
	if floor := w.o.RevealedFloor(); floor != (Floor{}) {
		t.Fatalf("an active owner reveals %+v", floor)
	}
	w.kill()
	tr.disks[diskB-1], tr.disks[diskC-1] = imageB, imageC
	w = tr.takeover()
	tr.until("the images are noticed", func() bool { return len(w.o.Behind()) == 2 })
	tr.floor = w.o.RevealedFloor()
	w.kill()
	tr.lose(diskA)
	w = tr.takeover()
	tr.pass(10 * second)
	if w.count(EventActive) > 0 || w.count(EventBehind) == 0 {
		t.Fatalf("the images are served: %+v", w.events)
	}
}

// Disk A reveals that B and C were restored, and is then restored too, under the same owner.
func aTakeoverRemembersWhatADiskRevealed(t testing.TB) {
	tr, w := rostered(t, Layout{K: 2, M: 1, UnitBytes: 4096})
	imageA, imageB, imageC := tr.disk(diskA).Copy(), tr.disk(diskB).Copy(), tr.disk(diskC).Copy()
	tr.writesFor(w, 2, 100)
	w.kill()
	tr.disks[diskB-1], tr.disks[diskC-1] = imageB, imageC
	w = tr.takeover()
	tr.until("the images are noticed", func() bool { return len(w.o.Behind()) == 2 })
	tr.disks[diskA-1] = imageA
	tr.pass(10 * second)
	if w.o.State() != OwnerFencing || !slices.Equal(w.o.Behind(), DiskSet{diskA, diskB, diskC}) {
		t.Fatalf("behind: %v, status: %+v, events: %+v", w.o.Behind(), w.o.Status(), w.events)
	}
}

// keep applies an operator's choice, and returns the owner that carries it out.
func (tr *trace) keep(to ...DiskID) *tracedOwner {
	tr.t.Helper()
	v, err := tr.v.KeepSide(to)
	if err != nil {
		tr.t.Fatal(err)
	}
	tr.owners[len(tr.owners)-1].kill()
	if len(to) > 0 {
		v.Epoch = v.RewindEpoch()
	}
	tr.set(v)
	w := tr.takeover()
	tr.serves(w)
	return w
}

func TestAnOperatorAcceptsAnImage(t *testing.T) {
	for _, earlierEpoch := range []bool{false, true} {
		tr, _ := restoredMirror(t, earlierEpoch)
		tr.keep(diskB)
		tr.want = map[int]byte{0: 1, 1: 0}
		tr.heal()
	}
}

// The image still has a record in its journal, and the history no longer knows that record's epoch.
func anImageOfATrimmedEpochIsAccepted(t testing.TB) {
	tr, w := rostered(t, mirrorLayout)
	w.write(0, 2)
	image := tr.disk(diskB).Copy()
	for len(tr.v.Hist) == 0 || tr.v.Hist[0].From == 1 {
		w = w.restart()
		tr.writesFor(w, 2, 100)
	}
	w = w.takeoverAbove()
	tr.disks[diskB-1] = image
	tr.lose(diskA)
	w.mustWaitBecauseOf(diskB)
	tr.keep(diskB)
	tr.want = map[int]byte{0: 2, 1: 0}
	tr.heal()
}

func TestAnImageThatLacksNoWriteIsServed(t *testing.T) {
	tr, w := rostered(t, mirrorLayout)
	w.write(0, 2)
	image := tr.disk(diskB).Copy()
	tr.pass(2 * second)
	w = w.takeoverAbove()
	tr.disks[diskB-1] = image
	tr.lose(diskA)
	tr.serves(w)
	tr.heal()
}

func TestAnImageOfAnUnfinishedResyncIsBelowTheFloor(t *testing.T) {
	tr, w := rostered(t, mirrorLayout)
	tr.leaveOut(diskB, DiskSet{diskA})
	w.write(1, 7)
	w = w.restart() // its Start gives B the newest commit point
	w.held = is[*ReqFill]
	tr.restore(diskB)
	tr.pass(second)
	image := tr.disk(diskB).Copy()
	tr.heal()
	w = w.takeoverAbove()
	tr.disks[diskB-1] = image
	tr.lose(diskA)
	w.mustWaitBecauseOf(diskB)
	tr.heal()
}

// B takes no part in the last write, and hears nothing of it before the owner dies.
func aFloorIsNeverAheadOfADisk(t testing.TB) {
	tr, w := rostered(t, Layout{K: 2, M: 1, UnitBytes: 4096})
	tr.pass(second)
	w.held = func(r DiskRequest) bool { return r.Env().Disk == diskB }
	w.write(0, 2)
	tr.pass(500 * ms) // until the next step
	w = w.takeoverAbove()
	tr.lose(diskA)
	tr.serves(w)
	tr.heal()
}

func switchingOffRecordsTheLastWrite(t testing.TB) {
	tr, w := rostered(t, mirrorLayout)
	w.write(0, 2)
	w.write(0, 3)
	w.shelve = func(VolumeCommand) bool { return true }
	w.o.RecordFinalFloor(77)
	w.o.Release(tr.now)
	tr.until("the owner releases", func() bool { return len(w.pending) > 0 })
	if floor := w.pending[0].Floor; floor.Seq != w.o.Committed() || floor.AtMs != 77 {
		t.Fatalf("the floor is %+v after batch %d", floor, w.o.Committed())
	}
}

// There is no floor, but Raft knows as of which batch A is stale.
func aStaleDiskDatesTheLastInSyncDisk(t testing.TB) {
	tr, w := rostered(t, mirrorLayout)
	image := tr.disk(diskB).Copy()
	tr.writesFor(w, 2, 100)
	tr.leaveOut(diskA, DiskSet{diskB})
	w.kill()
	tr.disks[diskB-1] = image
	tr.takeover().mustWaitBecauseOf(diskB)
	tr.restore(diskA)
	tr.keep(diskA)
	tr.heal()
}

func anImageThatLacksOneWriteIsNoticed(t testing.TB) {
	tr, w := rostered(t, Layout{K: 2, M: 1, UnitBytes: 4096})
	tr.pass(second)
	image := tr.disk(diskB).Copy()
	w.write(1, 7)
	tr.pass(second)
	tr.applyOn(diskC)
	w.kill()
	tr.forgetPeerAcks()
	tr.disks[diskB-1] = image
	tr.heal()
}

// forkedMirror serves an image of B in which block 0 is 1, and writes the given number of batches
// to another region. Then A returns, which has written 2 in place, and has 3 in its journal.
func forkedMirror(t testing.TB, batches int) (*trace, *tracedOwner) {
	tr, w := rostered(t, mirrorLayout)
	image := tr.disk(diskB).Copy()
	w.write(0, 2)
	tr.pass(second)
	tr.applyOn(diskA)
	w.write(1, 3)
	tr.pass(second)
	w.kill()
	tr.disks[diskB-1] = image
	tr.lose(diskA)
	w = tr.serve()
	for range batches {
		w.write(BlocksPerRegion, 9)
	}
	tr.restore(diskA)
	tr.pass(5 * second)
	return tr, w
}

// recordFork does what the owner's node proposes, and returns the next owner.
func (w *tracedOwner) recordFork() *tracedOwner {
	v := w.tr.v.Clone()
	v.Fork, _ = w.o.UnrecordedFork()
	v.Ver++
	w.tr.set(v)
	w.tr.until("the owner releases", func() bool { return w.tr.v.Released == v.Epoch })
	w.kill()
	return w.tr.takeover()
}

func aDiskWithNewerWritesStopsTheVolume(t testing.TB) {
	tr, w := forkedMirror(t, 0)
	for range 2 { // the second owner learns it from the reply to its Fence
		fork, found := w.o.UnrecordedFork()
		if !found || fork != (Fork{Disk: diskA, Epoch: 1, Commit: 3}) || w.o.AdmittingReads() || tr.v.Released > 0 {
			t.Fatalf("fork: %+v, status: %+v", fork, w.o.Status())
		}
		w.kill()
		w = tr.takeover()
		tr.pass(second)
	}
	if tr.v.LastActive != 2 || tr.disk(diskA).BlockNow(0, 1, 1)[0] != 3 {
		t.Fatalf("epoch %d was served, and A is %s", tr.v.LastActive, tr.disk(diskA))
	}
}

func TestAnImageOfAnEmptyVolumeErasesNothing(t *testing.T) {
	tr := newTrace(t, mirrorLayout)
	tr.rosters = true
	w := tr.serve()
	image := tr.disk(diskB).Copy()
	tr.writesFor(w, 1, 100)
	w.kill()
	tr.disks[diskB-1] = image
	tr.lose(diskA)
	w = tr.serve()
	tr.restore(diskA)
	tr.pass(second)
	w.recordFork()
	tr.until("the rewind is requested", func() bool { return len(tr.v.RewindTo) > 0 })
	tr.keep(tr.v.RewindTo...)
	tr.heal()
}

func theRestoredSideIsKept(t testing.TB) {
	tr, w := forkedMirror(t, 5)
	w.recordFork()
	tr.keep()
	tr.want = map[int]byte{0: 1, 1: 0}
	tr.heal()
}

// A takes no part in the discarded batches, but knows their commit point. If A kept that point, it
// would write an uncommitted batch in place, and the row's parity would not match.
func TestADiscardedCommitPointIsForgotten(t *testing.T) {
	tr, w := rostered(t, Layout{K: 2, M: 1, UnitBytes: 4096})
	b, c := tr.disk(diskB).Copy(), tr.disk(diskC).Copy()
	for i := range 9 {
		w.write(1, byte(10+i))
	}
	tr.pass(2 * second)
	w.kill()
	tr.disks[diskB-1], tr.disks[diskC-1] = b, c
	tr.lose(diskA)
	w = tr.serve()
	tr.restore(diskA)
	tr.pass(5 * second)
	w.recordFork()
	w = tr.keep()
	tr.want = map[int]byte{0: 1, 1: 0}
	tr.heal()

	w.held = func(r DiskRequest) bool { return r.Env().Disk == diskC }
	w.begin(0, 5)
	tr.run()
	tr.applyOn(diskA)
	w.kill()
	delete(tr.want, 0)
	tr.heal()
}

func aFailoverPrecedesTheWipeOfADiscardedSide(t testing.TB) {
	tr, w := forkedMirror(t, 1)
	w.recordFork()
	tr.lose(diskA)
	w = tr.keep()
	start := &ReqStart{Envelope: Envelope{Disk: diskA, Epoch: tr.v.Epoch, Stream: 1}, Hist: tr.v.Hist,
		Shards: tr.v.ShardsOn(diskA), InSyncList: &InSyncList{Epoch: tr.v.Epoch, In: DiskSet{diskB}}}
	if reply := tr.disk(diskA).Handle(start); !reply.Damaged {
		t.Fatalf("the discarded side answers %+v", reply)
	}
	w.kill()
	tr.restore(diskA)
	tr.serve()
	tr.want = map[int]byte{0: 1, 1: 0}
	tr.heal()
}

func theOriginalSideIsKept(t testing.TB) {
	tr, w := forkedMirror(t, 1)
	w.recordFork()
	tr.pass(10 * second)
	_, err := tr.v.Apply(VolumeCommand{Kind: CmdActivate, Epoch: tr.v.Epoch, Ver: tr.v.Ver, F: DiskSet{diskB}})
	if !errors.Is(err, ErrForked) || len(tr.v.RewindTo) > 0 {
		t.Fatalf("no operator has chosen a side: %v, %+v", err, tr.v)
	}
	reports := map[DiskID]*Report{}
	for _, d := range tr.disks {
		reports[d.ID()] = d.Handle(&ReqFence{Envelope: Envelope{Epoch: tr.v.Epoch}}).Report
	}
	to, why := PlanRewind(tr.v, reports)
	if sides := CompareSides(tr.v, reports); why != "" || sides != (Sides{Original: 2, Restored: 1}) {
		t.Fatalf("the preview is %+v: %s", sides, why)
	}
	tr.keep(to...).mustRead(BlocksPerRegion, 0)
	tr.heal()
}

// Only B knows that the restored side was written to.
func aForkWaitsForEveryDisk(t testing.TB) {
	tr, w := forkedMirror(t, 1)
	tr.lose(diskB)
	w.recordFork()
	tr.pass(10 * second)
	if len(tr.v.RewindTo) > 0 {
		t.Fatal("the writes on B are discarded")
	}
}

func TestASuspendedVolumeResumesWhenARestoreIsUndone(t *testing.T) {
	tr, w := rostered(t, Layout{K: 1, UnitBytes: 4096})
	image := tr.disk(diskA).Copy()
	w.write(0, 2)
	current := tr.disk(diskA)
	tr.lose(diskA)
	tr.disks[diskA-1] = image
	tr.restore(diskA)
	tr.until("the owner names the disk", func() bool { return w.o.Behind().Has(diskA) })
	tr.lose(diskA)
	tr.disks[diskA-1] = current
	tr.restore(diskA)
	tr.serves(w)
	w.mustRead(0, 2)
}

// No host writes while a shard migrates to D, which is then restored.
func anImageOfAnUnfinishedMigrationIsNoticed(t testing.TB) {
	tr, w := rostered(t, Layout{K: 2, M: 1, UnitBytes: 4096})
	w.kill()
	w = tr.moves(2)
	w.held = is[*ReqFill]
	tr.pass(100 * ms)
	image := tr.disk(diskD).Copy()
	w.held = nil
	tr.until("all is copied", func() bool { return tr.v.Full() })
	tr.pass(2 * second)
	w.kill()
	tr.disks[diskD-1] = image
	w = tr.serve()
	tr.until("D is in sync", func() bool { return tr.v.Member(diskD).InSync })
	tr.moved(w)
}

// forgetPeerAcks leaves the disks as an owner of an older release would, so that only the in-sync
// lists can reveal an image.
func (tr *trace) forgetPeerAcks() {
	for _, d := range tr.disks {
		d.ForgetPeerAcks()
	}
}
