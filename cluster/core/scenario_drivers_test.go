package core

import (
	"bytes"
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"

	"clade/aoe"
	"clade/aoe/initiator/drivers"
	"clade/membership"
)

// fleet is a set of hosts with third-party initiators on the lab's SAN. Each uses its own range of
// a shared volume.
type fleet struct {
	l        *lab
	mtu      int
	machines []*drivers.Machine
	ears     []*station
	stopped  bool
}

func (l *lab) newFleet(slot membership.Slot, mtu int, names ...string) *fleet {
	l.t.Helper()
	f := &fleet{l: l, mtu: mtu}
	kinds, err := drivers.Choose(names)
	if err != nil {
		l.t.Fatal(err)
	}
	for _, k := range kinds {
		own := mtu
		if k.MTUMax > 0 {
			own = min(mtu, k.MTUMax)
		}
		n := len(f.machines)
		s := l.station(byte(0x80 + n))
		m := drivers.NewMachine(k, drivers.Config{MAC: s.mac, MTUs: []int{own}, Shelf: labShelf, Slot: slot.Minor()},
			n, 1)
		m.Think(40 * ms)
		f.machines, f.ears = append(f.machines, m), append(f.ears, s)
	}
	f.tick()
	return f
}

func (f *fleet) tick() {
	for i, m := range f.machines {
		s := f.ears[i]
		for _, r := range s.got {
			m.Receive(f.l.now, 0, r.Frame)
		}
		s.got, s.when = nil, nil
		m.Tick(f.l.now)
		for _, x := range m.Frames() {
			f.l.transmit(nil, x.Data)
		}
	}
	if !f.stopped {
		f.l.after(drivers.TickNs, f.tick)
	}
}

func (f *fleet) all(ok func(*drivers.Machine) bool) bool {
	return !slices.ContainsFunc(f.machines, func(m *drivers.Machine) bool { return !ok(m) })
}

// frames sets the MTU of the nodes' interfaces.
func (f *fleet) frames() {
	for _, b := range f.l.boxes {
		if b.node != nil {
			b.node.PathInterface(0, f.mtu, "", "")
		}
	}
}

// stallMax limits a request's latency during any fault below. The slowest failover takes about 0.8
// s, and the driver must then retransmit. Time is virtual, so the machine's load does not matter.
var stallMax = map[string]int64{"linux": 2 * second, "ipxe": 4 * second, "winaoe": 1500 * ms, "winvblock": 1500 * ms, "macos": 1500 * ms,
	"9front": 1500 * ms, "plan9": 1500 * ms, "illumos": 16 * second}

