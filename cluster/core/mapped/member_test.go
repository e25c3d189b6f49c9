package mapped

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"clade/cluster/core/groups"
	"clade/cluster/core/replication"
	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
	"clade/raid/blockmap"
	"clade/raid/rule"
)

// newMember returns the only member of group 1. Its first block holds 1.
func newMember(t *testing.T) *served {
	v := newVolume(t)
	v.write(0, 1, 1)
	v.commit(&membership.GroupCreate{Name: "vm", Volumes: []raid.VolumeID{v.ID}})
	return v
}

func (v *served) beginSet(name string, kind membership.SetKind) membership.SetID {
	v.t.Helper()
	v.commit(&membership.SetBegin{Nonce: membership.Nonce{byte(v.nextID())}, Group: 1, Name: name, Kind: kind,
		TimeMs: v.rig.node.nowMs()})
	return v.State.Groups.Taking[0].ID
}

// obey gives the owner an order, and returns the outcome that it reports within a turn.
func (v *served) obey(order groups.Order) error {
	v.reports = nil
	v.Map.Member.Obey(1, order)
	v.rig.turn()
	return v.reported()
}

func (v *served) reported() error {
	switch {
	case len(v.reports) == 0:
		return errNoAnswer
	case v.reports[0].Err != "":
		return refusal.WithCode(v.reports[0].Code, errors.New(v.reports[0].Err))
	}
	return nil
}

func (v *served) mustObey(set membership.SetID, steps ...groups.Step) {
	v.t.Helper()
	for _, step := range steps {
		if err := v.obey(groups.Order{Step: step, Set: set}); err != nil {
			v.t.Fatalf("step %d: %v", step, err)
		}
	}
}

func (v *served) takeSet(name string, kind membership.SetKind) membership.SetID {
	v.t.Helper()
	set := v.beginSet(name, kind)
	v.mustObey(set, groups.Prepare, groups.Cut, groups.Release)
	v.commit(&membership.SetCommit{Set: set,
		Members: []membership.SealedMember{{Epoch: v.Epoch, SizeBytes: volumeBytes}}})
	return set
}

func (v *served) decideRollback(set membership.SetID) {
	v.t.Helper()
	v.commit(&membership.GroupRollback{Set: set, Version: v.State.Groups.Group(1).Version, Name: "undo",
		TimeMs: mondayMs})
}

func TestAMemberIsPreparedOnlyIfItCanBeCutImmediately(t *testing.T) {
	const silence = "no answer"
	for name, c := range map[string]struct {
		kind         membership.SetKind
		state        func(*served)
		prepare, cut string
	}{
		"ready":                {membership.SetScheduled, nothing, "", ""},
		"being taken over":     {membership.SetManual, func(v *served) { v.opening = true }, silence, "try again"},
		"being handed off":     {membership.SetManual, func(v *served) { v.handingOff = true }, silence, "try again"},
		"name in use":          {membership.SetManual, func(v *served) { v.snapshot("a") }, "that name", "that name"},
		"full":                 {membership.SetManual, func(v *served) { v.fill(0, 1) }, "", ""},
		"full, for a schedule": {membership.SetScheduled, func(v *served) { v.fill(0, 1) }, "free space", ""},
		"being rolled back": {membership.SetManual, func(v *served) {
			v.snapshot("earlier")
			v.backupsLag = true
			_, _ = v.ask(request{Op: wire.SnapshotRollback, Name: "earlier"})
		}, silence, "try again"},
	} {
		t.Run(name, func(t *testing.T) {
			v := newMember(t)
			c.state(v)
			set := v.beginSet("a", c.kind)
			expectError(t, v.obey(groups.Order{Step: groups.Prepare, Set: set}), c.prepare)
			expectError(t, v.obey(groups.Order{Step: groups.Cut, Set: set}), c.cut)
		})
	}
}

