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

// discoverTwice sends a request twice in the way of the Windows drivers.
func (n *node) discoverTwice(request frame) {
	for count := range byte(2) {
		n.skip(10 * second)
		for range 2 { // on each path
			n.ask(request.tagged([4]byte{1 + count}))
		}
	}
}

func TestAnErrorBlindHostGetsNoRefusalOfIO(t *testing.T) {
	n := newNode(t)
	n.ask(n.write(0, 8, 1))
	n.run(100 * ms)
	disk := n.disks[n.v.ID]
	disk.ApplyAll(n.v.Owner.Committed())
	disk.Spoil(0)
	n.moveTo(n.v, 1) // empties the cache
	n.discoverTwice(n.identify().toAll())
	for _, c := range []struct {
		name    string
		request frame
		want    string
	}{
		{"a good write", n.write(64, 8, 1), success},
		{"IDENTIFY", n.identify(), success},
		{"an AoE error", n.ata(aoe.ATAReadExt, 0, 0), silence},
		{"an ATA error", n.read(1 << 30), silence},
		{"a lost block", n.read(0), silence},
		{"an error in a setting", aoe.AppendMaskRequest(nil, n.header(), 9, nil), failure},
		{"another host's error", n.read(1 << 30).from(otherAoEHost), failure},
		{"another host's loss", n.read(0).from(otherAoEHost), failure},
	} {
		if got := n.ask(c.request); got != c.want {
			t.Errorf("%s: %s", c.name, got)
		}
	}
}

func TestOtherPeriodicBroadcastsDoNotMakeAHostErrorBlind(t *testing.T) {
	for name, request := range map[string]func(n *node) frame{
		"a query":               func(n *node) frame { return n.query().toAll().with(27, aoe.ATAIdentify) },
		"another ATA command":   func(n *node) frame { return n.read(0).toAll() },
		"IDENTIFY of one shelf": func(n *node) frame { return n.identify().broadcast(7, aoe.SlotWildcard) },
	} {
		n := newNode(t)
		n.discoverTwice(request(n))
		if got := n.ask(n.read(1 << 30)); got != failure {
			t.Errorf("%s: a read beyond the end gets %s", name, got)
		}
	}
}

func TestManyOtherHostsDoNotDisplaceAnActiveErrorBlindHost(t *testing.T) {
	n := newEmptyNode(t)
	discover := func(host aoe.MAC, tag byte) {
		h := aoe.Header{Src: host, Tag: [4]byte{tag}}
		n.send(frame(aoe.AppendATARequest(nil, h, aoe.ATA{Command: aoe.ATAIdentify})).toAll())
	}
	discover(aoeHost, 1)
	for i := range byte(heedlessMax - 1) {
		discover(aoe.MAC{2, 3, i}, 1)
	}
	n.skip(10 * second)
	discover(aoeHost, 2)
	discover(otherAoEHost, 1)
	if !n.fr.heedless.has(aoeHost, n.fr.now) {
		t.Error("the host is forgotten")
	}
}
