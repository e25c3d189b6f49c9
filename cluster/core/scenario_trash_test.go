package core

import (
	"slices"
	"strings"
	"testing"

	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
	"clade/raid/clustertime"
)

// trash deletes a volume through node 2, and waits until it has an owner again.
func (l *lab) trash(vol raid.VolumeID) {
	l.t.Helper()
	if r := l.operate(2, wire.AdminRequest{Kind: "delete", Vol: vol}); r.Err != "" {
		l.t.Fatal(r.Err)
	}
	l.until("it is in the trash, and active", func() bool {
		s := l.box(1).node.State()
		v := s.Volume(vol)
		return v.Trash != nil && v.Data.Active && s.OwnerLives(v.Data)
	})
}

func TestAProtectedVolumeKeepsServingWhenItsDeletionIsRefused(t *testing.T) {
	l := runningLab(t, 3)
	vol := l.create(1, 2, 1)
	l.must(1, &membership.SetProtected{Vol: vol, On: true})
	epoch := l.box(1).node.State().Volume(vol).Data.Epoch
	for _, dryRun := range []bool{true, false} {
		r := l.operate(2, wire.AdminRequest{Kind: "delete", Vol: vol, DryRun: dryRun})
		if !strings.Contains(r.Err, "protected") {
			t.Errorf("dry run %t: %q", dryRun, r.Err)
		}
	}
	l.station(1).put(1, 0, 1)
	if now := l.box(1).node.State().Volume(vol).Data.Epoch; now != epoch {
		t.Errorf("the epoch has changed from %d to %d", epoch, now)
	}
}

func TestTheTrashSurvivesAFailoverAndAPowerLoss(t *testing.T) {
	l := runningLab(t, 3)
	l.setWall(1e12)
	l.must(1, &membership.SetTrashPeriod{Seconds: 3600})
	vol, s := l.createThin(1, 4<<20), l.station(1)
	s.fill(0, 20, 1)
	l.mustSnap(vol, wire.SnapshotCreate, "ones")
	s.fill(0, 10, 2)
	if r := l.snap(1, vol, wire.SnapshotRequest{Op: wire.SnapshotShow, Name: "ones", Slot: new(2)}); r.Err != "" {
		t.Fatal(r.Err)
	}
	l.trash(vol)
	for _, frame := range [][]byte{s.write(1, 0, 9), s.readRequest(1, 0), s.readRequest(2, 0)} {
		if !s.unanswered(frame) && !s.answer(frame).Failed {
			t.Error("a host has used a volume in the trash, or its exported snapshot")
		}
	}
	if r := l.operate(3, wire.AdminRequest{Kind: "delete", Vol: vol}); r.Code != refusal.NotFound {
		t.Errorf("a second deletion: %+v", r)
	}
	rollback := wire.SnapshotRequest{Op: wire.SnapshotRollback, Name: "ones", Force: true}
	if r := l.snap(1, vol, rollback); !strings.Contains(r.Err, "trash") {
		t.Errorf("a rollback: %+v", r)
	}
	owner := l.box(l.box(1).node.State().Volume(vol).Data.Owner)
	owner.kill()
	l.pass(3 * second)
	for _, b := range l.boxes {
		if b != owner {
			b.kill()
		}
	}
	for _, b := range l.boxes {
		b.start(false)
	}
	l.pass(3 * second)
	l.must(3, &membership.Undelete{Vol: vol})
	l.until("the volume is served", func() bool { return l.server(1) != nil })
	s.expect(0, 10, 2)
	s.expect(10, 20, 1)
	s.expectSector(2, 0, 1)
	if names := l.listed(vol); !slices.Equal(names, []string{"ones"}) {
		t.Errorf("snapshots: %v", names)
	}
	// The leader must have forgotten the deletion, or it would repeat it at the next release.
	l.trash(vol)
	l.must(1, &membership.Undelete{Vol: vol})
	l.moveTo(vol, 1, l.server(1).id%3+1)
	s.expect(0, 10, 2)
}

