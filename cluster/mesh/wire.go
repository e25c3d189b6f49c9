package mesh

import (
	"errors"
	"fmt"
	"net"

	"clade/cluster/core/wire"
	"clade/raid"
)

// encoder turns messages into what one writev sends. Headers are written into buffers that it keeps; blocks are gathered.
type encoder struct {
	heads  [][]byte
	blocks [][]byte // of one message
	bufs   net.Buffers
}

// encode returns the frames of msgs; they are valid until the next call. The message itself is our own: what cannot be
// encoded is a broken invariant. Only a snapshot may be too long for a peer of an older version: it is lost, and Raft sends it again.
func (e *encoder) encode(msgs []*wire.PeerMessage, to wire.Reads) net.Buffers {
	bufs := e.bufs[:0]
	for len(e.heads) < len(msgs) {
		e.heads = append(e.heads, make([]byte, 0, 256))
	}
	for i, m := range msgs {
		head, payload, err := wire.EncodeMessage(e.heads[i][:0], e.blocks[:0], m, to)
		if m.Raft != nil && errors.Is(err, wire.ErrTooLong) {
			continue
		}
		if err != nil {
			panic(fmt.Sprintf("own message: %v", err))
		}
		if cap(head) <= 16<<10 {
			e.heads[i] = head
		}
		bufs = append(bufs, head)
		for _, block := range payload {
			bufs = raid.AppendJoined(bufs, block)
		}
		clear(payload)
		e.blocks = payload
	}
	e.bufs = bufs
	return bufs
}

const (
	readBufferBytes = 256 << 10
	// longBytes is the length from which on a message that has arrived only in part is received into its own memory, not into the buffer.
	longBytes = 32 << 10
	// glanceBytes is how much is read into the buffer after a long message. Another one may follow, and only this much of it then has to be copied.
	glanceBytes = 4 << 10
)

// decoder cuts the bytes of a connection into messages: read into room, say how many bytes with got, and call next until it returns nil.
type decoder struct {
	buf           []byte
	from, to      int // buf[from:to] has arrived and is not decoded yet
	head          [wire.FrameHeaderBytes]byte
	in            *wire.Incoming // a message that has arrived in part; nil: none
	have          int            // how many bytes of its body have arrived
	long          bool           // the last message was long
	authenticated bool           // the bytes come from encrypted records
	urgent        *decoder       // see forUrgent
}

func newDecoder() *decoder { return &decoder{buf: make([]byte, readBufferBytes)} }

// forUrgent returns the decoder of urgent records, which may interrupt a message of d.
func (d *decoder) forUrgent() *decoder {
	if d.urgent == nil {
		d.urgent = newDecoder()
	}
	return d.urgent
}

// room returns where to read to; it is never empty after next has returned nil.
func (d *decoder) room() []byte {
	if d.in != nil {
		return d.in.Body[d.have:]
	}
	if d.long && d.from == d.to && len(d.buf)-d.to > glanceBytes {
		return d.buf[d.to : d.to+glanceBytes]
	}
	return d.buf[d.to:]
}

// got says that n bytes of room have been filled.
func (d *decoder) got(n int) {
	if d.in != nil {
		d.have += n
		return
	}
	d.to += n
}

// next returns a message that has arrived completely, and its length in bytes; or nil without an error if there is none.
func (d *decoder) next() (*wire.PeerMessage, int, error) {
	if d.in == nil {
		whole, err := d.begin()
		if err != nil || !whole {
			return nil, 0, err
		}
	}
	if d.have < len(d.in.Body) {
		return nil, 0, nil
	}
	in, n := d.in, len(d.in.Body)+len(d.head) // it belongs to the message
	d.in, d.have = nil, 0
	if !d.authenticated || !wire.MayBeUnsummed(in.Body) {
		if err := wire.CheckFrame(d.head[:], in.Body); err != nil {
			return nil, 0, err
		}
	}
	m, err := in.Decode()
	return m, n, err
}

// begin sets d.in to the next message, if that has arrived completely or is long. It returns false if not.
func (d *decoder) begin() (bool, error) {
	in := d.buf[d.from:d.to]
	n := 0
	if len(in) >= len(d.head) {
		var err error
		if n, err = wire.FrameLength(in); err != nil {
			return false, err
		}
	}
	need := n + len(d.head)
	if len(in) < len(d.head) || len(in) < need && n < longBytes {
		if d.from+need > len(d.buf) { // no place for the rest behind it
			d.from, d.to = 0, copy(d.buf, in)
		}
		return false, nil
	}
	d.long = n >= longBytes
	d.head = [wire.FrameHeaderBytes]byte(in)
	in = in[len(d.head):min(len(in), need)]
	d.in = newIncoming(n, in)
	d.have = copy(d.in.Body, in)
	if d.from += len(d.head) + len(in); d.from == d.to {
		d.from, d.to = 0, 0
	}
	return true, nil
}

// messageBytes estimates a message's size for the queue's bound.
func messageBytes(m *wire.PeerMessage) int {
	const small = 256
	switch {
	case m.Request != nil:
		switch q := m.Request.(type) {
		case *raid.ReqPrepare:
			return small + len(q.Rec.Blocks)*raid.BlockBytes + len(q.Rec.Reqs)*64
		case *raid.ReqFill:
			return small + len(q.Blocks)*raid.BlockBytes
		}
		return small
	case m.Reply != nil:
		return small + len(m.Reply.Blocks)*raid.BlockBytes + len(m.Reply.Regions)*8
	case m.TransferBytes() > 0:
		return small + m.TransferBytes()
	case m.Raft != nil:
		n := small + min(len(m.Raft.GetSnapshot().GetData()), queueBytesMax/4) // one always finds room
		for _, e := range m.Raft.GetEntries() {
			n += len(e.GetData()) + 32
		}
		return n
	}
	return small
}

// isControl reports whether a message may overtake data: the lease and Raft must not wait behind megabytes. None of them has
// an order against requests and replies, which take the way over other nodes as well.
func isControl(m *wire.PeerMessage) bool {
	longSnapshot := len(m.Raft.GetSnapshot().GetData()) > batchBytes
	return m.Request == nil && m.Reply == nil && m.TransferBytes() == 0 && !longSnapshot
}
