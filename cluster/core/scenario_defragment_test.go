package core

import (
	"math"
	"testing"

	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// combStride leaves gaps that a disk read does not bridge.
const combStride = 11

// fragmentedVolume returns a thin volume in which every combStride-th block of a leaf is left.
func (l *lab) fragmentedVolume(s *station) raid.VolumeID {
	l.setWall(1e12)
	vol := l.createThin(1, 8<<20)
	s.fill(0, 512, 1)
	for tooth := uint64(0); tooth < 512; tooth += combStride {
		s.fill(tooth+1, tooth+combStride, 0)
	}
	l.mustSnap(vol, wire.SnapshotCreate, "one")
	return vol
}

// awaitFragmentation waits until the first volume reports a figure, and no run.
func (l *lab) awaitFragmentation(percent int) (f *report.Fragmentation) {
	l.t.Helper()
	for range 100 {
		l.pass(400 * ms)
		if b := l.server(1); b != nil {
			f = b.status().Volumes[0].Fragmentation()
		}
		if f != nil && f.Percent != nil && *f.Percent == percent && !f.Running {
			return f
		}
	}
	l.t.Fatalf("the fragmentation does not become %d %%: %+v", percent, f)
	return nil
}

func TestDefragmentingWaitsForARequestAndForAllDisks(t *testing.T) {
	l := runningLab(t, 3)
	s := l.station(1)
	vol := l.fragmentedVolume(s)
	l.awaitFragmentation(100)
	used, pool := l.space().UsedBytes, l.space().PoolBytes
	away := l.box(l.server(1).id%3 + 1)
	away.pull(true)
	s.fill(1, 2, 0)
	l.mustSnap(vol, wire.SnapshotCreate, "two")
	l.mustSnap(vol, wire.SnapshotDefragment, "")
	if f := l.space().Fragmentation; f.Waiting == "" || l.server(1).node.Stats().MovedBlocks > 0 {
		t.Errorf("on a degraded volume: %+v", f)
	}
	away.pull(false)
	if f := l.awaitFragmentation(0); f.Outcome != "" || l.space().UsedBytes != used {
		t.Errorf("%+v; it used %d bytes, and now %d", f, used, l.space().UsedBytes)
	}
	l.setWall(1e12 + 300_000)
	l.pass(3 * second)
	if now := l.space().PoolBytes; now > pool {
		t.Errorf("the pool had %d bytes, and keeps %d", pool, now)
	}
	s.expect(44, 45, 1)
	s.expect(45, 55, 0)
}

func TestHardDisksAreDefragmentedAutomatically(t *testing.T) {
	l := runningLab(t, 3)
	l.must(1, &membership.DiskSetClass{Disks: raid.NewDiskSet(1, 2, 3), Class: membership.ClassHDD})
	l.fragmentedVolume(l.station(1))
	l.must(1, &membership.SetAutoDefragment{})
	if f := l.awaitFragmentation(100); f.Automatic || l.space().Fragmentation.Running {
		t.Errorf("with the setting off: %+v", f)
	}
	l.must(1, &membership.SetAutoDefragment{On: true})
	l.awaitFragmentation(0)
}

// interleavedVolume returns a full thin volume that has to grow to be defragmented efficiently.
func (l *lab) interleavedVolume(s *station) raid.VolumeID {
	const blocks = 1536
	l.setWall(1e12)
	vol := l.createThin(1, blocks*raid.BlockBytes)
	for at := uint64(0); at < 512; at += combStride { // all leaves in turn, so that they interleave
		for leaf := uint64(0); leaf < blocks; leaf += 512 {
			s.fill(leaf+at, leaf+min(at+combStride, 512), 1)
		}
	}
	return vol
}

func TestDefragmentingBorrowsNoSpaceThatOtherVolumesNeed(t *testing.T) {
	l := runningLab(t, 3)
	vol := l.interleavedVolume(l.station(1))
	before := l.space().PoolBytes
	owner := l.server(1).node
	owner.reclaim.dueNs = math.MaxInt64 // it would compute the reservation again
	owner.vols.of(vol).pool.reservedMiB = math.MaxUint32
	l.mustSnap(vol, wire.SnapshotDefragment, "")
	l.pass(2 * second)
	if want := owner.vols.of(vol).PoolWant(); !want.Optional || l.space().PoolBytes != before {
		t.Errorf("the pool had %d bytes, has %d, and wants %+v", before, l.space().PoolBytes, want)
	}
}

func TestDefragmentingReturnsWhatItHasBorrowed(t *testing.T) {
	l := runningLab(t, 3)
	s := l.station(1)
	vol := l.interleavedVolume(s)
	before := l.space().PoolBytes
	l.mustSnap(vol, wire.SnapshotDefragment, "")
	l.awaitFragmentation(0)
	borrowing := l.space().PoolBytes
	l.passMinutes(2)
	if after := l.space().PoolBytes; borrowing <= before || after != before {
		t.Errorf("the pool had %d bytes, then %d, and keeps %d", before, borrowing, after)
	}
	s.expect(44, 45, 1)
}
