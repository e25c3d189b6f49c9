package owner_test

import (
	"slices"
	"testing"

	. "clade/raid"
)

func init() {
	stories = append(stories, story{"WATERMARK_SEQ", anImageReturnsAfterADrop},
		story{"WATERMARK_SEQ", aRecentImageReturnsAfterATakeover},
		story{"WATERMARK_STEPS", anOldImageReturnsAfterATakeover}, story{"OLD_EPOCH", anImageIsAsOldAsRaft},
		story{"FORCE_IMAGE", oldCopiesOfAMirrorBecomeEqual})
}

// restoreWhileStale takes an image of B, lets B go stale later in the same epoch, and brings the
// image back under another owner. A disk that was not restored must keep its data.
func restoreWhileStale(t testing.TB, goStale func(*trace, *tracedOwner)) {
	for _, restored := range []bool{true, false} {
		tr, w := rostered(t, Layout{K: 2, M: 1, UnitBytes: 4096})
		w.write(0, 2) // the next step is half a second away
		image := tr.disk(diskB).Copy()
		goStale(tr, w)
		w.restart().restart()
		if restored {
			tr.disks[diskB-1] = image
		}
		tr.heal()
		wiped := slices.ContainsFunc(tr.versions, func(v *Volume) bool {
			return !v.Member(diskB).InSync && v.Member(diskB).Stale == 0
		})
		if wiped != restored {
			t.Fatalf("restored: %t, resynced from scratch: %t", restored, wiped)
		}
	}
}

func anImageReturnsAfterADrop(t testing.TB) {
	restoreWhileStale(t, func(tr *trace, w *tracedOwner) {
		w.write(1, 7)
		tr.leaveOut(diskB, DiskSet{diskA, diskC})
	})
}

// B's machine was the owner. The other journals still hold what the image lacks.
func aRecentImageReturnsAfterATakeover(t testing.TB) {
	restoreWhileStale(t, func(tr *trace, w *tracedOwner) {
		w.write(1, 7)
		tr.pass(100 * ms)
		w.kill()
		tr.lose(diskB)
	})
}

// B's machine was the owner, and the other journals are empty.
func anOldImageReturnsAfterATakeover(t testing.TB) {
	restoreWhileStale(t, func(tr *trace, w *tracedOwner) {
		tr.writesFor(w, 2, 100)
		w.kill()
		tr.forgetPeerAcks()
		tr.lose(diskB)
	})
}

func TestImagesOfEarlierEpochsAreNamed(t *testing.T) {
	tr, w := rostered(t, Layout{K: 2, M: 1, UnitBytes: 4096})
	a := tr.disk(diskA).Copy()
	b := tr.disk(diskB).Copy()
	w.restart().kill()
	tr.disks[diskA-1] = a
	tr.disks[diskB-1] = b
	w = tr.takeover()
	tr.until("the owner says why it cannot serve", func() bool { return w.count(EventBehind) > 0 })
}

// Raft and B are restored from images of the first epoch. The other disks have a second one.
func anImageIsAsOldAsRaft(t testing.TB) {
	tr, w := rostered(t, Layout{K: 2, M: 1, UnitBytes: 4096})
	v := tr.v.Clone()
	image := tr.disk(diskB).Copy()
	w = w.restart()
	tr.writesFor(w, 2, 100)
	w.kill()
	tr.forgetPeerAcks()
	tr.disks[diskB-1] = image
	v.Epoch = v.NextEpoch(tr.disk(diskA).Fence()) - 1
	v.Ver = tr.v.Ver + 1
	tr.set(v)
	tr.serves(tr.takeover())
	tr.heal()
}

func TestOldDataKeepsTheRestoredLastCopyOfAMirror(t *testing.T) {
	tr, w := rostered(t, Layout{K: 1, M: 1, UnitBytes: 4096})
	image := tr.disk(diskB).Copy()
	tr.writesFor(w, 2, 100)
	tr.leaveOut(diskB, DiskSet{diskA})
	tr.disks[diskB-1] = image
	w = tr.giveUp(true, diskA)
	tr.restore(diskB)
	tr.serves(w)
	if got, ok := w.look(0); !ok || got != 1 {
		t.Fatalf("the image's block reads as %d (%t)", got, ok)
	}
}

// Two copies are stale, and one of them was also restored from an image.
func oldCopiesOfAMirrorBecomeEqual(t testing.TB) {
	for _, restored := range []DiskID{diskB, diskC} {
		tr, w := rostered(t, Layout{K: 1, M: 2, UnitBytes: 4096})
		image := tr.disk(restored).Copy()
		tr.writesFor(w, 2, 100)
		w.write(BlocksPerRegion, 3) // the last write before the copies go stale is in another region
		tr.lose(diskB)
		tr.leaveOut(diskC, DiskSet{diskA})
		tr.disks[restored-1] = image
		w = tr.giveUp(true, diskA)
		tr.restore(diskB)
		tr.restore(diskC)
		tr.serves(w)
		clear(tr.want)
		tr.heal()
	}
}

func TestAnImageFromTheMiddleOfAResyncIsNotTrusted(t *testing.T) {
	tr, w := rostered(t, Layout{K: 2, M: 1, UnitBytes: 4096})
	tr.leaveOut(diskB, DiskSet{diskA, diskC})
	w.write(1, 7)
	tr.pass(second)
	copying := false
	w.held = func(r DiskRequest) bool {
		copying = copying || is[*ReqFill](r)
		return is[*ReqFill](r)
	}
	tr.restore(diskB)
	tr.until("the resync copies", func() bool { return copying })
	image := tr.disk(diskB).Copy()
	tr.heal()
	tr.leaveOut(diskB, DiskSet{diskA, diskC})
	w.restart()
	tr.disks[diskB-1] = image
	tr.heal()
}

func TestAnImageThatReturnsAfterARecoveryIsNotTrusted(t *testing.T) {
	tr, w := rostered(t, Layout{K: 2, M: 1, UnitBytes: 4096})
	image := tr.disk(diskB).Copy()
	tr.writesFor(w, 2, 100)
	tr.serves(tr.forget(len(tr.versions)-1, diskB))
	tr.disks[diskB-1] = image
	tr.heal()
}

func TestAListOfAnEarlierEpochIsBelowTheWatermark(t *testing.T) {
	if !(Watermark{Epoch: 2, Steps: 1}).Above(0, &InSyncList{Epoch: 1, No: 1<<32 | 9}) {
		t.Error("an image from between Fence and Start is trusted")
	}
}
