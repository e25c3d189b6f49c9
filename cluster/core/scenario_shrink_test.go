package core

import (
	"bytes"
	"fmt"
	"testing"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// sharedSpareParts leaves a thin volume whose pool is mostly free. The blocks in its last parts are
// shared by enough snapshots that moving them needs a record. Snapshot sN has N in block 0.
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
		owner := l.server(1).id
		l.box(owner%3 + 1).pause(60 * ms) // so that the deletion lasts until the owner's next upkeep
		expire := wire.SnapshotRequest{Op: wire.SnapshotDelete, Name: fmt.Sprint("s", n)}
		if r := l.snap(owner, vol, expire); r.Err != "" {
			t.Fatal(r.Err)
		}
	}
	if moved := l.server(1).node.Stats().MovedBlocks; moved < 20 {
		t.Errorf("%d blocks have moved", moved)
	}
	s.shut()
	l.mustSnap(vol, wire.SnapshotRollback, "s77")
	s.expect(0, 1, 77)
	s.expect(1, 20, 3)
}

func TestWritesWaitAMinuteForAShrinkingVolume(t *testing.T) {
	volume := func(id raid.VolumeID, shrink *membership.Shrink) *membership.Volume {
		return &membership.Volume{Data: &raid.Volume{ID: id}, Pool: &membership.Pool{Shrink: shrink}}
	}
	var r reclaimer
	for _, c := range []struct {
		atS   int64
		full  bool
		giver raid.VolumeID
	}{{0, false, 2}, {1000, true, 2}, {1059, true, 2}, {1061, true, 3}, {1062, false, 3}} {
		pools := []poolView{
			{wire.PoolReport{Short: true, Full: c.full}, volume(1, nil)},
			{wire.PoolReport{Offer: wire.Offer{Step: wire.ReclaimUnused}},
				volume(2, &membership.Shrink{Stage: membership.ShrinkLeaving})},
			{wire.PoolReport{Offer: wire.Offer{Step: wire.ReclaimSnapshot}}, volume(3, nil)},
		}
		r.skipSlowShrinks(c.atS*second, pools)
		if got := nextToGive(pools, &pools[0]).conf.ID(); got != c.giver {
			t.Errorf("after %d s, volume %d gives way, want %d", c.atS, got, c.giver)
		}
	}
}

// passMinutes advances the wall clocks, and gives the owners time to act after each minute.
func (l *lab) passMinutes(n int) {
	for range n {
		for _, b := range l.boxes {
			b.node.Machine().WallNs += 61 * second
		}
		l.pass(2 * second)
	}
}

func TestALostBlockPinsOnlyThePartsUpToItsOwn(t *testing.T) {
	l := runningLab(t, 3)
	s := l.station(1)
	l.setWall(1e12)
	vol := l.createThin(1, 4<<20)
	s.fill(0, 1023, 1)
	s.fill(1023, 1024, 7)
	l.mustSnap(vol, wire.SnapshotCreate, "old")
	s.fill(0, 1023, 2)
	s.fill(0, 1023, 0)
	l.mustSnap(vol, wire.SnapshotDelete, "old")
	l.pass(second)
	parts := l.conf(vol).Pool.Parts
	lost := parts[0]
	for !bytes.Equal(l.storedBlock(vol, lost), bytes.Repeat([]byte{7}, raid.BlockBytes)) {
		lost++
	}
	l.loseBlock(vol, lost)
	l.moveTo(vol, 1, l.server(1).id%3+1) // the new owner has cached nothing

	l.passMinutes(10)
	if kept, x := l.conf(vol).Pool.Parts, l.space().Shrinking; len(parts) < 3 || len(kept) != 2 ||
		x == nil || x.State != "blocked" {
		t.Fatalf("block %d is lost. The parts were %v, and are %v: %+v", lost, parts, kept, x)
	}
	s.fill(1023, 1024, 8)
	l.pass(2 * second)
	if kept, x := l.conf(vol).Pool.Parts, l.space().Shrinking; len(kept) != 1 || x != nil {
		t.Errorf("after the repair, the parts are %v: %+v", kept, x)
	}
	s.expect(1023, 1024, 8)
}