// Each driver discovers the volume, stays within stallMax, and sees no errors or wrong data.
// OpenBSD's driver is omitted, because it supports only e4.3, which the lab lacks.
func TestThirdPartyInitiatorsSurviveFaults(t *testing.T) {
	if testing.Short() {
		t.Skip("takes many seconds")
	}
	for mtu, names := range map[int][]string{1500: {"winvblock", "9front", "macos"}, 9000: {"winaoe", "plan9", "illumos", "linux", "ipxe"}} {
		l := runningLab(t, 3)
		vol := l.create(1, 2, 1)
		f := l.newFleet(1, mtu, names...)
		f.frames()
		admin := l.station(1)
		l.until("every host sees the volume", func() bool {
			return f.all(func(m *drivers.Machine) bool { ok, _ := m.Seen(); return ok })
		})
		l.pass(second)
		edit := func(command uint8) {
			list := []aoe.Directive{{Command: command, MAC: admin.mac}}
			for _, s := range f.ears {
				list = append(list, aoe.Directive{Command: command, MAC: s.mac})
			}
			admin.ask(aoe.AppendMaskRequest(nil, admin.header(1), aoe.MaskEdit, list))
		}
		kill := func(proof bool) {
			b := l.server(1)
			b.kill()
			if proof {
				b.proveDeath()
			}
			l.until("another node serves", func() bool { return l.server(1) != nil })
			l.pass(300 * ms)
			b.start(proof)
			f.frames()
		}
		for _, x := range []struct {
			fault string
			do    func()
		}{
			{"kill -9 of the owner", func() { kill(true) }},
			{"the owner's host dies", func() { kill(false) }},
			{"the volume moves", func() { l.moveTo(vol, 1, l.server(1).id%3+1) }},
			{"frames are lost", func() {
				n := 0
				for _, b := range l.boxes {
					b.dropped = func(f []byte) bool { n++; return f[12] == aoe.EtherType>>8 && f[13] == aoe.EtherType&0xff && n%97 == 0 }
				}
				l.pass(500 * ms)
				for _, b := range l.boxes {
					b.dropped = nil
				}
			}},
			{"kill -9 with a mask", func() { edit(aoe.MaskAdd); kill(true); edit(aoe.MaskDelete) }},
			{"kill -9 with a reservation", func() {
				list := []aoe.MAC{admin.mac}
				for _, s := range f.ears {
					list = append(list, s.mac)
				}
				admin.ask(aoe.AppendReserveRequest(nil, admin.header(1), aoe.ReserveForce, list))
				kill(true)
			}},
		} {
			for _, m := range f.machines {
				m.Reset()
			}
			x.do()
			l.pass(200 * ms)
			if !l.run(30*second, func() bool { return f.all(func(m *drivers.Machine) bool { return m.Waiting() < 100*ms }) }) {
				t.Errorf("MTU %d, %s: a host still waits", mtu, x.fault)
			}
			for _, m := range f.machines {
				if m.Longest() > stallMax[m.Name] {
					t.Errorf("MTU %d, %s: %s stalled for %d ms", mtu, x.fault, m.Name, m.Longest()/ms)
				}
			}
		}
		for _, m := range f.machines {
			m.Stop()
		}
		l.run(30*second, func() bool { return f.all((*drivers.Machine).Idle) })
		f.stopped = true
		for _, m := range f.machines {
			var data []byte
			for at := uint64(0); at < drivers.MachineSectors; at += 8 {
				admin.got = nil // tags are reused
				data = append(data, admin.ask(admin.readRequest(1, m.First()+at)).Frame[aoe.ATAHeaderBytes:]...)
			}
			if c := m.Count(); c.Failed > 0 || c.Wrong > 0 || c.Requests < 50 || !m.Idle() || m.Compare(data) > 0 {
				t.Errorf("MTU %d: %s: %+v, %d sectors wrong on the volume", mtu, m.Name, c, m.Compare(data))
			}
		}
	}
}

var allStalls = flag.Bool("clients.stalls", false, "check the stalls of each driver under load")

// TestStallsOfOtherInitiators holds busy hosts to stallMax over several faults of each kind. -v
// prints the figures of docs/dev/initiators.md.
func TestStallsOfOtherInitiators(t *testing.T) {
	if !*allStalls {
		t.Skip("slow: -clients.stalls")
	}
	for _, k := range drivers.All() {
		if k.Name == "openbsd" {
			continue
		}
		line := fmt.Sprintf("%-10s", k.Name)
		for _, fault := range []string{"kill -9", "drain", "host death"} {
			l := runningLab(t, 3)
			vol := l.create(1, 2, 1)
			f := l.newFleet(1, 9000, k.Name)
			f.frames()
			m := f.machines[0]
			m.Think(2 * ms)
			l.pass(1500 * ms)
			longest := int64(0)
			for range 4 {
				m.Reset()
				b := l.server(1)
				if fault == "drain" {
					l.moveTo(vol, 1, b.id%3+1)
				} else {
					b.kill()
					if fault == "kill -9" {
						b.proveDeath()
					}
				}
				l.pass(100 * ms)
				l.until("the host works again", func() bool { return l.server(1) != nil && m.Waiting() < 50*ms })
				longest = max(longest, m.Longest())
				if b.node == nil {
					b.start(fault == "kill -9")
					f.frames()
				}
				l.pass(600 * ms)
			}
			f.stopped = true
			if longest > stallMax[k.Name] {
				t.Errorf("%s: %s stalled for %d ms", fault, k.Name, longest/ms)
			}
			line += fmt.Sprintf("  %s %d ms", fault, longest/ms)
		}
		t.Log(line)
	}
}

