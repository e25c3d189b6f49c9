package membership

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"clade/raid"
)

// grouped returns a cluster with the thin volumes 1 to 3, of which 1 and 2 form group 1.
func grouped(t *testing.T) *machine {
	m := newClusterAt(t, int(capGroups), 3, 1)
	for slot := range Slot(3) {
		c := createCmd(slot, 2, 1, 64)
		c.Name, c.Thin = fmt.Sprint("v", slot+1), true
		m.must(1, &Takeover{Vol: m.must(1, c).Volume, Next: 1, Node: 1, Term: 1})
	}
	m.must(1, &GroupCreate{Name: "vm", Volumes: []raid.VolumeID{1, 2}})
	return m
}

// begin begins a set of group 1, and returns the command that commits it.
func (m *machine) begin(name string, kind SetKind) *SetCommit {
	m.t.Helper()
	m.must(1, &SetBegin{Group: 1, Name: name, Kind: kind, Nonce: Nonce{7}, TimeMs: 1e12})
	x := m.s.Groups.Taking[len(m.s.Groups.Taking)-1]
	c := &SetCommit{Set: x.ID}
	for _, member := range x.Members {
		c.Members = append(c.Members, SealedMember{m.s.Volume(member.Vol).Data.Epoch, 64 << 20})
	}
	return c
}

func (m *machine) takeSet(name string, kind SetKind) SetID {
	m.t.Helper()
	c := m.begin(name, kind)
	m.must(1, c)
	return c.Set
}

// refuses checks that a command is void for a reason, and changes nothing.
func (m *machine) refuses(c Body, reason error, text string) {
	m.t.Helper()
	after, r := m.s.DryRun(c)
	if !errors.Is(r.Err, reason) || !strings.Contains(r.Err.Error(), text) {
		m.t.Errorf("%s: %v, want %q with %q", c.CommandType(), r.Err, reason, text)
	}
	if !bytes.Equal(after.Snapshot(), m.s.Snapshot()) {
		m.t.Errorf("the void %s has changed the state", c.CommandType())
	}
}

// deletion takes a volume from its owner, and returns the command that deletes it.
func (m *machine) deletion(vol raid.VolumeID) *Delete {
	m.apply(1, volCmd(raid.VolumeCommand{Kind: raid.CmdRelease, Vol: vol, Epoch: 1}))
	d := m.s.Volume(vol).Data
	return &Delete{Vol: vol, Epoch: d.Epoch, Ver: d.Ver}
}

func cloneGroup(set SetID) *GroupClone {
	return &GroupClone{Set: set, Name: "copy",
		Clones: []MemberClone{{1, Create{Slot: 8, Name: "c1"}}, {2, Create{Slot: 9, Name: "c2"}}}}
}

func TestGroupCommandsCheckTheirInput(t *testing.T) {
	servedAt(t, int(capClones)).refuses(&GroupCreate{Name: "vm"}, ErrFeature, "clade upgrade finish")
	m := grouped(t)
	m.refuses(&GroupCreate{Name: "vm"}, ErrExists, "vm")
	m.refuses(&GroupCreate{Name: "a@b"}, ErrInvalid, "letters")
	m.refuses(&GroupCreate{Name: "x", Volumes: []raid.VolumeID{3, 2}}, ErrInUse, "clade group remove vm v2")
	m.refuses(&GroupCreate{Name: "x", Volumes: []raid.VolumeID{3, 3}}, ErrInvalid, "twice")
	m.refuses(&GroupCreate{Name: "x", Volumes: make([]raid.VolumeID, 33)}, ErrInvalid, "at most 32")
	m.refuses(&GroupAdd{Group: 1, Volumes: []raid.VolumeID{9}}, ErrNotFound, "volume 9")
	m.refuses(&GroupAdd{Group: 2}, ErrNotFound, "group 2")
	m.refuses(&GroupRemove{Group: 1, Volumes: []raid.VolumeID{3}}, ErrNotFound, "v3")
	m.refuses(&GroupSchedule{Group: 1, Schedule: SetSchedule{Hourly: 1000, Daily: 1}}, ErrInvalid, "1001")
	m.refuses(&SetBegin{Name: "x", Kind: SetManual}, ErrInvalid, "at least one")
	m.refuses(&SetBegin{Name: "x", Kind: SetUndo, Group: 1}, ErrInvalid, "kind")
	m.takeSet("a", SetManual)
	m.refuses(&SetBegin{Group: 1, Name: "a", Kind: SetManual}, ErrExists, `"a"`)
	m.refuses(&GroupDelete{Group: 1}, ErrInUse, "clade group snapshots vm")
	m.must(1, &GroupAdd{Group: 1, Volumes: []raid.VolumeID{2, 3}})
	m.begin("b", SetManual)
	if s, err := Restore(m.s.Snapshot()); err != nil || !reflect.DeepEqual(s.Groups, m.s.Groups) {
		t.Errorf("the groups are not restored: %v", err)
	}
	m.must(1, &GroupDelete{Group: 1, Sets: true})
	if g := m.s.Groups; len(g.All)+len(g.Sets)+len(g.Taking) > 0 || g.Of(1) != nil || len(m.s.Volumes) != 3 {
		t.Errorf("after the deletion: %+v", g)
	}
}

