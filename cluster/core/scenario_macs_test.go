package core

import (
	"fmt"
	"slices"
	"testing"

	"clade/aoe"
	"clade/cluster/core/front"
	"clade/membership"
	"clade/raid"
)

// A volume that has several MACs is found at all of them, and served at each of them by whoever owns it; and so is one that gets them in use.
func TestEachMACOfAVolumeServesIt(t *testing.T) {
	l := runningLab(t, 3)
	vol := l.create(1, 2, 1) // with one
	macs := make([]aoe.MAC, 4)
	for i := range macs {
		macs[i] = aoe.ServingMAC([16]byte(labCluster), labShelf, 1, 0, uint8(i))
	}
	s := l.station(1)
	look := func(when string) {
		t.Helper()
		q := aoe.AppendConfigRequest(nil, aoe.Header{Dst: aoe.Broadcast, Src: s.mac, Shelf: aoe.ShelfWildcard, Slot: aoe.SlotWildcard,
			Tag: [4]byte{1, s.tag}}, aoe.ConfigRead, nil)
		l.transmit(nil, q)
		l.pass(50 * ms)
		var from []aoe.MAC
		for _, r := range s.got {
			if r.Tag == [4]byte{1, s.tag} {
				from = append(from, r.Src)
			}
		}
		if !slices.Equal(from, macs[:3]) {
			t.Errorf("%s: discovery is answered by %v, want %v", when, from, macs[:3])
		}
		for i, mac := range macs {
			f := s.write(1, uint64(8*i), byte(0xA0+i))
			copy(f, mac[:])
			l.transmit(nil, f)
			l.pass(50 * ms)
			switch r := s.answer(f); {
			case i == 3 && r != nil:
				t.Errorf("%s: %v is not the volume's, and has it written", when, mac)
			case i < 3 && (r == nil || r.Src != mac || r.Frame[27] != aoe.StatusReady):
				t.Errorf("%s: a write to %v is answered by %+v", when, mac, r)
			}
		}
	}
	began := l.now
	l.must(1, &membership.Widen{Vol: vol, MACs: 3})
	l.pass(100 * ms)
	for _, mac := range macs[1:3] {
		if !slices.ContainsFunc(l.air, func(h heard) bool {
			return h.atNs >= began && aoe.MAC(h.frame[6:12]) == mac && aoe.MAC(h.frame) == aoe.Broadcast
		}) {
			t.Errorf("nobody is told of %v", mac)
		}
	}
	look("at first")
	first := l.server(1)
	first.kill()
	first.proveDeath()
	l.until("another node serves the volume", func() bool { b := l.server(1); return b != nil && b != first })
	l.pass(second)
	look("after a takeover")
	s.expectSector(1, 16, 0xA2)
}

// Tools that list volumes, such as aoecfg and aoe-sancheck, take each answer for a volume or a path of it. Their tags have bit 31 set.
func TestToolsListAVolumeOnce(t *testing.T) {
	l := runningLab(t, 3)
	l.createWith(3)
	for _, c := range []struct {
		tag  byte
		slot membership.Slot
		want int
	}{{0x80, aoe.SlotWildcard, 1}, {0, aoe.SlotWildcard, 3}, {0x80, 1, 3}} {
		s := l.station(c.tag ^ byte(c.slot))
		h := aoe.Header{Dst: aoe.Broadcast, Src: s.mac, Shelf: aoe.ShelfWildcard, Slot: c.slot.Minor(),
			Tag: [4]byte{c.tag, 1}}
		if c.slot != aoe.SlotWildcard {
			h.Shelf = labShelf
		}
		l.transmit(nil, aoe.AppendConfigRequest(nil, h, aoe.ConfigRead, nil))
		l.pass(20 * ms)
		got := 0
		for _, r := range s.got {
			if r.Tag == h.Tag {
				got++
			}
		}
		if got != c.want {
			t.Errorf("tag %#x, slot %d: %d answers, want %d", c.tag, c.slot, got, c.want)
		}
	}
}

// createWith is create for a volume that has several MACs.
func (l *lab) createWith(macs uint8) {
	l.t.Helper()
	l.must(1, &membership.Create{Slot: 1, Name: "v", SizeBytes: 8 << 20, Layout: raid.Layout{K: 2, M: 1, UnitBytes: 4096},
		Identity: membership.Identity{MACs: macs}})
	l.until("the volume is served", func() bool { return l.server(1) != nil })
}

// A volume whose mask names many initiators tells each of them where it is, and every switch where each of its MACs is, but not each of them of
// each MAC: it would have thousands of frames to send at once, every five seconds, and answers would wait behind them or be dropped.
func TestAMaskDoesNotMultiplyAnnouncements(t *testing.T) {
	const macs, masked = 8, 100
	l := runningLab(t, 3)
	l.createWith(macs)
	s := l.station(1)
	mask := []aoe.Directive{{Command: aoe.MaskAdd, MAC: s.mac}}
	for i := range byte(masked - 1) {
		mask = append(mask, aoe.Directive{Command: aoe.MaskAdd, MAC: aoe.MAC{2, 0x22, 0, 0, 0, i}})
	}
	s.ask(aoe.AppendMaskRequest(nil, s.header(1), aoe.MaskEdit, mask))
	l.pass(6 * second)
	l.air, s.got = nil, nil
	l.pass(5 * second) // the time between two announcements
	sent, flooded := 0, map[aoe.MAC]bool{}
	for _, h := range l.air {
		if _, probe := aoe.ParseProbe(h.frame); probe {
			continue
		}
		if src := aoe.MAC(h.frame[6:12]); slices.Contains(l.server(1).joined, src) {
			if sent++; aoe.MAC(h.frame[0:6]) == aoe.Broadcast {
				flooded[src] = true
			}
		}
	}
	if sent > masked+macs {
		t.Errorf("an announcement of %d MACs to %d initiators takes %d frames", macs, masked, sent)
	}
	if len(flooded) != macs {
		t.Errorf("switches learn of %d MACs, want %d", len(flooded), macs)
	}
	if len(s.got) == 0 {
		t.Error("an initiator of the mask got no announcement")
	}
}

