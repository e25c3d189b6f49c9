package membership

import (
	"bytes"
	"reflect"
	"slices"
	"strings"
	"testing"

	"clade/aoe"
	"clade/raid"
)

const weekSeconds = weekMs / 1000

// withTrash finishes the upgrade of a cluster, and gives its trash a period of a week.
func (m *machine) withTrash() *machine {
	m.t.Helper()
	m.s.FeatureLevel = int(CapTrash)
	m.must(1, &SetTrashPeriod{Seconds: weekSeconds})
	return m
}

func (m *machine) deletionIn(mode DeleteMode, vol raid.VolumeID) *Delete {
	c := m.deletion(vol)
	c.Mode = mode
	return c
}

// refusesWith is refuses for errors that have no code.
func (m *machine) refusesWith(c Body, text string) {
	m.t.Helper()
	after, r := m.s.DryRun(c)
	if r.Err == nil || !strings.Contains(r.Err.Error(), text) || !bytes.Equal(after.Snapshot(), m.s.Snapshot()) {
		m.t.Errorf("%s: %v, want %q and no change", c.CommandType(), r.Err, text)
	}
}

func TestAProtectedVolumeIsNeverDeleted(t *testing.T) {
	m := servedAt(t, int(CapTrash)-1)
	m.refuses(&SetProtected{Vol: 1, On: true}, ErrFeature, "upgrade finish")
	m.refuses(&SetTrashPeriod{Seconds: 1}, ErrFeature, "upgrade finish")
	m.s.FeatureLevel = int(CapTrash)
	lateOff := &SetProtected{Vol: 1, Seen: m.s.Applied}
	m.must(1, &SetProtected{Vol: 1, On: true})
	m.s = roundTrip(t, m.s)
	m.refusesWith(m.deletion(1), "is protected")
	m.withTrash()
	m.refusesWith(m.deletion(1), "is protected")
	m.refusesWith(m.deletionIn(DeleteSkipTrash, 1), "is protected")
	m.refusesWith(lateOff, "protected again")
	m.must(1, &SetProtected{Vol: 1, Seen: m.s.Applied})
	if m.must(1, m.deletionIn(DeleteSkipTrash, 1)); m.s.Volume(1) != nil {
		t.Error("the volume was not deleted permanently")
	}
}

func TestWhichDeletionsGoToTheTrash(t *testing.T) {
	for name, c := range map[string]struct {
		settings []SetTrashPeriod
		seconds  int64
	}{
		"no setting":       {nil, 0},
		"the cluster's":    {[]SetTrashPeriod{{Seconds: MaxTrashSeconds}}, MaxTrashSeconds},
		"the volume's":     {[]SetTrashPeriod{{Vol: 1, Seconds: 5}}, 5},
		"the volume's off": {[]SetTrashPeriod{{Seconds: 9}, {Vol: 1}}, 0},
		"default again":    {[]SetTrashPeriod{{Seconds: 9}, {Vol: 1}, {Vol: 1, Default: true}}, 9},
	} {
		m := servedAt(t, int(CapTrash))
		for i := range c.settings {
			m.must(1, &c.settings[i])
		}
		m.s = roundTrip(t, m.s)
		m.must(1, m.deletion(1))
		m.must(1, &SetTrashPeriod{}) // too late for this volume
		if v := m.s.Volume(1); (v == nil) != (c.seconds == 0) || (v != nil && v.Trash.Seconds != c.seconds) {
			t.Errorf("%s: %+v", name, v)
		}
	}
	m := servedAt(t, int(CapTrash))
	for _, bad := range []SetTrashPeriod{{Seconds: -1}, {Seconds: MaxTrashSeconds + 1}, {Default: true}} {
		m.rejects(&bad, ErrInvalid)
	}
}

