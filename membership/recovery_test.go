package membership

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"clade/raid"
)

// recoverState returns a cluster of three nodes with one disk each. The named 2+1 volumes are in
// slots 1, 2 and so on.
func recoverState(t *testing.T, cluster byte, volumes ...string) *State {
	t.Helper()
	s := &State{}
	info := func(n byte) NodeInfo {
		return NodeInfo{Addr: "10.0.0." + string('0'+n) + ":7770", MaxFeature: MaxFeatureLevel}
	}
	applyNext(t, s, &ClusterInit{Cluster: UUID{cluster}, Name: "prod", Shelf: 7, SectorCount: 16,
		Feature: MaxFeatureLevel, NodeName: "n1", Node: info(1)})
	for i := byte(2); i <= 3; i++ {
		applyNext(t, s, &NodeJoin{Name: "n" + string('0'+i), Key: UUID{i}, Node: info(i)})
	}
	for i := byte(1); i <= 3; i++ {
		applyNext(t, s, &DiskAdd{Node: raid.NodeID(i), UUID: UUID{0xD, i}, CapacityMiB: 1 << 20, Label: "/dev/sdb"})
		applyNext(t, s, &NodeBoot{Node: raid.NodeID(i), Info: info(i)})
	}
	for i, name := range volumes {
		applyNext(t, s, &Create{Slot: Slot(i + 1), Name: name, SizeBytes: 1 << 30,
			Layout: raid.Layout{K: 2, M: 1, UnitBytes: 64 << 10}})
	}
	return s
}

// applyNext applies a command that must take effect.
func applyNext(t *testing.T, s *State, b Body) {
	t.Helper()
	if r := s.Apply(s.Applied+1, encode(t, Header{ID: 1, By: 1}, b)); !r.OK() {
		t.Fatalf("%s: %v %v", b.CommandType(), r.Err, r.Stop)
	}
}

func mustRecover(t *testing.T, s *State, f *Recovery) *State {
	t.Helper()
	recovered, err := s.Recover(f)
	if err != nil {
		t.Fatal(err)
	}
	return recovered
}

// logOf returns a Raft log that starts with a snapshot of s, followed by commands of the given
// term. committed is the number of commands that are known to be committed.
func logOf(t *testing.T, s *State, term uint64, committed int, more ...Body) *Log {
	t.Helper()
	at := s.Applied
	l := &Log{Commit: at + uint64(committed), Snapshot: &raftpb.Snapshot{Data: s.Snapshot(), Metadata: &raftpb.SnapshotMetadata{Index: &at, Term: new(uint64(1))}}}
	for i, b := range more {
		data := encode(t, Header{ID: 1, By: 1}, b)
		l.Entries = append(l.Entries, &raftpb.Entry{Index: new(at + uint64(i) + 1), Term: &term, Data: data})
	}
	return l
}

