package front

import (
	"testing"

	"clade/aoe"
)

// A tool that broadcasts IDENTIFY occasionally must not be mistaken for a Windows driver.
func TestErrorBlindHostsAreRecognizedByTheirDiscovery(t *testing.T) {
	var h errorBlindHosts
	ask := func(at int64, tag ...byte) {
		f := aoe.AppendATARequest(nil, aoe.Header{Dst: aoe.Broadcast, Src: aoe.MAC{2}, Shelf: aoe.ShelfWildcard, Slot: aoe.SlotWildcard, Tag: [4]byte(tag)},
			aoe.ATA{Sectors: 1, Command: aoe.ATAIdentify})
		var r aoe.Request
		if err := aoe.ParseRequest(f, &r); err != nil {
			t.Fatal(err)
		}
		h.asked(&r, at)
	}
	for _, x := range []struct {
		name string
		at   int64
		tag  []byte
		want bool
	}{
		{"the first discovery", second, []byte{1, 0, 0, 0}, false},
		{"the same discovery on another path", second + 1, []byte{1, 0, 0, 0}, false},
		{"a higher tag after 10 s", 11 * second, []byte{9, 1, 0, 0}, true},
		{"a tag that jumps", 21 * second, []byte{0x80, 0, 0, 9}, false},
		{"the next tag after 10 s", 31 * second, []byte{0x81, 0, 0, 9}, true},
		{"the next tag after a long pause", 90 * second, []byte{0x82, 0, 0, 9}, false},
		{"a tag that counts in big-endian order", 100 * second, []byte{0x82, 0, 0, 10}, false},
	} {
		ask(x.at, x.tag...)
		if got := h.has(aoe.MAC{2}, x.at); got != x.want {
			t.Errorf("%s: recognized: %v", x.name, got)
		}
	}
	if ask(110*second, 0x83, 0, 0, 10); h.has(aoe.MAC{2}, 150*second) {
		t.Error("a host is still recognized 40 s after its last discovery")
	}
}
