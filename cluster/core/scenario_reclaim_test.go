package core

import (
	"bytes"
	"encoding/hex"
	"slices"
	"strings"
	"testing"

	"clade/aoe"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
	"clade/raid/blockmap/transfer"
)

// fillSlot is fill for any slot.
func (s *station) fillSlot(slot membership.Slot, from, to uint64, value byte) {
	s.lab.t.Helper()
	for b := from; b < to; b++ {
		s.got, s.when, s.lab.air = nil, nil, nil
		s.put(slot, 8*b, value)
	}
}

// hourly gives a volume a schedule, and calls write before each of three hourly snapshots. It
// returns their names.
func (l *lab) hourly(vol raid.VolumeID, write func(hour byte)) []string {
	l.t.Helper()
	for hour := range byte(3) {
		write(hour)
		l.setWall(1e12 + int64(hour)*3600_000)
		l.snap(1, vol, wire.SnapshotRequest{Op: wire.SnapshotSchedule,
			Schedule: &wire.Schedule{Hourly: 5, Delete: true}})
		l.pass(400 * ms)
	}
	return l.listed(vol)
}

// hourlyOverwrites gives the volume in slot 1 scheduled snapshots that are worth deleting.
func (l *lab) hourlyOverwrites(vol raid.VolumeID) []string {
	s := l.station(1)
	defer s.identity(1) // closes the device
	return l.hourly(vol, func(hour byte) { s.fill(0, 100, 1+hour) })
}

func (l *lab) listed(vol raid.VolumeID) []string {
	l.t.Helper()
	return snapshotNames(l.mustSnap(vol, wire.SnapshotList, ""))
}

// reclaimed returns what all nodes have logged about deletions for space.
func (l *lab) reclaimed() (texts []string) {
	for _, b := range l.boxes {
		for _, e := range b.events {
			if e.Bad && strings.Contains(e.Text, "running out of space") {
				texts = append(texts, e.Text)
			}
		}
	}
	return texts
}

// copyInto begins a copy on top of the newest snapshot, if there is one, and writes
// to it until it has the given size or is refused.
func (l *lab) copyInto(vol raid.VolumeID, size, announced uint64) (r wire.AdminReply) {
	l.t.Helper()
	q := wire.TransferRequest{Step: wire.StepBegin, NeedBytes: announced,
		Stream: transfer.Header{ID: [16]byte{1}, Name: "far", Size: l.box(1).node.State().Volume(vol).SizeBytes()}}
	if list := l.mustSnap(vol, wire.SnapshotList, ""); len(list) > 0 {
		_, _ = hex.Decode(q.Stream.Base[:], []byte(list[len(list)-1].ID))
	}
	step := func(q wire.TransferRequest) wire.AdminReply {
		return l.snap(2, vol, wire.SnapshotRequest{Op: wire.SnapshotTransfer, Transfer: &q})
	}
	if r = step(q); r.Err != "" {
		return r
	}
	q.Step, q.Gen, q.Data = wire.StepWrite, r.Snapshots.Transfer.Gen, bytes.Repeat([]byte{7}, wire.PieceBytesMax)
	for at := uint64(0); at < size && r.Err == ""; {
		q.Spans = []wire.Span{{Offset: at, Bytes: wire.PieceBytesMax}}
		if r = step(q); r.Err == "" && !r.Snapshots.Transfer.Again {
			at += wire.PieceBytesMax
		} else {
			l.pass(200 * ms)
		}
	}
	return r
}

// TestOtherVolumesScheduledSnapshotsGiveWay: the oldest one goes, unless an operator has kept it,
// and no more than necessary.
func TestOtherVolumesScheduledSnapshotsGiveWay(t *testing.T) {
	for gone := range 2 {
		l := runningLab(t, 3)
		s, other := l.station(1), l.createThin(2, 4<<20)
		l.createThin(1, 8<<20)
		names := l.hourly(other, func(hour byte) { s.fillSlot(2, 0, 900, 1+hour) })
		if gone == 1 {
			l.mustSnap(other, wire.SnapshotKeep, names[0])
		}
		l.crowd(0)
		s.fill(0, 1600, 1)
		l.pass(2 * second)
		if got, want := l.listed(other), []string{names[1-gone], names[2]}; !slices.Equal(got, want) {
			t.Errorf("the other volume has %v, want %v", got, want)
		}
		log := l.reclaimed()
		if len(log) != 1 || !strings.Contains(log[0], names[gone]) || !strings.Contains(log[0], "e7.1") {
			t.Errorf("the log says %q", log)
		}
		s.expectSector(2, 8*899, 3)
	}
}

