package owner_test

import (
	"testing"

	. "clade/raid"
	"clade/raid/raidtest"
)

func init() {
	stories = append(stories, story{"COMMIT_STEADY", steadyWritesLeaveEvidence},
		story{"COMMIT_MIRROR", aMirrorsOtherExtentsKnowOfAWrite},
		story{"COMMIT_STEPS", aMirrorsOtherExtentsKnowOfSteadyWrites})
}

// newWideMirror returns a volume with one extent on A and B, and a second one on two other disks.
func newWideMirror(t testing.TB) *trace {
	tr := newTrace(t, Layout{K: 1, M: 1, UnitBytes: 4096})
	second := Extent{Regions: 2}
	for _, d := range []DiskID{3, 4} {
		tr.disks = append(tr.disks, raidtest.New(d))
		tr.v.Members = append(tr.v.Members, Member{Disk: d, InSync: true})
		second.Shards = append(second.Shards, Placement{Disk: d, Gen: 1})
	}
	tr.v.Extents, tr.v.Size = append(tr.v.Extents, second), 2*tr.v.Size
	return tr
}

// loseWritesOnA rewrites block 0 with a pause after each write. A loses these writes in a power
// cut, and the disk with the other copy returns late. The volume must wait for that disk.
func (tr *trace) loseWritesOnA(writes byte, pauseNs int64, late DiskID) {
	tr.rosters = true
	w := tr.serve()
	w.write(0, 1)
	tr.pass(2 * second)
	before := tr.disk(diskA).Copy()
	for i := range writes {
		w.write(0, 2+i)
		tr.pass(pauseNs)
	}
	tr.disks[diskA-1] = before
	tr.powerCut(w)
	tr.lose(late)

	w = tr.takeover()
	tr.pass(4 * second)
	if w.o.State() == OwnerActive {
		tr.t.Fatalf("the volume is served without disk %d, which has the only good copy", late)
	}
	tr.restore(late)
	tr.pass(4 * second)
	w.mustRead(0, 1+writes)
}

// B takes no part in any of the writes, and there is never a pause of 20 ms.
func steadyWritesLeaveEvidence(t testing.TB) { newTrace21(t).loseWritesOnA(20, 10*ms, diskC) }

func aMirrorsOtherExtentsKnowOfAWrite(t testing.TB) { newWideMirror(t).loseWritesOnA(1, 100*ms, diskB) }

func aMirrorsOtherExtentsKnowOfSteadyWrites(t testing.TB) {
	newWideMirror(t).loseWritesOnA(60, 10*ms, diskB)
}