func TestASetCommitsOnlyInTheEpochsOfItsCuts(t *testing.T) {
	m := grouped(t)
	commit := m.begin("a", SetManual)
	m.deletion(2)
	m.must(1, &Takeover{Vol: 2, Epoch: 1, Next: 2, Node: 2, Term: 1})
	m.refuses(commit, errStale, "v2")
	m.must(1, &SetAbort{Set: commit.Set})
	m.refuses(&SetAbort{Set: m.takeSet("a", SetManual)}, ErrNotFound, "")
}

func TestAVolumeIsInOneSetAtATime(t *testing.T) {
	m := grouped(t)
	m.begin("a", SetManual)
	m.refuses(&SetBegin{Volumes: []raid.VolumeID{3, 2}, Name: "b", Kind: SetManual}, ErrTaking, "v2")
	m.must(1, &SetBegin{Volumes: []raid.VolumeID{3}, Name: "b", Kind: SetManual})
}

func TestDeletingAVolumeBreaksNoManualSet(t *testing.T) {
	m := grouped(t)
	manual, scheduled := m.takeSet("my set", SetManual), m.takeSet("auto", SetScheduled)
	m.refuses(m.deletion(2), ErrInUse, "clade group delete-snapshot 'vm@my set'")
	m.must(1, &SetDelete{Set: manual})
	m.must(1, m.deletion(2))
	if g := &m.s.Groups; g.Set(scheduled).Complete() || len(g.Group(1).Volumes) != 1 {
		t.Errorf("the set is %+v, and the group %+v", g.Set(scheduled), g.Group(1))
	}
	m.refuses(cloneGroup(scheduled), ErrInvalid, "incomplete")
	if m.must(1, m.deletion(1)); len(m.s.Groups.Sets) > 0 {
		t.Error("a set without members is left")
	}
}

func TestAGroupIsClonedWholeOrNotAtAll(t *testing.T) {
	m := grouped(t)
	set := m.takeSet("a", SetScheduled)
	c := cloneGroup(set)
	c.Clones[1].Volume.Name = "v3"
	m.refuses(c, ErrExists, "v3")
	c = cloneGroup(set)
	c.Name = "vm"
	m.refuses(c, ErrExists, "vm")
	c.Clones = c.Clones[:1]
	m.refuses(c, ErrInvalid, "each member")
	m.must(1, cloneGroup(set))
	for i, vol := range m.s.Groups.Named("copy").Volumes {
		if o := m.s.Volume(vol).Origin; o.Parent != raid.VolumeID(i+1) || o.Snapshot != set.SnapshotID(o.Parent) {
			t.Errorf("clone %d has the origin %+v", i, o)
		}
	}
	m.refuses(&SetDelete{Set: set}, ErrInUse, "flatten them") // it names all clones
	m.refuses(&GroupDelete{Group: 1, Sets: true}, ErrInUse, "clade volume flatten")
}