// TestNoHistoryIsDeletedForNothing: the snapshots of a volume that is only appended to hold no
// space.
func TestNoHistoryIsDeletedForNothing(t *testing.T) {
	l := runningLab(t, 3)
	s, other := l.station(1), l.createThin(2, 4<<20)
	l.createThin(1, 2<<20)
	names := l.hourly(other, func(hour byte) { s.fillSlot(2, 340*uint64(hour), 340*uint64(hour+1), 1) })
	l.crowd(0)
	for b := uint64(0); b < 512; b++ {
		frame := s.write(1, 8*b, 1)
		l.transmit(nil, frame)
		l.pass(5 * ms)
	}
	l.pass(5 * second)
	if got := l.listed(other); !slices.Equal(got, names) || !l.box(1).status().Volumes[1].Space.Full {
		t.Errorf("of %v, %v are left; the full volume has %+v", names, got, l.box(1).status().Volumes[1].Space)
	}
}

func TestAnUnfinishedCopyGivesWayFirst(t *testing.T) {
	l := runningLab(t, 3)
	s, vol, target := l.station(1), l.createThin(1, 4<<20), l.createThin(2, 16<<20)
	names := l.hourly(vol, func(hour byte) { s.fill(0, 100, 1+hour) })
	if r := l.copyInto(target, 14<<20, 0); r.Err != "" {
		t.Fatal(r.Err)
	}
	l.crowd(0)
	s.fill(0, 1024, 4)
	if got, log := l.listed(vol), l.reclaimed(); !slices.Equal(got, names) || len(log) != 1 ||
		!strings.Contains(log[0], "discarding") {
		t.Errorf("of %v, %v are left; the log says %q", names, got, log)
	}
	if r := s.ask(s.readRequest(2, 0)); r.Frame[25] != aoe.ErrRegIncomplete {
		t.Errorf("a read of the discarded copy ends with error %#x", r.Frame[25])
	}
}

func TestACopyThatCannotFitIsRefused(t *testing.T) {
	l := runningLab(t, 3)
	target := l.createThin(1, 16<<20)
	l.crowd(1)
	r := l.copyInto(target, 0, 15<<20)
	if r.Code != refusal.NoRoom || !strings.Contains(r.Err, "needs 16 MiB, and only 11 MiB") {
		t.Errorf("the answer is %+v", r)
	}
	l.station(1).expect(0, 1, 0) // it has not begun
}

// TestACopyLeavesHeadroom: it stops before it pushes another volume past the 90 % alert.
func TestACopyLeavesHeadroom(t *testing.T) {
	l := runningLab(t, 3)
	busy, target := l.createThin(1, 64<<20), l.createThin(2, 16<<20)
	spacer := l.must(1, &membership.Create{Slot: 3, Name: "spacer", SizeBytes: 4 << 20,
		Layout: raid.Layout{K: 2, M: 1, UnitBytes: 4096}}).Volume
	l.crowd(0)
	l.copyInto(busy, l.space().AvailableBytes-512<<10, 0) // the quickest way to fill it
	end := wire.TransferRequest{Step: wire.StepEnd, Gen: 1,
		Stream: transfer.Header{ID: [16]byte{1}, Name: "full", Size: 64 << 20}}
	if r := l.snap(2, busy, wire.SnapshotRequest{Op: wire.SnapshotTransfer, Transfer: &end}); r.Err != "" {
		t.Fatal(r.Err)
	}
	l.space()
	l.server(1).node.vols.of(busy).pool.askedNs = l.now + 100*second // the copy asks for the space first
	l.operate(1, wire.AdminRequest{Kind: "delete", Vol: spacer})
	l.pass(second)
	if r := l.copyInto(target, 16<<20, 0); r.Code != refusal.NoRoom {
		t.Fatalf("the copy ends with %+v", r)
	}
	if r := l.space(); r.AvailableBytes < 2<<20 {
		t.Errorf("the copy has left the other volume %+v", r)
	}
}

