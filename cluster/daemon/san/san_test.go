package san

import (
	"encoding/binary"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"clade/aoe"
	"clade/aoe/link"
	"clade/cluster/core/front"
	"clade/cluster/local/clock"
)

// segment is a switch with one port of the node under test per path, and one of an initiator.
type segment struct {
	sw        *link.Switch
	clock     int64 // CLOCK_REALTIME of the switch
	ports     []*path
	raw       []*link.SwitchPort
	initiator *link.SwitchPort
}

func newWire(t *testing.T, paths int) *segment {
	t.Helper()
	w := &segment{clock: link.RealtimeNs()}
	w.sw = link.NewSwitch(link.SwitchConfig{MTU: 9000, Clock: func() int64 { return w.clock }})
	for i := range paths {
		port, err := w.sw.NewPort(link.SwitchPortConfig{MAC: aoe.MAC{2, 0, 0, 0, 0, byte(i + 1)}, QueueFrames: 1 << 14})
		if err != nil {
			t.Fatal(err)
		}
		p := &path{index: i, spec: port.Name()}
		p.sectorCount.Store(16)
		if err := p.open(port); err != nil {
			t.Fatal(err)
		}
		w.ports, w.raw = append(w.ports, p), append(w.raw, port)
	}
	var err error
	if w.initiator, err = w.sw.NewPort(link.SwitchPortConfig{MAC: aoe.MAC{2, 0, 0, 0, 1, 0}}); err != nil {
		t.Fatal(err)
	}
	return w
}

// send sends frame number n to a path at the present time of the switch.
func (w *segment) send(t *testing.T, path int, n uint32) {
	t.Helper()
	f := make([]byte, 60)
	copy(f, []byte{2, 0, 0, 0, 0, byte(path + 1)})
	copy(f[6:], []byte{2, 0, 0, 0, 1, 0})
	binary.BigEndian.PutUint16(f[12:], link.EtherTypeAoE)
	binary.BigEndian.PutUint32(f[20:], n)
	if sent, err := w.initiator.Send([]link.TxFrame{{Header: f}}); sent != 1 || err != nil {
		t.Fatalf("send: %d, %v", sent, err)
	}
}

// taken runs intake once and returns the frames' numbers; it reads them inside the call, as the node does.
func (w *segment) taken(t *testing.T, untilNs int64) (numbers []uint32, paths []int, more bool) {
	t.Helper()
	last := int64(0)
	more, errs := intake(w.ports, untilNs, nil, func(frames []front.SANFrame) {
		for _, f := range frames {
			numbers = append(numbers, binary.BigEndian.Uint32(f.Data[20:]))
			paths = append(paths, f.Path)
			if f.RxNs < last-50e3 || f.RxNs > untilNs { // the clocks are read anew for each batch
				t.Errorf("frame %d of time %d after %d, limit %d", numbers[len(numbers)-1], f.RxNs, last, untilNs)
			}
			last = f.RxNs
		}
	})
	if len(errs) > 0 {
		t.Fatalf("intake: %v", errs)
	}
	return numbers, paths, more
}

func TestIntakeMergesThePathsByReceiveTime(t *testing.T) {
	w := newWire(t, 3)
	rng := rand.New(rand.NewPCG(1, 2))
	w.clock -= 50e6
	const n = 900 // many receive batches on each path
	for i := range uint32(n) {
		w.clock += 50e3 // each port converts times for itself, which is exact to some microseconds
		w.send(t, rng.IntN(3), i)
	}
	got, paths, more := w.taken(t, clock.BootNs())
	if more || len(got) != n || !slices.IsSorted(got) {
		t.Fatalf("got %d frames (more %t), sorted %t; want %d in the order of sending", len(got), more, slices.IsSorted(got), n)
	}
	seen := map[int]int{}
	for _, p := range paths {
		seen[p]++
	}
	if len(seen) != 3 {
		t.Fatalf("frames by path: %v", seen)
	}
}

