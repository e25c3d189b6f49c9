package report

import (
	"testing"

	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

func TestTheDefaultLayoutLeavesOutDisksThatAreEmptied(t *testing.T) {
	s := Status{}
	for i := range 6 {
		s.Disks = append(s.Disks, DiskStatus{ID: raid.DiskID(i + 1), Node: raid.NodeID(i + 1), State: "ok"})
	}
	for _, want := range []raid.Layout{{K: 4, M: 2}, {K: 3, M: 2}} {
		if got, _, err := ChooseLayout(&s, nil, membership.DomainNode); err != nil || got != want {
			t.Errorf("%v (%v), want %v", got, err, want)
		}
		s.Disks[2].Emptying = true
	}
}

func TestAnOutageNeverChangesTheDefaultLayout(t *testing.T) {
	outages := map[string]func(s *Status){
		"drained":  func(s *Status) { s.Nodes[0].Draining = true },
		"down":     func(s *Status) { s.Disks[0].State = "unreachable" },
		"missing":  func(s *Status) { s.Disks[0].State = "missing" },
		"detached": func(s *Status) { s.Disks[0].State = "detached" },
	}
	for name, outage := range outages {
		for nodes := 1; nodes <= 8; nodes++ {
			for disksEach := 1; disksEach <= 3; disksEach++ {
				s := &Status{FeatureLevel: membership.MaxFeatureLevel}
				for n := range nodes {
					s.Nodes = append(s.Nodes, NodeStatus{ID: raid.NodeID(n + 1)})
					for range disksEach {
						id := raid.DiskID(len(s.Disks) + 1)
						s.Disks = append(s.Disks, DiskStatus{ID: id, Node: raid.NodeID(n + 1), State: "ok"})
					}
				}
				want, wantDomain, err := ChooseLayout(s, nil, "")
				if err != nil {
					t.Fatal(err)
				}
				outage(s)
				got, domain, err := ChooseLayout(s, nil, "")
				refused, spare := refusal.CodeOf(err) == refusal.TooFewNodes, nodes > want.Width()
				spare = spare || (name == "down" || name == "drained") && nodes > 1 // its parity covers that node
				if refused && spare || !refused && (got != want || domain != wantDomain) {
					t.Errorf("%d nodes with %d disks each, one %s: %v %q (%v), want %v %q",
						nodes, disksEach, name, got, domain, err, want, wantDomain)
				}
			}
		}
	}
}