// Even the scheduled snapshots of the destination volume are kept.
func TestACopyDeletesNoSnapshot(t *testing.T) {
	l := runningLab(t, 3)
	vol := l.createThin(1, 16<<20)
	names := l.hourlyOverwrites(vol)
	l.crowd(0)
	if r := l.copyInto(vol, 16<<20, 0); r.Code != refusal.NoRoom || !slices.Equal(l.listed(vol), names) {
		t.Errorf("the copy ends with %+v; of %v, %v are left", r, names, l.listed(vol))
	}
}

func TestATrimIsNotChargedByItsLength(t *testing.T) {
	l := runningLab(t, 3)
	l.limit(l.createThin(1, 8<<20), 0, 1)
	p := &pressure{station: l.station(1), depth: 8, sectors: 128, stride: 128, zeros: true, timeoutNs: second}
	if mbps := p.rate(200*ms) * 128 * aoe.SectorBytes / 1e6; mbps < 100 || p.failed > 0 {
		t.Errorf("under a limit of 1 MB/s, %.0f MB/s are trimmed; %d requests have failed", mbps, p.failed)
	}
}

// scatterAroundSnapshot writes a block of each leaf, takes the snapshot "one", and overwrites them.
func (s *station) scatterAroundSnapshot(vol raid.VolumeID, leaves uint64) {
	for i := range leaves {
		s.fill(512*i, 512*i+1, 1)
	}
	s.lab.mustSnap(vol, wire.SnapshotCreate, "one")
	for i := range leaves {
		s.fill(512*i, 512*i+1, 2)
	}
}

func TestADeletionRunsWithoutPauses(t *testing.T) {
	l := runningLab(t, 3)
	s, vol := l.station(1), l.createThin(1, 1<<40)
	const leaves, stepLeaves = 1280, 64
	s.scatterAroundSnapshot(vol, leaves)
	list := l.snap(2, vol, wire.SnapshotRequest{Op: wire.SnapshotList, Usage: true}).Snapshots.Snapshots[0]
	used := l.space().UsedBytes
	l.mustSnap(vol, wire.SnapshotDelete, "one")
	began := l.now
	l.until("it is freed", func() bool { return !l.server(1).node.vols.of(vol).Map.Blocks.Snapshots.Deleting() })
	if took := l.now - began; took >= leaves/stepLeaves*10*ms/2 {
		t.Errorf("the deletion took %d ms of simulated time", took/ms)
	}
	freed, written := used-l.space().UsedBytes, *list.WrittenAfterBytes
	if *list.FreesBytes != freed || written != leaves*raid.BlockBytes {
		t.Errorf("%d bytes were freed; the list said %d, and %d written", freed, *list.FreesBytes, written)
	}
}

func TestADeletionLeavesTimeForHosts(t *testing.T) {
	l := runningLab(t, 3)
	s, vol := l.station(1), l.createThin(1, 1<<40)
	l.moveTo(l.create(2, 2, 1), 2, l.server(1).id)
	s.scatterAroundSnapshot(vol, 640)
	l.diskDelayNs = 4 * ms
	l.mustSnap(vol, wire.SnapshotDelete, "one")
	keeper := &l.server(1).node.vols.of(vol).Map.Blocks.Snapshots
	writes, undisturbed := 0, 0 // of a host of the other volume
	for ; keeper.Deleting(); writes++ {
		s.got, s.when = nil, nil
		s.put(2, 0, 3)
		if !keeper.Stepping() {
			undisturbed++
		}
	}
	if undisturbed < writes/3 || undisturbed > writes*9/10 {
		t.Errorf("%d of %d writes ran between the steps of the deletion", undisturbed, writes)
	}
}

