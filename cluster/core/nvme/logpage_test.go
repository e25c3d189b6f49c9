package nvme

import (
	"net/netip"
	"testing"
)

// FuzzPages: log pages and identify data that are accepted survive a round trip.
func FuzzPages(f *testing.F) {
	f.Add(ANALog(NonOptimized, 3, false))
	f.Add(Namespace{Blocks: 1 << 40, GUID: [16]byte{1}, Discard: true}.Data())
	for _, address := range []string{"192.0.2.1:4420", "[2001:db8::1]:1"} {
		f.Add(DiscoveryEntry{"nqn.volume", Port{2, netip.MustParseAddrPort(address)}}.Data())
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		roundTrip(t, b, ParseNamespace, Namespace.Data)
		roundTrip(t, b, ParseDiscoveryHeader, DiscoveryHeader.Data)
		roundTrip(t, b, ParseDiscoveryEntry, DiscoveryEntry.Data)
		roundTrip(t, b, ParseANALog, func(s ANAState) []byte { return ANALog(s, 0, false) })
	})
}

func roundTrip[T comparable](t *testing.T, b []byte, parse func([]byte) (T, error), encode func(T) []byte) {
	t.Helper()
	if value, err := parse(b); err == nil {
		again, err := parse(encode(value))
		same(t, err, nil)
		same(t, again, value)
	}
}
