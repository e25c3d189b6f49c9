package mesh

import (
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"clade/aoe/link"
	"clade/cluster/core/wire"
	"clade/cluster/mesh/secure"
	"clade/membership"
	"clade/raid"
)

const (
	// queueBytesMax bounds what waits to be sent to one peer; beyond it the connection is broken, which the node learns as
	// Down: nothing is ever missing in the middle of a stream.
	// It holds this node's requests and its replies to the peer's (raid/owner/budget.go).
	queueBytesMax = 256 << 20
	// fetchedBytesMax is the queue length beyond which replies to clones are dropped. Clones repeat
	// their fetches, so on a slow link replies could otherwise pile up and break the connection.
	fetchedBytesMax = 16 << 20
	// batchBytes is about how much data the writer takes at a time.
	batchBytes = 512 << 10
	// inboxBytesMax bounds what one peer has waiting in the core's inbox; its reader then stops reading.
	inboxBytesMax = 32 << 20

	// What the core sends itself, as it takes no longer than to wake the writer. Regions that are copied are the writer's, beside the core.
	directBytesMax    = 256 << 10
	directMessagesMax = 16

	// TurnReplyBytes is how much the core sends beyond that in one turn, to all peers together, in
	// replies to long reads. It has just verified their blocks, so they are in its CPU's cache.
	TurnReplyBytes = 4 << 20
)

// Conn is one connection to a peer. Where the core can sleep on it (Source), the core reads it, and writes what is little; a goroutine writes the
// rest. All other connections have a goroutine that reads, too.
type Conn struct {
	ID        raid.NodeID
	By        raid.NodeID          // the node that made the connection
	Remote    string               // address
	Key       membership.PublicKey // that the peer has proven to have; zero: the connection is plain
	ClockDiff time.Duration        // the peer's CLOCK_REALTIME minus ours at the handshake

	run    string   // the peer's process; empty: it does not say
	host   string   // what its machine calls itself
	c      net.Conn // nil: sock is it
	sock   *socket
	sealer *secure.Sealer // nil: what is sent is plain
	opener *secure.Opener
	sealed []byte // of the sender
	out    *lanes[*wire.PeerMessage]
	since  int64
	past   past // of the peer's process
	reads  wire.Reads
	done   chan struct{} // closed when the reader has ended
	once   sync.Once

	enc     encoder // used only by the present sender: the writer's goroutine, or the core in Flush
	flush   flushState
	encoded atomic.Uint64 // batches of which the writer reads nothing any more: what they bring may be answered, and is the node's again then

	dec     *decoder    // used only by the reader. The rest belongs to the core:
	source  link.Source // of sock
	over    bool        // the core reads and writes nothing more
	ended   chan error  // capacity 1: why
	dropped chan struct{}

	inbox atomic.Int64  // bytes in the core's inbox
	drain chan struct{} // capacity 1: the core has taken some

	rxBytes, txBytes, rxMsgs atomic.Uint64
}

// newConn returns a connection after its handshake, in which the peer said h; direct: the core is to read it, if it is one of TCP's own.
func newConn(id, by raid.NodeID, c net.Conn, h *wire.Hello, direct bool) (*Conn, error) {
	p := &Conn{ID: id, By: by, Remote: c.RemoteAddr().String(), ClockDiff: time.Duration(h.RealNs - link.RealtimeNs()),
		run: h.Run, host: h.Host, reads: h.Reads, c: c, out: newLanes[*wire.PeerMessage](queueBytesMax),
		since: link.BoottimeNs(), done: make(chan struct{}), drain: make(chan struct{}, 1), dec: newDecoder()}
	if tcp, ok := c.(*net.TCPConn); ok && direct { // with other types it is unknown what a read or a write does
		sock, err := takeSocket(tcp)
		if err != nil {
			return nil, fmt.Errorf("a peer's connection: %w", err)
		}
		p.c, p.sock = nil, sock
		p.source.FD = sock.FD
		p.ended, p.dropped = make(chan error, 1), make(chan struct{})
	}
	return p, nil
}

