package core

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"clade/cluster/core/groups"
	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

// groupLab has a group of two volumes in the slots 1 and 2: a thick one on node 2, and a thin one
// on node 3. Node 1 leads.
type groupLab struct {
	*lab
	vols []raid.VolumeID
	host *station
}

func newGroupLab(t *testing.T) *groupLab {
	l := &groupLab{lab: newLab(t, 3)}
	l.found()
	l.setWall(1e12)
	l.vols, l.host = []raid.VolumeID{l.create(1, 2, 1), l.createThin(2, 4<<20)}, l.station(1)
	for i, vol := range l.vols {
		if slot, to := membership.Slot(i+1), raid.NodeID(i+2); l.server(slot).id != to {
			l.moveTo(vol, slot, to)
		}
	}
	l.must(1, &membership.GroupCreate{Name: "vm", Volumes: l.vols})
	return l
}

func (l *groupLab) groups() *membership.Groups {
	i := slices.IndexFunc(l.boxes, func(b *box) bool { return b.node != nil })
	return &l.boxes[i].node.State().Groups
}

// start passes a request to a node, and returns a function that waits for the answer.
func (l *groupLab) start(id raid.NodeID, q groups.Request) func() wire.AdminReply {
	l.next++
	b, r := l.box(id), wire.AdminRequest{ID: l.next, Kind: wire.KindGroup, Group: &q}
	b.input(func(now int64) { b.node.Admin(now, r) })
	return func() wire.AdminReply {
		l.t.Helper()
		l.until("an answer", func() bool { return l.calls[r.ID] != nil })
		return *l.calls[r.ID]
	}
}

func taking(name string) groups.Request { return groups.Request{Op: groups.Take, Group: 1, Name: name} }

func (l *groupLab) take(name string) *membership.Set {
	l.t.Helper()
	r := l.start(2, taking(name))()
	if r.Err != "" || l.box(2).node.State().Groups.Set(r.Set.ID) == nil {
		l.t.Fatalf("set %s: %+v", name, r)
	}
	return r.Set
}

// put writes the first block of both volumes.
func (l *groupLab) put(value byte) {
	l.t.Helper()
	l.host.fillSlot(1, 0, 1, value)
	l.host.fillSlot(2, 0, 1, value)
}

// expect reads the first block of some slots, as a host that has just opened them.
func (l *groupLab) expect(value byte, slots ...membership.Slot) {
	l.t.Helper()
	s := l.station(byte(len(l.stas) + 1))
	for _, slot := range slots {
		if got := s.read(slot, 0); got != value {
			l.t.Errorf("slot %d has %d, not %d", slot, got, value)
		}
	}
}

// stored checks which snapshots the members' block maps have, hidden ones included.
func (l *groupLab) stored(want ...string) {
	l.t.Helper()
	l.pass(second)
	for i, vol := range l.vols {
		have, _ := l.server(membership.Slot(i + 1)).node.vols.of(vol).Map.Blocks.Snapshots.Have()
		var got []string
		for _, s := range have.Snapshots {
			got = append(got, s.Name)
		}
		if !slices.Equal(got, want) || len(l.groups().Taking) > 0 {
			l.t.Errorf("volume %d has %q, not %q; %d sets are being taken", vol, got, want, len(l.groups().Taking))
		}
	}
}

// loseOrders makes the leader lose its orders for a step to the second volume.
func (l *groupLab) loseOrders(step groups.Step) {
	l.box(1).loses = func(m *wire.PeerMessage) bool {
		return m.GroupOrder != nil && m.GroupOrder.Step == step && m.GroupOrder.Vol == l.vols[1]
	}
}

// holding reports whether the volume with an index holds writes.
func (l *groupLab) holding(i int) bool {
	m := l.box(raid.NodeID(i + 2)).node.vols.of(l.vols[i]).Map
	if m == nil {
		return false
	}
	_, holding := m.Blocks.Snapshots.Sets.HoldEndNs()
	return holding
}

