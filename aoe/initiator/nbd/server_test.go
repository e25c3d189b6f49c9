package nbd

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"clade/aoe"
	"clade/aoe/initiator"
	"clade/aoe/initiator/initiatortest"
	aoelink "clade/aoe/link"
	"clade/integration/wait"
)

const (
	volumeBytes = 1 << 20
	patience    = 2 * time.Minute // the timeout for expected events
)

// bench is a volume behind an NBD server. While silent is set, the volume drops all frames.
type bench struct {
	t        *testing.T
	target   *initiatortest.Target
	idle     atomic.Bool // it ignores I/O, as Clade does until a host has closed the slot's previous volume
	silent   atomic.Bool
	export   *Export
	features aoe.Features
	sectors  uint64
	socket   string
	stop     context.CancelFunc
	ended    chan error

	allocated atomic.Int64 // sectors that were zeroed with aoe.ZeroAllocate
}

// newBench gives the host one interface for each wrapper, and at least one.
func newBench(t *testing.T, timeout time.Duration, wrappers ...func(aoelink.Port) aoelink.Port) *bench {
	return newBenchOf(t, aoe.Features{}, nil, timeout, wrappers...)
}

func newBenchOf(t *testing.T, f aoe.Features, s *Scratch, timeout time.Duration, wrappers ...func(aoelink.Port) aoelink.Port) *bench {
	sw := aoelink.NewSwitch(aoelink.SwitchConfig{MTU: 1500})
	port := func(last byte) aoelink.Port {
		p, err := sw.NewPort(aoelink.SwitchPortConfig{MAC: aoe.MAC{2, 2, 0, 0, 0, last}})
		must(t, err)
		return p
	}
	b := &bench{t: t, sectors: volumeBytes / 512, features: f, socket: filepath.Join(t.TempDir(), "s"), ended: make(chan error, 1)}
	b.serve(port(1), "first")
	t.Cleanup(func() { b.target.Stop() })
	var ports []aoelink.Port
	for i, wrap := range append(wrappers, func(p aoelink.Port) aoelink.Port { return p })[:max(1, len(wrappers))] {
		ports = append(ports, wrap(port(byte(2+i))))
	}
	host, err := initiator.NewHost(initiator.HostConfig{Ports: ports})
	must(t, err)
	t.Cleanup(host.Close)
	c, err := host.NewClient(initiator.Config{MAC: aoe.MAC{2, 1, 0, 0, 0, 1}, Shelf: 7, Slot: 1})
	must(t, err)
	aside, err := host.NewClient(initiator.Config{MAC: c.MAC(), Shelf: 7, Slot: 1})
	must(t, err)
	b.export = &Export{Name: "e7.1", Client: c, Aside: aside, Memory: filepath.Join(t.TempDir(), "serial"), Timeout: timeout, Scratch: s}
	l, err := net.Listen("unix", b.socket)
	must(t, err)
	ctx, stop := context.WithCancel(t.Context())
	b.stop = stop
	go func() { b.ended <- (&Server{Exports: []*Export{b.export}, Log: t.Logf}).Serve(ctx, l) }()
	t.Cleanup(func() { stop(); must(t, <-b.ended) })
	return b
}

