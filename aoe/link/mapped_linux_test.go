package link_test

import (
	"bytes"
	"encoding/binary"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"clade/aoe/link"
	"clade/aoe/link/linktest"
	"clade/integration/wait"
)

// mappedPair opens a port that sends and a mapped one, and returns a batch with one frame that the second has received.
func mappedPair(t *testing.T, w *wire) (from, to link.Port, frame []byte, batch []link.RxFrame) {
	t.Helper()
	from, to = w.open(t, 0, link.Open, link.Config{}), w.open(t, 1, openMapped, link.Config{})
	frame = linktest.Frame(to.MAC(), from.MAC(), 0, 7, 1, 1000)
	sendAll(t, from, frame)
	batch = make([]link.RxFrame, 8)
	receiveOne(t, to, batch)
	return from, to, frame, batch
}

// receiveOne waits for one frame: a busy kernel delivers what was sent a little later.
func receiveOne(t *testing.T, port link.Port, batch []link.RxFrame) {
	t.Helper()
	poller, err := link.NewPoller(port)
	must(t, err)
	defer poller.Close()
	for limit := time.Now().Add(20 * time.Second); time.Now().Before(limit); {
		ready, err := poller.Wait(1e9)
		must(t, err)
		if !ready {
			continue
		}
		if n, err := port.Receive(batch); n != 1 || err != nil {
			t.Fatalf("received %d frames: %v", n, err)
		}
		return
	}
	t.Fatalf("no frame came: %+v", port.Stats())
}

// TestMappedFramesStay: received frames remain readable while another goroutine reopens or closes the port.
func TestMappedFramesStay(t *testing.T) {
	w := newWire(t, 1500)
	from, to, frame, batch := mappedPair(t, w)
	inside(w.spaces[1], func() { must(t, to.Reopen()) })
	second := linktest.Frame(to.MAC(), from.MAC(), 0, 7, 2, 1000)
	sendAll(t, from, second)
	if !bytes.Equal(batch[0].Data, frame) {
		t.Errorf("after Reopen: % x", batch[0].Data[:24])
	}
	receiveOne(t, to, batch)
	held := batch[0].Data
	must(t, to.Close())
	if !bytes.Equal(held, second) {
		t.Errorf("after Close: % x", held[:24])
	}
	if _, err := to.Receive(batch); err == nil {
		t.Error("a closed port receives")
	}
}

// TestReopenRepeatsNothing: a frame that comes while a port is reopened may be lost, but it is not received twice, by the old socket and the new one.
// State reopens a mapped port whose interface works, and a write that is executed again undoes those that came after it.
func TestReopenRepeatsNothing(t *testing.T) {
	for name, open := range map[string]openFunc{"sockets": link.Open, "mapped": openMapped} {
		t.Run(name, func(t *testing.T) {
			w := newWire(t, 1500)
			from, to := w.open(t, 0, link.Open, link.Config{}), w.open(t, 1, open, link.Config{Beacons: true})
			over := make(chan struct{})
			defer func() { <-over }()
			go func() {
				defer close(over)
				inside(w.spaces[1], func() {
					for range 20 {
						if err := to.Reopen(); err != nil {
							t.Error(err)
						}
					}
				})
			}()
			batch, last := make([]link.RxFrame, 64), uint32(0)
			for n := uint32(1); ; n++ {
				select {
				case <-over:
					return
				default:
				}
				sendAll(t, from, linktest.Frame(to.MAC(), from.MAC(), 0, 7, n, 60))
				got, err := to.Receive(batch)
				must(t, err)
				for _, f := range batch[:got] {
					if number := binary.BigEndian.Uint32(f.Data[20:]); number <= last {
						t.Fatalf("frame %d came after frame %d", number, last)
					} else {
						last = number
					}
				}
			}
		})
	}
}

// TestMappedLongestMTU: the queue has room for many short frames even where frames may be very long.
func TestMappedLongestMTU(t *testing.T) {
	w := newWire(t, 65535)
	from, to := w.open(t, 0, link.Open, link.Config{}), w.open(t, 1, link.Open, link.Config{Mapped: true})
	for n := range 500 {
		sendAll(t, from, linktest.Frame(to.MAC(), from.MAC(), 0, 7, uint32(n), 60))
	}
	if dropped := to.Stats().RxDropped; dropped != 0 {
		t.Errorf("%d of 500 frames were dropped", dropped)
	}
}

// TestMappedReleased: frames that were taken back do not end a Wait.
func TestMappedReleased(t *testing.T) {
	_, to, _, _ := mappedPair(t, newWire(t, 1500))
	poller, err := link.NewPoller(to)
	must(t, err)
	defer poller.Close()
	if n, err := to.Receive(nil); n != 0 || err != nil {
		t.Fatalf("received %d frames: %v", n, err)
	}
	if ready, err := poller.Wait(1e6); ready || err != nil {
		t.Errorf("there is something: %v, %v", ready, err)
	}
}

// TestMappedGrows: the size of cells cannot change, so State makes a new queue when frames of a larger MTU have to fit. It keeps the port's
// interface, although that has been renamed since the port was opened.
func TestMappedGrows(t *testing.T) {
	w := newWire(t, 1500)
	san := w.link(t, 1, "san0")
	addr, err := netlink.ParseAddr("10.7.3.1/24")
	must(t, err)
	must(t, w.handles[1].AddrAdd(san, addr))
	from, to := w.open(t, 0, link.Open, link.Config{}), w.open(t, 1, openMapped, link.Config{Interface: "10.7.3.0/24"})
	must(t, w.handles[1].AddrDel(san, addr))
	for end := range 2 {
		must(t, w.handles[end].LinkSetMTU(w.link(t, end, "san0"), 9000))
	}
	long := linktest.Frame(to.MAC(), from.MAC(), 0, 7, 3, 9014)
	sendAll(t, from, long)
	wait.Until(t, "the frame is counted as bad", func() bool {
		if n, err := to.Receive(make([]link.RxFrame, 8)); n != 0 || err != nil {
			t.Fatalf("received %d frames that are cut off: %v", n, err)
		}
		return to.Stats().RxBad > 0
	})
	inside(w.spaces[1], func() {
		if state := to.State(); state != link.StateUp {
			t.Errorf("state %v", state)
		}
	})
	sendAll(t, from, long)
	if got := next(t, to); !bytes.Equal(got, long) {
		t.Errorf("received %d bytes: % x", len(got), got[:24])
	}
	if s := to.Stats(); s.RxBad != 1 {
		t.Errorf("%d bad frames", s.RxBad)
	}
}