func TestASetIsTakenClonedAndDeletedAsAWhole(t *testing.T) {
	l := newGroupLab(t)
	l.put(1)
	set := l.take("a")
	if set.PauseUs <= 0 || set.PauseUs > 1000 {
		t.Errorf("hosts paused for %d µs", set.PauseUs)
	}
	l.put(2)
	s := l.mustSnap(l.vols[0], wire.SnapshotList, "")[0]
	if s.Temporary || s.Group != "vm" || s.Set != set.ID.String() {
		t.Errorf("the member is %+v", s)
	}
	for op, hint := range map[string]string{wire.SnapshotDelete: "delete-snapshot", wire.SnapshotRollback: "rollback"} {
		r := l.snap(1, l.vols[1], wire.SnapshotRequest{Op: op, Name: "a", Force: true})
		if r.Code != refusal.InUse || !strings.Contains(r.Err, "clade group "+hint+" vm@a") {
			t.Errorf("%s of one member: %+v", op, r)
		}
	}
	if r := l.operate(3, wire.AdminRequest{Kind: "delete", Vol: l.vols[0]}); r.Code != refusal.InUse {
		t.Errorf("deleting a member: %+v", r)
	}
	clone := &membership.GroupClone{Set: set.ID, Name: "copy"}
	for i, vol := range l.vols {
		clone.Clones = append(clone.Clones, membership.MemberClone{Parent: vol, Volume: membership.Create{
			Slot: membership.Slot(3 + i), Name: fmt.Sprint("c", i), Identity: membership.Identity{MACs: 1}}})
	}
	l.must(3, clone)
	l.expect(1, 3, 4)
	if r := l.start(1, groups.Request{Op: groups.Take, Group: 2, Name: "of clones"})(); r.Err != "" {
		t.Errorf("a set of clones: %+v", r)
	}
	l.must(1, &membership.SetDelete{Set: l.take("b").ID})
	l.stored("a")
}

func TestAFailedSetLeavesNothingBehind(t *testing.T) {
	l := newGroupLab(t)
	l.mustSnap(l.vols[1], wire.SnapshotCreate, "a")
	if r := l.start(3, taking("a"))(); r.Code != refusal.Exists || !strings.Contains(r.Err, "v2") {
		t.Errorf("a name that one member has: %+v", r)
	}
	l.mustSnap(l.vols[1], wire.SnapshotDelete, "a")
	l.loseOrders(groups.Cut)
	answer := l.start(2, taking("a"))
	l.until("the first volume holds writes", func() bool { return l.holding(0) })
	if names := l.listed(l.vols[0]); len(names) > 0 {
		t.Errorf("the unfinished set is listed: %v", names)
	}
	if r := answer(); !strings.Contains(r.Err, "attempts: 3") || len(l.groups().Sets) > 0 {
		t.Errorf("with a silent member: %+v", r)
	}
	l.stored()
	epoch := l.box(1).node.State().Volume(l.vols[0]).Data.Epoch
	l.must(1, &membership.Handoff{Vol: l.vols[0], Epoch: epoch, Rest: true})
	if r := l.start(2, taking("a"))(); !strings.Contains(r.Err, "clade site on") {
		t.Errorf("while the site is off: %+v", r)
	}
}

func TestARollbackDoesNotWaitForASiteThatIsOff(t *testing.T) {
	l := newGroupLab(t)
	set := l.take("a")
	epoch := l.box(1).node.State().Volume(l.vols[0]).Data.Epoch
	l.must(1, &membership.Handoff{Vol: l.vols[0], Epoch: epoch, Rest: true})
	l.pass(second)
	began := l.now
	r := l.start(2, groups.Request{Op: groups.Rollback, Set: set.ID, Force: true})()
	if !strings.Contains(r.Err, "clade site on") || l.now-began > second {
		t.Errorf("after %d simulated ms: %+v", (l.now-began)/ms, r)
	}
}

func TestADeposedLeaderForgetsForwardedRequests(t *testing.T) {
	l := newGroupLab(t)
	l.loseOrders(groups.Prepare)
	answer, deposed := l.start(2, taking("a")), l.box(1).node
	l.until("the leader has the request", func() bool { return len(deposed.admin.open) > 0 })
	l.isolate(l.box(1), true)
	l.until("it has stepped down", func() bool { return deposed.leader.groups.coordinator == nil })
	if len(deposed.admin.open) > 0 {
		t.Error("it would execute the request after another election, whatever its successor answers")
	}
	if r := answer(); r.Err != "" {
		t.Errorf("its successor answers: %+v", r)
	}
}

