package membership

import (
	"errors"
	"slices"
	"testing"

	"clade/raid"
)

// founding returns the input for recovering a cluster from recoverState. disks maps the number of
// each disk that was found to what it holds of volume 1.
func founding(cluster byte, disks map[byte]FoundVolume) *Recovery {
	f := &Recovery{Cluster: UUID{cluster},
		Nodes: []RecoveryNode{{Name: "n1", Info: NodeInfo{Addr: "a:1"}}, {Name: "n2", Info: NodeInfo{Addr: "a:2"}}}}
	for d := byte(1); d < 9; d++ {
		if v, ok := disks[d]; ok {
			v.ID, v.Shards = 1, 1
			f.Disks = append(f.Disks, FoundDisk{UUID: UUID{0xD, d}, Volumes: []FoundVolume{v}})
		}
	}
	return f
}

// A volume grew just before the failure, and only the missing disk 3 recorded that. When the disk
// returns, the data is kept, and its space stays reserved, until an operator discards it.
func TestGrowthKnownOnlyToMissingDisksIsKept(t *testing.T) {
	old := recoverState(t, 1, "db")
	was := old.Volumes[0].Data
	s, err := old.Recover(founding(2, map[byte]FoundVolume{1: {}, 2: {}}))
	if err == nil {
		s, err = Restore(s.Snapshot())
	}
	if err != nil {
		t.Fatal(err)
	}
	next := s.Volumes[0].Data.Ver + 1 // the first generation that the recovered cluster assigns
	for _, c := range []struct {
		name string
		has  raid.Holding
		kept bool
	}{
		{"known shards", raid.Holding{Vol: 1, Gen: was.Ver, Start: was.Epoch + 1}, false},
		{"a growth that was written to", raid.Holding{Vol: 1, Gen: was.Ver + 1, Start: was.Epoch + 1}, true},
		{"a growth that was never written to", raid.Holding{Vol: 1, Gen: was.Ver + 1, Start: was.Epoch}, false},
		{"a growth of this cluster", raid.Holding{Vol: 1, Gen: next, Start: was.Epoch + 9}, false},
		{"an unknown volume", raid.Holding{Vol: 2, MiB: 1}, true},
		{"a volume that this cluster has yet to create", raid.Holding{Vol: s.NextVolume, MiB: 1}, false},
		{"unreadable contents", Unreadable()[0], true},
	} {
		if s.Orphaned(3, &c.has) != c.kept {
			t.Errorf("%s: kept %t", c.name, !c.kept)
		}
	}
	if old.AnyOrphaned(0, Unreadable()) {
		t.Error("a cluster that was never recovered reports orphaned data")
	}
	do := func(b Body) {
		t.Helper()
		data := encode(t, Header{ID: 1, By: 4}, b)
		if r := s.Apply(s.Applied+1, data); !r.OK() {
			t.Fatalf("%s: %v %v", b.CommandType(), r.Err, r.Stop)
		}
	}
	grown := raid.Holding{Vol: 1, Gen: was.Ver + 1, Start: was.Epoch + 1, MiB: 700}
	if n := s.OrphanedMiB(3, &grown); n != 700-s.UsedMiB(3) {
		t.Errorf("of 700 MiB, of which %d are known, %d are lost", s.UsedMiB(3), n)
	}
	d := s.Disk(3)
	do(&DiskAttach{Disk: 3, Node: s.Nodes[1].ID, Gen: d.AttachGen})
	do(&DiskOrphans{Disk: 3, Gen: d.AttachGen, MiB: d.CapacityMiB - s.UsedMiB(3) - 5})
	if free := s.Space().Disk(3).FreeMiB; free != 5 || s.Blocked(s.Disk(3), BlocksExtents) {
		t.Errorf("disk 3 offers %d MiB beside its orphaned data, want 5", free)
	}
	do(&DiskForget{Disk: 3, Gen: d.AttachGen})
	if s.Orphaned(3, &grown) {
		t.Error("the discarded data still counts as orphaned")
	}
	do(&DiskSetState{Disk: 3, Gen: d.AttachGen, State: DiskDetached})
	do(&DiskAttach{Disk: 3, Node: s.Nodes[1].ID, Gen: d.AttachGen})
	if !s.Orphaned(3, &grown) {
		t.Error("a disk that is attached again does not keep its orphaned data")
	}
}

