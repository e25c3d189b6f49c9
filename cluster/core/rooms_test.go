package core

import (
	"testing"

	"clade/cluster/core/front"
	"clade/membership"
	"clade/membership/plan"
	"clade/membership/statetest"
)

// The winner's heartbeats say that it could serve the volume, but it never takes it over.
func TestTheLosingRoomWaitsAtMost15Seconds(t *testing.T) {
	c := statetest.New(t, membership.MaxFeatureLevel, 2, 1)
	c.SetRacks("ab")
	id := c.Must(1, statetest.Create(1, 1, 1, 8)).Volume
	s := c.State.Clone()
	s.Rooms.Winner = "b"
	v := &volume{Volume: &front.Volume{}}
	v.Conf = s.Volume(id)
	p := &peerTable{out: &outlet{}}
	p.rooms.follow(s, 1)
	for now := second; now <= 15*second; now += second {
		p.out.now = now
		p.rooms.healthNs = now
		p.rooms.health = &plan.Health{Nodes: []plan.NodeHealth{{Node: 2, Term: s.Node(2).Term, HeartbeatNs: now,
			ReachAll: true, Paths: []plan.PathHealth{{Carrier: true, MTUOK: true}}}}}
		if alone := p.mayContinueAlone(s, v); alone != (now == 15*second) {
			t.Fatalf("after %d s, the losing room continues alone: %v", now/second, alone)
		}
	}
}
