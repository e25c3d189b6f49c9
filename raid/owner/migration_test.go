package owner_test

import (
	"testing"

	. "clade/raid"
	"clade/raid/raidtest"
)

// reads counts the blocks that are read from each disk.
func (w *tracedOwner) reads() map[DiskID]int {
	n := map[DiskID]int{}
	seen := map[uint64]bool{}
	w.held = func(r DiskRequest) bool {
		if q, ok := r.(*ReqRead); ok && !seen[q.ID] {
			seen[q.ID] = true
			n[q.Disk] += int(q.Count)
		}
		return false
	}
	return n
}

// begun returns a volume whose migration has started, but has copied nothing yet.
func begun(t testing.TB) (*trace, *tracedOwner) {
	tr, w := writtenTrace(t)
	w.write(2, 2)
	w.write(3, 3)
	tr.pass(second)
	for _, d := range []DiskID{diskA, diskB, diskC} {
		tr.applyOn(d)
	}
	w.kill()
	return tr, tr.moves(2)
}

// A readable shard is copied from its own disk only, and unwritten regions are skipped.
func TestAMoveReadsTheShardItself(t *testing.T) {
	tr, w := begun(t)
	n := w.reads()
	tr.until("all is copied", func() bool { return tr.v.Full() })
	if len(n) != 1 || n[diskC] != BlocksPerRegion {
		t.Errorf("blocks read by disk: %v, want one region of disk %d", n, diskC)
	}
	tr.moved(w)
}

// The source disk's bad blocks are reconstructed from the other disks.
func TestAMoveRebuildsBadBlocks(t *testing.T) {
	tr, w := begun(t)
	tr.disk(diskC).Spoil(0)
	tr.moved(w)
	bad := map[DiskID]int{}
	for _, e := range w.events {
		bad[e.Disk] += e.Blocks
	}
	if bad[diskC] != 1 {
		t.Errorf("bad blocks by disk: %v", bad)
	}
}

// If the source disk fails, the migration reconstructs the shard from the other disks.
func TestAMoveOutlivesTheOldDisk(t *testing.T) {
	tr, w := begun(t)
	tr.leaveOut(diskC, DiskSet{diskA, diskB, diskD})
	w.write(0, 9)
	tr.moved(w)
}

// A block that no disk can read stays in its shard. The migration neither marks it as lost nor cuts
// over (T14).
func anUnreadableBlockPreventsTheCutover(t testing.TB) {
	tr, w := begun(t)
	tr.disk(diskA).Spoil(0)
	tr.disk(diskC).Spoil(0)
	tr.pass(90 * second)
	if tr.v.Full() {
		t.Fatal("the shard counts as copied")
	}
	told := 0
	for _, e := range w.events {
		if e.Kind == EventUnreadable && e.Disk == diskD {
			told++
		}
	}
	if told != 1 {
		t.Errorf("the operator is told %d times", told)
	}
	for _, d := range []DiskID{diskA, diskC} {
		tr.disk(d).Mend()
	}
	tr.moved(w)
}

// A row that is lost permanently, as after a salvage, must not keep a shard on its disk. The row's
// bad block stays unreadable on the destination.
func aLostRowMigrates(t testing.TB) {
	tr, w := begun(t)
	for _, d := range []DiskID{diskA, diskC} {
		tr.disk(d).Corrupt(0)
	}
	tr.pass(30 * second)
	if !tr.v.Full() || !tr.disk(diskD).Spoilt() {
		t.Fatalf("copied: %t; the destination has a bad block: %t", tr.v.Full(), tr.disk(diskD).Spoilt())
	}
	tr.disk(diskA).Mend()
	w = tr.handOver(w)
	w.o.Scrub(tr.now)
	tr.until("the destination is repaired", func() bool { return !tr.disk(diskD).Spoilt() })
	tr.livesWithoutA(w)
}

