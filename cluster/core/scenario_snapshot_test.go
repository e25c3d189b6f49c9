package core

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"clade/aoe"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

// snap sends a snapshot request to a node.
func (l *lab) snap(id raid.NodeID, vol raid.VolumeID, q wire.SnapshotRequest) wire.AdminReply {
	l.t.Helper()
	return l.operate(id, wire.AdminRequest{Kind: "snapshot", Vol: vol, Snapshot: &q})
}

// mustSnap calls snap on the first running node, requires success, and returns the snapshots in the
// response.
func (l *lab) mustSnap(vol raid.VolumeID, op, name string) []wire.Snapshot {
	l.t.Helper()
	i := slices.IndexFunc(l.boxes, func(b *box) bool { return b.node != nil })
	r := l.snap(l.boxes[i].id, vol, wire.SnapshotRequest{Op: op, Name: name, Force: true})
	if r.Err != "" {
		l.t.Fatalf("snapshot %s %s: %s", op, name, r.Err)
	}
	return r.Snapshots.Snapshots
}

// createThin makes a thin volume, 2+1, and waits until it is served.
func (l *lab) createThin(slot membership.Slot, size uint64) raid.VolumeID {
	l.t.Helper()
	r := l.must(1, &membership.Create{Slot: slot, Name: fmt.Sprintf("v%d", slot), SizeBytes: size, Thin: true,
		Layout: raid.Layout{K: 2, M: 1, UnitBytes: 4096}, Identity: membership.Identity{MACs: 1}})
	l.until("the volume is served", func() bool { return l.server(slot) != nil })
	return r.Volume
}

// setWall sets the wall clocks of all nodes, in ms since 1970.
func (l *lab) setWall(nowMs int64) {
	for _, b := range l.boxes {
		b.node.Machine().WallNs = nowMs*ms - l.now
	}
}

// space waits for the owner's next report, and returns the first volume's space usage.
func (l *lab) space() *report.VolumeSpace {
	l.t.Helper()
	l.pass(400 * ms)
	r := l.server(1).status().Volumes[0].Space
	if r == nil || !r.Known {
		l.t.Fatalf("the status does not report space: %+v", r)
	}
	return r
}

// fill writes a range of blocks in slot 1. It discards old responses, because tags are reused.
func (s *station) fill(from, to uint64, value byte) {
	s.lab.t.Helper()
	for b := from; b < to; b++ {
		s.got, s.when, s.lab.air = nil, nil, nil
		s.put(1, 8*b, value)
	}
}

func (s *station) expect(from, to uint64, value byte) {
	s.lab.t.Helper()
	for b := from; b < to; b++ {
		s.got, s.when, s.lab.air = nil, nil, nil
		if got := s.read(1, 8*b); got != value {
			s.lab.t.Fatalf("block %d has %d, not %d", b, got, value)
		}
	}
}

// shut closes slot 1, as a program does.
func (s *station) shut() {
	s.lab.t.Helper()
	s.ask(aoe.AppendATARequest(nil, s.header(1), aoe.ATA{Sectors: 1, Command: aoe.ATAIdentify}))
}

// unanswered reports whether a request gets no answer for a second.
func (s *station) unanswered(frame []byte) bool {
	s.got, s.when = nil, nil
	for range 10 {
		s.lab.transmit(nil, frame)
		s.lab.pass(100 * ms)
	}
	return s.answer(frame) == nil
}

func snapshotNames(list []wire.Snapshot) (out []string) {
	for _, s := range list {
		out = append(out, s.Name)
	}
	return out
}

func TestARollbackCanBeUndone(t *testing.T) {
	l := runningLab(t, 3)
	vol, s := l.create(1, 2, 1), l.station(1)
	if list := l.mustSnap(vol, wire.SnapshotList, ""); len(list) != 0 || l.server(1).node.State().Volume(vol).Pool != nil {
		t.Fatalf("a plain volume lists %v, or has got a pool for that", list)
	}
	s.fill(0, 4, 1)
	at := l.now
	l.mustSnap(vol, wire.SnapshotCreate, "one")
	if took := l.now - at; took > 150*ms {
		t.Errorf("the first snapshot took %d ms", took/ms)
	}
	s.fill(2, 6, 2)
	if r := l.snap(2, vol, wire.SnapshotRequest{Op: wire.SnapshotCreate, Name: "one"}); r.Code != refusal.Exists {
		t.Errorf("the same name again: %+v", r)
	}
	if r := l.snap(2, vol, wire.SnapshotRequest{Op: wire.SnapshotRollback, Name: "one"}); r.Code != refusal.InUse {
		t.Errorf("a rollback while a host has the volume open: %+v", r)
	}
	s.shut()
	old := l.server(1)
	old.kill()
	old.proveDeath()
	undo := l.mustSnap(vol, wire.SnapshotRollback, "one")[0].Name
	s.expect(0, 4, 1)
	s.expect(4, 6, 0)
	s.shut()
	l.mustSnap(vol, wire.SnapshotRollback, undo)
	s.expect(0, 2, 1)
	s.expect(2, 6, 2)
	if size := l.server(1).status().Volumes[0].SizeBytes; size != 8<<20 {
		t.Errorf("the volume has %d bytes", size)
	}
	for _, x := range l.mustSnap(vol, wire.SnapshotList, "") {
		l.mustSnap(vol, wire.SnapshotDelete, x.Name)
	}
	if r := l.space(); r.Snapshots != 0 || r.Deleting || r.UsedBytes > 4*raid.BlockBytes || !r.Safe {
		t.Errorf("without snapshots, and with four blocks of map: %+v", r)
	}
	s.expect(2, 6, 2)
}

