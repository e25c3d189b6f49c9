package core

import (
	"slices"
	"testing"

	"clade/aoe"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// roomsLab has nodes 1 and 2 in one room, 3 and 4 in the other, a witness, and a 2+2 volume in
// slot 1 whose first four blocks hold ones.
func roomsLab(t *testing.T, thin bool) (*lab, raid.VolumeID, *station) {
	l := runningLab(t, 5, 5)
	for i, rack := range "aabbw" {
		l.must(1, &membership.SetRack{Node: raid.NodeID(i + 1), Rack: string(rack)})
	}
	r := l.must(1, &membership.Create{Slot: 1, Name: "v1", SizeBytes: 4 << 20, Thin: thin,
		Layout: raid.Layout{K: 2, M: 2, UnitBytes: 4096}, Identity: membership.Identity{MACs: 1}})
	s := l.station(1)
	s.fill(0, 4, 1)
	return l, r.Volume, s
}

func (l *lab) stopNodes(ids ...raid.NodeID) {
	l.pass(100 * ms) // heartbeats report what hosts have opened
	for _, id := range ids {
		l.box(id).kill()
		l.box(id).proveDeath()
	}
	l.pass(second)
}

// rewindToSecondRoom loses the first room, starts the second, and rewinds a volume to it.
func (l *lab) rewindToSecondRoom(vol raid.VolumeID) {
	l.t.Helper()
	slot := l.requestRewind(vol)
	l.until("the volume is served", func() bool { return l.server(slot) != nil })
}

func (l *lab) requestRewind(vol raid.VolumeID) membership.Slot {
	l.t.Helper()
	l.stopNodes(1, 2)
	l.box(3).start(true)
	l.box(4).start(true)
	l.pass(3 * second)
	r := l.operate(5, wire.AdminRequest{Kind: wire.KindPlanRewind, Vol: vol})
	if r.Rewind == nil || !slices.Equal(r.Rewind.Disks, raid.DiskSet{3, 4}) {
		l.t.Fatalf("the plan is %+v: %s", r.Rewind, r.Err)
	}
	v := l.box(5).node.State().Volume(vol)
	l.must(5, &membership.Force{Vol: vol, Epoch: v.Data.Epoch, Ver: r.Rewind.Ver, Gone: raid.DiskSet{1, 2},
		OldData: true, Rewind: r.Rewind.Disks})
	return v.Slot
}

// returnToFirstRoom resyncs the first room, and then leaves only that room.
func (l *lab) returnToFirstRoom(vol raid.VolumeID) {
	l.t.Helper()
	l.box(1).start(true)
	l.box(2).start(true)
	l.until("all disks are in sync", func() bool { return len(l.box(5).node.State().Volume(vol).Whole()) == 4 })
	l.stopNodes(3, 4)
}

func TestAHostThatMissedARewindStaysOut(t *testing.T) {
	l, vol, s := roomsLab(t, false)
	s.shut()
	l.stopNodes(3, 4)
	s.fill(2, 6, 2)
	l.rewindToSecondRoom(vol)
	if !s.unanswered(s.write(1, 0, 9)) {
		t.Fatal("a host's cache may overwrite the rewound volume")
	}
	s.shut()
	s.reads(1, 1, 1, 1, 1, 0, 0)
	s.fill(0, 1, 3)
	l.returnToFirstRoom(vol)
	s.reads(1, 3, 1, 1, 1, 0, 0)
}

// While the second room is away, blocks of a deleted snapshot are reused, and the volume allocates
// more space. A volume without an earlier snapshot gets its block map only then.
func TestARewindRestoresSnapshotsAndFreeSpace(t *testing.T) {
	if testing.Short() {
		t.Skip("takes seconds")
	}
	for _, c := range []struct{ thin, snapshotted bool }{{true, true}, {false, true}, {false, false}} {
		l, vol, s := roomsLab(t, c.thin)
		var want []string
		var usedBytes uint64
		if c.snapshotted {
			want = snapshotNames(l.mustSnap(vol, wire.SnapshotCreate, "old"))
		}
		s.fill(2, 6, 2)
		if c.snapshotted {
			usedBytes = l.space().UsedBytes
		}
		l.stopNodes(3, 4)
		for _, name := range want {
			l.mustSnap(vol, wire.SnapshotDelete, name)
		}
		for round := byte(0); !l.box(5).node.State().Volume(vol).HasDeferredShards(3); round++ {
			l.mustSnap(vol, wire.SnapshotCreate, string(rune('a'+round)))
			s.fill(0, 256, 10+round)
		}
		s.shut()
		l.rewindToSecondRoom(vol)
		s.reads(1, 1, 1, 2, 2, 2, 2, 0)
		if got := snapshotNames(l.mustSnap(vol, wire.SnapshotList, "")); !slices.Equal(got, want) {
			t.Fatalf("%+v: the snapshots are %v", c, got)
		}
		if got := l.space().UsedBytes; c.snapshotted && got != usedBytes {
			t.Errorf("%+v: %d bytes are used, and %d were", c, got, usedBytes)
		}
		l.mustSnap(vol, wire.SnapshotCreate, "after")
		s.fill(0, 1024, 3)
		l.returnToFirstRoom(vol)
		s.expect(1000, 1024, 3)
		for _, name := range want {
			s.shut()
			l.mustSnap(vol, wire.SnapshotRollback, name)
			s.reads(1, 1, 1, 1, 1, 0, 0, 0)
		}
	}
}

func TestWhatDependsOnASnapshotThatARewindDiscardsFails(t *testing.T) {
	l, vol, s := roomsLab(t, true)
	l.setWall(1e12)
	l.must(1, &membership.GroupCreate{Name: "vm", Volumes: []raid.VolumeID{vol}})
	l.stopNodes(3, 4)
	s.fill(0, 4, 2)
	set := l.operate(1, wire.AdminRequest{Kind: wire.KindGroup, Group: new(taking("set"))}).Set
	l.mustSnap(vol, wire.SnapshotCreate, "late")
	if r := l.snap(1, vol, showing("late", 8)); r.Err != "" || set == nil {
		t.Fatalf("set %v, export: %s", set, r.Err)
	}
	q := cloning("late", 2)
	q.Clone.Volume.Layout = raid.Layout{K: 1, M: 1, UnitBytes: 4096}
	l.clone(vol, q)
	s.shut()
	l.rewindToSecondRoom(vol)
	l.box(1).start(true) // for the clone
	l.box(2).start(true)
	l.until("the clone is served", func() bool { return l.server(2) != nil })
	l.mustSnap(vol, wire.SnapshotCreate, "other") // these reuse the generations and the name
	l.mustSnap(vol, wire.SnapshotCreate, "late")
	for _, slot := range []membership.Slot{2, 8} {
		if read := s.readRequest(slot, 0); !s.unanswered(read) && s.answer(read).Frame[27] == aoe.StatusReady {
			t.Errorf("slot %d returns data of a snapshot that is gone", slot)
		}
	}
	if l.box(5).node.State().Groups.SetWith(vol, set.ID.SnapshotID(vol)) != nil {
		t.Error("the group's snapshot still counts on the volume")
	}
}

func TestOldDataDoesNotCountOnARestoredDisk(t *testing.T) {
	l, vol, s := roomsLab(t, false)
	at := volumeAt{3, vol}
	image := l.box(3).volumes[at].Copy()
	s.fill(0, 4, 2)
	l.stopNodes(3, 4)
	s.fill(0, 4, 3)
	l.stopNodes(1, 2)
	l.box(3).volumes[at] = image
	l.box(3).start(true)
	l.box(4).start(true)
	l.pass(3 * second)
	r := l.operate(5, wire.AdminRequest{Kind: wire.KindPlanRewind, Vol: vol})
	if r.Rewind == nil || len(r.Rewind.Disks) > 0 || r.Rewind.Restored.Text() != "disk 3" {
		t.Fatalf("the plan is %+v: %+v", r.Rewind, r)
	}
}

func TestARewoundCloneKeepsItsParentUntilItIsFlattenedAgain(t *testing.T) {
	for _, undone := range []bool{true, false} {
		l, parent, s := roomsLab(t, true)
		l.mustSnap(parent, wire.SnapshotCreate, "base")
		clone := l.clone(parent, cloning("base", 2))
		l.mustSnap(clone, wire.SnapshotCreate, "early") // a disk without any write holds no old data
		s.shut()
		if undone {
			l.stopNodes(3, 4)
		}
		if r := l.snap(1, clone, startFlatten); r.Err != "" {
			t.Fatal(r.Err)
		}
		l.untilIndependent(clone)
		if !undone {
			l.stopNodes(3, 4)
			l.mustSnap(clone, wire.SnapshotCreate, "late")
		}
		l.requestRewind(clone)
		if !l.box(5).node.State().Volume(clone).Origin.Pins() {
			t.Fatal("the parent can be deleted during the rewind")
		}
		l.until("the clone is served", func() bool { return l.server(2) != nil })
		l.pass(3 * second)
		err := (&membership.Delete{Vol: parent}).CheckClones(l.box(5).node.State())
		if (err != nil) != undone {
			t.Fatalf("flatten undone: %t; deleting the parent: %v", undone, err)
		}
		l.box(1).start(true) // for the parent
		l.box(2).start(true)
		l.until("the parent is served", func() bool { return l.server(1) != nil })
		l.untilIndependent(clone)
		l.mustSnap(parent, wire.SnapshotDelete, "base")
		s.reads(2, 1, 1, 1, 1, 0)
	}
}
