package nvmetcp

import (
	"bytes"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"clade/aoe/link"
	"clade/cluster/core/nvme"
	"clade/cluster/core/nvme/target"
)

// loopRig is a loop whose target only records its inputs. Its clock stands still.
type loopRig struct {
	*Server
	t      *testing.T
	poller *link.Poller
	nowNs  atomic.Int64

	digests nvme.Digests // of new connections

	received         []byte
	readNs           int64
	rejected, closed int
}

func (r *loopRig) Open(int64, target.ConnID, int, netip.Addr)       {}
func (r *loopRig) Reject(int64, target.ConnID, []byte, *nvme.Fault) { r.rejected++ }
func (r *loopRig) Closed(int64, target.ConnID)                      { r.closed++ }
func (r *loopRig) Receive(_ int64, _ target.ConnID, readNs int64, pdu []byte) {
	r.received = append(r.received, pdu...)
	r.readNs = readNs
}

func newLoopRig(t *testing.T) *loopRig {
	r := &loopRig{t: t, digests: nvme.BothDigests}
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err == nil {
		r.poller, err = link.NewHoldingPoller()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.poller.Close)
	r.Server = Serve(Options{Listeners: []*net.TCPListener{l}, NowNs: r.nowNs.Load, Wake: r.poller.Wake,
		Poller: func() *link.Poller { return r.poller }, StallTimeout: time.Hour})
	t.Cleanup(r.Close)
	return r
}

// until runs the loop. It has no tick, so a missing wake-up fails the test.
func (r *loopRig) until(done func() bool) {
	r.t.Helper()
	for began := time.Now(); !done(); r.Deliver(r) {
		r.poller.Wait(int64(time.Minute))
		if time.Since(began) >= time.Minute {
			r.t.Fatal("the loop waits in vain")
		}
	}
}

// rigHost is the host's end of a connection.
type rigHost struct {
	net.Conn
	*loopRig
	c *conn
}

func (r *loopRig) sealed(pdus ...[]byte) []byte {
	return bytes.Join((&nvme.Sealer{Digests: r.digests}).Seal(pdus), nil)
}

func writeOf(sectors int) []byte {
	data := bytes.Repeat([]byte{byte(sectors)}, sectors*nvme.BlockBytes)
	return nvme.NewIO(nvme.OpWrite, nvme.Range{Count: uint32(sectors)}).PDU(1, data)
}

func (r *loopRig) connect(queue uint16, trusted bool) *rigHost {
	socket, err := net.Dial("tcp", r.opt.Listeners[0].Addr().String())
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { socket.Close() })
	socket.SetDeadline(time.Now().Add(5 * time.Minute))
	h := &rigHost{Conn: socket, loopRig: r}
	cmd, data := nvme.Connect{Queue: queue, Host: "host"}.Command()
	h.send(r.digests.InitRequest(), cmd.PDU(1, data))
	h.c = r.conns[r.lastID]
	h.c.trusted.Store(trusted)
	return h
}

func (h *rigHost) expect(pdus ...[]byte) {
	want := bytes.Join(pdus, nil)
	h.until(func() bool { return len(h.received) >= len(want) })
	if !bytes.Equal(h.received, want) {
		h.t.Fatal("the target has received other bytes")
	}
	h.received = nil
}

func (h *rigHost) send(pdus ...[]byte) {
	h.Write(h.sealed(pdus...))
	h.expect(pdus...)
}

// keepBusy reports whether small commands make the connection inline.
func (h *rigHost) keepBusy() bool {
	for i := 0; i < 2*busyCommands && h.c.inline == nil; i++ {
		h.send(writeOf(1))
	}
	return h.c.inline != nil
}

func inlineHost(t *testing.T) *rigHost { return newLoopRig(t).inlineHost() }

func (r *loopRig) inlineHost() *rigHost {
	h := r.connect(1, true)
	if !h.keepBusy() {
		r.t.Fatal("a busy queue is not inline")
	}
	unix.SetsockoptInt(h.c.inline.FD, unix.SOL_SOCKET, unix.SO_SNDBUF, 128<<10)
	return h
}

