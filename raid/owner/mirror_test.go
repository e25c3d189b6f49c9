package owner_test

import (
	"testing"

	. "clade/raid"
	. "clade/raid/owner"
)

const mirrorRegions = 30

// mirrorWith returns the owner of a 1+2 volume that has a block in each region, and none cached.
func mirrorWith(t *testing.T, distances ...Distance) *tracedOwner {
	tr := newTrace(t, Layout{K: 1, M: 2, UnitBytes: 4096})
	tr.v.Extents[0].Regions, tr.v.Size = mirrorRegions, mirrorRegions*RegionBytes
	tr.distance = func(d DiskID) Distance { return distances[d-1] }
	w := tr.serve()
	for region := range mirrorRegions {
		w.write(region*BlocksPerRegion, byte(region+1))
	}
	return w.restart()
}

// readsByDisk reads and checks those blocks, and counts the reads of the disks A, B and C.
func (w *tracedOwner) readsByDisk() (reads [3]int) {
	w.held = func(r DiskRequest) bool {
		if is[*ReqRead](r) {
			reads[r.Env().Disk-1]++
		}
		return false
	}
	for region := range mirrorRegions {
		w.mustRead(region*BlocksPerRegion, byte(region+1))
	}
	return reads
}

func TestMirrorsReadFromTheNearestCopy(t *testing.T) {
	for _, c := range []struct {
		distances []Distance
		want      [3]int
	}{
		{[]Distance{SameMachine, SameNode, Remote}, [3]int{0, 30, 0}},
		{[]Distance{Remote, SameRack, SameMachine}, [3]int{0, 0, 30}},
		{[]Distance{SameRack, Remote, Remote}, [3]int{30, 0, 0}},
		{[]Distance{Remote, Remote, Remote}, [3]int{10, 10, 10}},
	} {
		if got := mirrorWith(t, c.distances...).readsByDisk(); got != c.want {
			t.Errorf("at distances %v the disks get %v reads, want %v", c.distances, got, c.want)
		}
	}
}

func TestMirrorsDoNotReadFromAStaleNearCopy(t *testing.T) {
	w := mirrorWith(t, SameNode, Remote, SameRack)
	w.tr.leaveOut(diskA, DiskSet{diskB, diskC})
	w.held = is[*ReqHeld]
	w.tr.restore(diskA)
	w.tr.pass(second)
	w.shelve = func(VolumeCommand) bool { return true } // its resync does not end
	if got := w.readsByDisk(); got != [3]int{0, 0, 30} {
		t.Errorf("the disks get %v reads", got)
	}
}

func TestMirrorsSpreadReadsWhileTheNearDiskIsSlow(t *testing.T) {
	w := mirrorWith(t, SameNode, Remote, Remote)
	w.held = is[*ReqRead]
	w.read(1)
	w.tr.pass(250 * ms)
	w.held = nil
	w.tr.run()
	if got := w.readsByDisk(); got != [3]int{10, 10, 10} {
		t.Errorf("the disks get %v reads", got)
	}
}

func TestMirrorsRepairABadNearCopy(t *testing.T) {
	w := mirrorWith(t, Remote, SameNode, Remote)
	w.tr.applyOn(diskB)
	if !w.tr.disk(diskB).Spoil(0) {
		t.Fatal("the disk has no block")
	}
	w.mustRead(0, 1)
	if w.tr.disk(diskB).Spoilt() {
		t.Error("the block was not repaired")
	}
}
