package front

import (
	"testing"

	"clade/aoe"
)

// TestToolsAreToldWhatIsWrong: who asks all volumes for their identity only now and then is no Windows host.
func TestToolsAreToldWhatIsWrong(t *testing.T) {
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
	for i, x := range []struct {
		at   int64
		tag  []byte
		want bool
	}{
		{second, []byte{1, 0, 0, 0}, false}, {second + 1, []byte{1, 0, 0, 0}, false}, {11 * second, []byte{9, 1, 0, 0}, true},
		{21 * second, []byte{0x80, 0, 0, 9}, false},
		{31 * second, []byte{0x81, 0, 0, 9}, true}, {90 * second, []byte{0x82, 0, 0, 9}, false},
		{100 * second, []byte{0x82, 0, 0, 10}, false},
	} {
		ask(x.at, x.tag...)
		if got := h.has(aoe.MAC{2}, x.at); got != x.want {
			t.Errorf("question %d: %v", i+1, got)
		}
	}
	if ask(110*second, 0x83, 0, 0, 10); h.has(aoe.MAC{2}, 150*second) {
		t.Error("it asks no more")
	}
}