// answer sends the data of n long reads, and returns what the host must receive.
func (h *rigHost) answer(n int) (want []byte) {
	var outputs []target.Output
	for i := range n {
		pdu := append(nvme.DataHeader(1, nvme.DataBytesMax), bytes.Repeat([]byte{byte(i)}, nvme.DataBytesMax)...)
		want = append(want, h.sealed(pdu)...)
		outputs = append(outputs, target.Output{Conn: h.c.id, Action: target.Send, Bytes: pdu,
			Done: func() { clear(pdu) }})
	}
	h.Send(outputs)
	return want
}

func TestOnlyAFewBusyIOQueuesAreInline(t *testing.T) {
	r := newLoopRig(t)
	if r.connect(0, true).keepBusy() || r.connect(1, false).keepBusy() {
		t.Error("an admin queue, or a queue without a login, is inline")
	}
	for i := range inlineMax + 1 {
		if inline := r.connect(1, true).keepBusy(); inline != (i < inlineMax) {
			t.Errorf("queue %d: inline is %v", i, inline)
		}
	}
	r.Offload(true)
	if r.connect(1, true).keepBusy() || len(r.inline.conns) > 0 {
		t.Error("an offloading loop serves sockets")
	}
}

func TestAConnectionReturnsToGoroutines(t *testing.T) {
	for name, cause := range map[string]func(*rigHost){
		"pause":       func(h *rigHost) { h.nowNs.Add(idleNs + 1) },
		"long write":  func(h *rigHost) { h.send(writeOf(64)) },
		"full socket": func(h *rigHost) { h.answer(32) },
	} {
		h := inlineHost(t)
		cause(h)
		if h.Deliver(h); h.c.inline != nil {
			t.Errorf("%s: the connection stays inline", name)
		}
		h.send(writeOf(1))
	}
}

// The mode changes in the middle of commands and of answers.
func TestBothStreamsSurviveChangesOfMode(t *testing.T) {
	h, rnd := inlineHost(t), rand.New(rand.NewPCG(1, 1))
	for range 40 {
		h.keepBusy()
		pdus := slices.Repeat([][]byte{writeOf(1 + rnd.IntN(32))}, 1+rnd.IntN(24))
		stream := h.sealed(pdus...)
		cut := 1 + rnd.IntN(min(len(stream), 20_000))
		h.Write(stream[:cut])
		h.poller.Wait(0)
		h.Deliver(h)
		h.Offload(rnd.IntN(3) == 0)
		h.Offload(false)
		want := append(h.answer(rnd.IntN(8)), h.answer(1)...)
		go h.Write(stream[cut:])
		h.expect(pdus...)
		got := make([]byte, len(want))
		if _, err := io.ReadFull(h, got); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("the host has received other bytes: %v", err)
		}
	}
}

func TestTimeInTheSocketCounts(t *testing.T) {
	for _, returned := range []bool{false, true} {
		h := inlineHost(t)
		h.Write(h.sealed(writeOf(8)))
		for !h.c.inline.source.Readable {
			h.poller.Wait(int64(time.Second))
		}
		h.nowNs.Store(int64(time.Second))
		h.Offload(returned)
		if h.expect(writeOf(8)); h.readNs != 0 {
			t.Errorf("returned %v: a write that has waited for a second counts as new", returned)
		}
		if h.send(writeOf(8)); h.readNs != int64(time.Second) {
			t.Errorf("returned %v: the next write counts as old", returned)
		}
	}
}

func TestAnInlineConnectionEnds(t *testing.T) {
	for name, cause := range map[string]func(*rigHost){
		"by the host":      func(h *rigHost) { h.Conn.Close() },
		"by the target":    func(h *rigHost) { h.Send([]target.Output{{Conn: h.c.id, Action: target.Close}}) },
		"too many answers": func(h *rigHost) { h.answer(nvme.QueueDepth + 1) },
		"damaged header": func(h *rigHost) {
			pdu := h.sealed(writeOf(1))
			pdu[20]++
			h.Write(pdu)
			h.until(func() bool { return h.rejected == 1 })
		},
		"unread answers": func(h *rigHost) {
			h.opt.StallTimeout = time.Millisecond
			h.answer(32)
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := inlineHost(t)
			cause(h)
			h.until(func() bool { return h.closed == 1 })
			if len(h.inline.conns) > 0 || len(h.received) > 0 {
				t.Error("the connection is still in use")
			}
		})
	}
}