// The next leader aborts the snapshot set, and takes a new one.
func TestAHoldEndsWithoutTheLeader(t *testing.T) {
	l := newGroupLab(t)
	l.take("a")
	l.loseOrders(groups.Cut)
	answer := l.start(2, taking("b"))
	l.until("the first volume holds writes", func() bool { return l.holding(0) })
	l.box(1).pause(second)
	if l.pass(150 * ms); !l.holding(0) {
		t.Error("the hold has ended early")
	}
	if l.pass(50 * ms); l.holding(0) {
		t.Error("the hold lasts more than 200 ms")
	}
	if r := answer(); r.Err != "" {
		t.Errorf("with the next leader: %+v", r)
	}
	l.stored("a", "b")
}

func TestNoHostPausesForAMemberThatIsNotReady(t *testing.T) {
	l := newGroupLab(t)
	l.take("a")
	l.box(3).loses = func(m *wire.PeerMessage) bool { return m.GroupReport != nil }
	answer := l.start(1, taking("b"))
	if l.run(5*second, func() bool { return l.holding(0) }) {
		t.Error("the other member holds writes")
	}
	if r := answer(); !strings.Contains(r.Err, "v2") || r.Code == refusal.NoAnswer {
		t.Errorf("the answer is %+v", r)
	}
	l.stored("a")
}

func TestNoHoldEndsBeforeAllHaveBegun(t *testing.T) {
	l := newGroupLab(t)
	l.take("a")
	l.loseOrders(groups.Cut)
	answer := l.start(1, taking("b"))
	l.until("the first volume holds writes", func() bool { return l.holding(0) })
	write := l.host.write(1, 0, 1)
	l.transmit(nil, write)
	if l.pass(50 * ms); l.host.answer(write) != nil {
		t.Fatal("a write is acknowledged before the other volume has its snapshot")
	}
	l.box(1).loses = nil
	if r := answer(); r.Err != "" || r.Set.PauseUs < 50_000 || l.host.ask(write).Failed {
		t.Errorf("the answer is %+v", r)
	}
}

// TestALateReleaseFailsTheAttempt: the hold has expired, and a new set is taken.
func TestALateReleaseFailsTheAttempt(t *testing.T) {
	l := newGroupLab(t)
	l.take("a")
	l.loseOrders(groups.Release)
	answer := l.start(1, taking("b"))
	l.until("the second volume holds writes", func() bool { return l.holding(1) })
	first := l.groups().Taking[0].ID
	l.pass(300 * ms)
	l.box(1).loses = nil
	if r := answer(); r.Err != "" || r.Set.ID == first {
		t.Errorf("the answer is %+v", r)
	}
	l.stored("a", "b")
}

// TestAVolumeIsCutOnceAndSealedBeforeTheCommit: the first volume's disks are slow to answer.
func TestAVolumeIsCutOnceAndSealedBeforeTheCommit(t *testing.T) {
	l := newGroupLab(t)
	l.take("a")
	var cut *wire.PeerMessage
	l.box(1).loses = func(m *wire.PeerMessage) bool {
		if m.GroupOrder != nil && m.GroupOrder.Step == groups.Cut && m.GroupOrder.Vol == l.vols[0] {
			cut = m
		}
		return false
	}
	var late []*wire.PeerMessage
	l.box(3).loses = func(m *wire.PeerMessage) bool {
		if m.Reply != nil && m.Reply.Vol == l.vols[0] {
			late = append(late, m)
			return true
		}
		return false
	}
	answer := l.start(1, taking("b"))
	if l.pass(30 * ms); len(l.groups().Sets) != 1 {
		t.Fatal("the set is ready before a member has committed")
	}
	l.box(1).send(l.box(2), cut)
	l.box(2).loses = func(m *wire.PeerMessage) bool {
		if r := m.GroupReport; r != nil && r.Err != "" {
			t.Errorf("the repeated cut is refused: %s", r.Err)
		}
		return false
	}
	if l.pass(ms); l.holding(0) {
		t.Error("a repeated order holds writes again")
	}
	l.box(3).loses = nil
	for _, m := range late {
		l.box(3).send(l.box(2), m)
	}
	if r := answer(); r.Err != "" {
		t.Errorf("the answer is %+v", r)
	}
}

