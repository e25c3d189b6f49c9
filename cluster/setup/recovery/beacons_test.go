package recovery

import (
	"testing"

	"clade/aoe"
	"clade/membership"
)

// If the cluster was already recovered on new machines, clade recover on an old machine must
// refuse, or the same volumes would be served twice.
func TestBeaconsRevealAClusterRecoveredElsewhere(t *testing.T) {
	t.Parallel()
	p := &Plan{Name: "c", Shelf: 7, state: &membership.State{Cluster: membership.UUID{1}, Shelf: 7}}
	for name, test := range map[string]struct {
		b       aoe.NodeBeacon
		refused bool
	}{
		"same cluster":              {aoe.NodeBeacon{Cluster: [16]byte{1}, Shelf: 7}, true},
		"same cluster, old node":    {aoe.NodeBeacon{Cluster: [16]byte{1}, Shelf: aoe.ShelfWildcard}, true},
		"recovered cluster":         {aoe.NodeBeacon{Cluster: [16]byte{2}, Shelf: 7}, true},
		"another cluster":           {aoe.NodeBeacon{Cluster: [16]byte{2}, Shelf: 8}, false},
		"another cluster, old node": {aoe.NodeBeacon{Cluster: [16]byte{2}, Shelf: aoe.ShelfWildcard}, false},
	} {
		if err := p.heard(&test.b, "eth1"); (err != nil) != test.refused {
			t.Errorf("%s: %v", name, err)
		}
	}
}
