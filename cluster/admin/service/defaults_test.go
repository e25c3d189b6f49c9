package service

import (
	"testing"

	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/raid"
)

func TestTheDefaultLayoutLeavesOutDisksThatAreEmptied(t *testing.T) {
	s := report.Status{}
	for i := range 6 {
		s.Disks = append(s.Disks, report.DiskStatus{ID: raid.DiskID(i + 1), Node: raid.NodeID(i + 1), State: "ok"})
	}
	for _, want := range []raid.Layout{{K: 4, M: 2}, {K: 3, M: 2}} {
		if got, _, err := DefaultLayout(&s, nil, false); err != nil || got != want {
			t.Errorf("%v (%v), want %v", got, err, want)
		}
		s.Disks[2].Emptying = true
	}
}

func TestAnOutageNeverChangesTheDefaultLayout(t *testing.T) {
	outages := map[string]func(s *report.Status){
		"drained":  func(s *report.Status) { s.Nodes[0].Draining = true },
		"down":     func(s *report.Status) { s.Disks[0].State = "unreachable" },
		"missing":  func(s *report.Status) { s.Disks[0].State = "missing" },
		"detached": func(s *report.Status) { s.Disks[0].State = "detached" },
	}
	for name, outage := range outages {
		for nodes := 1; nodes <= 8; nodes++ {
			for disksEach := 1; disksEach <= 3; disksEach++ {
				s := &report.Status{}
				for n := range nodes {
					s.Nodes = append(s.Nodes, report.NodeStatus{ID: raid.NodeID(n + 1)})
					for range disksEach {
						id := raid.DiskID(len(s.Disks) + 1)
						s.Disks = append(s.Disks, report.DiskStatus{ID: id, Node: raid.NodeID(n + 1), State: "ok"})
					}
				}
				want, wantDomain, err := DefaultLayout(s, nil, true)
				if err != nil {
					t.Fatal(err)
				}
				outage(s)
				got, domain, err := DefaultLayout(s, nil, true)
				refused, spare := refusal.CodeOf(err) == refusal.NoRoom, nodes > want.Width()
				spare = spare || name == "down" && nodes > 1 // the volume starts degraded
				if refused && spare || !refused && (got != want || domain != wantDomain) {
					t.Errorf("%d nodes with %d disks each, one %s: %v %q (%v), want %v %q",
						nodes, disksEach, name, got, domain, err, want, wantDomain)
				}
			}
		}
	}
}