// The first recovery is lost too, so the cluster is recovered again from the same metadata.
func TestGenerationsOfALostRecoveryAreNotReused(t *testing.T) {
	old := recoverState(t, 1, "db")
	first := mustRecover(t, old, founding(2, map[byte]FoundVolume{1: {}, 2: {}}))
	f := founding(3, map[byte]FoundVolume{1: {}, 2: {}})
	f.Disks[0].Cluster = UUID{2}
	second := mustRecover(t, old, f)
	grown := raid.Holding{Vol: 1, Gen: first.Volumes[0].Data.Ver + 1, Start: 99}
	if second.Volumes[0].Data.Ver <= grown.Gen || !second.Orphaned(3, &grown) {
		t.Errorf("generation %d is given again, after %d", grown.Gen, second.Volumes[0].Data.Ver)
	}
}

// An in-sync list shows that the volume has grown onto missing disks. The recovery reports the
// loss, and allows those disks to be attached later.
func TestGrowthOntoMissingDisksIsReportedAsLost(t *testing.T) {
	s := recoverState(t, 1, "db")
	s.Disks = append(s.Disks, Disk{ID: 4, UUID: UUID{0xD, 4}, Node: 3, AttachGen: 1, CapacityMiB: 1 << 20, State: DiskOK})
	s.NextDisk = 5
	list := &raid.InSyncList{Epoch: 5, In: raid.DiskSet{1, 2, 3, 4, 7}}
	f := founding(2, map[byte]FoundVolume{1: {InSyncList: list}, 2: {}, 3: {}})
	if x := s.Fates(f)[0]; x.Loss != LossGrowth || !slices.Equal(x.Missing, raid.DiskSet{4, 7}) {
		t.Errorf("loss %q, missing %v", x.Loss, x.Missing)
	}
	recovered := mustRecover(t, s, f)
	if recovered.Disk(4) == nil || recovered.NextDisk <= 7 {
		t.Errorf("disks %+v, the next is %d", recovered.Disks, recovered.NextDisk)
	}
}

// The metadata lists a growth as planned. If the disks show that it has taken effect, the recovery
// adopts it with its data. Otherwise it stays planned.
func TestARecoveryAdoptsAPlannedGrowthThatWasUsed(t *testing.T) {
	s := recoverState(t, 1, "db")
	data := encode(t, Header{ID: 1, By: 1}, &Grow{Vol: 1, SizeBytes: 4 << 30})
	if r := s.Apply(s.Applied+1, data); !r.OK() {
		t.Fatal(r.Err)
	}
	gen := s.Volumes[0].Growth.Gen
	in := func(e raid.Epoch) *raid.InSyncList { return &raid.InSyncList{Epoch: e, In: raid.DiskSet{1, 2, 3}} }
	for _, c := range []struct {
		name  string
		disks map[byte]FoundVolume
		taken bool
	}{
		{"an epoch has begun since", map[byte]FoundVolume{1: {Gen: gen, InSyncList: in(5)}, 2: {Gen: gen}}, true},
		{"no epoch has begun", map[byte]FoundVolume{1: {Gen: gen, InSyncList: in(0)}, 2: {Gen: gen}}, false},
		{"an epoch has begun, but a disk lacks the new shards",
			map[byte]FoundVolume{1: {Gen: gen, InSyncList: in(5)}, 2: {Gen: gen - 1}}, false},
		{"no in-sync list", map[byte]FoundVolume{1: {Gen: gen}, 2: {Gen: gen}}, false},
	} {
		recovered, err := s.Recover(founding(2, c.disks))
		if err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}
		if v := recovered.Volumes[0]; (v.Growth == nil) != c.taken || (v.Data.Size == 4<<30) != c.taken {
			t.Errorf("%s: %d bytes, growth %+v", c.name, v.Data.Size, v.Growth)
		}
	}
	if s.Volumes[0].Growth == nil {
		t.Error("the old state has changed")
	}
}

