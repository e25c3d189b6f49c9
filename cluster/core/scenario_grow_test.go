package core

import (
	"testing"

	"clade/aoe"
	"clade/cluster/core/report"
	"clade/membership"
	"clade/raid"
)

// growTo asks for a larger volume, and waits until it is served.
func (l *lab) growTo(vol raid.VolumeID, slot membership.Slot, mib uint64) {
	l.t.Helper()
	l.must(2, &membership.Grow{Vol: vol, SizeBytes: mib << 20})
	l.until("the volume has grown", func() bool {
		b := l.server(slot)
		return b != nil && b.node.State().Volume(vol).Data.Size == mib<<20
	})
}

// TestAVolumeGrowsInUse: what it holds stays, what is new is zeros and can be written, the owner is the same, and nobody waits for long.
func TestAVolumeGrowsInUse(t *testing.T) {
	l := runningLab(t, 3)
	vol := l.create(1, 2, 1)
	s := l.station(1)
	s.put(1, 8, 5)
	l.box(2).litter = true // a growth was taken back while this node was behind the others
	beyond := uint64(8<<20) / aoe.SectorBytes
	if r := s.ask(s.readRequest(1, beyond)); r.Frame[27] == aoe.StatusReady {
		t.Fatal("there is something behind the end")
	}
	from, at := l.server(1), l.now
	l.growTo(vol, 1, 20)
	if took := l.now - at; took > 300*ms || l.server(1) != from {
		t.Errorf("it took %d ms, from node %d to node %d", took/ms, from.id, l.server(1).id)
	}
	for lba, want := range map[uint64]byte{8: 5, beyond: 0, 20<<20/aoe.SectorBytes - 8: 0} {
		if got := s.read(1, lba); got != want {
			t.Errorf("sector %d reads %#x, want %#x", lba, got, want)
		}
	}
	s.put(1, beyond, 6)
	l.moveTo(vol, 1, from.id%3+1)
	if got := s.read(1, beyond); got != 6 {
		t.Errorf("at another owner the new part reads %#x", got)
	}
}

// TestAVolumeWaitsForEveryDiskToGrow, says so, and can be told to leave it.
func TestAVolumeWaitsForEveryDiskToGrow(t *testing.T) {
	l := runningLab(t, 3)
	vol := l.create(1, 2, 1)
	owner := l.server(1)
	full := l.box(owner.id%3 + 1)
	full.refuse = "no room"
	l.must(2, &membership.Grow{Vol: vol, SizeBytes: 20 << 20})
	l.pass(2 * second)
	status := func(b *box) report.VolumeStatus { return b.status().Volumes[0] }
	for _, b := range l.boxes {
		if v := status(b); v.SizeBytes != 8<<20 || v.GrowsToBytes != 20<<20 || v.Growing != "no room" || !v.GrowthHeld {
			t.Errorf("node %d says: %+v", b.id, v)
		}
	}
	l.must(2, &membership.Grow{Vol: vol, SizeBytes: 8 << 20})
	l.pass(100 * ms)
	if v := status(owner); v.Growing != "" || v.SizeBytes != 8<<20 || v.Epoch != 1 {
		t.Errorf("taken back: %+v", v)
	}
	full.refuse = ""
	l.growTo(vol, 1, 20)
}

// TestAReplacedDiskIsNotTakenForTheOneThatMadeRoom, though its node has not closed that one yet.
func TestAReplacedDiskIsNotTakenForTheOneThatMadeRoom(t *testing.T) {
	l := runningLab(t, 3)
	vol := l.create(1, 2, 1)
	owner := l.server(1)
	full, lost := l.box(owner.id%3+1), l.box((owner.id+1)%3+1)
	full.refuse = "no room"
	l.must(2, &membership.Grow{Vol: vol, SizeBytes: 20 << 20})
	made := func() bool { return owner.node.State().Volume(vol).Growth.Made.Has(lost.disks[0]) }
	l.until("the disk has made room", made)
	l.pass(2 * second)
	l.must(2, &membership.DiskReplace{Disk: lost.disks[0], Gen: 1, Node: lost.id, UUID: membership.UUID{0xE}, CapacityMiB: 1000,
		GiveUp: []raid.VolumeID{vol}})
	if l.pass(2 * second); made() {
		t.Error("the new disk counts as one that has made room")
	}
}

// TestAVolumeGrowsWhenItsDisksAreFilled: another owner would begin anew with a disk that is just being refilled.
func TestAVolumeGrowsWhenItsDisksAreFilled(t *testing.T) {
	l := runningLab(t, 3)
	vol := l.create(1, 2, 1)
	s := l.station(1)
	owner := l.server(1)
	away := l.box(owner.id%3 + 1)
	away.pull(true)
	for block := range uint64(4) {
		s.put(1, block<<20/aoe.SectorBytes*2, 5)
	}
	inSync := func() int { return len(owner.node.State().Volume(vol).Data.InSync()) }
	l.until("it is missed", func() bool { return inSync() == 2 })
	away.pull(false)
	l.growTo(vol, 1, 20)
	if n := inSync(); n != 3 {
		t.Errorf("it has grown with %d disks in sync", n)
	}
}

// TestAVolumeGrowsWithoutADisk that is gone, at once, though its node is there.
func TestAVolumeGrowsWithoutADisk(t *testing.T) {
	l := runningLab(t, 3)
	vol := l.create(1, 2, 1)
	owner := l.server(1)
	l.box(owner.id%3 + 1).pull(true)
	l.pass(5 * second)
	at := l.now
	if l.growTo(vol, 1, 20); l.now-at > 300*ms {
		t.Errorf("it took %d ms", (l.now-at)/ms)
	}
}

// TestAVolumeThatIsSuspendedDoesNotGrow: what can still be read of it could not, with another owner.
func TestAVolumeThatIsSuspendedDoesNotGrow(t *testing.T) {
	l := runningLab(t, 3)
	const bytes = 8 << 20
	vol := l.must(1, &membership.Create{Slot: 1, Name: "v", SizeBytes: bytes - 4096, Layout: raid.Layout{K: 2, M: 1, UnitBytes: 4096}}).Volume
	l.until("the volume is served", func() bool { return l.server(1) != nil })
	owner := l.server(1)
	others := []*box{l.box(owner.id%3 + 1), l.box((owner.id+1)%3 + 1)}
	for _, b := range others {
		b.pull(true)
		l.pass(second)
	}
	l.must(1, &membership.Grow{Vol: vol, SizeBytes: bytes})
	l.pass(3 * second)
	if v := owner.status().Volumes[0]; v.Epoch != 1 || v.Health != "suspended" || !v.GrowthHeld {
		t.Errorf("%+v", v)
	}
	for _, b := range others {
		b.pull(false)
	}
	l.until("the volume has grown", func() bool { return owner.node.State().Volume(vol).Data.Size == bytes && l.server(1) != nil })
}
