package report

import (
	"fmt"
	"strings"
	"testing"

	"clade/membership"
	"clade/raid"
)

func TestReadinessDependsOnlyOnTheNodeItself(t *testing.T) {
	s := &membership.State{
		Nodes:  []membership.Node{{ID: 1}, {ID: 2}, {ID: 3}, {ID: 4, Successor: 5}, {ID: 5}},
		Voters: membership.Voters{Cur: []raid.NodeID{1, 2, 5}, Prev: []raid.NodeID{1, 2, 4}},
		Disks: []membership.Disk{{ID: 1, Node: 1, State: membership.DiskOK}, {ID: 2, Node: 2, State: membership.DiskOK},
			{ID: 3, Node: 3, State: membership.DiskFailed}},
		Volumes: []*membership.Volume{
			{Data: &raid.Volume{Members: []raid.Member{{Disk: 1, InSync: true}, {Disk: 2}, {Disk: 3}}}}},
	}
	for _, c := range []struct {
		node raid.NodeID
		open []raid.DiskID
		want string
	}{
		{1, []raid.DiskID{1}, "<nil>"}, {1, nil, "not open"}, {2, []raid.DiskID{2}, "resync"},
		{3, nil, "<nil>"}, {3, []raid.DiskID{3}, "resync"}, {5, nil, "vote"},
	} {
		if err := CaughtUp(s, c.node, c.open); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestALostDiskCountsUntilItIsRebuilt(t *testing.T) {
	data := &raid.Volume{Members: []raid.Member{{Disk: 1, InSync: true}, {Disk: 2}}}
	s := &membership.State{
		Nodes: []membership.Node{{ID: 1}, {ID: 2}},
		Disks: []membership.Disk{{ID: 1, Node: 1, State: membership.DiskOK},
			{ID: 2, Node: 2, State: membership.DiskFailed}, {ID: 3, Node: 2, State: membership.DiskOK}},
		Volumes: []*membership.Volume{{Data: data}},
	}
	if other, own := Rebuilt(s, 1), Rebuilt(s, 2); other != nil || own == nil {
		t.Errorf("another node: %v; the disk's node: %v", other, own)
	}
	data.Members[1] = raid.Member{Disk: 3, InSync: true}
	if err := Rebuilt(s, 2); err != nil {
		t.Errorf("after the rebuild: %v", err)
	}
}

func TestASuccessorIsReadyOnceItHasTheVote(t *testing.T) {
	for _, voter := range []raid.NodeID{1, 2} {
		s := &membership.State{Nodes: []membership.Node{{ID: 1, Successor: 2}, {ID: 2}},
			Voters: membership.Voters{Cur: []raid.NodeID{voter}}}
		if err := CaughtUp(s, 2, nil); (err == nil) != (voter == 2) {
			t.Errorf("node %d votes: %v", voter, err)
		}
	}
}