func TestAMemberIsNotCutWithoutARowThatPinsItsSnapshot(t *testing.T) {
	v := newMember(t)
	outsider := v.create(true)
	set := v.beginSet("a", membership.SetManual)
	expect(t, "another volume", outsider.obey(groups.Order{Step: groups.Cut, Set: set}), errNoAnswer)
	expect(t, "a release before the cut", v.obey(groups.Order{Step: groups.Release, Set: set}), errNoAnswer)
	v.commit(&membership.SetAbort{Set: set})
	expect(t, "an aborted set", v.obey(groups.Order{Step: groups.Cut, Set: set}), errNoAnswer)
	v.expectSnapshots("")
	outsider.expectSnapshots("")
}

func TestHowAHoldEnds(t *testing.T) {
	for name, c := range map[string]struct {
		end     func(*served, membership.SetID)
		release string
		stored  string
	}{
		"released": {func(v *served, set membership.SetID) { v.mustObey(set, groups.Release) }, "", "a"},
		"expired":  {func(v *served, _ membership.SetID) { v.run(blockmap.HoldMaxNs) }, "could not be held", "a"},
		"aborted": {func(v *served, set membership.SetID) { v.commit(&membership.SetAbort{Set: set}) }, "no answer",
			""},
	} {
		t.Run(name, func(t *testing.T) {
			v := newMember(t)
			set := v.beginSet("a", membership.SetManual)
			v.mustObey(set, groups.Cut, groups.Cut)
			write := v.startWrite(0, 1, 2)
			v.commit(&membership.GroupSchedule{Group: 1}) // any other change of the group
			v.run(2 * turnNs)
			expect(t, "a write during the hold", v.done[write].Kind, 0)
			expect(t, "listed before the commit", len(v.Map.upkeep.have.Snapshots), 0)
			expect(t, "growth is deferred", v.Map.Member.DefersGrowth(), true)
			expect(t, "a turn is due when the hold expires", v.Map.NextNs() <= v.nowNs+blockmap.HoldMaxNs, true)

			c.end(v, set)
			v.run(2 * turnNs)
			expect(t, "the write afterwards", v.done[write].Kind, raid.DoneWrite)
			expectError(t, v.obey(groups.Order{Step: groups.Release, Set: set}), c.release)
			v.expectSnapshots(c.stored)
		})
	}
}

func TestAMemberIsSealedOnlyWhenItsSnapshotIsDurable(t *testing.T) {
	v := newMember(t)
	set := v.beginSet("a", membership.SetManual)
	v.diskStuck = true
	v.mustObey(set, groups.Cut)
	expect(t, "before the disk has it", v.obey(groups.Order{Step: groups.Release, Set: set}), errNoAnswer)
	v.diskStuck = false
	v.run(turnNs)
	expectError(t, v.reported(), "")
}

func TestAMemberOfASetIsChangedOnlyWithItsGroup(t *testing.T) {
	v := newMember(t)
	set := v.takeSet("a", membership.SetManual)
	for op, advice := range map[string]string{
		wire.SnapshotDelete:   "group delete-snapshot",
		wire.SnapshotKeep:     "group clone",
		wire.SnapshotRollback: "group rollback",
	} {
		_, err := v.ask(request{Op: op, Name: "a"})
		expectError(t, err, advice)
	}
	v.commit(&membership.GroupRemove{Group: 1, Volumes: []raid.VolumeID{v.ID}})
	_, err := v.dryRun(request{Op: wire.SnapshotRollback, Name: "a"})
	expectError(t, err, "")
	v.commit(&membership.GroupCreate{Name: "other", Volumes: []raid.VolumeID{v.ID}})
	_, err = v.dryRun(request{Op: wire.SnapshotRollback, Name: "a"})
	expectError(t, err, "")

	v.commit(&membership.SetDelete{Set: set})
	v.run(second)
	v.expectSnapshots("")
}

func TestHowMembersOfSetsAreListed(t *testing.T) {
	for kind, want := range map[membership.SetKind][2]bool{ // scheduled, temporary
		membership.SetManual:    {false, false},
		membership.SetScheduled: {true, false},
		membership.SetPoint:     {false, true},
	} {
		v := newMember(t)
		v.takeSet("a", kind)
		s := v.must(request{Op: wire.SnapshotList}).Snapshots[0]
		expect(t, string(kind), [2]bool{s.Scheduled, s.Temporary}, want)
		expect(t, "group and pins", s.Group+" "+strings.Join(s.PinnedBy, " "), "vm group")
	}
}

