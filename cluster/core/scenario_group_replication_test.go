package core

import (
	"strings"
	"testing"

	"clade/cluster/core/groups"
	"clade/cluster/core/replication"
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
