package initiator

import (
	"slices"
	"testing"

	"clade/aoe"
	"clade/aoe/link"
)

func TestAnAnnouncementReachesOnlyTheClientsOfItsVolume(t *testing.T) {
	port, err := link.NewSwitch(link.SwitchConfig{}).NewPort(link.SwitchPortConfig{MAC: NewMAC()})
	if err != nil {
		t.Fatal(err)
	}
	h, err := NewHost(HostConfig{Ports: []link.Port{port}})
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close()
	var clients []*Client
	for _, at := range []targetAddress{{7, 1}, {7, 1}, {7, 2}, {8, 1}} {
		c, err := h.NewClient(Config{MAC: NewMAC(), Shelf: at.shelf, Slot: at.slot})
		if err != nil {
			t.Fatal(err)
		}
		clients = append(clients, c)
	}
	frame := aoe.AppendBeacon(nil, NewMAC(), aoe.Broadcast, &aoe.Identity{Shelf: 7, Slot: 1}, &aoe.Control{})
	if reached := h.dispatch(0, []link.RxFrame{{Data: frame}}, nil); !slices.Equal(reached, clients[:2]) {
		t.Errorf("it reached %d clients, want the first two", len(reached))
	}
}