// The recovered metadata is from before the set.
func TestARecoveryKeepsTheMembersOfForgottenSets(t *testing.T) {
	for kind, want := range map[membership.SetKind]string{membership.SetManual: "a", membership.SetPoint: ""} {
		v := newMember(t)
		before := v.State.Groups
		v.takeSet("a", kind)
		v.State.Groups = before
		v.restart()
		v.run(second)
		v.expectSnapshots(want)
		for _, s := range v.stored() {
			expect(t, "flags", s.Flags, 0)
		}
	}
}

// The recovered metadata is from before the set's deletion.
func TestARecoveryDropsTheSetsWhoseMembersAreGone(t *testing.T) {
	v := newMember(t)
	kept, deleted := v.takeSet("kept", membership.SetManual), v.takeSet("deleted", membership.SetManual)
	before := v.State.Groups
	v.commit(&membership.SetDelete{Set: deleted})
	v.run(second)
	v.State.Groups = before
	v.State.Groups.Skipped = []membership.SetNumbers{{First: 3, Last: 100}}
	v.rig.node.Groups.inherited = nil // as in a new process
	v.restart()
	v.run(second)
	if sets := v.State.Groups.Sets; len(sets) != 1 || sets[0].ID != kept {
		t.Errorf("the sets are %+v", sets)
	}
	expect(t, "idle afterwards", v.Map.Member.idle(), true)
}

func TestAMemberRefusesARollbackThatItCouldNotFinish(t *testing.T) {
	for name, c := range map[string]struct {
		state   func(*served)
		force   bool
		refusal string
	}{
		"ready":            {nothing, false, ""},
		"open":             {openByHost, false, "db1"},
		"open, with force": {openByHost, true, ""},
		"replica":          {makeReplica, true, "is a replica"},
		"being handed off": {func(v *served) { v.handingOff = true }, true, "no answer"},
		"set deleted":      {func(v *served) { v.State.Groups.Sets = nil }, true, "no answer"},
		"receiving":        {(*served).startReceive, true, "receiving a snapshot"},
		"snapshot lost": {func(v *served) {
			v.Map.Blocks.Snapshots.Sets.Keeps = nil
			v.run(second)
		}, true, "no such snapshot"},
	} {
		t.Run(name, func(t *testing.T) {
			v := newMember(t)
			set := v.takeSet("a", membership.SetManual)
			c.state(v)
			expectError(t, v.obey(groups.Order{Step: groups.Check, Set: set, Force: c.force}), c.refusal)
		})
	}
}

func TestAGroupsRollbackSurvivesARecoveryAtAnyStep(t *testing.T) {
	v := newMember(t)
	set := v.takeSet("a", membership.SetManual)
	v.write(0, 1, 2)
	v.backupsLag = true
	v.decideRollback(set)
	v.run(second)
	v.expectSnapshots("a") // a recovered cluster would not know the decision
	expect(t, "hosts are admitted", v.Admitting(true, false), false)
	expect(t, "readers of snapshots are admitted", v.Admitting(true, true), true)
	expect(t, "idle", v.Map.IdleUntilNs(0, second), 0)
	for _, q := range []request{{Op: wire.SnapshotRollback, Name: "a"}, {Op: wire.SnapshotReplicate,
		Replication: &replication.Request{Op: replication.OpView, Group: replication.ID{1}}}} {
		_, err := v.ask(q)
		expect(t, q.Op+" meanwhile", refusal.CodeOf(err), refusal.InUse)
	}

	v.backupsLag, v.raftDown = false, true
	v.run(second)
	v.expectSnapshots("a undo")
	if n := len(proposals[*membership.MemberRolledBack](v.rig)); n < 2 || n > 5 {
		t.Errorf("the end is proposed %d times in a second", n)
	}
	v.raftDown = false
	v.restart() // the next owner finds the work done
	v.run(second)
	v.expectSnapshots("a undo")
	expect(t, "hosts are admitted afterwards", v.Admitting(false, false), true)
	v.expectBlock(0, 1)
}