func TestIntakeLeavesWhatIsTooNewOrTooMuchForTheNextTurn(t *testing.T) {
	w := newWire(t, 2)
	w.clock -= 80e6
	w.send(t, 0, 1)
	w.clock += 40e6
	w.send(t, 1, 2)
	w.clock += 1e6
	w.send(t, 0, 3)
	limit := clock.BootNs() - 60e6
	if got, _, more := w.taken(t, limit); fmt.Sprint(got) != "[1]" || !more {
		t.Fatalf("frames received by then: %v, more %t; want [1] and more", got, more)
	}
	if got, _, more := w.taken(t, clock.BootNs()); fmt.Sprint(got) != "[2 3]" || more {
		t.Fatalf("the next turn: %v, more %t; want [2 3] and no more", got, more)
	}
	for i := range uint32(intakeFramesMax + 10) {
		w.send(t, int(i)%2, i)
	}
	var all []uint32
	got, _, more := w.taken(t, clock.BootNs())
	if len(got) != intakeFramesMax || !more {
		t.Fatalf("one turn took %d frames, more %t", len(got), more)
	}
	all = append(all, got...)
	got, _, more = w.taken(t, clock.BootNs())
	all = append(all, got...)
	if len(all) != intakeFramesMax+10 || more {
		t.Fatalf("two turns took %d frames, more %t", len(all), more)
	}
}

// TestIntakeHearsAgainAfterTheWallClockWasSet: frames come one at a time, each wakes the core, and the queue is never seen empty by chance.
func TestIntakeHearsAgainAfterTheWallClockWasSet(t *testing.T) {
	w := newWire(t, 1)
	var setNs int64
	w.ports[0].clock.Boottime = func() int64 { return clock.BootNs() - setNs }
	w.send(t, 0, 1)
	if got, _, _ := w.taken(t, clock.BootNs()); fmt.Sprint(got) != "[1]" {
		t.Fatalf("before: %v", got)
	}
	for _, setNs = range []int64{3e9, 0} {
		w.clock -= 1e9 // neither of the clock's two settings says that it came since the queue was empty
		w.send(t, 0, 2)
		w.clock += 1e9
		if got, _, _ := w.taken(t, clock.BootNs()); len(got) != 0 {
			t.Fatalf("frames %v of before the clock was set", got)
		}
		w.send(t, 0, 3)
		if got, _, _ := w.taken(t, clock.BootNs()); fmt.Sprint(got) != "[3]" {
			t.Fatalf("frames %v after the clock was set, want [3]", got)
		}
	}
}

func TestServingMACsAreJoinedWhenALatePortOpens(t *testing.T) {
	w := newWire(t, 1)
	p := &path{}
	p.sectorCount.Store(2)
	mac, other := aoe.MAC{2, 9, 9, 9, 9, 1}, aoe.MAC{2, 9, 9, 9, 9, 2}
	for _, c := range []struct {
		mac  aoe.MAC
		join bool
	}{{mac, true}, {other, true}, {other, false}} {
		if err := p.change(c.mac, c.join); err != nil {
			t.Fatal(err)
		}
	}
	if err := p.open(w.raw[0]); err != nil {
		t.Fatal(err)
	}
	if got := w.raw[0].Stats().JoinedMACs; got != 1 {
		t.Fatalf("%d addresses joined, want 1", got)
	}
	if err := p.change(mac, false); err != nil {
		t.Fatal(err)
	}
	if got := w.raw[0].Stats().JoinedMACs; got != 0 {
		t.Fatalf("%d addresses joined after leaving, want 0", got)
	}
}