func TestASetIsTakenOnceThroughAnElection(t *testing.T) {
	l := newGroupLab(t)
	l.box(1).loses = func(m *wire.PeerMessage) bool { return m.AdminReply != nil }
	answer := l.start(2, taking("a"))
	l.until("the set is ready", func() bool { return len(l.box(2).node.State().Groups.Sets) == 1 })
	l.box(1).kill()
	if r := answer(); r.Err != "" {
		t.Errorf("the answer is %+v", r)
	}
	l.stored("a")
}

func TestAGroupIsRolledBackAsAWhole(t *testing.T) {
	l := newGroupLab(t)
	l.put(1)
	q := groups.Request{Op: groups.Rollback, Set: l.take("a").ID}
	l.put(2)
	l.host.shut()
	if r := l.start(3, q)(); r.Code != refusal.InUse || !strings.Contains(r.Err, "v2") {
		t.Errorf("while a host has one member open: %+v", r)
	}
	q.Force = true
	if r := l.operate(2, wire.AdminRequest{Kind: wire.KindGroup, Group: &q, DryRun: true}); r.Err != "" {
		t.Errorf("the dry run: %+v", r)
	}
	l.expect(2, 1, 2)

	// The second member's owner fails before it hears of the decision.
	answer := l.start(2, q)
	l.until("the decision", func() bool { return l.groups().Group(1).Rollback != nil })
	l.box(3).kill()
	reader := l.station(99)
	for l.groups().Group(1).Rollback != nil {
		reader.got, reader.when = nil, nil
		read := reader.readRequest(1, 0)
		l.transmit(nil, read)
		if l.pass(5 * ms); reader.answer(read) != nil && l.groups().Group(1).Rollback != nil {
			t.Fatal("a host reads one member while the other is not rolled back")
		}
	}
	r := answer()
	l.expect(1, 1, 2)
	if !l.host.unanswered(l.host.write(2, 0, 3)) {
		t.Error("a host writes its cache over the old state")
	}
	if r = l.start(1, groups.Request{Op: groups.Rollback, Set: r.Set.ID, Force: true})(); r.Err != "" {
		t.Fatalf("undoing the rollback: %+v", r)
	}
	l.expect(2, 1, 2)
}

// The request was meant for an earlier leadership, so another leader may have refused it since.
func TestANewLeaderIgnoresARollbackThatReachedItAsAFollower(t *testing.T) {
	l := newGroupLab(t)
	l.put(1)
	q := groups.Request{Op: groups.Rollback, Set: l.take("a").ID, Force: true}
	l.put(2)
	leader, others := l.leaderAndOthers()
	next, sender := others[0], others[1]
	sender.send(next, &wire.PeerMessage{
		Admin: &wire.AdminRequest{ID: 4711, From: sender.id, Kind: wire.KindGroup, Group: &q}})
	l.pass(10 * ms)
	leader.input(func(int64) { leader.node.group.TransferLeader(next.id) })
	l.until("the election", func() bool { return next.node.leader.groups.coordinator != nil })
	l.pass(3 * adminRetryNs)
	l.expect(2, 1, 2)
}

func TestARollbackWaitsForMetadataBackups(t *testing.T) {
	l := newGroupLab(t)
	set := l.take("a")
	backUp := func(index uint64) {
		for _, b := range l.boxes {
			b.input(func(now int64) { b.node.Copied(now, []uint64{index}) })
		}
		l.pass(100 * ms)
	}
	backUp(1)
	answer := l.start(2, groups.Request{Op: groups.Rollback, Set: set.ID})
	l.stored("a")
	backUp(l.box(1).node.State().Applied)
	r := answer()
	if r.Err != "" {
		t.Fatalf("the answer is %+v", r)
	}
	// The backups have the decision, but not its end. Only the undo snapshots would show that.
	l.must(1, &membership.SetDelete{Set: r.Set.ID})
	l.stored("a", r.Set.Name)
	backUp(l.box(1).node.State().Applied)
	l.pass(second)
	l.stored("a")
}

