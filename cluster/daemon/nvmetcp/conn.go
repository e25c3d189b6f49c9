package nvmetcp

import (
	"bytes"
	"errors"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"clade/cluster/core/nvme"
	"clade/cluster/core/nvme/target"
	"clade/raid"
	"clade/store"
)

const (
	// untrustedCommandsMax suffices for login and discovery, which send one command at a time.
	untrustedCommandsMax = 8
	// readAheadBytes is small, because a node has thousands of idle connections.
	readAheadBytes = 1024
)

// conn has a reader goroutine, and a writer goroutine while it has something to send. An inline
// connection has neither (inline.go).
type conn struct {
	server      *Server
	socket      *net.TCPConn  // closed while the connection is inline, and replaced afterwards
	inline      *inlineSocket // nil: goroutines serve the connection
	from        netip.AddrPort
	listener    int
	id          target.ConnID
	trusted     atomic.Bool
	undelivered atomic.Int64 // PDUs
	sealer      nvme.Sealer  // the reader sets it up before the first answer, and then it is the writer's
	damage      sync.Once

	// These belong to whoever reads the socket.
	in       nvme.Reader
	begun    bool // the first PDU has arrived
	arrival  arrival
	activity activity

	mu           sync.Mutex
	pending      net.Buffers // that the writer has not taken yet
	pendingBytes int
	lent         []func() // give the memory of pending back
	writing      bool
	closing      bool
	borrowing    bool // pending includes borrowed memory; only while inline, and during Server.Send
}

// limits returns how many commands a well-behaved host has outstanding, and the size of each or of
// its answer.
func (c *conn) limits() (commands, bytesEach int) {
	if c.trusted.Load() {
		return nvme.QueueDepth, nvme.CommandHeaderBytes + nvme.DataBytesMax
	}
	return untrustedCommandsMax, nvme.CommandHeaderBytes + nvme.AdminDataBytesMax
}

// read runs until the connection ends, or is offered to the loop.
func (c *conn) read() {
	for c.receive() {
		if c.in.In.Buffered() > 0 {
			continue
		}
		c.shrinkBuffer()
		if c.activity.busy() && c.trusted.Load() && c.server.inline.vacancy.Load() {
			c.post(event{kind: offered})
			return
		}
	}
	c.post(event{kind: closed})
}

// receive queues the next PDU for the target, and reports whether the stream can continue.
func (c *conn) receive() bool {
	pdu, err := c.readPDU(&c.in)
	if err != nil {
		return c.reject(pdu, err)
	}
	if !c.begun {
		c.begun = true
		c.sealer.Digests = c.in.Digests
	}
	c.activity.note(c.arrival.drainedNs, pdu.Bytes)
	c.post(event{kind: received, pdu: pdu, readNs: c.arrival.readNs})
	return true
}

// post queues an event for Deliver.
func (c *conn) post(e event) {
	e.conn = c
	inDeliver := c.inline != nil
	if first := c.server.queue(e); first && !inDeliver {
		c.server.opt.Wake()
	}
}

var errBacklog = errors.New("the host sends more commands than its queue holds")

// readPDU returns the next PDU without its digests. With a *nvme.Fault, it returns only the header.
func (c *conn) readPDU(in *nvme.Reader) (raid.Loan, error) {
	header, dataBytes, err := in.Header()
	commands, bytesEach := c.limits()
	switch {
	case c.undelivered.Add(1) > int64(commands):
		return raid.Loan{}, errBacklog
	case err != nil:
		return raid.Loan{Bytes: header}, err
	case len(header)+dataBytes > bytesEach:
		return raid.Loan{Bytes: header}, &nvme.Fault{Code: nvme.FaultTooLong}
	}
	pdu := buffer(len(header) + dataBytes)
	copy(pdu.Bytes, header)
	return pdu, in.Data(pdu.Bytes[len(header):])
}

// reject has the target answer a bad PDU, and reports whether the stream can continue.
func (c *conn) reject(pdu raid.Loan, err error) bool {
	fault, fatal := errors.AsType[*nvme.Fault](err)
	if !fatal && !errors.Is(err, nvme.DamagedInTransit) {
		return false
	}
	c.post(event{kind: rejected, pdu: pdu, fault: fault})
	if damaged := !fatal || fault.Code == nvme.FaultHeaderDigest; damaged && c.trusted.Load() {
		c.damage.Do(func() {
			c.server.opt.Log.Warn("an NVMe/TCP PDU did not match its digest, and was rejected; check the network",
				"from", c.from.String())
		})
	}
	return !fatal
}

// buffer returns memory for a PDU, which is pooled if the PDU carries blocks.
func buffer(length int) raid.Loan {
	if length < raid.BlockBytes {
		return raid.Loan{Bytes: make([]byte, length)}
	}
	return *store.Lend(length)
}

// enqueue reports whether the caller has to start the writer.
func (c *conn) enqueue(b []byte, done func()) (start bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	commands, bytesEach := c.limits()
	if c.pendingBytes+len(b) > commands*bytesEach {
		c.abort() // the stream must not continue after a gap
		return false
	}
	c.pending = append(c.pending, b)
	c.pendingBytes += len(b)
	if done != nil {
		c.lent = append(c.lent, done)
	}
	start = !c.writing
	c.writing = true
	return start
}

// nextBatch returns what is pending. The writer must end if there is nothing.
func (c *conn) nextBatch() (batch net.Buffers, lent []func(), closing bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	batch, lent = c.pending, c.lent
	c.pending, c.lent = nil, nil
	c.pendingBytes = 0
	c.writing = len(batch) > 0
	if c.writing {
		c.startStallTimer()
	}
	return batch, lent, c.closing
}

func (c *conn) startStallTimer() {
	_ = c.socket.SetWriteDeadline(time.Now().Add(c.server.opt.StallTimeout)) // or the write fails too
}

func (c *conn) write() {
	for {
		batch, lent, closing := c.nextBatch()
		batch = c.sealer.Seal(batch)
		if closing {
			c.closeAfter(batch)
			return
		}
		if len(batch) == 0 || !c.writeSealed(batch, lent) {
			return
		}
	}
}

// writeSealed waits until the socket has taken a batch, or closes the connection and returns false.
func (c *conn) writeSealed(batch net.Buffers, lent []func()) bool {
	if _, err := batch.WriteTo(c.socket); err != nil {
		c.mu.Lock()
		rest := c.pending // writing stays set, so that no writer continues mid-PDU
		c.mu.Unlock()
		c.closeAfter(append(batch, c.sealer.Seal(rest)...))
		return false
	}
	for _, done := range lent {
		done()
	}
	return true
}

// finish closes the connection after what is pending, without waiting for the host.
func (c *conn) finish() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closing = true
	if c.writing {
		_ = c.socket.SetWriteDeadline(time.Now()) // interrupts the writer, unless the socket is closed
	} else {
		c.abort()
	}
}

// closeAfter sends as much as the socket takes immediately, so that a host learns why it was
// disconnected. Waiting for more would let closed connections accumulate.
func (c *conn) closeAfter(last net.Buffers) {
	if raw, err := c.socket.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { _, _ = syscall.Write(int(fd), bytes.Join(last, nil)) })
	}
	c.abort()
}

// abort closes the socket. The reader then tells the target.
func (c *conn) abort() {
	if c.inline != nil {
		c.inline.Shutdown()
	}
	_ = c.socket.Close()
}
