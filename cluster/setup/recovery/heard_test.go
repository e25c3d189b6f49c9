package recovery

import (
	"testing"

	"clade/aoe"
	"clade/membership"
)

// The cluster was founded anew on new machines, and then somebody types clade recover on an old one: it would serve the same volumes a second time.
func TestAClusterThatWasFoundedAnewElsewhereIsHeard(t *testing.T) {
	t.Parallel()
	p := &Plan{Name: "c", Shelf: 7, state: &membership.State{Cluster: membership.UUID{1}, Shelf: 7}}
	for name, test := range map[string]struct {
		b     aoe.NodeBeacon
		lives bool
	}{
		"itself":                      {aoe.NodeBeacon{Cluster: [16]byte{1}, Shelf: 7}, true},
		"itself, by a former release": {aoe.NodeBeacon{Cluster: [16]byte{1}, Shelf: aoe.ShelfWildcard}, true},
		"founded anew":                {aoe.NodeBeacon{Cluster: [16]byte{2}, Shelf: 7}, true},
		"another cluster":             {aoe.NodeBeacon{Cluster: [16]byte{2}, Shelf: 8}, false},
		"another, by a former one":    {aoe.NodeBeacon{Cluster: [16]byte{2}, Shelf: aoe.ShelfWildcard}, false},
	} {
		if err := p.heard(&test.b, "eth1"); (err != nil) != test.lives {
			t.Errorf("%s: %v", name, err)
		}
	}
}
