package owner_test

import (
	"slices"
	"testing"

	. "clade/raid"
	"clade/raid/raidtest"
)

func init() {
	stories = append(stories, story{"PEER_ACKS", aLostWriteIsFoundWithoutJournals},
		story{"PEER_ACKS", aTakeoverWaitsForTheOnlyGoodCopy}, story{"PEER_ACKS_ABSENT", aLateLiarIsRebuilt},
		story{"C15b", anAnsweredWriteSurvivesARebootOfAll}, story{"KEEP_FLAWED", noResyncDependsOnBadBlocks},
		story{"REPAIR_REPORTED", reportedBlocksAreRebuiltUnread}, story{"AWAIT_BOOT", aTakeoverWaitsForALateMachine},
		story{"REPAIR_AGAIN", aFailedRepairIsRepeated})
}

// powerCut ends the owner, and reopens all disks. They lose nothing.
func (tr *trace) powerCut(w *tracedOwner) {
	w.kill()
	for _, d := range tr.disks {
		d.LoseTail(1 << 62)
	}
}

// blamed returns the disks that an owner has reported for losing writes.
func (w *tracedOwner) blamed() (out DiskSet) {
	for _, e := range w.events {
		if e.Kind == EventLostWrites {
			out = out.With(e.Disk)
		}
	}
	return out
}

func (w *tracedOwner) mustBlame(disks ...DiskID) {
	if got := w.blamed(); !slices.Equal(got, NewDiskSet(disks...)) {
		w.tr.t.Fatalf("events name the disks %v, want %v", got, disks)
	}
}

// lostByA writes block 0, on A and C, and then block 1, on B and C. All journals are empty when the
// power fails, and A loses the write.
func lostByA(t testing.TB) *trace {
	tr, w := writtenTrace(t)
	tr.pass(second)
	before := tr.disk(diskA).Copy()
	w.write(0, 2)
	w.write(1, 3)
	tr.pass(100 * ms)
	tr.applyOn(diskB)
	tr.applyOn(diskC)
	tr.disks[diskA-1] = before
	tr.powerCut(w)
	return tr
}

func aLostWriteIsFoundWithoutJournals(t testing.TB) {
	tr := lostByA(t)
	w := tr.serve()
	w.mustRead(0, 2)
	w.mustBlame(diskA)
	tr.heal()
}

// B took no part in the lost write, and C is absent. B still knows that A must have the write.
func aTakeoverWaitsForTheOnlyGoodCopy(t testing.TB) {
	tr := lostByA(t)
	tr.lose(diskC)
	w := tr.takeover()
	tr.pass(4 * second)
	if w.o.State() == OwnerActive {
		t.Fatal("the volume is served without the only disk that has the write")
	}
	tr.heal()
}

// A misses the takeover, and returns under an owner that has seen none of its acknowledgements.
func aLateLiarIsRebuilt(t testing.TB) {
	tr := lostByA(t)
	tr.rosters = true
	tr.lose(diskA)
	w := tr.serve().restart()
	tr.bringBack(diskA, DiskSet{diskA, diskB, diskC})
	w.mustBlame(diskA)
	w.restart().mustRead(0, 2)
	tr.heal()
}

// The write was answered, but no disk knows that it is committed.
func anAnsweredWriteSurvivesARebootOfAll(t testing.TB) {
	tr, w := writtenTrace(t)
	tr.pass(second)
	w.write(0, 2)
	tr.powerCut(w)
	tr.disk(diskA).LoseTail(2)
	tr.serve().mustRead(0, 2)
	tr.heal()
}

// Only C has the answered write, and its machine boots seconds after the others.
func aTakeoverWaitsForALateMachine(t testing.TB) {
	tr, w := salvageTrace(t)
	before := tr.disk(diskA).Copy()
	w.write(0, 20)
	tr.disks[diskA-1] = before
	tr.powerCut(w)
	tr.lose(diskC)
	tr.takeover()
	tr.pass(9 * second)
	tr.heal()
}

// B is busy when A's block is to be rebuilt.
func aFailedRepairIsRepeated(t testing.TB) {
	tr, w := writtenTrace(t)
	tr.pass(second)
	tr.applyOn(diskA)
	tr.powerCut(w)
	tr.disk(diskA).LoseInPlace(RowKey{}, 1)
	w = tr.takeover()
	refusals := 0
	w.refuse = func(r DiskRequest) bool {
		busy := is[*ReqRead](r) && r.Env().Disk == diskB && refusals == 0
		if busy {
			refusals++
		}
		return busy
	}
	tr.pass(30 * second)
	tr.leaveOut(diskC, DiskSet{diskA, diskB})
	w.mustRead(0, 1)
}

func TestAMachineThatStaysOffDelaysAVolumeByTenSeconds(t *testing.T) {
	tr, w := salvageTrace(t)
	tr.powerCut(w)
	tr.lose(diskC)
	w = tr.takeover()
	tr.pass(10*second + 50*ms)
	w.mustRead(0, 10)
}

