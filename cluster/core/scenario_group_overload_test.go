package core

import (
	"strings"
	"testing"

	"clade/cluster/core/groups"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// takeStalled requests a group snapshot, and loses node 3's reports of one step.
func (l *groupLab) takeStalled(step groups.Step) (call uint64) {
	l.box(3).loses = func(m *wire.PeerMessage) bool { return m.GroupReport != nil && m.GroupReport.Order.Step == step }
	l.next++
	b, r := l.box(2), wire.AdminRequest{ID: l.next, Kind: wire.KindGroup, Group: new(taking("s")), Patient: true}
	b.input(func(now int64) { b.node.Admin(now, r) })
	return r.ID
}

// passSaturated lets time pass while all nodes hear of disks that work through a queue.
func (l *groupLab) passSaturated(seconds int) {
	for range seconds {
		for _, b := range l.boxes {
			b.input(func(now int64) { b.node.front.Scheduler().PeerActivity(now, &raid.Activity{Queueing: true}) })
		}
		l.pass(second)
	}
}

func TestAGroupSnapshotWaitsForSaturatedMembers(t *testing.T) {
	l := newGroupLab(t)
	call := l.takeStalled(groups.Prepare)
	l.passSaturated(20)
	l.box(3).loses = nil
	l.passSaturated(2)
	if r := l.calls[call]; r == nil || r.Set == nil {
		t.Fatalf("%+v", r)
	}
}

func TestNoMemberIsCutLongAfterTheRequestHasEnded(t *testing.T) {
	l := newGroupLab(t)
	call := l.takeStalled(groups.Prepare)
	l.passSaturated(20)
	l.pass(second / 2)
	l.box(2).node.AdminImpatient(call)
	l.passSaturated(5)
	l.box(3).loses = nil
	l.passSaturated(2)
	if r := l.calls[call]; r == nil || !strings.Contains(r.Err, "in 20 s") || len(l.groups().Sets) > 0 {
		t.Fatalf("%+v, sets: %v", r, l.groups().Sets)
	}
}

func TestPoolGrowthWaitsForASlowSeal(t *testing.T) {
	l := newGroupLab(t)
	call := l.takeStalled(groups.Release)
	l.passSaturated(2)
	n := l.box(3).node
	before := n.State().Volume(l.vols[1])
	part, err := before.NextPoolPart(n.State(), n.reach(), membership.UnboundedMiB)
	if err != nil {
		t.Fatal(err)
	}
	l.box(3).input(func(int64) { n.ready.proposeRepeated(part) })
	grown := func() bool { return len(n.State().Volume(l.vols[1]).Pool.Parts) > len(before.Pool.Parts) }
	l.passSaturated(3)
	if grown() {
		t.Fatal("the growth has voided the set")
	}
	l.box(3).loses = nil
	l.passSaturated(2)
	if r := l.calls[call]; r == nil || r.Set == nil || !grown() {
		t.Fatalf("%+v, grown: %t", r, grown())
	}
}
