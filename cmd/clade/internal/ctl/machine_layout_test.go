package ctl

import (
	"strings"
	"testing"

	"clade/cluster/core/report"
	"clade/membership"
	"clade/raid"
)

func TestAMachineThatIsAwayGetsNoMirrorOntoTheOther(t *testing.T) {
	s := twoMachines()
	s.Nodes[2].Draining, s.Nodes[3].Draining = true, true
	if l, domain, err := report.ChooseLayout(s.Status, nil, ""); err == nil ||
		!strings.Contains(err.Error(), "1+1 needs 2 machines") {
		t.Errorf("%v, domain %q: %v", l, domain, err)
	}
	_, domain, err := report.ChooseLayout(s.Status, raid.NewDiskSet(1, 2), "")
	if err != nil || domain != membership.DomainNode {
		t.Errorf("on the chosen disks of one machine, domain %q: %v", domain, err)
	}
}