func TestRetentionWaitsForATransfer(t *testing.T) {
	l := runningLab(t, 3)
	vol := l.createThin(1, 4<<20)
	names := l.hourly(vol, func(byte) {})
	q := wire.TransferRequest{Step: wire.StepChanges}
	_, _ = hex.Decode(q.Stream.ID[:], []byte(l.mustSnap(vol, wire.SnapshotList, "")[0].ID))
	l.snap(2, vol, wire.SnapshotRequest{Op: wire.SnapshotTransfer, Transfer: &q})
	l.snap(2, vol, wire.SnapshotRequest{Op: wire.SnapshotSchedule, Schedule: &wire.Schedule{Hourly: 3, Delete: true}})
	l.setWall(1e12 + 3*3600_000)
	if l.pass(second); len(l.listed(vol)) != 4 {
		t.Errorf("while %s is being sent, there are %v", names[0], l.listed(vol))
	}
	// Later transfers, such as those of replication, do not hold the snapshot.
	_, _ = hex.Decode(q.Stream.ID[:], []byte(l.mustSnap(vol, wire.SnapshotList, "")[3].ID))
	for range 3 {
		l.snap(2, vol, wire.SnapshotRequest{Op: wire.SnapshotTransfer, Transfer: &q})
		l.pass(10 * second)
	}
	if slices.Contains(l.listed(vol), names[0]) {
		t.Errorf("after the transfer, there are %v", l.listed(vol))
	}
}

// TestAVolumeForACopyStartsClosed: hosts would take its zeros for the snapshot, and a write would
// make the copy fail.
func TestAVolumeForACopyStartsClosed(t *testing.T) {
	l := runningLab(t, 3)
	c := &membership.Create{Slot: 1, Name: "copy", SizeBytes: 4 << 20, Thin: true,
		Layout: raid.Layout{K: 2, M: 1, UnitBytes: 4096}, Identity: membership.Identity{MACs: 1}}
	if c.SetCopyOf(membership.UUID{1}, 9); membership.LevelOf(c) != 9 {
		t.Errorf("during an upgrade, the command needs level %d", membership.LevelOf(c))
	}
	c.SetCopyOf(membership.UUID{1}, 10)
	vol, s := l.must(1, c).Volume, l.station(1)
	l.until("the volume is served", func() bool { return l.server(1) != nil })
	for _, frame := range [][]byte{s.readRequest(1, 0), s.write(1, 0, 1)} {
		if got := s.ask(frame).Frame[25]; got != aoe.ErrRegIncomplete {
			t.Fatalf("before the copy, a host's request ends with error %#x", got)
		}
	}
	s.identity(1) // closes the device
	l.pass(10 * second)
	if r := l.copyInto(vol, 1<<20, 0); r.Err != "" {
		t.Fatal(r.Err)
	}
	l.endCopy(vol, true)
	old := l.server(1)
	old.kill()
	old.proveDeath()
	s.put(1, 8, 9)
	s.expect(0, 1, 7)
}

// endCopy completes the copy that copyInto has begun.
func (l *lab) endCopy(vol raid.VolumeID, clone bool) {
	l.t.Helper()
	has, _ := l.server(1).node.vols.of(vol).Map.Blocks.Snapshots.Have()
	end := wire.TransferRequest{Step: wire.StepEnd, Gen: has.Gen, Clone: clone,
		Stream: transfer.Header{ID: [16]byte{1}, Name: "far", Size: l.box(1).node.State().Volume(vol).SizeBytes()}}
	if r := l.snap(2, vol, wire.SnapshotRequest{Op: wire.SnapshotTransfer, Transfer: &end}); r.Err != "" {
		l.t.Fatal(r.Err)
	}
}