// The Windows drivers mistake an error response for success. So they get no response while another
// host holds the reservation, even after a handoff, and resume when it is released.
func TestAForbiddenWriteIsNotDone(t *testing.T) {
	for _, name := range []string{"winaoe", "winvblock"} {
		l := runningLab(t, 3)
		vol := l.create(1, 2, 1)
		f := l.newFleet(1, 1500, name)
		m, admin := f.machines[0], l.station(1)
		l.pass(12 * second) // enough for two discoveries
		reserve := func(macs ...aoe.MAC) {
			admin.ask(aoe.AppendReserveRequest(nil, admin.header(1), aoe.ReserveForce, macs))
		}
		reserve(admin.mac)
		l.pass(100 * ms) // let requests in flight complete
		before := m.Count()
		l.pass(second)
		l.moveTo(vol, 1, l.server(1).id%3+1)
		l.pass(second)
		if c := m.Count(); c != before || m.Waiting() < second {
			t.Errorf("%s: %+v before, and %+v while others had reserved the volume", name, before, c)
		}
		reserve()
		l.pass(2 * second)
		if c := m.Count(); c.Requests < before.Requests+20 || c.Wrong+c.Failed > 0 {
			t.Errorf("%s: %+v in the end", name, c)
		}
		f.stopped = true
	}
}

// With jumbo frames and after a long stall, the driver sends parts of a request to the address of
// the first part. They are not executed: the host eventually gets an error, and status names the
// host.
func TestPlan9WritesNothingToTheWrongPlace(t *testing.T) {
	l := runningLab(t, 3)
	l.create(1, 2, 1)
	for _, b := range l.boxes {
		b.node.PathInterface(0, 9000, "", "")
	}
	kinds, err := drivers.Choose([]string{"9front"})
	if err != nil {
		t.Fatal(err)
	}
	f := &fleet{l: l, mtu: 9000}
	for n := range 4 {
		s := l.station(byte(0x80 + n))
		m := drivers.NewMachine(kinds[0], drivers.Config{MAC: s.mac, MTUs: []int{9000}, Shelf: labShelf, Slot: 1}, n, 1)
		f.machines, f.ears = append(f.machines, m), append(f.ears, s)
	}
	f.tick()
	l.pass(3 * second)
	for _, b := range l.boxes {
		b.dropped = func(f []byte) bool { return f[12] == aoe.EtherType>>8 && f[13] == aoe.EtherType&0xff }
	}
	l.pass(6 * second)
	for _, b := range l.boxes {
		b.dropped = nil
	}
	for _, m := range f.machines {
		m.Stop()
	}
	l.run(60*second, func() bool { return f.all((*drivers.Machine).Idle) })
	f.stopped = true
	admin, failed := l.station(1), 0
	for _, m := range f.machines {
		var data []byte
		for at := uint64(0); at < drivers.MachineSectors; at += 8 {
			admin.got = nil
			data = append(data, admin.ask(admin.readRequest(1, m.First()+at)).Frame[aoe.ATAHeaderBytes:]...)
		}
		failed += m.Count().Failed
		if wrong := m.Compare(data); wrong > 0 {
			t.Errorf("%d sectors differ from what was acknowledged", wrong)
		}
	}
	told := l.server(1).status().Notices
	if failed == 0 || len(told) == 0 || !strings.Contains(told[0].What, "Plan 9") {
		t.Errorf("%d requests failed, notices %+v", failed, told)
	}
}

// A tag is reusable as soon as its response has arrived. Tools count from 1 at each start, or use
// one tag for all requests.
func TestATagMayBeUsedAgain(t *testing.T) {
	l := runningLab(t, 3)
	l.create(1, 2, 1)
	for _, b := range l.boxes {
		b.node.PathInterface(0, 9000, "", "")
	}
	s := l.station(1)
	for round := range byte(40) {
		for tag := range byte(10) {
			h := s.header(1)
			h.Tag = [4]byte{0, 0, 0, 1 + tag}
			w := aoe.AppendATARequest(nil, h, aoe.ATA{AFlags: aoe.AFlagExtended | aoe.AFlagWrite, Sectors: 2, Command: aoe.ATAWriteExt, LBA: uint64(8 * tag)})
			s.got = nil
			if s.ask(append(w, bytes.Repeat([]byte{round}, 2*aoe.SectorBytes)...)) == nil {
				t.Fatalf("round %d: no answer", round)
			}
			l.pass(10 * ms)
		}
	}
}