// secure makes what follows on the connection records, unless both sides have chosen plain text.
func (p *Conn) secure(s *secure.Session, plain bool) (err error) {
	if s == nil {
		return nil
	}
	p.Key = s.Peer
	if plain {
		return nil
	}
	p.sealer, p.opener, err = s.Records()
	p.dec.authenticated = err == nil
	return err
}

// Kill breaks the connection, from any goroutine; its Down follows.
func (p *Conn) Kill() {
	p.once.Do(func() {
		p.out.close()
		if p.sock == nil {
			_ = p.c.Close() // nothing follows on it
			return
		}
		p.sock.Shutdown()
		p.end(net.ErrClosed)
	})
}

// Add queues a message, which Flush sends. False: there is no room. The stream lacks a message then, so the connection must end.
func (p *Conn) Add(m *wire.PeerMessage) bool {
	if m.History != nil && !p.reads.History {
		return true
	}
	if m.Fetched != nil && p.out.queued() > fetchedBytesMax {
		return true
	}
	return p.out.add(m, messageBytes(m), isControl(m))
}

// ComparesHistories reports whether the peer's release knows membership.CapHistories.
func (p *Conn) ComparesHistories() bool { return p.reads.History }

// Queued returns how many bytes wait to be sent.
func (p *Conn) Queued() int { return p.out.queued() }

// Traffic returns how many bytes have come and gone.
func (p *Conn) Traffic() (in, out uint64) { return p.rxBytes.Load(), p.txBytes.Load() }

// Consumed says that the core is through with what an item of its inbox has brought.
func (p *Conn) Consumed(f *Frames) { p.consumed(f.Bytes) }

func (p *Conn) consumed(bytes int) {
	p.inbox.Add(-int64(bytes))
	select {
	case p.drain <- struct{}{}:
	default: // the reader has a bell already
	}
}

// encode returns the frames of msgs, in the form that the peer reads on this connection.
func (p *Conn) encode(msgs []*wire.PeerMessage) net.Buffers {
	to := p.reads
	to.Unsummed = to.Unsummed && p.sealer != nil
	return p.enc.encode(msgs, to)
}

// sent lets go of messages that are with the kernel, or lost.
func sent(msgs []*wire.PeerMessage) {
	for _, m := range msgs {
		m.Sent()
	}
	clear(msgs)
}

// receive is the reader's goroutine: it returns why the connection ended. Messages that have arrived together go to the core
// together.
func (p *Conn) receive(put func(any) bool) error {
	for {
		n, err := p.c.Read(p.room())
		batch, derr := p.got(n)
		if !p.deliver(put, batch, nil) { // the core empties its inbox also while it stops
			return net.ErrClosed
		}
		if err == nil {
			err = derr
		}
		if err != nil {
			return err
		}
	}
}

// room returns where to read to.
func (p *Conn) room() []byte {
	if p.opener != nil {
		return p.opener.Room()
	}
	return p.dec.room()
}

// got takes all messages that have come as a whole, after n bytes of room have been filled.
func (p *Conn) got(n int) (batch Frames, err error) {
	batch.Conn = p
	p.encoded.Load() // orders what follows after what was sent: only the kernels know how an answer came about
	if p.opener == nil {
		p.dec.got(n)
		err = p.dec.decode(&batch)
	} else {
		p.opener.Got(n)
		for err == nil {
			dec := p.dec
			if p.opener.Urgent() {
				dec = dec.forUrgent()
			}
			if n, err = p.opener.Take(dec.room()); n == 0 {
				break
			}
			dec.got(n)
			err = dec.decode(&batch)
		}
	}
	p.rxBytes.Add(uint64(batch.Bytes))
	p.rxMsgs.Add(uint64(len(batch.Msgs)))
	return batch, err
}

func (d *decoder) decode(batch *Frames) error {
	for {
		m, n, err := d.next()
		if err != nil || m == nil {
			return err
		}
		batch.Msgs = append(batch.Msgs, m)
		batch.Bytes += n
	}
}