func TestLookSaysWhatIsWrongWithAPathAndReopensIt(t *testing.T) {
	w := newWire(t, 1)
	p, port := w.ports[0], w.raw[0]
	if s := p.look(port); s.why != "" || !s.Carrier || !s.MTUOK {
		t.Fatalf("a good path: %+v", s)
	}
	p.sectorCount.Store(18)
	if s := p.look(port); !s.Carrier || s.MTUOK || s.why == "" {
		t.Fatalf("a path whose MTU is too small: %+v", s)
	}
	p.sectorCount.Store(16)
	w.sw.SetState(port, link.StateDown)
	if s := p.look(port); s.why == "" || s.Carrier {
		t.Fatalf("a path without carrier: %+v", s)
	}
	w.sw.SetState(port, link.StateGone)
	if s := p.look(port); s.why == "" {
		t.Fatalf("a path whose interface is gone: %+v", s)
	}
	w.sw.SetState(port, link.StateUp)
	if s := p.look(port); s.why != "" {
		t.Fatalf("the interface is back: %+v", s)
	}
	if s := p.look(nil); s.why == "" {
		t.Fatalf("an interface that never opened: %+v", s)
	}
}

func TestWhatAStoppedNodeHadToSendIsDroppedWhenItsLeaseIsOver(t *testing.T) {
	w := newWire(t, 1)
	frame := append([]byte{2, 0, 0, 0, 1, 0, 2, 0, 0, 0, 0, 1, 0x88, 0xA2}, make([]byte, 46)...)
	for _, c := range []struct {
		name    string
		untilNs int64
		want    int
	}{{"no lease was needed", 0, 1}, {"in time", clock.NearBootNs() + 60e9, 1}, {"too late", clock.NearBootNs() - 1, 0}} {
		w.ports[0].tx = append(w.ports[0].tx, link.TxFrame{Header: frame})
		w.ports[0].backlog.followLease(c.untilNs)
		if err := w.ports[0].send(c.untilNs); err != nil {
			t.Fatal(err)
		}
		if got, err := w.initiator.Receive(make([]link.RxFrame, 4)); got != c.want || err != nil {
			t.Errorf("%s: %d frames arrived, %v; want %d", c.name, got, err, c.want)
		}
		if len(w.ports[0].tx) != 0 {
			t.Errorf("%s: %d frames are still to be sent", c.name, len(w.ports[0].tx))
		}
	}
}

// The core is still woken by the ports that it had when another one opens late. Nothing else wakes it here.
func TestALatePortLeavesTheOthersTheirBell(t *testing.T) {
	w := newWire(t, 1)
	s, err := Open(Options{Ports: []link.Port{w.raw[0]}, Log: slog.New(slog.DiscardHandler), Hand: func([]front.SANFrame) {}})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	s.Listen()
	for i := range uint32(200) {
		go func() {
			time.Sleep(time.Duration(i%10) * 100 * time.Microsecond) // mostly the core sleeps by then
			w.send(t, 0, i)
		}()
		for began := time.Now(); !s.arrived; {
			if time.Since(began) > time.Minute {
				t.Fatal("the core is not woken any more")
			}
			if err := s.Sleep(clock.NearBootNs(), int64(time.Minute), 0); err != nil {
				t.Fatal(err)
			}
		}
		for s.Take(clock.BootNs()) {
		}
	}
}

// Volumes are served through the other ports. For a moment the whole process may open no file, so no other test runs beside this one.
func TestALatePortWithoutADescriptorForItsBell(t *testing.T) {
	w := newWire(t, 1)
	s, err := Open(Options{Ports: []link.Port{w.raw[0]}, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	var most unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &most); err != nil {
		t.Fatal(err)
	}
	if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &unix.Rlimit{Cur: 3, Max: most.Max}); err != nil {
		t.Fatal(err)
	}
	s.Listen()
	if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &most); err != nil {
		t.Fatal(err)
	}
	if !s.deaf {
		t.Fatal("there was a descriptor")
	}
	s.Report(s.paths[0].look(w.raw[0]))
	if s.deaf {
		t.Error("it has not tried again")
	}
}