// Orphaned data may be the only copy. Its disk can be removed only if the disk is unavailable, or
// an operator has discarded the data.
func TestADiskWithOrphanedDataIsNotRemoved(t *testing.T) {
	for name, x := range map[string]struct {
		before []Body
		stays  bool
	}{
		"works":           {stays: true},
		"drained":         {before: []Body{&SetDraining{Node: 1, On: true}}, stays: true},
		"forgets":         {before: []Body{&DiskForget{Disk: 1, Gen: 1}}},
		"detached":        {before: []Body{&DiskSetState{Disk: 1, Gen: 1, State: DiskDetached}}},
		"failed":          {before: []Body{&DiskSetState{Disk: 1, Gen: 1, State: DiskFailed}}},
		"node is dead":    {before: []Body{&NodeDead{Node: 1, Term: 1}}},
		"keeps no longer": {before: []Body{&DiskOrphans{Disk: 1, Gen: 1}}},
	} {
		m := newClusterAt(t, levelTrust, 3, 1)
		m.must(1, &DiskOrphans{Disk: 1, Gen: 1, MiB: 5})
		for _, b := range x.before {
			m.must(2, b)
		}
		if r := m.apply(2, &DiskRemove{Disk: 1}); errors.Is(r.Err, ErrInUse) != x.stays || (r.Err == nil) == x.stays {
			t.Errorf("%s: %v", name, r.Err)
		}
	}
}

// A disk returns after another cluster was recovered from it. Elsewhere must name the volumes that
// would otherwise serve that cluster's writes.
func TestWritesOfAnotherClusterAreDetected(t *testing.T) {
	for name, x := range map[string]struct {
		edit func(*Volume)
		has  raid.Holding
		want bool
	}{
		"written by the other cluster": {has: raid.Holding{Vol: 1, Start: 1 << 20}, want: true},
		"not written":                  {has: raid.Holding{Vol: 1, Start: 5}},
		"unreadable":                   {has: Unreadable()[0], want: true},
		"another volume":               {has: raid.Holding{Vol: 2, Start: 1 << 20}},
		"the disk is stale": {
			edit: func(v *Volume) { v.Data.Member(3).InSync = false },
			has:  raid.Holding{Vol: 1, Start: 1 << 20},
		},
		"the disk may be stale": {
			edit: func(v *Volume) { v.Data.Member(3).InSync, v.Data.Unsure = false, true },
			has:  raid.Holding{Vol: 1, Start: 1 << 20},
			want: true,
		},
		"the other cluster grew the volume onto the disk": {
			edit: func(v *Volume) { v.Data.Members = v.Data.Members[:2] },
			has:  raid.Holding{Vol: 1, Start: 1 << 20},
			want: true,
		},
		"the disk has left the volume": {
			edit: func(v *Volume) { v.Data.Members, v.Data.Epoch = v.Data.Members[:2], 6 },
			has:  raid.Holding{Vol: 1, Start: 6},
		},
	} {
		s := recoverState(t, 1, "db")
		v := s.Volumes[0]
		v.Data.LastActive = 5
		if x.edit != nil {
			x.edit(v)
		}
		var want []string
		if x.want {
			want = []string{"db"}
		}
		if got := s.Elsewhere(3, Holdings{x.has}); !slices.Equal(got, want) {
			t.Errorf("%s: %q", name, got)
		}
	}
}