func TestUndeleteReturnsTheVolumeWhole(t *testing.T) {
	for name, m := range map[string]*machine{"open": servedAt(t, int(capNVMe)), "attached": withNVMe(t)} {
		m.withTrash()
		m.must(1, &SetLabels{Vol: 1, Labels: Labels{"env": "prod"}})
		deletion := m.deletion(1)
		want := *m.s.Volume(1)
		m.must(1, deletion)
		m.s = roundTrip(t, m.s)
		if v := m.s.Volume(1); v.Name != "trash-1-"+want.Name || m.admitted() != "" || v.Access.UsesNVMe() {
			t.Errorf("%s: in the trash it is %s, with %+v", name, v.Name, v.Access)
		}
		lateUndelete := &Undelete{Vol: 1, Seen: m.s.Applied}
		m.must(1, lateUndelete)
		m.rejects(deletion, raid.ErrVersion)
		got := *roundTrip(t, m.s).Volume(1)
		got.Access.LetIn, got.Access.ShutOut = want.Access.LetIn, want.Access.ShutOut
		got.Access.Former = want.Access.Former
		got.Data, got.known, got.Control = want.Data, want.known, want.Control
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%s: it has returned as\n%+v, want\n%+v", name, got, want)
		}
		m.must(1, m.deletion(1))
		m.rejects(lateUndelete, ErrOvertaken)
	}
}

func TestOnlyAPurgeRemovesAVolumeFromTheTrash(t *testing.T) {
	m := servedAt(t, int(CapTrash)).withTrash()
	m.refusesWith(m.deletionIn(DeletePurge, 1), "not in the trash")
	m.refusesWith(m.deletionIn(DeleteExpired, 1), "not in the trash")
	m.refuses(m.deletionIn("later", 1), ErrInvalid, "mode")
	m.must(1, m.deletion(1))
	m.must(1, &SetTrashPeriod{})
	m.refuses(m.deletion(1), ErrNotFound, "--purge")
	m.refuses(m.deletionIn(DeleteSkipTrash, 1), ErrNotFound, "--purge")
	if m.must(1, m.deletionIn(DeletePurge, 1)); len(m.s.Volumes) > 0 {
		t.Error("the volume has survived its purge")
	}
}

func TestTheTrashFreesTheName(t *testing.T) {
	m := servedAt(t, int(CapTrash)).withTrash()
	long := strings.Repeat("n", MaxNameBytes)
	m.must(1, &VolumeRename{Vol: 1, Name: long})
	squatter := createCmd(4, 2, 1, 16)
	squatter.Name = ("trash-1-" + long)[:MaxNameBytes]
	m.must(1, squatter)
	m.must(1, m.deletion(1))
	if name := m.s.Volume(1).Name; name == squatter.Name || !validName(name) {
		t.Errorf("its name in the trash is %q", name)
	}
	m.must(1, &VolumeRename{Vol: 2, Name: long})
	m.refuses(&Undelete{Vol: 1, Seen: m.s.Applied}, ErrExists, "--name")
	m.refuses(&Undelete{Vol: 1, Name: "e7.9", Seen: m.s.Applied}, ErrInvalid, "address")
	if m.change(&Undelete{Vol: 1, Name: "old"}); m.s.Volume(1).Name != "old" {
		t.Errorf("it has returned as %s", m.s.Volume(1).Name)
	}
}

