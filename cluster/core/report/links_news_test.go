package report

import (
	"encoding/json"
	"slices"
	"testing"

	"clade/membership"
)

func TestNewsAboutOneLinkDecodesNoOther(t *testing.T) {
	wanted := LinkNews{ID: membership.UUID{1}, PeerVolume: "db"}
	id, _ := json.Marshal(wanted.ID)
	lookalike := `"links":[{"id":` + string(id) + `}`
	sent := ReplicationNews{
		Peers: []PeerNews{{ID: wanted.ID, Message: lookalike}},
		Links: []LinkNews{{ID: membership.UUID{2}, Message: lookalike}, wanted, {ID: membership.UUID{3}}},
	}
	encoded, err := json.Marshal(sent)
	if err != nil {
		t.Fatal(err)
	}
	got, err := News{JSON: encoded}.about([]membership.Link{{ID: wanted.ID}, {ID: membership.UUID{9}}})
	if err != nil || !slices.Equal(got.Peers, sent.Peers) || !slices.Equal(got.Links, []LinkNews{wanted}) {
		t.Errorf("got %+v, %v", got, err)
	}
}
