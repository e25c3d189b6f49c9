package report

import (
	"strings"
	"testing"

	"clade/cluster/core/wire"
	"clade/membership"
)

func TestAPathWithoutCarrierNamesItsCause(t *testing.T) {
	for fault, want := range map[wire.InterfaceFault]string{
		"":                     "no carrier on SAN path 0; check its cable",
		wire.InterfaceMissing:  "eth1 does not exist; find its name with ip link, correct san",
		wire.InterfaceDisabled: "eth1 is administratively down; on the node: ip link set eth1 up",
		wire.InterfaceUnusable: "eth1 cannot be opened; see the node's log",
	} {
		s := &Status{}
		s.pathProblems(&NodeStatus{ID: 1, Name: "n1", Paths: []wire.PathReport{{Interface: "eth1", Fault: fault}}},
			membership.Addresses{First: 7})
		if len(s.Problems) != 1 || !strings.Contains(s.Problems[0].What+"; "+s.Problems[0].Do, want) {
			t.Errorf("fault %q: want %q in %+v", fault, want, s.Problems)
		}
	}
}