func TestTheTrashExpiresOnlyByTheClustersTime(t *testing.T) {
	l := runningLab(t, 3)
	l.setWall(1e12)
	for _, b := range l.boxes {
		b.node.KeepTime(nil, clustertime.Record{})
	}
	l.must(1, &membership.SetTrashPeriod{Seconds: 20})
	vol, undeleted := l.create(1, 2, 1), l.create(2, 2, 1)
	l.trash(vol)
	l.trash(undeleted)
	l.must(1, &membership.Undelete{Vol: undeleted})
	kept := func() bool { return l.box(1).node.State().Volume(vol) != nil }
	const monthNs = 30 * 24 * 3600 * second
	lead, _ := l.box(1).node.group.Leader()
	l.box(lead).node.Machine().WallNs += monthNs
	if l.pass(5 * second); !kept() {
		t.Fatal("the leader's wrong clock has emptied the trash")
	}
	l.box(lead).node.Machine().WallNs -= monthNs
	l.pass(second)
	for _, b := range l.boxes {
		b.node.Machine().WallNs += monthNs
	}
	if l.pass(10 * second); !kept() {
		t.Fatalf("a jump of all clocks has emptied the trash: %+v", l.box(lead).node.Clock(l.now))
	}
	if l.pass(15 * second); kept() || l.box(1).node.State().Volume(undeleted) == nil {
		t.Errorf("after the period, the volumes are %v", l.box(1).node.State().Volumes)
	}
}

func TestTheTrashKeepsScheduledSnapshotsEvenOnFullDisks(t *testing.T) {
	l := runningLab(t, 3)
	l.setWall(1e12)
	l.must(1, &membership.SetTrashPeriod{Seconds: 7 * 24 * 3600})
	vol := l.createThin(1, 16<<20)
	s := l.station(1)
	names := l.hourly(vol, func(hour byte) { s.fill(0, 900, 1+hour) })
	l.createThin(2, 16<<20)
	l.trash(vol)
	l.crowd(0)
	l.setWall(1e12 + 30*3600_000)
	l.pass(second)
	blocks := l.box(1).status().Volumes[1].Space.AvailableBytes / raid.BlockBytes
	s.fillSlot(2, 0, blocks*96/100, 1)
	l.pass(5 * second)
	if now := l.listed(vol); len(names) != 3 || !slices.Equal(now, names) {
		t.Errorf("it had the snapshots %v, and now has %v", names, now)
	}
	status := l.box(1).status()
	alerts := status.Alerts() // the full cluster and the full volume have one cause
	if len(alerts) != 1 || status.Capacity.TrashBytes != status.Volumes[0].AllocatedBytes {
		t.Errorf("alerts %+v, capacity %+v", alerts, status.Capacity)
	}
	findings := slices.Concat(status.Problems, status.Notices)
	capacity := slices.IndexFunc(findings, func(p report.Problem) bool { return p.Key == report.CapacityKey })
	if capacity < 0 {
		t.Fatalf("nothing says that the cluster is full: %+v", findings)
	}
	for _, p := range append(alerts, findings[capacity]) {
		if !strings.HasPrefix(p.Do, "empty the trash") || !strings.Contains(p.Do, "delete --purge trash-1-v1") {
			t.Errorf("%s: %s", p.What, p.Do)
		}
	}
	if r := l.operate(1, wire.AdminRequest{Kind: "delete", Vol: vol, DeleteMode: membership.DeletePurge}); r.Err != "" {
		t.Fatal(r.Err)
	}
	s.fillSlot(2, 0, blocks+100, 2)
}

func TestADeletionDatedInTheFutureExpiresAfterItsPeriod(t *testing.T) {
	l := runningLab(t, 3)
	l.setWall(2e12)
	l.must(1, &membership.SetTrashPeriod{Seconds: 10})
	vol := l.create(1, 2, 1)
	l.trash(vol)
	l.setWall(1e12)
	kept := func() bool { return l.box(1).node.State().Volume(vol) != nil }
	if l.pass(9 * second); !kept() {
		t.Fatal("it has expired before its period")
	}
	if l.pass(6 * second); kept() {
		t.Error("it is still in the trash")
	}
}