func TestAGroupStaysClosedUntilAllAreRolledBack(t *testing.T) {
	m := grouped(t)
	set := m.takeSet("a", SetManual)
	decision := &GroupRollback{Set: set, Version: m.s.Groups.Group(1).Version, Name: "undo", Request: 7}
	m.must(1, decision)
	undo := m.s.Groups.Group(1).Rollback.Undo.ID
	m.must(1, &MemberRolledBack{Vol: 1, Undo: undo})
	for _, c := range []Body{&SetDelete{Set: set}, &GroupDelete{Group: 1, Sets: true}, m.deletion(1),
		&GroupAdd{Group: 1}, &GroupRemove{Group: 1, Volumes: []raid.VolumeID{2}},
		&GroupRemove{Group: 1, Volumes: []raid.VolumeID{1}, Force: true},
		&SetBegin{Volumes: []raid.VolumeID{1}, Name: "b", Kind: SetManual}} {
		m.refuses(c, ErrInUse, "rollback")
	}
	forced, _ := m.s.DryRun(&GroupRemove{Group: 1, Volumes: []raid.VolumeID{2}, Force: true})
	if forced.Groups.Group(1).Rollback != nil || len(forced.Groups.Set(undo).Members) != 1 {
		t.Errorf("without its lost member, the group is %+v", forced.Groups.Group(1))
	}
	m.must(1, &MemberRolledBack{Vol: 2, Undo: undo})
	if m.s.Groups.Group(1).Rollback != nil || m.s.Groups.Set(undo) == nil || m.s.Volume(2).Rollbacks() != 1 {
		t.Fatalf("at the end, the group is %+v", m.s.Groups.Group(1))
	}
	m.must(1, &SetDelete{Set: undo})
	m.refuses(decision, errStale, "changed") // a late duplicate
	if got := m.s.Groups.Group(1).RolledBack; len(got) != 1 || got[0] != decision.Request {
		t.Errorf("the group remembers the requests %v", got)
	}
	m.must(1, &GroupAdd{Group: 1, Volumes: []raid.VolumeID{3}})
	m.refuses(decision, ErrInvalid, "clade group remove vm v3")
}

func TestARecoveryTellsDeletedSetsFromForgottenOnes(t *testing.T) {
	m := grouped(t)
	kept, deleted := m.takeSet("kept", SetManual), m.takeSet("deleted", SetManual)
	m.must(1, &SetDelete{Set: deleted})
	begun := m.begin("begun", SetManual)
	backup := m.s.Clone()
	m.must(1, begun)
	later := m.takeSet("later", SetManual)
	nodes := []RecoveryNode{{Name: "n1", Info: testInfo(1)}}
	m.s = mustRecover(t, backup, &Recovery{Cluster: UUID{9}, Nodes: nodes})
	fresh := m.takeSet("fresh", SetManual)
	for id, want := range map[SetID]bool{kept: false, deleted: false, fresh: false, begun.Set: true, later: true} {
		if m.s.Groups.Forgotten(id) != want {
			t.Errorf("set %v: forgotten is not %t", id, want)
		}
	}
	if old := m.s.Groups.Inherited(); len(old) != 1 || old[0].ID != kept {
		t.Errorf("the sets from before the recovery are %v", old)
	}
}