// TestARemovedMemberKeepsItsUndoSnapshot: the second member has been rolled back, but its command
// does not reach the leader.
func TestARemovedMemberKeepsItsUndoSnapshot(t *testing.T) {
	l := newGroupLab(t)
	l.put(1)
	set := l.take("a")
	l.put(2)
	answer := l.start(2, groups.Request{Op: groups.Rollback, Set: set.ID, Force: true})
	l.box(3).loses = func(m *wire.PeerMessage) bool { return len(m.Raft.GetEntries()) > 0 }
	l.pass(100 * ms)
	l.must(1, &membership.GroupRemove{Group: 1, Volumes: l.vols[1:], Force: true})
	l.box(3).loses = nil
	undo := answer().Set
	l.expect(1, 1, 2)
	l.stored("a", undo.Name)
	l.must(1, &membership.SetDelete{Set: undo.ID})
	l.pass(second)
	l.mustSnap(l.vols[1], wire.SnapshotRollback, undo.Name)
	l.expect(2, 2)
}

func TestSnapshotsCanBeReadDuringARollback(t *testing.T) {
	l := newGroupLab(t)
	l.put(1)
	set := l.take("a")
	l.put(2)
	l.snap(1, l.vols[1], showing("a", 8))
	for _, b := range l.boxes { // the rollback waits for metadata backups
		b.input(func(now int64) { b.node.Copied(now, []uint64{1}) })
	}
	l.start(2, groups.Request{Op: groups.Rollback, Set: set.ID, Force: true})
	l.until("the member is closed", func() bool { return l.box(3).node.State().Groups.Group(1).Rollback != nil })
	l.expect(1, 8)
	q := wire.TransferRequest{Step: wire.StepRead, Spans: []wire.Span{{Bytes: raid.BlockBytes}}}
	q.Stream.ID = set.SnapshotID(l.vols[1])
	r := l.snap(1, l.vols[1], wire.SnapshotRequest{Op: wire.SnapshotTransfer, Transfer: &q})
	if r.Err != "" || len(r.Snapshots.Transfer.Data) == 0 || l.groups().Group(1).Rollback == nil {
		t.Errorf("sending a snapshot: %+v", r)
	}
}

// scheduleHours lets a schedule take a set in each of some hours, and returns the names of all.
func (l *groupLab) scheduleHours(hours byte, keep uint16, write func(hour byte)) (names []string) {
	for hour := range hours {
		write(hour)
		l.setWall(1e12 + int64(hour)*3600_000)
		l.must(1, &membership.GroupSchedule{Group: 1, Schedule: membership.SetSchedule{Hourly: keep, Delete: true}})
		l.pass(1500 * ms)
		names = append(names, l.groups().Sets[len(l.groups().Sets)-1].Name)
	}
	return names
}

func TestAGroupsScheduleKeepsWholeSets(t *testing.T) {
	l := newGroupLab(t)
	l.take("manual")
	names := l.scheduleHours(5, 2, func(hour byte) {
		if hour == 1 {
			pinned := wire.SnapshotRequest{Op: wire.SnapshotShow, Name: l.groups().Sets[1].Name, Slot: new(8)}
			l.snap(1, l.vols[1], pinned)
		}
	})
	l.stored("manual", names[0], names[3], names[4])
}

func TestScheduledSetsGiveWayAsAWhole(t *testing.T) {
	l := newGroupLab(t)
	l.createThin(3, 8<<20)
	names := l.scheduleHours(3, 5, func(hour byte) { l.host.fillSlot(2, 0, 900, 1+hour) })
	l.crowd(0)
	l.host.fillSlot(3, 0, 1600, 1)
	l.pass(second)
	l.stored(names[1:]...)
	if log := l.reclaimed(); len(log) != 1 || !strings.Contains(log[0], "@"+names[0]) {
		t.Errorf("the log says %q", log)
	}
}

func TestASlowSealOutlastsItsRequest(t *testing.T) {
	l := newGroupLab(t)
	sealTakes := func(ns int64) {
		cutNs := int64(0)
		l.box(3).loses = func(m *wire.PeerMessage) bool {
			r := m.GroupReport
			if r != nil && r.Order.Step == groups.Cut {
				cutNs = l.now
			}
			return r != nil && r.Order.Step == groups.Release && l.now < cutNs+ns
		}
	}
	sealTakes(4 * second)
	l.take("slow")
	sealTakes(18 * second)
	if r := l.start(2, taking("slower"))(); !strings.Contains(r.Err, "may still do so") {
		t.Errorf("%+v", r)
	}
	l.pass(10 * second)
	l.stored("slow", "slower")
}
