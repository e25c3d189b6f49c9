package nvmetcp

import (
	"bufio"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"clade/aoe/link"
	"clade/cluster/core/nvme"
	"clade/cluster/mesh/rawsock"
)

// Waking a reader, the loop and a writer costs more than a small command itself, and a writer needs
// a copy of a long read. So the loop reads and writes the sockets of busy I/O queues inline. It
// handles only the easy case. A long write, a full socket, an error or a pause returns the
// connection to goroutines.

const (
	// inlineMax bounds the inline connections, because each sleep of the loop polls them all.
	inlineMax = 16
	// inlineReadBytes bounds what the loop reads from one connection in a turn.
	inlineReadBytes = 128 << 10
	// inlineWriteBytes bounds what the loop writes to all connections in a turn.
	inlineWriteBytes = 8 << 20

	// A queue is busy after busyCommands reads or small commands without a pause of idleNs. That
	// many outweigh the system calls of moving the socket.
	busyCommands  = 64
	smallBytesMax = 16 << 10
	idleNs        = 20_000_000
)

// activity decides whether a connection is worth serving inline.
type activity struct {
	ioQueue bool
	streak  int // reads and small commands, up to busyCommands
	lastNs  int64
}

func (a *activity) note(nowNs int64, pdu []byte) {
	if nvme.PDUType(pdu[0]) != nvme.PDUCommand {
		return
	}
	cmd := (*nvme.Command)(pdu[nvme.HeaderBytes:])
	if cmd.IsFabrics(nvme.FabricsConnect) {
		x, _ := nvme.ParseConnect(cmd, pdu[nvme.CommandHeaderBytes:]) // the target rejects a bad one
		a.ioQueue = x.Queue != 0
	}
	a.streak = min(a.streak+1, busyCommands)
	if long := cmd.DataBytes() > smallBytesMax; (long && cmd.Opcode() != nvme.OpRead) || a.idle(nowNs) {
		a.streak = 0
	}
	a.lastNs = nowNs
}

func (a *activity) busy() bool            { return a.ioQueue && a.streak == busyCommands }
func (a *activity) idle(nowNs int64) bool { return nowNs-a.lastNs > idleNs }

// inlineSet holds the connections that the loop serves.
type inlineSet struct {
	conns   []*conn
	allowed bool
	vacancy atomic.Bool // readers may offer their connections
}

func (x *inlineSet) update() { x.vacancy.Store(x.allowed && len(x.conns) < inlineMax) }

type inlineSocket struct {
	*rawsock.Socket
	source link.Source
}

var inlineBuffers = sync.Pool{New: func() any { return bufio.NewReaderSize(nil, inlineReadBytes) }}

// shrinkBuffer gives up the buffer of a previously inline connection, once that is empty.
func (c *conn) shrinkBuffer() {
	if b := c.in.In; b.Size() == inlineReadBytes && b.Buffered() == 0 {
		c.in.In = bufio.NewReaderSize(c, readAheadBytes)
		inlineBuffers.Put(b)
	}
}

// Offload says whether the loop is so busy that goroutines should serve all sockets.
func (s *Server) Offload(on bool) {
	s.inline.allowed = !on && s.opt.Poller != nil && s.opt.Poller().Watches()
	s.inline.update()
	for on && len(s.inline.conns) > 0 {
		s.release(s.inline.conns[0])
	}
}

// adopt serves an offered connection inline, or else restarts its reader.
func (s *Server) adopt(c *conn) {
	c.mu.Lock()
	free := !c.writing && !c.closing
	c.mu.Unlock()
	var raw *rawsock.Socket
	if free && s.inline.vacancy.Load() {
		raw, _ = rawsock.Dup(c.socket) // without a spare descriptor, goroutines continue
	}
	if raw == nil {
		s.start(c.resumeReading)
		return
	}
	_ = c.socket.Close() // raw keeps the connection open
	c.inline = &inlineSocket{raw, link.Source{FD: raw.FD}}
	c.in.In = inlineBuffers.Get().(*bufio.Reader)
	c.in.In.Reset(c)
	s.opt.Poller().Watch(&c.inline.source)
	s.inline.conns = append(s.inline.conns, c)
	s.inline.update()
}

// release returns a connection to goroutines, if it is inline.
func (s *Server) release(c *conn) {
	if c.inline != nil {
		c.copyBorrowed()
		s.returnSocket(c)
		s.start(c.resumeReading)
	}
}

// returnSocket undoes adopt. If that fails, c.socket stays closed, which ends the connection.
func (s *Server) returnSocket(c *conn) {
	s.opt.Poller().Unwatch(&c.inline.source)
	if socket, err := c.inline.Return(); err == nil {
		_ = socket.SetKeepAlive(false) // NVMe has its own
		c.socket = socket
	}
	c.inline = nil
	s.inline.conns = slices.DeleteFunc(s.inline.conns, func(other *conn) bool { return other == c })
	s.inline.update()
}

// readInline queues the PDUs of all inline connections.
func (s *Server) readInline() {
	if len(s.inline.conns) == 0 {
		return
	}
	nowNs := s.opt.NowNs()
	for _, c := range slices.Backward(s.inline.conns) { // c may leave the list
		if c.inline.source.Readable {
			s.readOnce(c)
		}
		if c.inline != nil && (!c.activity.busy() || c.activity.idle(nowNs)) {
			s.release(c)
		}
	}
}

func (s *Server) readOnce(c *conn) {
	c.inline.source.Readable = false
	_, err := c.in.In.Peek(c.in.In.Buffered() + 1) // one system call
	full := c.in.In.Buffered() == inlineReadBytes
	for c.in.Buffered() {
		if !c.receive() {
			c.post(event{kind: closed})
			s.returnSocket(c)
			return
		}
	}
	if full || (err != nil && !errors.Is(err, errNoInput)) {
		s.release(c) // its reader gets the rest, or the end of the stream
	}
}

// writeInline sends what is pending, and leaves to a writer what the socket does not take. No other
// goroutine uses an inline connection, so no lock is needed.
func (s *Server) writeInline(c *conn) {
	rest := c.sealer.Seal(c.pending)
	c.pendingBytes = 0
	for n := 1; n > 0 && len(rest) > 0; { // one call takes a limited number of buffers
		n, _ = c.inline.TryWrite(rest) // the writer gets the error again
		rest = rawsock.Skip(rest, n)
	}
	if len(rest) > 0 {
		c.pending = rest
		s.release(c)
		rest, lent := c.pending, c.lent
		c.pending, c.lent = nil, nil
		c.startStallTimer()
		s.start(func() {
			if c.writeSealed(rest, lent) {
				c.write()
			}
		})
		return
	}
	for _, done := range c.lent {
		done()
	}
	clear(c.pending)
	clear(c.lent)
	c.pending, c.lent = c.pending[:0], c.lent[:0]
	c.writing, c.borrowing = false, false
}