func TestNothingUsesAVolumeInTheTrash(t *testing.T) {
	m := backedUp(t).withTrash()
	peer := &Peer{ID: UUID{1}, Name: "dr", Key: Secret{1}}
	m.must(1, &ReplicationEdit{Peer: peer})
	m.must(1, &HostAdd{Name: "x", MACs: []aoe.MAC{macX}})
	m.must(1, m.deletion(3))
	m.must(1, &Takeover{Vol: 3, Epoch: 1, Next: 2, Node: 1, Term: 1})
	for _, c := range []Body{
		&VolumeAttach{Vol: 3, Hosts: []string{"x"}, Seen: m.s.Applied},
		&VolumeAttach{Vol: 3, Everybody: true, Seen: m.s.Applied},
		&VolumeRename{Vol: 3, Name: "back"},
		&Grow{Vol: 3, SizeBytes: 1 << 30},
		&SetProtected{Vol: 3, On: true},
		&SetTrashPeriod{Vol: 3, Seconds: 1},
		&GroupAdd{Group: 1, Volumes: []raid.VolumeID{3}},
		&ExportSnapshot{Vol: 3, Epoch: 2, ID: m.s.NextVolume, Slot: 9, Snapshot: UUID{1}, SizeBytes: 4096},
		&BackupSchedule{SeriesKey: SeriesKey{"nas", Subject{Vol: 3}}, Keep: BackupKeep{Daily: 1}, Stamp: backupTime},
		&ReplicationEdit{Version: 1, Link: &Link{ID: UUID{2}, Peer: peer.ID, Vol: 3}},
	} {
		m.refusesWith(c, "clade volume undelete")
	}
	if err := cloneCmd(m.s, 3, 8).Check(m.s); err == nil || !strings.Contains(err.Error(), "trash") {
		t.Errorf("a clone: %v", err)
	}
}

func TestUndeleteReadmitsNoHostThatWasFencedOrRemoved(t *testing.T) {
	m := withNVMe(t).withTrash()
	m.change(&VolumeAttach{Vol: 1, Hosts: []string{"x"}})
	m.must(1, m.deletion(1))
	m.change(&VolumeDetach{Vol: 1, Hosts: []string{"y"}})
	m.must(1, &HostRemove{Name: "z"})
	m.must(1, &HostAdd{Name: "z", NVMe: loginZ})
	moved := aoe.MAC{2, 9, 9, 9, 9, 9}
	m.must(1, &HostAdd{Name: "x", MACs: []aoe.MAC{moved}, Replace: true})
	m.change(&Undelete{Vol: 1})
	if a := m.s.Volume(1).Access; !slices.Equal(a.Hosts.Names(), []string{"x"}) || a.Admits(macX) || !a.Admits(moved) {
		t.Errorf("access: %+v", a)
	}
}

func TestUndeleteReadmitsNobodyAfterAllHostsWereDetached(t *testing.T) {
	for name, access := range map[string]*VolumeAttach{
		"attached to a host": {Vol: 1, Hosts: []string{"x"}},
		"open to all":        {Vol: 1, Everybody: true},
	} {
		m := withHosts(t).withTrash()
		m.change(access)
		m.must(1, m.deletion(1))
		m.change(&VolumeDetach{Vol: 1, Everybody: true})
		m.change(&Undelete{Vol: 1})
		expect(t, name+": admitted", m.vol().Access.Admits(macX), false)
	}
}

func TestClonesEnterTheTrashFirstAndLeaveItLast(t *testing.T) {
	m := grouped(t).withTrash()
	m.must(1, &Grow{Vol: 3, SizeBytes: 1 << 30})
	clone := m.clone(3, 8)
	m.refuses(m.deletion(3), ErrInUse, "flatten")
	m.must(1, m.deletion(clone))
	m.refuses(m.deletionIn(DeleteSkipTrash, 3), ErrInUse, "--purge trash-4-c8")
	m.must(1, m.deletion(3))
	m.refuses(m.deletionIn(DeleteExpired, 3), ErrInUse, "clones in the trash")
	m.refusesWith(&Undelete{Vol: clone, Seen: m.s.Applied}, "needs its parent")
	m.change(&Undelete{Vol: 3})
	m.change(&Undelete{Vol: clone})
	if !m.s.Volume(clone).Origin.Pins() {
		t.Error("the clone has lost its origin")
	}
}