// What one initiator sends during a takeover does not take the place of others' frames: each would wait for its time-out.
func TestOneInitiatorDoesNotFillATakeover(t *testing.T) {
	l := runningLab(t, 3)
	l.createWith(8)
	busy, other := l.station(1), l.station(2)
	other.put(1, 0, 1)
	l.takeoverOf(func(v *volume) bool { return v.Owner.State() == raid.OwnerFencing })
	for i := range uint64(256) {
		l.transmit(nil, busy.write(1, 8*i, 2))
	}
	f := other.write(1, 8*1000, 3)
	l.transmit(nil, f)
	if !l.run(50*ms, func() bool { return other.answer(f) != nil }) {
		t.Error("the other initiator has to send its frame again")
	}
}

// Initiators whose windows are full, of which there are as many as there are MACs, take no room from one that sends a frame now and then.
func TestFullWindowsLeaveRoomForOthers(t *testing.T) {
	l := runningLab(t, 3)
	l.createWith(8)
	other := l.station(100)
	other.put(1, 0, 1)
	owner := l.server(1)
	var frames []front.SANFrame
	for i := range byte(10) {
		busy := l.station(i + 1)
		for k := range uint64(8 * 64) {
			frames = append(frames, front.SANFrame{RxNs: l.now, Data: busy.write(1, 8*(512*uint64(i%4)+k), i)})
		}
	}
	f := other.write(1, 8, 2)
	frames = append(frames, front.SANFrame{RxNs: l.now, Data: f})
	owner.input(func(now int64) { owner.node.Frames(now, frames) })
	if !l.run(second, func() bool { return other.answer(f) != nil }) {
		t.Errorf("a single frame is lost behind %d of others: %+v", len(frames)-1, owner.node.Stats())
	}
}

// Where all SAN interfaces are on one wire an initiator has a window for each MAC of each path, all of them with one source.
func TestAnInitiatorHasItsWindowsOnEachPath(t *testing.T) {
	l := newLab(t, 3)
	l.paths = 2
	l.found()
	const macs = 8 // the default at MTU 1500
	l.createWith(macs)
	s, owner := l.station(1), l.server(1)
	s.put(1, 0, 1)
	var frames []front.SANFrame
	for path := range 2 {
		for mac := range byte(macs) {
			for range 64 {
				f := s.write(1, 8*uint64(len(frames)), 2)
				dst := aoe.ServingMAC([16]byte(labCluster), labShelf, 1, uint8(path), mac)
				copy(f, dst[:])
				frames = append(frames, front.SANFrame{Path: path, RxNs: l.now, Data: f})
			}
		}
	}
	owner.input(func(now int64) { owner.node.Frames(now, frames) })
	l.pass(50 * ms)
	if n := owner.node.front.Stats.DropInitiator; n != 0 {
		t.Errorf("%d of %d frames are dropped", n, len(frames))
	}
}

// The announcements of many volumes are spread over time: a card's queue holds some hundred frames, and answers stand behind them.
func TestManyVolumesAreNotAnnouncedAtOnce(t *testing.T) {
	l := runningLab(t, 1)
	const volumes, macs = 40, 16
	for slot := range membership.Slot(volumes) {
		l.must(1, &membership.Create{Slot: slot, Name: fmt.Sprint("v", slot), SizeBytes: 1 << 20, Layout: raid.Layout{K: 1, UnitBytes: 4096},
			Identity: membership.Identity{MACs: macs}})
	}
	l.until("all are served", func() bool { return l.server(volumes-1) != nil })
	l.pass(20 * ms) // each was announced when it was there
	began := l.now
	l.pass(12 * second)
	at, all := map[int64]int{}, 0
	for _, h := range l.air {
		if h.atNs > began && h.announces() {
			at[h.atNs]++
			all++
		}
	}
	for when, n := range at {
		if n > 128+macs {
			t.Errorf("%d announcements at once, %d ms later", n, (when-began)/ms)
		}
	}
	if want := volumes * macs * 4; all < want {
		t.Errorf("%d announcements in all, want %d at least", all, want)
	}
}

// TestAFormerOwnerIsNotBusy with announcements that are not its own, once its link has come back.
func TestAFormerOwnerIsNotBusy(t *testing.T) {
	l := runningLab(t, 3)
	vol := l.create(1, 2, 1)
	old := l.server(1)
	l.moveTo(vol, 1, old.id%3+1)
	old.plug(false)
	l.pass(10 * ms)
	old.plug(true)
	for range 100 {
		l.pass(3 * ms)
		if old.tickNs > l.now+ms {
			return
		}
	}
	t.Error("it wants to be called every millisecond")
}
