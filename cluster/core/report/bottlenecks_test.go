package report

import (
	"testing"

	"clade/cluster/core/wire"
)

func TestADeadNodeIsNoBottleneck(t *testing.T) {
	w := &View{Heard: []Heard{{Node: 1, Said: &wire.Heartbeat{}}}}
	lastReport := func(*Heard) *wire.Saturation { return &wire.Saturation{CoreLoop: true} }
	for state, want := range map[string]int{"up": 1, "down": 0} {
		status := &Status{Nodes: []NodeStatus{{ID: 1, State: state}}}
		if got := w.saturatedResources(status, lastReport); len(got) != want {
			t.Errorf("the node is %s: %+v", state, got)
		}
	}
}
