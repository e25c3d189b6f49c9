package owner_test

import (
	"slices"
	"testing"

	. "clade/raid"
)

func init() {
	stories = append(stories, story{"WATERMARK_SEQ", anImageReturnsAfterADrop},
		story{"WATERMARK_SEQ", aRecentImageReturnsAfterATakeover},
		story{"WATERMARK_STEPS", anOldImageReturnsAfterATakeover}, story{"OLD_EPOCH", anImageIsAsOldAsRaft})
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
	tr.disks[diskB-1] = image
	v.Epoch = v.NextEpoch(tr.disk(diskA).Fence()) - 1
	v.Ver = tr.v.Ver + 1
	tr.set(v)
	tr.serves(tr.takeover())
	tr.heal()
}