func TestChooseFindsTheNewestMetadata(t *testing.T) {
	old := recoverState(t, 1, "db")
	create := func(slot Slot, name string) Body {
		return &Create{Slot: slot, Name: name, SizeBytes: 1 << 30, Layout: raid.Layout{K: 2, M: 1, UnitBytes: 64 << 10}}
	}
	copyOf := func(s *State, term uint64) *Backup { return &Backup{State: s, Index: s.Applied, Term: term} }
	at := func(c *Backup, ms int64) *Backup {
		c.WallMs = ms
		return c
	}
	after := func(term uint64, more ...Body) *Backup {
		c, err := logOf(t, old, term, len(more), more...).finalState(0)
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	v := old.Volumes[0].Data
	remove := &Delete{Vol: v.ID, Epoch: v.Epoch, Ver: v.Ver}
	oneNode := &Recovery{Cluster: UUID{2}, Nodes: []RecoveryNode{{Name: "n1", Info: NodeInfo{Addr: "a:1"}}}}
	anew := roundTrip(t, mustRecover(t, old, oneNode))
	before := old.Clone()
	before.FeatureLevel = levelTrust
	silent := mustRecover(t, before, oneNode)
	if bytes.Contains(silent.Snapshot(), []byte(`"founded"`)) {
		t.Error("the state has a key that nodes of that feature level do not know")
	}
	for _, c := range []struct {
		name    string
		sources []Source
		where   string
		volumes []string // in the chosen metadata
		err     error
	}{
		{name: "no source", err: ErrNoSource},
		{name: "the newest backup",
			sources: []Source{
				{Where: "a", Copy: copyOf(old, 1)},
				{Where: "b", Copy: after(1, create(2, "new"))},
			}, where: "b", volumes: []string{"db", "new"}},
		{name: "a log that is ahead of the newest backup",
			sources: []Source{
				{Where: "log", Log: logOf(t, old, 1, 1, create(2, "new"), create(3, "newer"))},
				{Where: "b", Copy: after(1, create(2, "new"))},
			}, where: "log", volumes: []string{"db", "new", "newer"}},
		{name: "a log that is behind a backup",
			sources: []Source{
				{Where: "log", Log: logOf(t, old, 1, 0)},
				{Where: "b", Copy: after(1, create(2, "new"))},
			}, where: "b", volumes: []string{"db", "new"}},
		{name: "a log whose entries were never committed",
			sources: []Source{
				{Where: "log", Log: logOf(t, old, 1, 0, create(2, "void"), create(3, "void2"))},
				{Where: "b", Copy: after(2, create(2, "new"))},
			}, where: "b", volumes: []string{"db", "new"}},
		{name: "the log that Raft would elect",
			sources: []Source{
				{Where: "long", Log: logOf(t, old, 1, 0, create(2, "void"), create(3, "void2"))},
				{Where: "late", Log: logOf(t, old, 2, 0, create(2, "new"))},
			}, where: "late", volumes: []string{"db", "new"}},
		{name: "a deletion that may not have been committed",
			sources: []Source{
				{Where: "log", Log: logOf(t, old, 1, 0, remove)},
			}, where: "log", volumes: []string{"db"}},
		{name: "a committed deletion",
			sources: []Source{
				{Where: "log", Log: logOf(t, old, 1, 1, remove)},
			}, where: "log"},
		{name: "a deletion that a backup shows to be committed",
			sources: []Source{
				{Where: "log", Log: logOf(t, old, 1, 0, remove)},
				{Where: "b", Copy: after(1, remove)},
			}, where: "log"},
		{name: "a recovered cluster with a lower Raft term",
			sources: []Source{
				{Where: "former", Copy: after(9, create(2, "old"), create(3, "older"))},
				{Where: "b", Copy: copyOf(anew, 1)},
			}, where: "b", volumes: []string{"db"}},
		{name: "a recovered cluster with a later backup",
			sources: []Source{
				{Where: "former", Copy: at(copyOf(old, 1), 100)},
				{Where: "b", Copy: at(copyOf(anew, 1), 200)},
			}, where: "b", volumes: []string{"db"}},
		{name: "a node of the previous cluster was started after the recovery", where: "b", volumes: []string{"db"},
			sources: []Source{
				{Where: "former", Copy: at(copyOf(old, 1), 300)},
				{Where: "b", Copy: at(copyOf(anew, 1), 200)},
			}},
		{name: "likewise, but the recovery did not record its source", err: ErrDrill,
			sources: []Source{
				{Where: "former", Copy: at(copyOf(old, 1), 300)},
				{Where: "b", Copy: at(copyOf(silent, 1), 200)},
			}},
		{name: "another cluster's disk was written later", err: ErrMixed,
			sources: []Source{
				{Where: "a", Copy: at(copyOf(anew, 1), 200)},
				{Where: "b", Copy: at(copyOf(recoverState(t, 7), 1), 300)},
			}},
		{name: "a recovery in a drill",
			sources: []Source{
				{Where: "drill", Copy: at(copyOf(anew, 1), 200)},
				{Where: "b", Copy: at(after(9, create(2, "new")), 300)},
				{Where: "former", Copy: at(copyOf(old, 1), 100)},
			}, err: ErrDrill},
		{name: "a recovered cluster of which only a log is left", where: "log", volumes: []string{"db"},
			sources: []Source{
				{Where: "log", Log: logOf(t, anew, 1, 0)},
				{Where: "former", Copy: at(after(9, create(2, "new")), 300)},
			}},
		{name: "two clusters",
			sources: []Source{
				{Where: "a", Copy: copyOf(old, 1)},
				{Where: "b", Copy: copyOf(recoverState(t, 7), 1)},
			}, err: ErrMixed},
	} {
		got, err := Choose(c.sources)
		if err != nil || c.err != nil {
			if !errors.Is(err, c.err) {
				t.Errorf("%s: %v, want %v", c.name, err, c.err)
			}
			continue
		}
		var names []string
		for _, v := range got.Copy.State.Volumes {
			names = append(names, v.Name)
		}
		if got.Where != c.where || !slices.Equal(names, c.volumes) {
			t.Errorf("%s: %v in %s, want %v in %s", c.name, names, got.Where, c.volumes, c.where)
		}
	}
}

// A volume keeps its address, identity and AoE settings through two recoveries.
func TestARecoveryKeepsWhatInitiatorsSee(t *testing.T) {
	s := recoverState(t, 1, "db")
	v := *s.Volumes[0]
	v.Control.Config, v.Control.Mask, v.Control.Reserved = []byte("boot"), append(v.Control.Mask, [6]byte{2, 1}), append(v.Control.Reserved, [6]byte{2, 2})
	s.Volumes[0] = &v
	f := &Recovery{Cluster: UUID{2},
		Nodes: []RecoveryNode{{Name: "n3", Info: NodeInfo{Addr: "a:1"}}, {Name: "new", Info: NodeInfo{Addr: "a:2"}}},
		Disks: []FoundDisk{{UUID: UUID{0xD, 1}, Node: 1, Volumes: []FoundVolume{{ID: 1, Fence: 9, Gen: 77}}}, {UUID: UUID{0xD, 3}}}}
	once := mustRecover(t, s, f)
	f.Cluster = UUID{3}
	twice := mustRecover(t, once, f)
	for i, a := range []*State{once, twice} {
		b := roundTrip(t, a)
		w := b.Volumes[0]
		if b.Cluster != (UUID{1}) || b.Shelf != 7 || w.Slot != v.Slot || w.Identity != v.Identity || string(w.Control.Config) != "boot" ||
			!slices.Equal(w.Control.Mask, v.Control.Mask) || !slices.Equal(w.Control.Reserved, v.Control.Reserved) {
			t.Errorf("recovered %d times: initiators see a change: %+v", i+1, w)
		}
		if len(b.Recoveries.Ancestors) != i+1 || b.ID() == (UUID{1}) || !b.Was(UUID{1}) || b.Nodes[0].ID <= 3 ||
			!slices.Equal(b.Voters.Cur, []raid.NodeID{b.Nodes[0].ID}) {
			t.Errorf("recovered %d times: nodes of the previous cluster would count: %+v", i+1, b)
		}
		if d := w.Data; !d.Unsure || d.Epoch < 9 || d.Ver <= 77 || d.Owner != 0 {
			t.Errorf("recovered %d times: the volume trusts its old state: %+v", i+1, d)
		}
		if b.Disk(1).Node != b.Nodes[1].ID || b.Disk(2).State != DiskDetached || b.Disk(3).Node != b.Nodes[0].ID || b.Disk(1).AttachGen <= s.Disk(1).AttachGen {
			t.Errorf("recovered %d times: disks: %+v", i+1, b.Disks)
		}
	}
}

// A recovered cluster is lost before its first metadata backup, but has already labelled a disk.
// The next recovery accepts that disk, and records the lost cluster as an ancestor.
func TestDisksOfALostRecoveryAreAccepted(t *testing.T) {
	s := recoverState(t, 1, "db")
	f := &Recovery{Cluster: UUID{3}, Nodes: []RecoveryNode{{Name: "n1", Info: NodeInfo{Addr: "a:1"}}},
		Disks: []FoundDisk{{UUID: UUID{0xD, 1}, Cluster: UUID{2}, Gen: 9}, {UUID: UUID{0xD, 2}, Cluster: UUID{1}}, {UUID: UUID{0xE}, Cluster: UUID{9}}}}
	anew := mustRecover(t, s, f)
	if anew.Disk(1).AttachGen <= 9 || anew.ID() != (UUID{3}) || !anew.Was(UUID{2}) || !anew.Was(UUID{1}) || anew.Was(UUID{9}) {
		t.Errorf("%x, before that %x", anew.ID(), anew.Recoveries.Ancestors)
	}
}

// A cluster whose Raft logs still form a quorum must not be recovered.
func TestWhichLogsFormAQuorum(t *testing.T) {
	s := recoverState(t, 1, "db")
	s.Voters.Cur = []raid.NodeID{1, 2, 3}
	of := func(n raid.NodeID, cluster byte) Source {
		return Source{Where: string('0' + rune(n)), Log: logOf(t, s, 1, 0), Cluster: UUID{cluster}, Node: n}
	}
	newer := Source{Where: "disk", Copy: &Backup{State: s, Index: s.Applied + 1, Term: 2}}
	for _, c := range []struct {
		name    string
		sources []Source
		logs    int
		lives   bool
	}{
		{"two of three logs", []Source{of(1, 1), of(2, 1)}, 2, true},
		{"two voters and another node", []Source{of(1, 1), of(2, 1), of(4, 1)}, 2, true},
		{"one of three", []Source{of(1, 1)}, 1, false},
		{"one, and a copy of it", []Source{of(1, 1), of(1, 1)}, 1, false},
		{"one, and one of a previous cluster", []Source{of(1, 1), of(2, 7)}, 1, false},
		{"two of three, and a disk that knows more", []Source{of(1, 1), of(2, 1), newer}, 2, false},
	} {
		chosen, err := Choose(c.sources)
		if err != nil {
			t.Fatal(err)
		}
		if logs, lives := chosen.HasQuorum(c.sources); logs != c.logs || lives != c.lives {
			t.Errorf("%s: %d logs, quorum: %t", c.name, logs, lives)
		}
	}
}

func TestFatesReportEachVolumesLoss(t *testing.T) {
	s := recoverState(t, 1, "db")
	mirror := &Create{Slot: 2, Name: "mirror", SizeBytes: 1 << 30, Layout: raid.Layout{K: 1, M: 1, UnitBytes: 64 << 10}, Disks: raid.DiskSet{1, 2}}
	applyNext(t, s, mirror)
	in := func(e raid.Epoch, disks ...raid.DiskID) *raid.InSyncList {
		return &raid.InSyncList{Epoch: e, In: disks}
	}
	for _, c := range []struct {
		name   string
		vol    raid.VolumeID
		disks  map[byte]FoundVolume
		loss   Loss
		misses raid.DiskSet
	}{
		{"all disks found", 1, map[byte]FoundVolume{1: {}, 2: {}, 3: {}}, LossNone, nil},
		{"one of 2+1 is missing", 1, map[byte]FoundVolume{1: {}, 2: {}}, LossNone, raid.DiskSet{3}},
		{"one disk found", 1, map[byte]FoundVolume{1: {}}, LossData, raid.DiskSet{2, 3}},
		{"one of the two that are there is damaged", 1, map[byte]FoundVolume{1: {}, 2: {Damaged: true}}, LossData, raid.DiskSet{2, 3}},
		{"the disks that are there were not in sync", 1,
			map[byte]FoundVolume{1: {InSyncList: in(5, 2, 3)}, 2: {}}, LossData, raid.DiskSet{3}},
		{"half of a mirror", 2, map[byte]FoundVolume{1: {}}, LossNewer, raid.DiskSet{2}},
		{"the half that served alone", 2, map[byte]FoundVolume{1: {InSyncList: in(5, 1)}}, LossNone, nil},
		{"the half that was left behind", 2,
			map[byte]FoundVolume{2: {InSyncList: in(5, 1)}}, LossData, raid.DiskSet{1}},
		{"half of a mirror was restored", 2,
			map[byte]FoundVolume{1: {Fence: 5, InSyncList: in(5, 1, 2)}, 2: {Fence: 4}}, LossNewer, raid.DiskSet{2}},
		{"two of 2+1 were restored", 1,
			map[byte]FoundVolume{1: {Fence: 5, InSyncList: in(5, 1, 2, 3)}, 2: {Fence: 4}, 3: {Fence: 4}},
			LossData, raid.DiskSet{2, 3}},
		{"restored within the epoch", 1, map[byte]FoundVolume{1: {InSyncList: in(5, 1, 2)},
			2: {InSyncList: &raid.InSyncList{Epoch: 5, No: 1<<32 | 2, In: raid.DiskSet{1, 2}}}},
			LossData, raid.DiskSet{1}},
		{"restored to the middle of a takeover", 1, map[byte]FoundVolume{1: {Fence: 5, InSyncList: in(4, 1, 2)},
			2: {InSyncList: &raid.InSyncList{Epoch: 5, No: 1<<32 | 1, In: raid.DiskSet{1, 2}}}},
			LossData, raid.DiskSet{1}},
		{"grown since", 1, map[byte]FoundVolume{1: {Gen: 99}, 2: {}, 3: {}}, LossGrowth, nil},
		{"created since", 9, map[byte]FoundVolume{1: {Shards: 1}}, LossVolume, nil},
	} {
		f := &Recovery{}
		for d, v := range c.disks {
			v.ID = c.vol
			f.Disks = append(f.Disks, FoundDisk{UUID: UUID{0xD, d}, Volumes: []FoundVolume{v}})
		}
		fates := s.Fates(f)
		i := slices.IndexFunc(fates, func(x Fate) bool { return x.ID == c.vol })
		if i < 0 {
			t.Errorf("%s: nothing is said of the volume", c.name)
			continue
		}
		if got := fates[i]; got.Loss != c.loss || !slices.Equal(got.Missing, c.misses) {
			t.Errorf("%s: loss %q, missing %v; want %q, %v", c.name, got.Loss, got.Missing, c.loss, c.misses)
		}
	}
}

// If the ID of a volume that only the disks know were reused, its shards would be mistaken for the
// new volume's.
func TestARecoveryReusesNoVolumeID(t *testing.T) {
	s := recoverState(t, 1, "db")
	f := &Recovery{Cluster: UUID{2}, Nodes: []RecoveryNode{{Name: "n1", Info: NodeInfo{Addr: "a:1"}}},
		Disks: []FoundDisk{
			{UUID: UUID{0xD, 1}, Volumes: []FoundVolume{{ID: 1, Shards: 1}, {ID: 5, Shards: 1}}},
			{UUID: UUID{0xE, 1}, Volumes: []FoundVolume{{ID: 99, Shards: 1}}}, // of another cluster
		}}
	anew, err := s.Recover(f)
	if err != nil || anew.NextVolume < 6 {
		t.Fatalf("the next volume is %d; %v", anew.NextVolume, err)
	}
	if anew, err = Restore(anew.Snapshot()); err != nil {
		t.Fatal(err)
	}
	for id, unknown := range map[raid.VolumeID]bool{1: false, 2: true, 4: true, 5: false, 6: true, anew.NextVolume - 1: true, anew.NextVolume: false} {
		if anew.UnknownVolume(id) != unknown { // the loss of volume 5 was accepted
			t.Errorf("volume %d may be one that only missing disks know: %t", id, !unknown)
		}
	}
	f.Cluster, f.Disks = UUID{3}, []FoundDisk{{UUID: UUID{0xD, 1}, Cluster: UUID{2}}} // the recovered metadata is lost
	if again, err := s.Recover(f); err != nil || again.NextVolume <= anew.NextVolume ||
		!again.UnknownVolume(anew.NextVolume) {
		t.Errorf("volume %d may be given again: the next one is %d; %v", anew.NextVolume, again.NextVolume, err)
	}
}

// Without on-disk in-sync lists, the metadata decides which disks are stale.
func TestFatesWithoutInSyncLists(t *testing.T) {
	s := recoverState(t, 1, "db")
	v := *s.Volumes[0]
	v.Data = v.Data.Clone()
	v.Data.Members[2].InSync = false
	s.Volumes[0] = &v
	f := &Recovery{}
	for _, d := range []byte{1, 3} {
		f.Disks = append(f.Disks, FoundDisk{UUID: UUID{0xD, d}, Volumes: []FoundVolume{{ID: 1, Shards: 1}}})
	}
	if x := s.Fates(f)[0]; x.Loss != LossData || !slices.Equal(x.Missing, raid.DiskSet{2}) {
		t.Errorf("loss %q, missing %v", x.Loss, x.Missing)
	}
}

// Bytes from a disk or a peer may be anything.
func FuzzDecodeCopy(f *testing.F) {
	c := &Backup{State: &State{Applied: 1, Cluster: UUID{1}, Name: "x", FeatureLevel: 1},
		Index: 4, Term: 2, Writer: 3, Setup: []byte("s")}
	good, err := c.Encode()
	if err != nil {
		f.Fatal(err)
	}
	f.Add(good)
	f.Add(good[:20])
	f.Fuzz(func(t *testing.T, b []byte) {
		if got, err := DecodeBackup(b); err == nil && (got.Index < got.State.Applied || !got.State.Initialised()) {
			t.Errorf("%+v", got)
		}
	})
}

// A restored Raft log continues from the metadata backup on its disks, and grants no vote in a term
// in which it may already have voted. A log that includes the whole backup stays unchanged.
func TestALogCatchesUpWithItsDisks(t *testing.T) {
	s := recoverState(t, 1, "db")
	more := []Body{&SetDraining{Node: 2, On: true}, &SetDraining{Node: 3, On: true}}
	newest, err := logOf(t, s, 4, 2, more...).finalState(0)
	if err != nil {
		t.Fatal(err)
	}
	newest.Voters, newest.Voted = []uint64{1, 2, 3}, 5
	for _, c := range []struct {
		name string
		log  *Log
		hard *raftpb.HardState
		term uint64 // afterwards; 0: nothing changes
		vote uint64
	}{
		{"the log includes the backup", logOf(t, s, 4, 2, more...), &raftpb.HardState{Term: new(uint64(4))}, 0, 0},
		{"it ends before", logOf(t, s, 4, 0, more[0]), &raftpb.HardState{Term: new(uint64(4)), Vote: new(uint64(3))}, 5, 1},
		{"it has other entries there", logOf(t, s, 3, 0, more...), &raftpb.HardState{Term: new(uint64(3))}, 5, 1},
		{"it has voted since", logOf(t, s, 4, 0, more[0]), &raftpb.HardState{Term: new(uint64(7)), Vote: new(uint64(3))}, 7, 3},
	} {
		c.log.hard = c.hard
		snap, hard := c.log.CatchUp(newest, 1)
		if (snap != nil) != (c.term != 0) {
			t.Errorf("%s: a snapshot: %t", c.name, snap != nil)
		}
		if snap != nil && (snap.GetMetadata().GetIndex() != newest.Index || hard.GetTerm() != c.term || hard.GetVote() != c.vote || hard.GetCommit() != newest.Index) {
			t.Errorf("%s: %v, %v", c.name, snap.GetMetadata(), hard)
		}
	}
}

// Such a snapshot would leave Raft without voters, or make a node a member that has never joined.
func TestALogDoesNotCatchUpWithoutAMembership(t *testing.T) {
	s := recoverState(t, 1, "db")
	backup := &Backup{State: s, Index: s.Applied + 5, Term: 2}
	snapshot, _ := logOf(t, s, 1, 0).CatchUp(backup, 1)
	expect(t, "from a backup without voters", snapshot != nil, false)
	backup.Voters = []uint64{1}
	snapshot, _ = (&Log{}).CatchUp(backup, 1)
	expect(t, "an empty log", snapshot != nil, false)
}
