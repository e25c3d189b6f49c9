package core

import (
	"slices"
	"testing"

	"clade/aoe"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// identify returns the padded IDENTIFY frame that the Linux driver sends on the last close of a
// device. It closes the volume only for initiators in the same half of the tag space: see byDriver.
func (s *station) identify(slot membership.Slot) []byte {
	f := aoe.AppendATARequest(nil, s.header(slot), aoe.ATA{Sectors: 1, Command: aoe.ATAIdentify, LBA: 0xA0 << 24})
	return append(f, make([]byte, aoe.FrameBytesMin-len(f))...)
}

// byDriver tags a frame from the Linux driver's half of the tag space. Stations and tools use the
// other half.
func byDriver(frame []byte) []byte {
	frame[20] &^= 0x80
	return frame
}

// clientsOf returns a node's records of the hosts that use a slot.
func (b *box) clientsOf(slot membership.Slot) []report.ClientStatus {
	return b.node.front.Clients.Of(b.lab.now, b.node.vols.of(b.node.State().Slot(slot).Data.ID).Volume)
}

// All nodes know a volume's hosts, so the records survive a failover.
func TestTheHostsOfAVolumeAreKnown(t *testing.T) {
	l := runningLab(t, 3)
	l.create(1, 2, 1)
	a, b := l.station(1), l.station(2)
	a.put(1, 0, 5)
	b.read(1, 0)
	a.ask(a.identify(1))
	l.pass(200 * ms)
	old := l.server(1)
	for _, x := range l.boxes {
		got := x.clientsOf(1)
		if len(got) != 2 || got[0].MAC != b.mac || !got[0].Open || got[0].Reads == 0 || got[1].MAC != a.mac || got[1].Open || got[1].Writes == 0 {
			t.Errorf("node %d, with owner %d: %+v", x.id, old.id, got)
		}
	}
	old.kill()
	l.until("another node serves", func() bool { return l.server(1) != nil })
	if got := l.server(1).clientsOf(1); len(got) != 2 || !got[0].Open || got[1].Open {
		t.Errorf("after the death of the owner: %+v", got)
	}
}

// Both hosts have the volume open and do no I/O, but the idle host's driver runs discovery every
// minute. Every node records when each host was last seen.
func TestADeadHostIsDistinguishedFromAnIdleOne(t *testing.T) {
	l := runningLab(t, 3)
	l.create(1, 2, 1)
	idle, dead := l.station(1), l.station(2)
	idle.put(1, 0, 5)
	dead.put(1, 8, 5)
	all := aoe.Header{Dst: aoe.Broadcast, Src: idle.mac, Shelf: aoe.ShelfWildcard, Slot: aoe.SlotWildcard}
	look := aoe.AppendConfigRequest(nil, all, aoe.ConfigRead, nil)
	l.pass(60 * second)
	l.transmit(nil, look)
	l.pass(3*second + ms)
	for _, b := range l.boxes {
		for _, c := range b.clientsOf(1) {
			if want := map[aoe.MAC]int64{idle.mac: 3, dead.mac: 63}[c.MAC]; !c.Open || c.HeardAgeNs/second != want || c.IOAgeNs/second != 63 {
				t.Errorf("node %d, host %s: %+v, want last seen %d s ago", b.id, c.MAC, c, want)
			}
		}
	}
}

// The host still has a deleted volume open when its slot is reused. The host gets access only after
// closing the device.
func TestAStaleMountCannotWriteToANewVolume(t *testing.T) {
	l := runningLab(t, 3)
	vol := l.create(1, 2, 1)
	host, other := l.station(1), l.station(2)
	host.put(1, 0, 5)
	l.pass(100 * ms)
	if r := l.operate(1, wire.AdminRequest{Kind: "delete", Vol: vol}); r.Err != "" {
		t.Fatal(r.Err)
	}
	l.create(1, 2, 1)
	for i := range 2 {
		if i == 1 { // repeat after a failover
			l.server(1).kill()
			l.until("another node serves", func() bool { return l.server(1) != nil })
		}
		late := host.write(1, 0, 6)
		for range 20 {
			l.transmit(nil, late)
			l.pass(100 * ms)
		}
		if host.answer(late) != nil || other.read(1, 0) != 0 {
			t.Fatal("the old mount has written into the new volume")
		}
	}
	if got := l.server(1).clientsOf(1); !slices.ContainsFunc(got, func(c report.ClientStatus) bool { return c.MAC == host.mac && c.Former }) {
		t.Errorf("the stale mount is not reported: %+v", got)
	}
	if _, notices := l.said(l.server(1)); notices != "client-"+host.mac.String()+"-former-1" {
		t.Errorf("status notes %q", notices)
	}
	host.ask(host.identify(1))
	host.put(1, 0, 7)
	if got := other.read(1, 0); got != 7 {
		t.Errorf("read %#x after the host has opened the new volume", got)
	}
}

// again deletes the volume in a slot, and creates a new one there.
func (l *lab) again(at raid.NodeID, slot membership.Slot) raid.VolumeID {
	l.t.Helper()
	if r := l.operate(at, wire.AdminRequest{Kind: "delete", Vol: l.box(at).node.State().Slot(slot).ID()}); r.Err != "" {
		l.t.Fatal(r.Err)
	}
	return l.createAt(at, slot, 2, 1)
}

// A restarted node must learn of stale mounts before it can own a volume.
func TestAStartedNodeKnowsOldMounts(t *testing.T) {
	l := runningLab(t, 3)
	l.create(1, 2, 1)
	host, other := l.station(1), l.station(2)
	host.put(1, 0, 5)
	vol := l.again(1, 1)
	l.moveTo(vol, 1, 1)
	for range 20 { // vary the time since the last client reports
		l.pass(130 * ms)
		l.box(2).kill()
		l.pass(second)
		l.box(2).start(true)
		l.moveTo(vol, 1, 2)
		late := host.write(1, 0, 6)
		l.transmit(nil, late)
		l.pass(10 * ms)
		if host.answer(late) != nil || other.read(1, 0) != 0 {
			t.Fatal("the old mount has written into the new volume")
		}
		l.moveTo(vol, 1, 1)
	}
}

// No other node knew of the host when it closed the deleted volume.
func TestANodeThatWasAwayLearnsThatAHostHasRemounted(t *testing.T) {
	l := runningLab(t, 3)
	vol := l.create(1, 2, 1)
	host := l.station(1)
	l.moveTo(vol, 1, 1)
	host.put(1, 0, 5)
	l.isolate(l.box(1), true)
	for _, id := range []raid.NodeID{2, 3} {
		l.box(id).kill()
		l.pass(second)
		l.box(id).start(true)
		l.until("another node serves", func() bool { b := l.server(1); return b != nil && b.id != 1 })
	}
	host.ask(host.identify(1))
	vol = l.again(2, 1)
	host.ask(host.identify(1))
	l.isolate(l.box(1), false)
	l.until("it knows the new volume", func() bool { return l.box(1).node.State().Volume(vol) != nil })
	l.moveTo(vol, 1, 1)
	host.put(1, 0, 6)
}

// An operator may run a tool on the same host to find out why its mount hangs.
func TestAToolClosesNothingThatTheDriverHasOpen(t *testing.T) {
	l := runningLab(t, 3)
	l.create(1, 2, 1)
	host, other := l.station(1), l.station(2)
	tool := func() {
		t.Helper()
		host.read(1, 0)
		host.ask(host.identify(1))
	}
	host.ask(byDriver(host.write(1, 0, 5)))
	tool()
	if got := l.server(1).clientsOf(1); len(got) != 1 || !got[0].Open {
		t.Errorf("a tool has closed what the driver has open: %+v", got)
	}
	l.again(1, 1)
	tool()
	late := byDriver(host.write(1, 0, 6))
	l.transmit(nil, late)
	l.pass(100 * ms)
	if host.answer(late) != nil || other.read(1, 0) != 0 {
		t.Fatal("the old mount has written into the new volume")
	}
	host.ask(byDriver(host.identify(1)))
	host.put(1, 0, 7)
}

// The volume stays open until the NBD server closes it. Neither queries from other programs on that
// host nor the kernel driver close it.
func TestAGuestOverNBDHasItsVolumeOpen(t *testing.T) {
	l := runningLab(t, 3)
	l.create(1, 2, 1)
	server, other := l.station(1), l.station(2)
	asks := func() {
		t.Helper()
		server.ask(append(server.identify(1), 0))      // clade initiator identify
		server.ask(byDriver(server.readRequest(1, 0))) // the driver finds the volume
		server.ask(byDriver(server.identify(1)))
	}
	check := append(server.readRequest(1, 0), make([]byte, aoe.SectorBytes)...) // clade host check
	server.ask(check)
	if got := l.server(1).clientsOf(1); len(got) != 0 {
		t.Errorf("a host that was checked has the volume open: %+v", got)
	}
	server.put(1, 0, 5)
	asks()
	if got := l.server(1).clientsOf(1); len(got) != 1 || !got[0].Open {
		t.Errorf("an idle guest's volume counts as closed: %+v", got)
	}
	l.again(1, 1)
	server.ask(append(server.identify(1), 0))
	server.ask(byDriver(server.identify(1)))
	late := server.write(1, 0, 6)
	l.transmit(nil, late)
	l.pass(100 * ms)
	if server.answer(late) != nil || other.read(1, 0) != 0 {
		t.Fatal("the guest of the deleted volume has written into the new one")
	}
	server.ask(server.identify(1))
	server.put(1, 0, 7)
}
