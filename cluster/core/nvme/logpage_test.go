package nvme

import (
	"errors"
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

// The offsets and values are from the NVMe specifications.
func TestKnownBytesOfLogPages(t *testing.T) {
	const adrfam, subtype, namespaces = 1, 2, 20
	entry := func(subsystem, address string) []byte {
		return DiscoveryEntry{subsystem, Port{Address: netip.MustParseAddrPort(address)}}.Data()
	}
	for name, c := range map[string]struct {
		page   []byte
		offset int
		want   byte
	}{
		"an IPv4 port":                  {entry("volume", "192.0.2.1:4420"), adrfam, 1},
		"an IPv6 port":                  {entry("volume", "[2001:db8::1]:4420"), adrfam, 2},
		"a volume":                      {entry("volume", "192.0.2.1:4420"), subtype, 2},
		"the discovery subsystem":       {entry(DiscoveryNQN, "192.0.2.1:8009"), subtype, 3},
		"an ANA group":                  {ANALog(Optimized, 0, false), namespaces, 1},
		"a group without its namespace": {ANALog(Optimized, 0, true), namespaces, 0},
		"a healthy volume":              {Usage{}.HealthLog(), 0, 0},
		"a volume that has lost data":   {Usage{DataLost: true}.HealthLog(), 0, 4},
	} {
		if got := c.page[c.offset]; got != c.want {
			t.Errorf("%s: byte %d is %#x, want %#x", name, c.offset, got, c.want)
		}
	}
}

func errorOf[T any](_ T, err error) error { return err }

func TestMalformedPages(t *testing.T) {
	ana := ANALog(Optimized, 0, false)
	entry := DiscoveryEntry{"volume", Port{Address: netip.MustParseAddrPort("192.0.2.1:4420")}}.Data()
	for name, err := range map[string]error{
		"a truncated ANA log":          errorOf(ParseANALog(ana[:16])),
		"an ANA log with two groups":   errorOf(ParseANALog(with(ana, 8, 2))),
		"a truncated discovery header": errorOf(ParseDiscoveryHeader(DiscoveryHeader{}.Data()[:16])),
		"a port that is no number":     errorOf(ParseDiscoveryEntry(with(entry, 32, 'x'))),
		"an invalid IP address":        errorOf(ParseDiscoveryEntry(with(entry, 512, 'x'))),
		"a truncated volume entry":     errorOf(ParseVolumeEntry(VolumeEntry{}.Data()[:800])),
		"a namespace of 4 KiB blocks":  errorOf(ParseNamespace(with(Namespace{}.Data(), 130, 12))),
	} {
		if !errors.Is(err, ErrMalformed) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestAHostReadsEachPropertyOfAVolumeEntry(t *testing.T) {
	named := VolumeEntry{NQN: "nqn.volume", Name: "db", Address: "e7.1", Serial: "1", NGUID: [16]byte{2}}
	for _, want := range []VolumeEntry{named, {NeedsKey: true}, {InUse: true}} {
		got, err := ParseVolumeEntry(want.Data())
		same(t, err, nil)
		same(t, got, want)
	}
}