// The host stays fenced, even after a failover, until it has closed the volume.
func TestAHostThatMissedARollbackIsFenced(t *testing.T) {
	l := runningLab(t, 3)
	vol, s := l.create(1, 2, 1), l.station(1)
	s.fill(0, 1, 1)
	l.mustSnap(vol, wire.SnapshotCreate, "one")
	s.fill(0, 1, 2)
	l.mustSnap(vol, wire.SnapshotRollback, "one")
	for range 2 {
		if !s.unanswered(s.write(1, 0, 3)) {
			t.Fatal("a host with a stale cache can write after the rollback")
		}
		l.moveTo(vol, 1, l.server(1).id%3+1)
	}
	l.station(2).expect(0, 1, 1)
	if f := aoe.ParseFeatures(l.station(2).identity(1)); f.Rollbacks != 1 {
		t.Errorf("IDENTIFY says %+v", f)
	}
	s.shut()
	s.fill(0, 1, 4)
}

// A host that started reading after Raft has recorded the rollback would cache stale data.
func TestNoHostSeesTheVolumeDuringARollback(t *testing.T) {
	l := runningLab(t, 3)
	vol, s := l.create(1, 2, 1), l.station(1)
	s.fill(0, 1, 1)
	l.mustSnap(vol, wire.SnapshotCreate, "one")
	s.fill(0, 1, 2)
	s.shut()
	b := l.server(1)
	b.input(func(now int64) {
		b.node.Admin(now, wire.AdminRequest{Kind: "snapshot", Vol: vol, Snapshot: &wire.SnapshotRequest{Op: wire.SnapshotRollback, Name: "one"}})
	})
	l.until("Raft has noted it", func() bool { return b.node.State().Volume(vol).Rollbacks() == 1 })
	l.station(2).expect(0, 1, 1)
}

func TestAThinVolumeAllocatesSpaceAsItIsWritten(t *testing.T) {
	l := runningLab(t, 3)
	vol, s := l.createThin(1, 4<<20), l.station(1)
	first := l.space().PoolBytes
	s.expect(0, 2, 0)
	s.fill(0, 300, 1)
	away := l.box(l.server(1).id%3 + 1)
	away.kill()
	away.proveDeath()
	s.fill(300, 1024, 1)
	if r := l.space(); r.PoolBytes <= first || r.PoolBytes > 6<<20 || r.UsedBytes < 4<<20 || !r.Safe {
		t.Errorf("fully written while a disk is down: %+v; initially %d bytes", r, first)
	}
	away.start(true)
	l.until("the disk is back", func() bool {
		return len(away.node.State().Volumes) > 0 && len(l.box(away.id%3 + 1).status().Volumes[0].Stale) == 0
	})
	l.pass(second)
	old := l.server(1)
	if old == away {
		old = l.box(away.id%3 + 1)
	}
	old.kill()
	old.proveDeath()
	s.expect(0, 1024, 1)
	s.fill(0, 1000, 0)
	if r := l.space(); r.UsedBytes > 32*raid.BlockBytes {
		t.Errorf("after zeros: %+v", r)
	}
	l.must(away.id, &membership.Grow{Vol: vol, SizeBytes: 10 << 40})
	l.until("it has grown", func() bool { return l.server(1) != nil && l.server(1).status().Volumes[0].SizeBytes == 10<<40 })
	last := uint64(10<<40/raid.BlockBytes - 1)
	s.fill(last, last+1, 7)
	s.expect(last, last+1, 7)
}

// crowd fills the disks with another volume, except for the given MiB of each.
func (l *lab) crowd(leftMiB uint64) raid.VolumeID {
	l.t.Helper()
	free := l.box(1).status().Disks[0].FreeMiB
	return l.must(1, &membership.Create{Slot: 9, Name: "other", SizeBytes: 2 * (free - leftMiB) << 20,
		Layout: raid.Layout{K: 2, M: 1, UnitBytes: 4096}}).Volume
}

