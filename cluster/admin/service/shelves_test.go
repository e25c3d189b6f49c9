package service

import (
	"testing"

	"clade/cluster/api"
)

func TestRefusedShelfCommandsChangeNothing(t *testing.T) {
	n, number := newFakeNode(), 8
	settings := Settings{gateway{node: n}}
	n.status.Cluster.FeatureLevel = 10
	_, err := settings.Update(t.Context(), api.Settings{AutoShelves: "on"})
	if !api.HasCode(err, api.CodeNeedsUpgrade) {
		t.Errorf("at feature level 10: %v", err)
	}
	n.status.Cluster.FeatureLevel = 11
	n.status.Cluster.Shelves = []api.Shelf{{Number: number, State: api.ShelfRetired, Message: "another target answers"}}
	_, _, err = settings.Shelves().Add(t.Context(), api.ShelfSpec{Number: &number})
	if !api.HasCode(err, api.CodeConflict) || len(n.executed) > 0 {
		t.Errorf("a retired shelf with a conflict: %v, executed %v", err, n.executed)
	}
}
