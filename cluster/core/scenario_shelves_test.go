package core

import (
	"slices"
	"strings"
	"testing"

	"clade/aoe"
	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/core/sanpaths"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

const furtherShelf = 31207

var (
	furtherSlot = membership.SlotOn(1, 5)
	alienMAC    = aoe.MAC{0x52, 0x54, 0, 1, 2, 3}
)

// shelfLab returns a cluster that searches the SAN for two seconds only.
func shelfLab(t *testing.T, nodes int) *lab {
	l := newLab(t, nodes)
	l.shelfSearchNs = 2 * second
	l.found()
	return l
}

func (l *lab) addShelf() {
	l.t.Helper()
	l.must(1, &membership.ShelfSeek{Number: furtherShelf})
	l.until("the shelf is active", func() bool { return l.box(1).node.State().Shelves.Open(1) })
	l.pass(100 * ms)
}

// shelf returns what node 1 says of furtherShelf.
func (l *lab) shelf() api.Shelf {
	all := l.box(1).status().Shelves
	return all[slices.IndexFunc(all, func(x api.Shelf) bool { return x.Number == furtherShelf })]
}

// foreignTarget makes a target on furtherShelf answer a node's discovery.
func (l *lab) foreignTarget(to *box) {
	id := aoe.Identity{Shelf: furtherShelf, Slot: 9, BufCount: 16, SectorCount: 2}
	l.transmit(nil, aoe.AppendBeacon(nil, alienMAC, to.mac, &id, &aoe.Control{}))
	l.pass(second)
}

func (l *lab) foreignCluster(first uint16, further aoe.BeaconShelves) {
	b := aoe.NodeBeacon{Cluster: [16]byte{9}, Node: 1, Shelf: first}
	l.transmit(nil, aoe.AppendNodeBeaconShelves(nil, alienMAC, b, further))
	l.pass(second)
}

func smallVolume(slot membership.Slot, name string) *membership.Create {
	return &membership.Create{Slot: slot, Name: name, SizeBytes: 1 << 20, Layout: raid.Layout{K: 1, UnitBytes: 4096}}
}

func TestAShelfIsSoughtForThirtySeconds(t *testing.T) {
	l := runningLab(t, 1)
	l.must(1, &membership.ShelfSeek{Number: furtherShelf})
	l.pass(30 * second)
	if x := l.shelf(); x.State != api.ShelfClaiming || x.Slots != nil {
		t.Fatalf("after 30 s: %+v", x)
	}
	l.air = nil
	l.pass(3 * second)
	if x := l.shelf(); x.State != api.ShelfActive || *x.Slots != (api.SlotRange{First: 256, Last: 510}) {
		t.Fatalf("after 33 s: %+v", x)
	}
	forOlder := func(h heard) bool { b, ok := aoe.ParseNodeBeacon(h.frame); return ok && b.Shelf == furtherShelf }
	if !slices.ContainsFunc(l.air, forOlder) {
		t.Error("clusters of earlier releases do not hear of the shelf")
	}
}

func TestAShelfThatOthersUseIsNotClaimed(t *testing.T) {
	l, same := shelfLab(t, 3), []uint16{furtherShelf}
	for _, c := range []struct {
		who    string
		appear func()
	}{
		{"a target that only one node hears", func() { l.foreignTarget(l.box(3)) }},
		{"a cluster of an earlier release", func() { l.foreignCluster(furtherShelf, aoe.BeaconShelves{}) }},
		{"a cluster with further shelves", func() { l.foreignCluster(1, aoe.BeaconShelves{Claimed: same}) }},
		{"a cluster that searches too", func() { l.foreignCluster(1, aoe.BeaconShelves{Sought: same}) }},
	} {
		l.must(1, &membership.ShelfSeek{Number: furtherShelf})
		l.pass(second)
		c.appear()
		l.pass(2 * second)
		if x := l.shelf(); x.State != api.ShelfRejected || !strings.Contains(x.Message, alienMAC.String()) {
			t.Fatalf("%s: %+v", c.who, x)
		}
	}
	l.addShelf()
}

// TestEveryNodeSeeksAShelf: a node whose cable comes back may reach targets that no other does.
func TestEveryNodeSeeksAShelf(t *testing.T) {
	l := shelfLab(t, 3)
	late := l.box(3)
	late.plug(false)
	l.must(1, &membership.ShelfSeek{Number: furtherShelf})
	l.pass(1500 * ms)
	late.plug(true)
	l.pass(1500 * ms)
	l.foreignTarget(late)
	if x := l.shelf(); x.State != api.ShelfRejected {
		t.Errorf("got %+v", x)
	}
}

func TestAShelfWaitsForBackups(t *testing.T) {
	l := shelfLab(t, 3)
	for _, b := range l.boxes {
		b.node.Copied(l.now, []uint64{1})
	}
	l.must(1, &membership.ShelfSeek{Number: furtherShelf})
	l.pass(4 * second)
	for _, want := range []string{api.ShelfRetired, api.ShelfClaiming} {
		l.must(1, &membership.ShelfRetire{Number: furtherShelf, Undo: want == api.ShelfClaiming})
		if x := l.shelf(); x.State != want {
			t.Fatalf("got %+v, want %s", x, want)
		}
	}
	for _, b := range l.boxes[:2] {
		if r := l.command(1, smallVolume(furtherSlot, "v")); !strings.Contains(r.Err, "still being added") {
			t.Fatalf("before node %d has a backup: %+v", b.id, r)
		}
		b.node.Copied(l.now, []uint64{b.node.Group().Applied()})
		l.pass(second)
	}
	l.must(1, smallVolume(furtherSlot, "v"))
}

func TestAConflictStopsCreationOnItsShelf(t *testing.T) {
	l := shelfLab(t, 2)
	l.addShelf()
	for i, appear := range []func(){
		func() { l.foreignCluster(furtherShelf, aoe.BeaconShelves{}) },
		func() { l.foreignTarget(l.box(2)) },
	} {
		appear()
		st := l.box(1).status()
		if len(st.Problems) != 1 || st.Problems[0].Key != "shelf-31207" || l.shelf().State != api.ShelfConflict {
			t.Errorf("problems %+v, shelf %+v", st.Problems, l.shelf())
		}
		if r := l.command(1, smallVolume(furtherSlot, "v")); !strings.Contains(r.Err, "clade shelf retire 31207") {
			t.Fatalf("a volume on the shelf: %+v", r)
		}
		slot, err := report.SlotsOf(st).Next()
		if err != nil || membership.Slot(slot).ShelfIndex() != 0 {
			t.Fatalf("the next slot is %d: %v", slot, err)
		}
		l.must(1, smallVolume(membership.Slot(slot), "first"[i:]))
		l.pass(sanpaths.RivalGoneNs + 2*sanpaths.ToldLaterNs)
	}
	l.must(1, &membership.ShelfRetire{Number: furtherShelf})
	if st := l.box(1).status(); len(st.Problems) != 0 {
		t.Errorf("after the shelf is retired: %+v", st.Problems)
	}
}

func TestEqualMinorsOnTwoShelves(t *testing.T) {
	l := shelfLab(t, 3)
	l.addShelf()
	slots, s := []membership.Slot{5, furtherSlot}, l.station(1)
	for i, slot := range slots {
		l.create(slot, 2, 1)
		s.put(slot, 0, byte(i+1))
	}
	owner := l.server(furtherSlot)
	owner.kill()
	owner.proveDeath()
	for i, slot := range slots {
		if got := s.read(slot, 0); got != byte(i+1) {
			t.Errorf("slot %d holds %#x", slot, got)
		}
	}
	s.got = nil
	h := s.header(5)
	h.Dst, h.Shelf = aoe.Broadcast, aoe.ShelfWildcard
	l.transmit(nil, aoe.AppendConfigRequest(nil, h, aoe.ConfigRead, nil))
	l.pass(10 * ms)
	for _, shelf := range []uint16{labShelf, furtherShelf} {
		if !slices.ContainsFunc(s.got, func(r aoe.Response) bool { return r.Tag == h.Tag && r.Shelf == shelf }) {
			t.Errorf("a request to all shelves does not reach shelf %d", shelf)
		}
	}

	// The host still has e7.5 open, which must not keep it from a new e31207.5, nor the reverse.
	at := l.server(5)
	if r := l.operate(at.id, wire.AdminRequest{Kind: "delete", Vol: at.node.State().Slot(5).ID()}); r.Err != "" {
		t.Fatal(r.Err)
	}
	l.createAt(at.id, 5, 1, 1)
	s.put(furtherSlot, 0, 3)
	stale := s.write(5, 0, 4)
	l.transmit(nil, stale)
	if l.pass(second); s.answer(stale) != nil {
		t.Error("the write for the deleted volume was answered")
	}
}

func TestShelvesAreAddedAutomatically(t *testing.T) {
	l := shelfLab(t, 1)
	l.must(1, &membership.SetAutoShelves{On: true})
	l.pass(second)
	if x := l.box(1).node.State().Shelves; x.Adding() {
		t.Fatalf("with all slots free: %+v", x)
	}
	l.must(1, &membership.ShelfRetire{Number: labShelf})
	l.pass(15 * second)
	if all := l.box(1).status().Shelves; len(all) != 2 || all[1].State != api.ShelfActive || all[1].Number < 16384 {
		t.Errorf("got %+v", all)
	}
}

func TestAVolumeWithoutHostsIsSilent(t *testing.T) {
	l := shelfLab(t, 2)
	l.addShelf()
	sends := func(ns int64) bool {
		l.air = nil
		l.pass(ns)
		mac := l.servingMAC(furtherSlot)
		return slices.ContainsFunc(l.air, func(h heard) bool { return aoe.MAC(h.frame[6:12]) == mac })
	}
	c := smallVolume(furtherSlot, "v")
	c.Nobody, c.Identity.MACs = true, 1
	id := l.must(1, c).Volume
	if sends(3*second) || l.server(furtherSlot) == nil {
		t.Fatal("a volume that admits no host is on the SAN, or is not served")
	}

	s := l.station(1)
	l.must(1, &membership.HostAdd{Name: "h", MACs: []aoe.MAC{s.mac}})
	l.must(1, &membership.VolumeAttach{Vol: id, Hosts: []string{"h"}})
	if l.pass(wireNs); len(s.got) == 0 {
		t.Error("the attach has returned before the announcement")
	}
	s.put(furtherSlot, 0, 1)
	l.must(1, &membership.VolumeDetach{Vol: id, Hosts: []string{"h"}})
	l.pass(65 * second)
	if !sends(31 * second) {
		t.Fatal("the volume is silent, although a fenced host has it open")
	}

	s.ask(aoe.AppendATARequest(nil, s.header(furtherSlot), aoe.ATA{Sectors: 1, Command: aoe.ATAIdentify}))
	if !sends(31 * second) {
		t.Error("the volume is silent, although a host was just heard")
	}
	if l.pass(30 * second); sends(31 * second) {
		t.Error("the volume is still on the SAN after the host has closed it")
	}

	// Switches still remember the owner's port.
	next := 3 - l.server(furtherSlot).id
	l.moveTo(id, furtherSlot, next)
	if !sends(2 * second) {
		t.Error("the switches are not told that the silent volume has moved")
	}
	if l.pass(60 * second); sends(31 * second) {
		t.Error("the volume stays on the SAN after it has moved")
	}
}
