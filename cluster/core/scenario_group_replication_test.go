package core

import (
	"strings"
	"testing"

	"clade/cluster/core/groups"
	"clade/cluster/core/replication"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// replicated makes the group's members the primaries of links.
func (l *groupLab) replicated() *replication.Group {
	k := &linked{lab: l.lab, vols: [2]raid.VolumeID(l.vols)}
	g := &replication.Group{Nonce: func() replication.ID { return replication.ID{1} }}
	for i := range l.vols {
		k.order(i, replication.Request{Op: replication.OpStart, Link: replication.ID{byte(i + 1)},
			Role: replication.Primary, Group: replication.ID{9}, Members: 2})
		g.Members = append(g.Members, replication.Member{Owner: k.owner(i)})
	}
	return g
}

func TestAGroupIsDemotedOnlyAsAWholeAndThenTakesNoSets(t *testing.T) {
	l := newGroupLab(t)
	g := l.replicated()
	l.put(1)
	l.host.shut()
	if err := g.Demote(false); err == nil || !strings.Contains(err.Error(), "close it on these hosts") {
		t.Errorf("while a host has the second member open: %v", err)
	}
	l.expect(1, 1, 2)
	if err := g.Demote(true); err != nil {
		t.Fatal(err)
	}
	l.pass(2 * second)
	l.must(1, &membership.GroupSchedule{Group: 1, Schedule: membership.SetSchedule{Hourly: 1}})
	if l.pass(3 * second); l.groups().LastSet != 0 {
		t.Error("the schedule of a replica tries to take a set")
	}
}

func TestAGroupIsNotDemotedDuringARollback(t *testing.T) {
	l := newGroupLab(t)
	g, set := l.replicated(), l.take("a")
	for _, b := range l.boxes { // the rollback waits for metadata backups
		b.input(func(now int64) { b.node.Copied(now, []uint64{1}) })
	}
	l.start(2, groups.Request{Op: groups.Rollback, Set: set.ID})
	l.until("the decision", func() bool { return l.groups().Group(1).Rollback != nil })
	if err := g.Demote(true); err == nil || !strings.Contains(err.Error(), "rollback") {
		t.Errorf("the demotion: %v", err)
	}
}

// TestADemotionVoidsACheckedRollback: the group is demoted while the report of a check is delayed.
func TestADemotionVoidsACheckedRollback(t *testing.T) {
	l := newGroupLab(t)
	g, set := l.replicated(), l.take("a")
	var late []*wire.PeerMessage
	l.box(3).loses = func(m *wire.PeerMessage) bool {
		if m.GroupReport != nil {
			late = append(late, m)
		}
		return m.GroupReport != nil
	}
	answer := l.start(2, groups.Request{Op: groups.Rollback, Set: set.ID})
	l.pass(50 * ms)
	if err := g.Demote(true); err != nil {
		t.Fatal(err)
	}
	l.box(3).loses = nil
	l.box(3).send(l.box(1), late[0])
	if l.pass(100 * ms); l.groups().Group(1).Rollback != nil {
		t.Fatal("the rollback of replicas was decided")
	}
	if r := answer(); !strings.Contains(r.Err, "was not rolled back") {
		t.Errorf("the answer is %+v", r)
	}
}

func TestAForgottenPointDoesNotBecomeAManualSnapshot(t *testing.T) {
	l := newGroupLab(t)
	l.take("manual")
	point := taking("point")
	point.Kind = membership.SetPoint
	if r := l.start(2, point)(); r.Err != "" {
		t.Fatal(r.Err)
	}
	l.pass(100 * ms)
	for _, b := range l.boxes { // as after a recovery from a backup without these sets
		state := &b.node.State().Groups
		state.Sets, state.Skipped = nil, []membership.SetNumbers{{First: 1, Last: state.LastSet}}
	}
	l.must(1, &membership.GroupSchedule{Group: 1}) // wakes the members
	l.stored("manual")
}