// A failing controller may return wrong bytes for a while. The row is not lost if an absent disk
// can still rebuild it.
func aCorruptBlockWaitsForAnAbsentDisk(t testing.TB) {
	tr, _ := begun(t)
	tr.disk(diskC).Corrupt(0)
	tr.leaveOut(diskA, DiskSet{diskB, diskC, diskD})
	if tr.pass(90 * second); tr.v.Full() {
		t.Fatal("the shard counts as copied")
	}
}

// A partly copied destination shard does not count toward k. With only A besides it, a write would
// reach one of the two shards that it needs (T5).
func aDestinationDoesNotCountTowardK(t testing.TB) {
	tr, w := moving(t, 1)
	tr.leaveOut(diskB, DiskSet{diskA, diskC, diskD})
	tr.lose(diskC)
	tr.pass(5 * second)
	if !tr.inSync(diskA, diskC, diskD) || w.o.Status().Suspended == "" {
		t.Fatalf("the volume is not suspended; in sync: %v", tr.v.InSync())
	}
}

// While shards move, a disk that is back is resynced first.
func TestAResyncPrecedesAMigration(t *testing.T) {
	tr, w := writtenTrace(t)
	w.write(3*BlocksPerRegion, 2)
	tr.leaveOut(diskB, DiskSet{diskA, diskC})
	w.write(0, 3)
	w.write(1, 4)
	w.kill()
	w = tr.moves(2)
	w.held = func(r DiskRequest) bool { f, ok := r.(*ReqFill); return ok && f.Disk == diskD }
	tr.bringBack(diskB, DiskSet{diskA, diskB, diskC, diskD})
	w.held = nil
	tr.moved(w)
}

// A copied region keeps the time of its last change, not that of the copy. Otherwise a returning
// disk would appear to have missed a write.
func TestAMoveDoesNotChangeARegion(t *testing.T) {
	tr, w := begun(t)
	var said Seq
	w.held = func(r DiskRequest) bool {
		if f, ok := r.(*ReqFill); ok && f.Disk == diskD && len(f.Blocks) > 0 {
			said = f.R
		}
		return false
	}
	tr.until("all is copied", func() bool { return tr.v.Full() })
	if said != 3 {
		t.Errorf("the copy dates the region's last change to seq %d, want 3", said)
	}
}

// During the destination disk's resync, no disk can supply one block. That block is not marked as
// lost, because its source may become readable again.
func TestAResyncMarksNoDestinationBlockAsLost(t *testing.T) {
	tr, w := begun(t)
	tr.until("all is copied", func() bool { return tr.v.Full() })
	tr.leaveOut(diskD, DiskSet{diskA, diskB, diskC})
	tr.disks[diskD-1] = raidtest.New(diskD)
	tr.disk(diskD).Damage()
	tr.disk(diskA).Spoil(0)
	tr.disk(diskC).Spoil(0)
	tr.bringBack(diskD, DiskSet{diskA, diskB, diskC, diskD})
	if tr.v.Full() {
		t.Fatal("the destination shard counts as full, without that block")
	}
	for _, d := range []DiskID{diskA, diskC} {
		tr.disk(d).Mend()
	}
	tr.moved(w)
}

// A suspended volume does not wait for a resync that cannot end, if the cutover gives it enough
// disks.
func TestTheCutoverEndsASuspension(t *testing.T) {
	tr, w := begun(t)
	tr.until("all is copied", func() bool { return tr.v.Full() })
	tr.leaveOut(diskB, DiskSet{diskA, diskC, diskD})
	if w.o.Settled(false) != true {
		t.Error("the volume cannot be handed off without B")
	}
	tr.lose(diskC)
	tr.until("it is suspended", func() bool { return w.o.Status().Suspended != "" })
	if !w.o.Settled(true) {
		t.Fatal("the cutover is deferred although it would give the volume two disks")
	}
	w = tr.handOver(w)
	tr.until("it takes writes", w.o.Admitting)
	w.write(0, 9)
}