func TestAVolumeInTheTrashLeavesItsGroupAndRejoinsIt(t *testing.T) {
	m := grouped(t).withTrash()
	manual := m.takeSet("mine", SetManual)
	scheduled := m.takeSet("hourly", SetScheduled)
	m.refuses(m.deletion(2), ErrInUse, "group snapshot")
	m.must(1, &SetDelete{Set: manual})
	m.must(1, m.deletion(2))
	if m.s.Groups.Of(2) != nil {
		t.Error("it is still in its group")
	}
	m.change(&Undelete{Vol: 2})
	if _, err := (&GroupRollback{Set: scheduled, Name: "undo"}).Check(m.s); err != nil || m.s.Groups.Of(2) == nil {
		t.Errorf("after the undelete, its group is %v; a rollback: %v", m.s.Groups.Of(2), err)
	}
	m.must(1, m.deletion(2))
	m.must(1, &GroupDelete{Group: 1, Sets: true})
	m.change(&Undelete{Vol: 2})
	roundTrip(t, m.s)
}

func TestBackupsEndInTheTrashAndResumeAfterIt(t *testing.T) {
	m := caredFor(t).withTrash()
	m.scheduleBackups(Subject{Vol: 3}, "", BackupKeep{Hourly: 5})
	key, b := SeriesKey{"nas", Subject{Vol: 3}}, m.s.Backups()
	m.must(1, m.deletion(3))
	m.must(1, &BackupSync{Stamp: backupTime})
	if b.SeriesOf(key) != nil || len(b.Idle) != 1 || b.Idle[0].Idle.Name != "v3" || b.Dormant[0].Name != "v3" {
		t.Errorf("in the trash: %+v", b)
	}
	m.change(&Undelete{Vol: 3})
	m.must(1, &BackupSync{Stamp: backupTime})
	if x := b.SeriesOf(key); x == nil || x.Keep != (BackupKeep{Hourly: 5, Daily: 7}) || len(b.Dormant) > 0 {
		t.Errorf("after the undelete: %+v, dormant: %v", x, b.Dormant)
	}
}

func TestTheTrashStopsReplication(t *testing.T) {
	m := grouped(t).withTrash()
	peer := &Peer{ID: UUID{1}, Name: "dr", Key: Secret{1}}
	link := Link{ID: UUID{2}, Peer: peer.ID, Vol: 3, Started: true}
	m.must(1, &ReplicationEdit{Peer: peer, Link: &link})
	m.must(1, m.deletion(3))
	m.rejects(&ReplicationEdit{Version: 1, Link: &link}, ErrStale)
	m.change(&Undelete{Vol: 3})
	if r := m.s.Replication; !r.Link(3).Stopped || len(r.Ended) != 1 || r.Ended[0].WithPeer {
		t.Errorf("replication: %+v", r)
	}
}

func TestARecoveryRestartsTheTrashPeriod(t *testing.T) {
	s := recoverState(t, 1, "db", "kept")
	applyNext(t, s, &SetTrashPeriod{Seconds: 60})
	applyNext(t, s, &SetProtected{Vol: 2, On: true})
	applyNext(t, s, &Delete{Vol: 1, TimeMs: 1e12})
	start := &StartTrashPeriod{Vol: 1, Ver: s.Volume(1).Data.Ver, TimeMs: 2e12}
	if _, r := s.DryRun(start); r.OK() {
		t.Error("a period that is running has started again")
	}
	nodes := []RecoveryNode{{Name: "n1", Info: NodeInfo{Addr: "a:1"}}}
	r := mustRecover(t, s, &Recovery{Cluster: UUID{2}, Nodes: nodes})
	if r.Volume(1).Trash.SinceMs != 0 || s.Volume(1).Trash.SinceMs != 1e12 || !r.Volume(2).Protected() ||
		r.Defaults.TrashSeconds != 60 {
		t.Errorf("recovered: %+v, %+v", r.Volume(1).Trash, r.Volume(2).Deletion)
	}
	start.Ver = r.Volume(1).Data.Ver
	if applyNext(t, r, start); r.Volume(1).Trash.SinceMs != 2e12 {
		t.Errorf("started: %+v", r.Volume(1).Trash)
	}
	applyNext(t, r, &Undelete{Vol: 1, Seen: r.Applied})
	applyNext(t, r, &SetProtected{Vol: 2, Seen: r.Applied})
}
