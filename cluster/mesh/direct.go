package mesh

import (
	"math"
	"net"

	"clade/aoe/link"
	"clade/cluster/core/wire"
	"clade/cluster/mesh/rawsock"
	"clade/raid"
)

// What the core does on a connection itself, without waking a goroutine for it: it reads all that comes, and sends what does not take it longer
// than the writer is woken in. All of it happens in the core's goroutine.

// Source returns the socket for the core's poller: when it is readable, the core calls Read. nil: a goroutine of this connection reads, and puts messages
// into the inbox.
func (p *Conn) Source() *link.Source {
	if p.sock == nil {
		return nil
	}
	return &p.source
}

// Over reports whether the connection has ended for the core.
func (p *Conn) Over() bool { return p.over }

// Drop releases Source. It is called once, after the connection's Down.
func (p *Conn) Drop() {
	p.over = true
	close(p.dropped)
}

// Read reads what has arrived, but not much more than batchBytes, so that other connections need not wait. After an error the connection has ended, and
// Down follows.
func (p *Conn) Read(take func(Frames)) error {
	err := p.read(take)
	if err != nil {
		p.over = true
		p.end(err)
	}
	return err
}

func (p *Conn) read(take func(Frames)) error {
	for total := 0; total < batchBytes; {
		room := p.room()
		n, err := p.sock.Read(room)
		if err != nil || n == 0 {
			return err
		}
		total += n
		batch, err := p.got(n)
		take(batch)
		if err != nil || n < len(room) {
			return err // after a short read there is no more
		}
	}
	return nil
}

// end says why a connection that the core reads is over.
func (p *Conn) end(err error) {
	select {
	case p.ended <- err:
	default: // that has been said
	}
}

// WakeWriter leaves the queued messages to the writer goroutine.
func (p *Conn) WakeWriter() { p.out.ring() }

// flushState is what Flush is sending. What Flush does not finish belongs to the writer.
type flushState struct {
	sending []*wire.PeerMessage
	rest    []byte      // ready for the socket, which has not taken it
	cut     net.Buffers // the end of sending, which follows rest and is not encrypted yet
}

// Flush sends the queued messages, if they are few and the socket accepts them immediately.
// Otherwise it wakes the writer goroutine, and returns false. It also sends replies to long reads,
// if they fit into replyBudget, from which it subtracts them.
func (p *Conn) Flush(replyBudget *int) bool {
	if p.sock == nil || p.over {
		p.out.ring()
		return false
	}
	var long bool
	msgs, ok := p.out.hold(p.flush.sending[:0], func(messages, bytes int, data []*wire.PeerMessage) bool {
		if bytes <= directBytesMax {
			return messages <= directMessagesMax
		}
		if long = bytes <= *replyBudget && p.maySendReplies(bytes, data); long {
			*replyBudget -= bytes
		}
		return long
	})
	if !ok {
		p.out.ring() // its writer is at work, or shall be
		return false
	}
	p.flush.sending, p.flush.rest = msgs, p.flush.rest[:0] // until now, the writer may have used them
	if long {
		p.sendReplies()
	} else {
		p.sendShort()
	}
	if len(p.flush.cut) == 0 {
		sent(p.flush.sending)
	}
	all := len(p.flush.rest) == 0 && len(p.flush.cut) == 0 && !p.windowFull()
	p.out.release(!all) // what is left is the writer's from here on
	return all
}

// maySendReplies reports whether a queue is long only because of replies to hosts' long reads, and
// fits the window. Heartbeats must be able to interrupt what the socket does not take.
func (p *Conn) maySendReplies(bytes int, data []*wire.PeerMessage) bool {
	if p.sealer == nil || !p.reads.Urgent || p.portion(bytes) < bytes {
		return false
	}
	for _, m := range data {
		if m.Reply != nil && 1 < len(m.Reply.Blocks) && len(m.Reply.Blocks) < raid.BlocksPerRegion {
			bytes -= messageBytes(m)
		}
	}
	return bytes <= directBytesMax
}

func (p *Conn) sendShort() {
	bufs := p.encode(p.flush.sending)
	if p.sealer != nil {
		p.sealed, _ = p.sealer.Seal(p.sealed[:0], bufs, math.MaxInt)
		bufs = net.Buffers{p.sealed}
	}
	p.tryWrite(bufs)
}

// sendReplies encrypts and sends portions that stay in the CPU's cache, until the socket or the
// window is full. Control messages are in the first portion, so that no later one overtakes them.
func (p *Conn) sendReplies() {
	control, data := splitControl(p.flush.sending)
	p.sealed, _ = p.sealer.Seal(p.sealed[:0], p.encode(control), math.MaxInt)
	p.flush.cut = p.encode(data)
	for {
		p.sealed, p.flush.cut = p.sealer.Seal(p.sealed, p.flush.cut, directBytesMax)
		p.tryWrite(net.Buffers{p.sealed})
		p.sealed = p.sealed[:0]
		if len(p.flush.cut) == 0 || len(p.flush.rest) > 0 || p.windowFull() {
			return
		}
	}
}

// tryWrite copies to p.flush.rest what the socket does not take immediately.
func (p *Conn) tryWrite(bufs net.Buffers) {
	n, err := p.sock.TryWrite(bufs)
	if err != nil {
		n = 0
		p.end(err)
	}
	p.txBytes.Add(uint64(n))
	for _, b := range rawsock.Skip(bufs, n) {
		p.flush.rest = append(p.flush.rest, b...)
	}
}
