package core

import (
	"slices"
	"strings"
	"testing"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
	"clade/raid/blockmap"
)

// fillUntilFull appends to a volume until a write has waited for two seconds.
func (s *station) fillUntilFull(slot membership.Slot, from uint64) {
	l := s.lab
	vol := l.box(1).node.State().Slot(slot).ID()
	for b := from; !l.server(slot).node.vols.of(vol).Map.Blocks.Space().Full; b++ {
		s.got, s.when, l.air = nil, nil, nil
		l.transmit(nil, s.write(slot, 8*b, 1))
		l.pass(2 * ms)
	}
	l.pass(2 * second)
}

// TestOwnSnapshotsGoOnlyIfThatHelps: they share all their data with the volume. Deleting them does
// nothing for an append, but lets an overwrite proceed in place.
func TestOwnSnapshotsGoOnlyIfThatHelps(t *testing.T) {
	l := runningLab(t, 3)
	s, vol := l.station(1), l.createThin(1, 2<<20)
	names := l.hourly(vol, func(hour byte) { s.fill(10*uint64(hour), 10*uint64(hour+1), 1) })
	l.crowd(0)
	s.fillUntilFull(1, 30)
	if got := l.listed(vol); !slices.Equal(got, names) {
		t.Fatalf("an append waits; of %v, %v are left", names, got)
	}
	s.fill(0, 30, 2)
	s.expect(0, 30, 2)
}

func TestStatusNamesASnapshotThatHoldsTrimmedBlocks(t *testing.T) {
	l := runningLab(t, 3)
	s, other := l.station(1), l.createThin(2, 4<<20)
	l.createThin(1, 2<<20)
	s.fillSlot(2, 0, 256, 1)
	l.mustSnap(other, wire.SnapshotCreate, "old")
	s.fillSlot(2, 0, 256, 0)
	l.crowd(0)
	s.fillUntilFull(1, 0)
	holders := l.box(1).status().Capacity.Holders
	for _, h := range holders {
		if h.Bytes >= 1<<20 && strings.Contains(h.Do, "clade snapshot delete e7.2@old") {
			return
		}
	}
	t.Errorf("the holders are %+v", holders)
}

// giveWay chooses --when-full delete for volumes without a schedule.
func (l *lab) giveWay(vols ...raid.VolumeID) {
	for _, vol := range vols {
		l.snap(1, vol, wire.SnapshotRequest{Op: wire.SnapshotSchedule, Schedule: &wire.Schedule{Delete: true}})
	}
}

// unequalGroup has a small thin member in slot 1, and a large one in slot 2, on different nodes.
func unequalGroup(t *testing.T) *groupLab {
	l := &groupLab{lab: newLab(t, 3)}
	l.found()
	l.setWall(1e12)
	l.host = l.station(1)
	for i, size := range []uint64{2 << 20, 4 << 20} {
		slot, node := membership.Slot(i+1), raid.NodeID(i+2)
		l.vols = append(l.vols, l.createThin(slot, size))
		if l.server(slot).id != node {
			l.moveTo(l.vols[i], slot, node)
		}
	}
	l.must(1, &membership.GroupCreate{Name: "vm", Volumes: l.vols})
	return l
}

// TestOneSetIsEnough: the small member would have to delete all sets to help itself, but the oldest
// frees enough in the large member.
func TestOneSetIsEnough(t *testing.T) {
	l := unequalGroup(t)
	l.host.fill(0, 100, 1)
	names := l.scheduleHours(4, 5, func(hour byte) {
		if hour < 2 {
			l.host.fillSlot(2, 0, 900, 1-hour)
		}
	})
	l.crowd(0)
	l.host.fill(0, 512, 2)
	l.stored(names[1:]...)
}

// The set is evicted even though its space belongs to another member of the group.
func TestTheNewestSetGivesWayToItsOwnGroup(t *testing.T) {
	l := unequalGroup(t)
	l.scheduleHours(1, 5, func(byte) { l.host.fillSlot(2, 0, 900, 1) })
	l.host.fillSlot(2, 0, 900, 0)
	l.crowd(0)
	l.host.fill(0, 512, 2)
	l.stored()
}

// receivedPoint gives the members a point like those that a promoted group has kept.
func (l *groupLab) receivedPoint(name string) {
	for i, vol := range l.vols {
		s := blockmap.Snapshot{ID: membership.SetID{0xFF, name[0]}.SnapshotID(vol), Name: name,
			Size: l.conf(vol).SizeBytes(), Flags: blockmap.Received | blockmap.Marked}
		l.pass(second)
		m := l.server(membership.Slot(i + 1)).node.vols.of(vol).Map
		taken := false
		m.Ask(func(k *blockmap.Keeper, token uint64) { k.Create(token, s) },
			func(r blockmap.Result) { taken = r.Err == nil })
		l.until("the point is taken", func() bool { return taken })
	}
}

// It does not matter whether the small member shares blocks with the recovery points.
func TestReceivedPointsGiveWayAsWholeSets(t *testing.T) {
	for _, shared := range []uint64{0, 100} {
		l := unequalGroup(t)
		l.must(1, &membership.GroupSchedule{Group: 1, Schedule: membership.SetSchedule{Delete: true}})
		l.host.fill(0, shared, 1)
		l.host.fillSlot(2, 0, 900, 1)
		l.receivedPoint("a")
		l.host.fillSlot(2, 0, 900, 0)
		l.receivedPoint("b")
		l.receivedPoint("c")
		l.crowd(0)
		l.host.fill(0, 512, 2)
		l.stored("b", "c")
	}
}

// TestAdviceForAGroupsSnapshotsNamesTheGroup: clade snapshot delete would refuse them.
func TestAdviceForAGroupsSnapshotsNamesTheGroup(t *testing.T) {
	l := newGroupLab(t)
	l.take("a")
	if err := l.replicated().Demote(true); err != nil {
		t.Fatal(err)
	}
	l.pass(2 * second)
	advice := map[string]string{}
	for _, h := range l.box(1).status().Capacity.Holders {
		advice[h.Kind] = h.Do
	}
	// The replica has one recovery point, which no retention would delete.
	if do, listed := advice["received_points"]; advice["manual"] != "clade group delete-snapshot vm@a" ||
		!listed || do != "" {
		t.Errorf("the advice is %q", advice)
	}
}

// TestSnapshotsGiveWayAfterARollback: the oldest has two successors, the volume and a dead branch.
// Its blocks become free only with that whole branch.
func TestSnapshotsGiveWayAfterARollback(t *testing.T) {
	l := runningLab(t, 3)
	s := l.station(1)
	vol := l.createThin(1, 8<<20)
	s.fill(0, 400, 1)
	names := l.hourly(vol, func(hour byte) { s.fill(0, 1, 1+hour) })
	s.identity(1) // closes the device
	if len(names) < 2 {
		t.Fatalf("the snapshots are %v", names)
	}
	undo := l.mustSnap(vol, wire.SnapshotRollback, names[0])[0].Name
	l.mustSnap(vol, wire.SnapshotDelete, undo)
	l.crowd(0)
	s.fillUntilFull(1, 400)
	s.fill(0, 400, 2)
	s.expect(0, 400, 2)
	if got := l.listed(vol); len(got) > 0 {
		t.Errorf("%v are left", got)
	}
}