// TestACompletedCopyDeletesNoSnapshot: only writes of hosts make a volume short of space.
func TestACompletedCopyDeletesNoSnapshot(t *testing.T) {
	l := runningLab(t, 3)
	vol := l.createThin(1, 16<<20)
	names := l.hourlyOverwrites(vol)
	l.crowd(0)
	l.copyInto(vol, 16<<20, 0) // until the pool is full
	l.endCopy(vol, false)
	l.pass(3 * second)
	if got := l.listed(vol); !slices.Equal(got, append(names, "far")) {
		t.Fatalf("of %v, %v are left, although no host has written", names, got)
	}
	l.transmit(nil, l.station(1).write(1, 0, 1))
	if l.pass(3 * second); slices.Contains(l.listed(vol), names[0]) {
		t.Errorf("a host needs space, and %v are left", l.listed(vol))
	}
}

// The holders are listed in the order of release, including those that are never released.
func TestStatusNamesWhatHoldsTheSpace(t *testing.T) {
	l := runningLab(t, 3)
	s, vol, other := l.station(1), l.createThin(1, 1<<40), l.createThin(2, 4<<20)
	l.mustSnap(vol, wire.SnapshotCreate, "mine")
	names := l.hourly(other, func(hour byte) { s.fillSlot(2, 0, 10, 1+hour) })
	s.fillSlot(2, 0, 300, 4)
	if l.pass(second); len(l.box(1).status().Alerts()) > 0 {
		t.Fatalf("with free space: %+v", l.box(1).status().Alerts())
	}
	l.crowd(1)
	l.pass(second)
	status := l.box(3).status()
	var got []string
	for _, h := range status.Capacity.Holders {
		got = append(got, h.Volume+" "+h.Kind+" "+h.Oldest)
	}
	want := []string{"e7.2 scheduled " + names[0], "e7.2 newest_scheduled " + names[2], "e7.1 manual mine"}
	if !slices.Equal(got, want) {
		t.Errorf("the holders are %q, want %q", got, want)
	}
	if held := status.Capacity.Holders[1].Bytes; held > 50*raid.BlockBytes {
		t.Errorf("the newest snapshot is said to hold %d bytes, although most writes were appended", held)
	}
	alerts := status.Alerts()
	if status.Health != "degraded" || alerts[0].Key != report.CapacityKey ||
		!strings.Contains(alerts[0].Do, "largest volume is other") { // the snapshots are far too small to help
		t.Errorf("a full, overcommitted cluster is %s: %+v", status.Health, alerts)
	}
}

// TestAnIdleVolumeReleasesItsMargin: it has grown in advance, and its data fits in its first part.
func TestAnIdleVolumeReleasesItsMargin(t *testing.T) {
	l := runningLab(t, 3)
	s, busy := l.station(1), l.createThin(1, 8<<20)
	names := l.hourly(busy, func(byte) {})
	idle := l.createThin(2, 10<<20)
	parts := func() int { return len(l.box(1).node.State().Volume(idle).Pool.Parts) }
	s.fillSlot(2, 0, 900, 1)
	if l.pass(2 * second); parts() != 2 {
		t.Fatalf("the idle volume has %d parts", parts())
	}
	l.crowd(0)
	s.fill(0, 1700, 2)
	if got := l.listed(busy); !slices.Equal(got, names) || parts() != 1 {
		t.Errorf("of %v, %v are left; the idle volume has %d parts", names, got, parts())
	}
	s.expectSector(2, 8*899, 1)
}

func TestTheTotalCountsWhatSnapshotsShare(t *testing.T) {
	l := runningLab(t, 3)
	s := l.station(1)
	vol := l.createThin(1, 1<<30)
	s.fill(0, 16, 1)
	l.mustSnap(vol, wire.SnapshotCreate, "one")
	l.mustSnap(vol, wire.SnapshotCreate, "two")
	s.fill(0, 16, 2)
	list := l.snap(2, vol, wire.SnapshotRequest{Op: wire.SnapshotList, Usage: true, Total: true}).Snapshots
	separately := *list.Snapshots[0].FreesBytes + *list.Snapshots[1].FreesBytes
	const mapBlocks = 4
	if blocks := *list.FreesBytes / raid.BlockBytes; separately != 0 || blocks < 16 || blocks > 16+mapBlocks {
		t.Errorf("the snapshots hold %d blocks together, and %d bytes separately", blocks, separately)
	}
}