// serve starts a volume.
func (b *bench) serve(port aoelink.Port, serial string) {
	b.t.Helper()
	b.target = &initiatortest.Target{Port: port, MAC: aoe.MAC{2, 0xae, 0, 0, 0, 1}, Shelf: 7, Slot: 1, Sectors: b.sectors, BufferCount: 32, SectorCount: 2, Serial: serial}
	b.target.Real, b.target.Features = b.features != aoe.Features{}, b.features
	b.target.Fault = func(frame []byte, answer bool) int {
		a, ata := aoe.ParseATA(frame)
		ata = ata && frame[19] == aoe.CommandATA && !answer
		if ata && a.Command == aoe.ATAIdentify && len(frame) <= aoe.FrameBytesMin {
			b.idle.Store(false)
		}
		if ata && aoe.Allocates((*aoe.ATAHeader)(frame)) {
			b.allocated.Add(int64(a.Sectors))
		}
		if b.silent.Load() || (b.idle.Load() && ata && a.Command != aoe.ATAIdentify) {
			return 0
		}
		return 1
	}
	must(b.t, b.target.Start())
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// client is a minimal NBD client.
type client struct {
	t *testing.T
	net.Conn
	structured bool
}

func (b *bench) dial() *client {
	b.t.Helper()
	conn, err := net.Dial("unix", b.socket)
	must(b.t, err)
	b.t.Cleanup(func() { _ = conn.Close() })
	must(b.t, conn.SetDeadline(time.Now().Add(patience)))
	c := &client{t: b.t, Conn: conn}
	if g := c.get(18); !bytes.Equal(g, appendGreeting(nil)) {
		b.t.Fatalf("greeting %x", g)
	}
	c.put(uint32(flagFixedNewstyle | flagNoZeroes))
	return c
}

func (c *client) put(values ...any) {
	c.t.Helper()
	var out bytes.Buffer
	for _, v := range values {
		must(c.t, binary.Write(&out, binary.BigEndian, v))
	}
	_, err := c.Write(out.Bytes())
	must(c.t, err)
}

func (c *client) get(n int) []byte {
	c.t.Helper()
	p := make([]byte, n)
	_, err := io.ReadFull(c, p)
	must(c.t, err)
	return p
}

// option sends an option and returns the kinds and data of its answers.
func (c *client) option(option uint32, data []byte) (kinds []uint32, answers [][]byte) {
	c.t.Helper()
	c.put(uint64(magicOption), option, uint32(len(data)), data)
	for {
		h := c.get(20)
		if binary.BigEndian.Uint64(h) != magicAnswer || binary.BigEndian.Uint32(h[8:]) != option {
			c.t.Fatalf("answer to option %d: %x", option, h)
		}
		kind := binary.BigEndian.Uint32(h[12:])
		kinds, answers = append(kinds, kind), append(answers, c.get(int(binary.BigEndian.Uint32(h[16:]))))
		if kind == repAck || kind >= repError {
			return kinds, answers
		}
	}
}

func infoOf(name string) []byte {
	return append(append(binary.BigEndian.AppendUint32(nil, uint32(len(name))), name...), 0, 0)
}

// open enters the transmission phase.
func (b *bench) open(structured bool) *client {
	b.t.Helper()
	c := b.dial()
	c.structured = structured
	if structured {
		c.option(optStructured, nil)
	}
	kinds, answers := c.option(optGo, infoOf(""))
	if kinds[len(kinds)-1] != repAck || binary.BigEndian.Uint64(answers[0][2:]) != volumeBytes {
		b.t.Fatalf("GO: %x %q", kinds, answers)
	}
	return c
}

func (c *client) send(flags, kind uint16, cookie uint64, at, length int, data []byte) {
	c.t.Helper()
	c.put(uint32(magicRequest), flags, kind, cookie, uint64(at), uint32(length), data)
}

// answer returns the cookie and error of the next reply, and its data if it is the reply to a read.
func (c *client) answer(reads int) (cookie uint64, code uint32, data []byte) {
	c.t.Helper()
	be := binary.BigEndian
	magic := be.Uint32(c.get(4))
	if magic == magicSimple {
		h := c.get(12)
		if code = be.Uint32(h); code == 0 {
			data = c.get(reads)
		}
		return be.Uint64(h[4:]), code, data
	}
	h := c.get(16)
	if magic != magicStructured || !c.structured || be.Uint16(h) != chunkDone {
		c.t.Fatalf("answer %x %x", magic, h)
	}
	body := c.get(int(be.Uint32(h[12:])))
	if be.Uint16(h[2:]) == chunkError {
		return be.Uint64(h[4:]), be.Uint32(body), nil
	}
	return be.Uint64(h[4:]), 0, body[8:]
}

func (c *client) do(kind uint16, at, length int, data []byte) (uint32, []byte) {
	c.t.Helper()
	c.send(0, kind, 42, at, length, data)
	if kind != cmdRead {
		length = 0
	}
	cookie, code, got := c.answer(length)
	if cookie != 42 {
		c.t.Fatalf("cookie %d", cookie)
	}
	return code, got
}

func TestHandshake(t *testing.T) {
	t.Parallel()
	b := newBench(t, 0)
	c := b.dial()
	kinds, answers := c.option(optList, nil)
	if len(kinds) != 2 || string(answers[0][4:]) != "e7.1" {
		t.Errorf("LIST: %x %q", kinds, answers)
	}
	for name, want := range map[string]uint32{"e7.1": repAck, "": repAck, "e7.2": repUnknown} {
		kinds, answers = c.option(optInfo, infoOf(name))
		if got := kinds[len(kinds)-1]; got != want {
			t.Errorf("INFO %q: %x %q, want %x", name, got, answers, want)
		}
	}
	refusals := map[uint32]uint32{5: repUnsup, 11: repUnsup, 77: repUnsup, optGo: repInvalid, optListMeta: repInvalid}
	for option, want := range refusals {
		if kinds, _ := c.option(option, []byte{1}); kinds[0] != want {
			t.Errorf("option %d: %x, want %x", option, kinds, want)
		}
	}
	if kinds, _ := c.option(optInfo, make([]byte, optionMax+1)); kinds[0] != repTooBig {
		t.Errorf("a large option: %x", kinds)
	}
	c.put(uint64(magicOption), uint32(optExportName), uint32(4), []byte("e7.1"))
	if size := binary.BigEndian.Uint64(c.get(10)); size != volumeBytes {
		t.Errorf("EXPORT_NAME: size %d", size)
	}
	if code, _ := c.do(cmdFlush, 0, 0, nil); code != 0 {
		t.Errorf("flush: error %d", code)
	}
}

// Each type of request works at any offset, and invalid requests have no effect.
func TestRequestsAtAnyOffset(t *testing.T) {
	t.Parallel()
	for _, structured := range []bool{false, true} {
		b := newBench(t, 0)
		c := b.open(structured)
		want := make([]byte, volumeBytes)
		for i := range want {
			want[i] = byte(i * 7 >> 3)
		}
		check := func(what string, code uint32) {
			t.Helper()
			if code != 0 {
				t.Errorf("%s: error %d", what, code)
			}
			if code, got := c.do(cmdRead, 0, volumeBytes, nil); code != 0 || !bytes.Equal(got, want) {
				t.Errorf("%s: the data differs from what was written (error %d)", what, code)
			}
		}
		code, _ := c.do(cmdWrite, 0, volumeBytes, want)
		check("write", code)
		copy(want[1000:], "across a boundary of two sectors, and not from one on")
		code, _ = c.do(cmdWrite, 1000, 1500, want[1000:2500])
		check("unaligned write", code)
		clear(want[5000:100001])
		code, _ = c.do(cmdWriteZeroes, 5000, 95001, nil)
		check("zeroes", code)
		if code, got := c.do(cmdRead, 1001, 777, nil); code != 0 || !bytes.Equal(got, want[1001:1778]) {
			t.Errorf("unaligned read: error %d, %d bytes", code, len(got))
		}
		for _, tc := range []struct {
			kind       uint16
			at, length int
			want       errno
		}{
			{cmdRead, volumeBytes - 1, 2, errInvalid}, {cmdWrite, volumeBytes, 3, errNoSpace}, {cmdWriteZeroes, -1, 2, errNoSpace},
			{cmdRead, 0, requestMax + 1, errOverflow}, {4, 0, 512, errInvalid}, {99, 0, 512, errInvalid}, {cmdWrite, 0, 0, errInvalid},
		} {
			var data []byte
			if tc.kind == cmdWrite {
				data = make([]byte, tc.length)
			}
			if code, _ := c.do(tc.kind, tc.at, tc.length, data); code != uint32(tc.want) {
				t.Errorf("command %d of %d bytes at %d: error %d, want %d", tc.kind, tc.length, tc.at, code, tc.want)
			}
		}
		check("wrong requests", 0)
	}
}

// Requests wait for an unresponsive volume. A request whose client has disconnected is not executed
// later, over newer writes.
func TestOutage(t *testing.T) {
	t.Parallel()
	b := newBench(t, 0)
	old, c := b.open(false), b.open(true)
	b.silent.Store(true)
	old.send(0, cmdWrite, 1, 0, 4096, bytes.Repeat([]byte("old "), 1024))
	old.send(0, cmdWrite, 2, 2048, 4096, bytes.Repeat([]byte("late"), 1024)) // waits for the first
	waiting := b.dial()
	waiting.put(uint64(magicOption), uint32(optGo), uint32(6), make([]byte, 6))
	time.Sleep(50 * time.Millisecond)
	must(t, old.Close())
	c.send(0, cmdWrite, 3, 0, 8192, bytes.Repeat([]byte("new "), 2048))
	time.Sleep(answerWait + 200*time.Millisecond) // the old write is abandoned
	b.silent.Store(false)
	if cookie, code, _ := c.answer(0); cookie != 3 || code != 0 {
		t.Errorf("write %d: error %d", cookie, code)
	}
	if _, got := c.do(cmdRead, 0, 8192, nil); !bytes.Equal(got, bytes.Repeat([]byte("new "), 2048)) {
		t.Errorf("the volume holds %.20q", got)
	}
	waiting.get(20) // the handshake completes now
}

func TestTimeout(t *testing.T) {
	t.Parallel()
	b := newBench(t, time.Second) // enough for the requests that are answered
	c := b.open(true)
	b.silent.Store(true)
	if code, _ := c.do(cmdRead, 0, 512, nil); code != uint32(errIO) {
		t.Errorf("a read with a time limit: error %d", code)
	}
}

// A stopping server completes the requests that it can. It leaves the rest unanswered, so that the
// client resends them.
func TestStop(t *testing.T) {
	t.Parallel()
	b := newBench(t, 0)
	c := b.open(false)
	b.silent.Store(true)
	c.send(0, cmdRead, 1, 0, 512, nil)
	time.Sleep(50 * time.Millisecond)
	b.stop()
	// A request that the server had not read yet turns the end of the connection into a reset.
	if n, err := c.Read(make([]byte, 1)); n != 0 || (!errors.Is(err, io.EOF) && !errors.Is(err, syscall.ECONNRESET)) {
		t.Errorf("after the server has stopped: %d bytes, %v", n, err)
	}
}

// A client that waits for an unresponsive volume does not block the shutdown, and is not told that
// the volume does not exist.
func TestStopWhileAClientWaits(t *testing.T) {
	t.Parallel()
	b := newBench(t, 0)
	b.silent.Store(true)
	c := b.dial()
	c.put(uint64(magicOption), uint32(optGo), uint32(6), make([]byte, 6))
	wait.Until(t, "the server asks the volume", func() bool { return b.export.order.oldest() != 0 })
	b.stop()
	if n, err := c.Read(make([]byte, 1)); n != 0 || (!errors.Is(err, io.EOF) && !errors.Is(err, syscall.ECONNRESET)) {
		t.Errorf("after the server has stopped: %d bytes, %v", n, err)
	}
}

func FuzzHandshake(f *testing.F) {
	f.Add(uint32(optGo), append(infoOf("a")[:5], 0, 1, 0, 3))
	f.Add(uint32(optList), []byte{})
	f.Add(uint32(optExportName), []byte("a"))
	f.Fuzz(func(t *testing.T, option uint32, data []byte) {
		h := handshake{names: []string{"a"}, find: func(name string) (*offer, string) {
			if name != "a" {
				return nil, "no"
			}
			return &offer{name: "a", size: 1}, ""
		}}
		out, next := h.option(nil, option, data)
		if (next == afterTransmit) != (h.chosen != nil) {
			t.Fatalf("next %d, chosen %v", next, h.chosen)
		}
		if option == optExportName {
			return
		}
		kind := uint32(repInfo)
		for ; len(out) > 0; out = out[20+binary.BigEndian.Uint32(out[16:]):] {
			if binary.BigEndian.Uint64(out) != magicAnswer || binary.BigEndian.Uint32(out[8:]) != option || kind == repAck || kind >= repError {
				t.Fatalf("answer %x", out)
			}
			kind = binary.BigEndian.Uint32(out[12:])
		}
		if kind != repAck && kind < repError {
			t.Fatalf("the last answer is of kind %x", kind)
		}
	})
}

func FuzzRequest(f *testing.F) {
	f.Add(make([]byte, requestBytes), true)
	f.Fuzz(func(t *testing.T, b []byte, structured bool) {
		if len(b) < requestBytes {
			return
		}
		r, ok := parseRequest((*[requestBytes]byte)(b))
		if !ok {
			return
		}
		const size = 1 << 30
		code, _ := r.check(&traits{size: size, Features: aoe.Features{Thin: true}}, structured)
		if code == 0 && r.kind != cmdFlush && (r.offset >= size || r.offset+uint64(r.length) > size || r.length == 0) {
			t.Fatalf("%+v passes", r)
		}
	})
}

// nbdinfo closes the connection without waiting for the last reply.
func TestAClientThatDisconnectsIsNotAFailure(t *testing.T) {
	near, far := net.Pipe()
	ended := make(chan error, 1)
	go func() { ended <- (&Server{}).serveConn(t.Context(), far) }()
	c := &client{t: t, Conn: near}
	c.get(18)
	c.put(uint32(flagFixedNewstyle), uint64(magicOption), uint32(optAbort), uint32(0))
	must(t, near.Close())
	must(t, <-ended)
}