// Without its undo snapshot, a member of a recovered cluster would be rolled back a second time.
func TestAnUndoSnapshotStaysUntilTheMetadataBackupsHaveTheEndOfItsRollback(t *testing.T) {
	v := newMember(t)
	v.decideRollback(v.takeSet("a", membership.SetManual))
	v.raftDown = true
	v.run(second)
	v.raftDown, v.backupsLag = false, true
	undo := v.State.Groups.Group(1).Rollback.Undo.ID
	v.commit(&membership.MemberRolledBack{Vol: v.ID, Undo: undo})
	v.commit(&membership.SetDelete{Set: undo})
	v.run(second)
	v.expectSnapshots("a undo")
	v.backupsLag = false
	v.run(second)
	v.expectSnapshots("a")
}

func TestAGroupsRollbackKeepsThePreviousContentsUnderAFreeName(t *testing.T) {
	v := newMember(t)
	set := v.takeSet("a", membership.SetManual)
	v.snapshot("undo")
	v.write(0, 1, 2)
	v.decideRollback(set)
	v.run(second)
	v.expectBlock(0, 1)
	v.clone(v.stored()[2].Name).expectBlock(0, 2)
}

func TestAMemberThatCannotBeRolledBackKeepsItsGroupClosed(t *testing.T) {
	v := newMember(t)
	set := v.takeSet("a", membership.SetManual)
	makeReplica(v)
	v.decideRollback(set)
	v.run(3 * second)
	expect(t, "hosts are admitted", v.Admitting(true, false), false)
	expect(t, "notices", len(v.events), 1)
}

func TestWhichSetsAskForAMetadataBackup(t *testing.T) {
	for kind, want := range map[membership.SetKind]int{membership.SetManual: 1, membership.SetScheduled: 0} {
		v := newMember(t)
		set := v.takeSet("a", kind)
		expect(t, string(kind)+", before its commit", v.copies, 0)
		v.run(second)
		expect(t, string(kind), v.copies, want)
		v.commit(&membership.GroupSchedule{Group: 1})
		v.raftDown = true
		v.run(turnNs)
		expect(t, "another change", v.copies, want)
		v.decideRollback(set)
		v.run(turnNs)
		expect(t, "a rollback", v.copies, want+1)
	}
}

func TestARewindDropsTheSetsWhoseMembersItHasDiscarded(t *testing.T) {
	for name, rewind := range map[string]func(*raid.Volume){
		"it is done":    func(d *raid.Volume) { d.Rewinds = 1 },
		"it is allowed": func(d *raid.Volume) { d.RewindTo = raid.DiskSet{1} },
	} {
		v := newMember(t)
		v.takeSet("kept", membership.SetManual)
		lost := v.beginSet("lost", membership.SetManual)
		v.commit(&membership.SetCommit{Set: lost,
			Members: []membership.SealedMember{{Epoch: v.Epoch, SizeBytes: volumeBytes}}})
		rewind(v.Conf.Data)
		v.Map.Member.start()
		expect(t, name+": idle before the check", v.Map.Member.idle(), false)
		v.run(second)
		expect(t, name+": sets", len(v.State.Groups.Sets), 1)
		expect(t, name+": the one that stays", v.State.Groups.Sets[0].Name, "kept")
	}
}

func TestAMembersRefusalsHaveCodes(t *testing.T) {
	for name, c := range map[string]struct {
		state func(*served)
		kind  membership.SetKind
		want  refusal.Code
	}{
		"the name is in use": {func(v *served) { v.snapshot("b") }, membership.SetManual, refusal.Exists},
		"a replica":          {makeReplica, membership.SetManual, refusal.InUse},
		"no space":           {func(v *served) { v.fill(0, 1) }, membership.SetScheduled, refusal.NoRoom},
	} {
		v := newMember(t)
		v.snapshot("a")
		c.state(v)
		err := v.obey(groups.Order{Step: groups.Prepare, Set: v.beginSet("b", c.kind)})
		expect(t, name, refusal.CodeOf(err), c.want)
	}
	v := newMember(t)
	set := v.beginSet("a", membership.SetManual)
	v.Stops.Violations = []*rule.Violation{{}}
	v.restart()
	expectError(t, v.obey(groups.Order{Step: groups.Cut, Set: set}), "read-only")
}