func (l *lab) spaceProblem() string {
	l.space()
	s := l.box(1).status()
	for _, p := range s.Alerts() {
		if _, stage, ok := strings.Cut(p.Key, "-room-"); ok {
			if early := stage == "soon" || stage == "75"; early != (s.Health == "healthy") {
				l.t.Errorf("at the stage %q the cluster is %s", stage, s.Health)
			}
			return stage
		}
	}
	return ""
}

func TestFullDisksLoseNoData(t *testing.T) {
	l := runningLab(t, 3)
	l.setWall(1e12)
	vol, s := l.createThin(1, 4<<20), l.station(1)
	other := l.crowd(0)
	blocks := l.space().AvailableBytes / raid.BlockBytes
	from := uint64(0)
	for _, stage := range []struct {
		percent uint64
		says    string
	}{{20, ""}, {22, "soon"}, {76, "75"}, {91, "90"}} {
		to := blocks * stage.percent / 100
		if s.fill(from, to, 1); stage.says == "soon" {
			l.setWall(1e12 + 20*3600_000)
		}
		if from = to; l.spaceProblem() != stage.says {
			t.Errorf("at %d %% the status says %q: %+v", stage.percent, l.spaceProblem(), l.space())
		}
	}
	s.fill(from, blocks-5, 1) // the map occupies five blocks
	next := s.write(1, 8*(blocks-5), 1)
	if !s.unanswered(next) || l.spaceProblem() != "full" {
		t.Fatalf("a write without space is answered, or the status says %q: %+v", l.spaceProblem(), l.space())
	}
	s.fill(0, 1, 2)
	s.expect(1, blocks-5, 1)
	l.pass(125 * second)
	if s.got = nil; s.ask(next).Frame[27] == aoe.StatusReady {
		t.Error("after two minutes a write without space succeeds")
	}
	l.operate(1, wire.AdminRequest{Kind: "delete", Vol: other})
	l.until("the pool has grown", func() bool { return len(l.box(1).node.State().Volume(vol).Pool.Parts) > 1 })
	if s.fill(blocks-5, 1024, 1); l.spaceProblem() != "" {
		t.Errorf("with space the status says %q", l.spaceProblem())
	}
}

func TestScheduledSnapshotsExpireAndYieldSpace(t *testing.T) {
	l := runningLab(t, 3)
	l.setWall(1e12)
	vol, s := l.create(1, 2, 1), l.station(1)
	l.mustSnap(vol, wire.SnapshotCreate, "mine")
	keep := &wire.Schedule{Hourly: 2, Delete: true}
	if r := l.snap(2, vol, wire.SnapshotRequest{Op: wire.SnapshotSchedule, Schedule: keep}); r.Err != "" {
		t.Fatal(r.Err)
	}
	for hour := range int64(4) {
		l.setWall(1e12 + hour*3600_000)
		l.pass(second)
		l.moveTo(vol, 1, l.server(1).id%3+1)
	}
	names := snapshotNames(l.mustSnap(vol, wire.SnapshotList, ""))
	if len(names) != 3 || names[0] != "mine" || !strings.HasPrefix(names[1], "auto-20010909-03") || !strings.HasPrefix(names[2], "auto-20010909-04") {
		t.Fatalf("after four hours: %v", names)
	}
	var deleted []string
	for _, b := range l.boxes {
		for _, e := range b.events {
			if e.Deletes && !e.Bad {
				deleted = append(deleted, e.Text)
			}
		}
	}
	if slices.Sort(deleted); len(deleted) != 2 || !strings.Contains(deleted[0], `snapshot "auto-20010909-01`) {
		t.Errorf("the retention's deletions are reported as %q", deleted)
	}
	l.crowd(0)
	half := l.space().AvailableBytes / raid.BlockBytes * 6 / 10
	s.fill(0, half, 1)
	l.setWall(1e12 + 4*3600_000)
	l.pass(second)
	s.fill(0, half, 2) // there is no space for both
	if names := snapshotNames(l.mustSnap(vol, wire.SnapshotList, "")); names[0] != "mine" || len(names) != 1 {
		t.Errorf("with full disks: %v", names)
	}
}

// Also checks that a snapshot is refused immediately without free space, or before the upgrade is
// finished.
func TestAPartThatADiskRefusesGoesElsewhere(t *testing.T) {
	l := runningLab(t, 4)
	l.createThin(1, 4<<20)
	l.box(4).refuse = "no space" // the emptiest disk
	l.station(1).fill(0, 1024, 1)

	l = newLab(t, 3)
	l.found()
	vol := l.create(1, 2, 1)
	l.crowd(0)
	if r := l.snap(2, vol, wire.SnapshotRequest{Op: wire.SnapshotCreate, Name: "a"}); r.Code != refusal.NoRoom {
		t.Errorf("without space: %+v", r)
	}
}
