package machine

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
)

func TestTheSANIsDetectedFromItsTraffic(t *testing.T) {
	ip := func(s string) []netip.Addr { return []netip.Addr{netip.MustParseAddr(s)} }
	one, two := map[[16]byte]uint8{{1}: 0}, map[[16]byte]uint8{{1}: 1}
	office := NIC{Name: "office", MTU: 1500, addrs: ip("192.168.1.5"), gateway: true}
	private := NIC{Name: "private", MTU: 9000, addrs: ip("10.0.0.1")}
	for _, c := range []struct {
		name            string
		nics            []NIC
		san, also, addr string
	}{
		{"one network for all", []NIC{office}, "office", "", "192.168.1.5"},
		{"an interface without address", []NIC{office, {Name: "bare", MTU: 1500}}, "bare", "", "192.168.1.5"},
		{"MTU counts more than an address", []NIC{{Name: "bare", MTU: 1500}, private, office}, "private", "", "192.168.1.5"},
		{"three networks", []NIC{office, private, {Name: "bare", MTU: 9000}}, "bare", "", "10.0.0.1"},
		{"AoE is heard", []NIC{office, {Name: "old", MTU: 1500, AoE: true}, private}, "old", "", "10.0.0.1"},
		{"two that are alike", []NIC{office, {Name: "a", MTU: 9000}, {Name: "b", MTU: 9000}}, "a", "b", "192.168.1.5"},
		{"nodes are heard on two paths", []NIC{office, {Name: "a", MTU: 9000, Paths: two}, {Name: "b", MTU: 9000, Paths: one},
			{Name: "c", MTU: 9000}}, "b a", "", "192.168.1.5"},
		{"nothing", nil, "", "", "invalid IP"},
	} {
		san, also := ChooseSAN(c.nics)
		addr, _ := ChooseAddress(c.nics, san)
		if got := strings.Join(Names(san), " "); got != c.san || strings.Join(Names(also),
			" ") != c.also || addr.String() != c.addr {
			t.Errorf("%s: SAN %q, or %v, address %s", c.name, got, Names(also), addr)
		}
	}
	var busy NIC
	for shelf := range uint16(30_000) {
		busy.shelves = append(busy.shelves, 2*shelf+1)
	}
	chosen := map[uint]bool{}
	for range 20 {
		shelf := RandomShelf(Shelves([]NIC{busy}))
		if chosen[shelf] = true; slices.Contains(busy.shelves, uint16(shelf)) {
			t.Errorf("shelf %d is in use", shelf)
		}
	}
	if len(chosen) < 10 {
		t.Errorf("20 clusters have chosen the shelves %v", chosen)
	}
}