func TestWhichSnapshotsOfItsVolumesAGroupKeeps(t *testing.T) {
	m := grouped(t)
	g, commit := &m.s.Groups, m.begin("a", SetScheduled)
	set, unknown := commit.Set, SetID{9}
	keeps := func(vol raid.VolumeID, id SetID) bool { return g.Keeps(vol, id.SnapshotID(vol)) }
	expect(t, "while it is being taken", keeps(1, set), true)
	m.rejects(&SetBegin{Group: 1, Name: "a", Kind: SetManual}, ErrTaking)
	m.rejects(&SetCommit{Set: set, Members: commit.Members[:1]}, ErrNotFound)
	m.all(commit)
	expect(t, "of a volume outside it", keeps(3, set), false)
	expect(t, "another volume's member", g.Keeps(1, set.SnapshotID(2)), false)
	expect(t, "of an unknown set", keeps(1, unknown), false)
	expect(t, "expendable", g.Expendable(g.Set(set), nil), true)
	expect(t, "expendable while pinned", g.Expendable(g.Set(set), SetPins{set: m.vol()}), false)
	expect(t, "a manual one is expendable", g.Expendable(g.Set(m.takeSet("b", SetManual)), nil), false)

	m.all(&GroupRollback{Set: set, Version: g.Group(1).Version, Name: "undo"})
	undo := g.Group(1).Rollback.Undo.ID
	expect(t, "the undo snapshot of a rollback", keeps(1, undo), true)
	expect(t, "of an unknown set meanwhile", keeps(1, unknown), false)
	expect(t, "the rollback's target is expendable", g.Expendable(g.Set(set), nil), false)
	m.all(&MemberRolledBack{Vol: 1, Undo: undo}).tries(verdicts{
		"a repeated report":      {&MemberRolledBack{Vol: 1, Undo: undo}, errStale},
		"of an earlier rollback": {&MemberRolledBack{Vol: 2, Undo: unknown}, errStale},
		"of another volume":      {&MemberRolledBack{Vol: 3, Undo: undo}, errStale},
	})
	m.all(&MemberRolledBack{Vol: 2, Undo: undo}).rejects(&MemberRolledBack{Vol: 2, Undo: undo}, errStale)

	g.Set(set).Member(1).Lost = true
	expect(t, "a lost member", keeps(1, set), false)
	m.rejects(&GroupRollback{Set: set, Version: g.Group(1).Version, Name: "again"}, ErrInvalid)
}

func TestAMalformedGroupSnapshotIsNotBegun(t *testing.T) {
	valid := SetBegin{Volumes: []raid.VolumeID{3}, Name: "a", Kind: SetManual}
	m := grouped(t)
	rejectsEach(m, valid, ErrInvalid, map[string]func(*SetBegin){
		"no name":                   func(c *SetBegin) { c.Name = "" },
		"a long name":               func(c *SetBegin) { c.Name = tooLong },
		"scheduled without a group": func(c *SetBegin) { c.Kind = SetScheduled },
	})
	rejectsEach(m, valid, ErrNotFound, map[string]func(*SetBegin){
		"a deleted volume": func(c *SetBegin) { c.Volumes = []raid.VolumeID{9} },
	})
	_, err := ParseSetID("0102")
	expectError(t, "a short id", err, ErrInvalid)
}

// An owner frees the members of a deleted set, and keeps those of a set that it cannot account for.
func TestSetsThatTheMetadataCannotKnowAreNotTakenForDeleted(t *testing.T) {
	m := grouped(t)
	before := m.s.Clone()
	id := m.takeSet("a", SetManual)
	expect(t, "a set that is newer than the metadata", before.Groups.Orphaned(1, id), true)
	m.must(1, &SetDelete{Set: id})
	expect(t, "a deleted set", m.s.Groups.Orphaned(1, id), false)

	m = grouped(t)
	m.s.Recoveries.Ancestors = []UUID{{2}} // recovered from a backup that predates groups
	m.takeSet("b", SetManual)
	expect(t, "a set of the lost cluster", m.s.Groups.Orphaned(1, id), true)
}

func TestAGroupSnapshotThatIsInUseBlocksOtherCommands(t *testing.T) {
	m := grouped(t)
	id := m.takeSet("a", SetManual)
	export := showCmd(m.s, 9, 1)
	export.Snapshot, export.SizeBytes = id.SnapshotID(1), 64<<20
	m.all(export).refuses(&SetDelete{Set: id}, ErrInUse, "unexport that first")

	m.begin("b", SetManual)
	m.rejects(&GroupRollback{Set: id, Version: m.s.Groups.Group(1).Version, Name: "undo"}, ErrTaking)
}

func TestWhichSetsPreventTheDeletionOfAMember(t *testing.T) {
	m := grouped(t)
	set := m.takeSet("a", SetManual)
	m.must(1, m.deletion(3)) // it is in no set
	m.must(1, &GroupRollback{Set: set, Version: m.s.Groups.Group(1).Version, Name: "undo"})
	undo := m.s.Groups.Group(1).Rollback.Undo.ID
	m.all(&MemberRolledBack{Vol: 1, Undo: undo}, &MemberRolledBack{Vol: 2, Undo: undo}, &SetDelete{Set: set})
	m.refuses(m.deletion(2), ErrInUse, "vm@undo")
	m.must(1, &SetLose{Set: undo, Vol: 2})
	m.must(1, m.deletion(2))
}