func TestAFullMemberGrowsAlthoughThatVoidsASet(t *testing.T) {
	v := newMember(t)
	expect(t, "without a set", v.Map.Member.DefersGrowth(), false)
	v.fill(0, 1)
	v.mustObey(v.beginSet("a", membership.SetManual), groups.Cut)
	expect(t, "when writes wait", v.Map.Member.DefersGrowth(), false)
}

func TestAMemberOfADeletedSetIsListedOnlyWhileItIsInUse(t *testing.T) {
	for name, c := range map[string]struct {
		use    func(*served)
		listed int
	}{"unused": {nothing, 0}, "exported": {exportA, 1}} {
		v := newMember(t)
		set := v.takeSet("a", membership.SetManual)
		c.use(v)
		v.State.Groups.Sets = slices.DeleteFunc(slices.Clone(v.State.Groups.Sets),
			func(x *membership.Set) bool { return x.ID == set })
		have, _ := v.Map.Member.have()
		expect(t, name, len(have.Snapshots), c.listed)
	}
}

func TestAGroupsRollbackWaitsForWhatAMemberHasBegun(t *testing.T) {
	for name, c := range map[string]struct{ before, after func(*served) }{
		"a write in flight": {func(v *served) { v.diskStuck = true; v.startWrite(0, 1, 2) },
			func(v *served) { v.diskStuck = false }},
		"an unfinished copy": {(*served).startReceive, nothing},
	} {
		t.Run(name, func(t *testing.T) {
			v := newMember(t)
			set := v.takeSet("a", membership.SetManual)
			c.before(v)
			v.decideRollback(set)
			v.run(second / 2)
			c.after(v)
			v.run(second / 2)
			v.expectSnapshots("a undo")
			v.expectBlock(0, 1)
			expect(t, "notices", len(v.events), 0)
		})
	}
}

func TestAMemberThatHasRolledBackDoesNotDoItAgain(t *testing.T) {
	v := newMember(t)
	v.decideRollback(v.takeSet("a", membership.SetManual))
	v.State.Groups.Group(1).Rollback.Pending = []raid.VolumeID{9}
	v.run(second)
	v.expectSnapshots("a")
}

func TestAMemberRollsBackInOneJob(t *testing.T) {
	v := newMember(t)
	v.decideRollback(v.takeSet("a", membership.SetManual))
	v.diskStuck = true
	v.run(5 * turnNs)
	expect(t, "jobs", len(v.Map.asks), 1)
}

func TestAMemberWithoutItsMapTriesNoRollback(t *testing.T) {
	v := newMember(t)
	set := v.takeSet("a", membership.SetManual)
	v.loseMap()
	expect(t, "the check", v.obey(groups.Order{Step: groups.Check, Set: set}), errNoAnswer)
	v.decideRollback(set)
	v.run(second)
	expect(t, "notices", len(v.events), 0)
}

func TestAnExpiredHoldIsReportedWithoutWaitingForTheDisk(t *testing.T) {
	v := newMember(t)
	set := v.beginSet("a", membership.SetManual)
	v.diskStuck = true
	v.mustObey(set, groups.Cut)
	expect(t, "an unknown step", v.obey(groups.Order{Step: 99, Set: set}), errNoAnswer)
	v.run(blockmap.HoldMaxNs)
	expectError(t, v.obey(groups.Order{Step: groups.Release, Set: set}), "could not be held")
}

func TestAnOrphanThatReplicationPinsStaysTemporary(t *testing.T) {
	v := newMember(t)
	before := v.State.Groups
	v.takeSet("a", membership.SetManual)
	v.setLink(blockmap.Link{ID: theLink, Role: blockmap.Primary, Base: v.stored()[0].ID})
	v.State.Groups = before
	v.restart()
	v.run(second)
	expect(t, "temporary", v.stored()[0].Flags&blockmap.Temporary != 0, true)
}