// The metadata has the epoch of a cutover, but not its activation. The new layout's disks are
// missing in the recovery, so the volume continues without them. Only they hold the writes of that
// epoch.
func TestDestinationsThatMayHaveServedAreKept(t *testing.T) {
	m, c := newClusterAt(t, levelMoves, 6, 1), createCmd(1, 2, 1, 5<<10)
	c.Disks = raid.NewDiskSet(1, 2, 3)
	m.must(1, c)
	m.must(1, &Takeover{Vol: 1, Next: 1, Node: 1, Term: 1})
	m.activate(1, 2, 3)
	m.must(1, &VolumeMove{Vol: 1, Layout: raid.Layout{K: 1, M: 1}, Disks: raid.DiskSet{5, 6}})
	m.must(1, &Move{Vol: 1, Why: MoveLayout})
	m.makeRound(5)
	m.makeRound(6)
	m.release()
	m.activate(m.vol().Data.InSync()...)
	m.must(1, volCmd(raid.VolumeCommand{Kind: raid.CmdCopied, Vol: 1, Epoch: m.vol().Data.Epoch, Ver: m.vol().Data.Ver,
		Copied: m.vol().Data.DestRegions()}))
	gen := m.vol().MigrationGen()
	if m.release(); !m.vol().Data.Swapped {
		t.Fatal("no cutover")
	}
	epoch, f := m.vol().Data.Epoch,
		&Recovery{Cluster: UUID{2}, Nodes: []RecoveryNode{{Name: "n1", Info: NodeInfo{Addr: "a:1"}}}}
	for d := raid.DiskID(1); d <= 4; d++ {
		f.Disks = append(f.Disks, FoundDisk{UUID: m.s.Disk(d).UUID, Volumes: []FoundVolume{{ID: 1, Shards: 1}}})
	}
	s, _, err := (&Chosen{Copy: &Backup{State: m.s}}).Recover(f)
	if err != nil {
		t.Fatal(err)
	}
	v := s.Volume(1)
	v.Data.DropDests()
	v.updateMembers(v.Data, 0)
	v.Data.Moved = v.Data.Ver // as if some migration had completed, before or after the recovery
	if v.Data.Member(6) != nil {
		t.Fatal("disk 6 is still the volume's")
	}
	for start, kept := range map[raid.Epoch]bool{epoch - 1: false, epoch: true} {
		if s.Orphaned(6, &raid.Holding{Vol: 1, Gen: gen, Start: start, MiB: 5 << 10}) != kept {
			t.Errorf("started in epoch %d, the cutover was in %d: kept %t", start, epoch, !kept)
		}
	}
}

// A pool has shrunk just before a recovery, and disk 9 has yet to delete its only shard of it.
func TestAReleasedPartOfAPoolIsNotOrphaned(t *testing.T) {
	m := mapped(t)
	known := m.vol().Data
	s, err := m.s.Recover(&Recovery{Cluster: UUID{2}, Nodes: []RecoveryNode{{Name: "n1", Info: NodeInfo{Addr: "a:1"}}}})
	if err != nil {
		t.Fatal(err)
	}
	s.Volume(1).Data.Epoch += 1000 // as its first takeover does
	if s.Orphaned(9, &raid.Holding{Vol: 1, Gen: known.Ver, Start: known.Epoch, MiB: 1}) {
		t.Error("a shard that the metadata has released counts as orphaned")
	}
	if !s.Orphaned(9, &raid.Holding{Vol: 1, Gen: known.Ver, Start: known.Epoch + 1, MiB: 1}) {
		t.Error("a shard of an epoch that the metadata does not know would be deleted")
	}
}

// Disk 4 is not a member of the recovered volume, but has served it in epoch 5.
func TestWhichShardsOfAFormerMemberAreOrphaned(t *testing.T) {
	s := recoverState(t, 1, "db")
	s.Volume(1).Data.Ver = 9
	s = mustRecover(t, s, founding(2, map[byte]FoundVolume{1: {Fence: 5}, 2: {Fence: 5}}))
	for name, c := range map[string]struct {
		gen  uint64
		kept bool
	}{
		"of a growth that the backup knew as planned": {9, true},
		"of the volume's creation":                    {0, false},
		"allocated by the recovered cluster":          {s.Volume(1).Data.Ver + 1, false},
	} {
		expect(t, name, s.Orphaned(4, &raid.Holding{Vol: 1, Gen: c.gen, Start: 5}), c.kept)
	}
}

func TestAVolumeCreatedByAnotherClusterDoesNotImplicateOthers(t *testing.T) {
	s := recoverState(t, 1, "db")
	expect(t, "volumes", s.Elsewhere(4, Holdings{{Vol: 2, Start: 1 << 20}}), nil)
}