// B has restarted earlier in the epoch, and its owner has checked it since.
func TestAnOrdinaryFailoverWaitsForNoMachine(t *testing.T) {
	tr, w := salvageTrace(t)
	tr.leaveOut(diskB, DiskSet{diskA, diskC})
	tr.disk(diskB).LoseTail(1 << 62)
	tr.bringBack(diskB, DiskSet{diskA, diskB, diskC})
	tr.lose(diskC)
	w.restart().mustRead(0, 10)
}

// C lacks a write that was never answered. It must stay, because B has lost a block of that row.
func noResyncDependsOnBadBlocks(t testing.TB) {
	tr, w := writtenTrace(t)
	w.write(1, 3)
	tr.pass(second)
	tr.applyOn(diskB)
	w.held = func(r DiskRequest) bool { return r.Env().Disk == diskC }
	w.begin(0, 2)
	tr.run()
	tr.powerCut(w)
	tr.disk(diskB).LoseInPlace(RowKey{}, 1)
	tr.serve().mustRead(1, 3)
	tr.heal()
}

func reportedBlocksAreRebuiltUnread(t testing.TB) {
	tr, w := writtenTrace(t)
	tr.pass(second)
	tr.applyOn(diskA)
	tr.powerCut(w)
	tr.disk(diskA).LoseInPlace(RowKey{}, 1)
	w = tr.serve()
	w.mustBlame(diskA)
	tr.leaveOut(diskC, DiskSet{diskA, diskB})
	w.mustRead(0, 1)
	tr.heal()
}

// Honest disks hold different parts of the last batches. None is blamed or wiped.
func TestAPowerCutBlamesNoHonestDisk(t *testing.T) {
	for _, slow := range []DiskID{diskA, diskB, diskC} {
		tr, w := writtenTrace(t)
		w.write(1, 2)
		w.held = func(r DiskRequest) bool { return r.Env().Disk == slow }
		w.begin(2, 3)
		tr.run()
		w.begin(3, 4)
		tr.run()
		tr.powerCut(w)
		w = tr.takeover()
		w.refuse = is[*ReqWipe]
		tr.until("all disks are in sync", func() bool { return tr.v.Active && tr.inSync(diskA, diskB, diskC) })
		w.mustBlame()
		tr.heal()
	}
}

// Each disk of a mirror, or of a layout with two parities, may be among those that lose a write.
func TestAnyMDisksMayLoseAWrite(t *testing.T) {
	for _, l := range []Layout{{K: 1, M: 1}, {K: 1, M: 2}, {K: 3, M: 2}} {
		l.UnitBytes = 4096
		for first := range l.Width() {
			tr := newTrace(t, l)
			w := tr.serve()
			w.write(0, 1)
			tr.pass(second)
			var before []*raidtest.Disk
			for _, d := range tr.disks {
				before = append(before, d.Copy())
			}
			for block := range l.K {
				w.write(block, 2)
			}
			tr.pass(100 * ms)
			var liars DiskSet
			for _, d := range tr.disks {
				tr.applyOn(d.ID())
			}
			for i := range l.M {
				at := (first + i) % l.Width()
				tr.disks[at] = before[at]
				liars = liars.With(before[at].ID())
			}
			tr.powerCut(w)
			tr.serve().mustBlame(liars...)
			tr.heal()
		}
	}
}

// The power fails just after C's resync. Raft forgets that C is in sync again, and A loses writes.
// The takeover cannot tell this from a lost in-sync list, so it waits for the operator.
func TestAForgottenResyncCostsACommandButNoData(t *testing.T) {
	tr, w := salvageTrace(t)
	tr.leaveOut(diskC, DiskSet{diskA, diskB})
	w.write(0, 20)
	degraded := tr.v.Clone()
	tr.bringBack(diskC, DiskSet{diskA, diskB, diskC})
	w.write(0, 21)
	w.write(1, 22)
	tr.pass(100 * ms)
	tr.powerCut(w)
	tr.disk(diskA).Damage()
	degraded.Ver = tr.v.Ver + 1
	tr.set(degraded)

	w = tr.takeover()
	tr.pass(second)
	if w.o.Admitting() {
		t.Fatal("a disk that Raft knows as stale is trusted")
	}
	w.kill()
	to, why := tr.planRewind()
	if !slices.Equal(to, DiskSet{diskB, diskC}) {
		t.Fatalf("the command keeps %v: %s", to, why)
	}
	tr.lose(diskA)
	tr.requestRewind(to)
	tr.restore(diskA)
	w = tr.takeover()
	tr.until("the volume is served", w.o.Admitting)
	w.mustRead(0, 21)
	w.mustRead(1, 22)
	tr.heal()
}
