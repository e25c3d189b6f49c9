package core

import (
	"fmt"
	"testing"

	"clade/cluster/core/wire"
	"clade/raid"
)

// sharedSpareParts leaves a thin volume whose pool is mostly free. The blocks in its last parts are
// shared by so many snapshots that moving them needs a record. Snapshot sN has N in block 0.
func (l *lab) sharedSpareParts(s *station) raid.VolumeID {
	l.t.Helper()
	l.setWall(1e12)
	vol := l.createThin(1, 16<<20)
	s.fill(512, 4096, 1)
	l.mustSnap(vol, wire.SnapshotCreate, "old")
	s.fill(512, 1536, 2)
	s.fill(0, 20, 3)
	s.fill(512, 4096, 0)
	for n := range 200 {
		s.fill(0, 1, byte(n))
		l.mustSnap(vol, wire.SnapshotCreate, fmt.Sprint("s", n))
	}
	l.mustSnap(vol, wire.SnapshotDelete, "old")
	return vol
}

func TestSpaceReturnsWhileManySnapshotsExpire(t *testing.T) {
	l := runningLab(t, 3)
	s := l.station(1)
	vol := l.sharedSpareParts(s)
	before := l.space().PoolBytes
	for n := int64(0); l.space().PoolBytes >= before; n++ {
		if n == 8 {
			t.Fatalf("the pool keeps its parts: %+v", l.conf(vol).Pool)
		}
		l.setWall(1e12 + n*40_000)
		l.mustSnap(vol, wire.SnapshotDelete, fmt.Sprint("s", n))
	}
	if moved := l.server(1).node.front.Mapped.MovedBlocks; moved < 20 {
		t.Errorf("%d blocks have moved", moved)
	}
	s.shut()
	l.mustSnap(vol, wire.SnapshotRollback, "s77")
	s.expect(0, 1, 77)
	s.expect(1, 20, 3)
}
