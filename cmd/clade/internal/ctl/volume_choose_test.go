package ctl

import (
	"testing"

	"clade/cluster/report"
	"clade/cluster/runtime"
	"clade/membership"
	"clade/raid"
)

func TestTheDefaultLayoutLeavesOutDisksThatAreEmptied(t *testing.T) {
	s := runtime.Status{Status: &report.Status{}}
	for i := range 6 {
		s.Disks = append(s.Disks, report.DiskStatus{ID: raid.DiskID(i + 1), Node: raid.NodeID(i + 1), State: "ok"})
	}
	for _, want := range []raid.Layout{{K: 4, M: 2}, {K: 3, M: 2}} {
		if got, _, err := chooseLayout(&s, nil, false); err != nil || got != want {
			t.Errorf("%v (%v), want %v", got, err, want)
		}
		s.Disks[2].Emptying = true
	}
}

func TestAMachineThatIsAwayGetsNoMirrorOntoTheOther(t *testing.T) {
	s := twoMachines()
	s.Nodes[2].Draining, s.Nodes[3].Draining = true, true
	if l, domain, err := chooseLayout(s, nil, true); err != nil || l != (raid.Layout{K: 1, M: 1}) || domain != "" {
		t.Errorf("%v, domain %q: %v", l, domain, err)
	}
	if _, domain, err := chooseLayout(s, raid.NewDiskSet(1, 2), true); err != nil || domain != membership.DomainNode {
		t.Errorf("on the chosen disks of one machine, domain %q: %v", domain, err)
	}
}
