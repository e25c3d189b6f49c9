package mesh

import (
	"net"
	"time"

	"clade/aoe/link"
	"clade/cluster/core/wire"
)

// windowPoll is the pause while the window is full. The kernel has no event for acknowledgements.
const windowPoll = time.Millisecond

// writer is the goroutine that sends a connection's queue. Control messages pass while data waits
// for the window. If the peer reads urgent records, they also interrupt a long message.
type writer struct {
	conn       *Conn
	control    []*wire.PeerMessage
	controlEnc encoder // Conn.enc holds the interrupted data
}

// write sends what is queued until the connection ends.
func (p *Conn) write() {
	defer p.Kill()
	w := writer{conn: p}
	var msgs []*wire.PeerMessage
	// Between two batches, the core may be the sender, and then owns the window.
	for most := batchBytes; ; most = p.portion(batchBytes) {
		var ok bool
		if msgs, ok = p.out.take(msgs[:0], most, messageBytes); !ok {
			return
		}
		err := w.sendBatch(msgs)
		sent(msgs)
		if err == nil {
			err = w.awaitWindow(false)
		}
		if err != nil {
			p.end(err) // the kernel says why only once
			return
		}
	}
}

// sendBatch sends what Flush has left, and then msgs, which begin with the control messages.
func (w *writer) sendBatch(msgs []*wire.PeerMessage) error {
	if rest := w.conn.flush.rest; len(rest) > 0 {
		w.conn.flush.rest = rest[:0]
		if err := w.writeAll(net.Buffers{rest}); err != nil {
			return err
		}
	}
	control, data := splitControl(msgs)
	interrupting := len(w.conn.flush.cut) > 0
	if err := w.sendControl(control, interrupting); err != nil {
		return err
	}
	if interrupting {
		if err := w.finishCut(); err != nil {
			return err
		}
	}
	bufs := w.conn.encode(data)
	w.conn.encoded.Add(1)
	return w.sendData(bufs)
}

// splitControl separates the control messages at the start of msgs.
func splitControl(msgs []*wire.PeerMessage) (control, data []*wire.PeerMessage) {
	n := 0
	for n < len(msgs) && isControl(msgs[n]) {
		n++
	}
	return msgs[:n], msgs[n:]
}

// finishCut sends the rest of the replies that Flush has begun.
func (w *writer) finishCut() error {
	bufs := w.conn.flush.cut
	w.conn.flush.cut = nil
	err := w.awaitWindow(true)
	if err == nil {
		err = w.sendData(bufs)
	}
	sent(w.conn.flush.sending)
	return err
}

// sendData sends encoded messages in portions, with control messages between them.
func (w *writer) sendData(bufs net.Buffers) error {
	for len(bufs) > 0 {
		var err error
		bufs, err = w.sendPortion(bufs, false)
		if err == nil && len(bufs) > 0 && w.conn.reads.Urgent {
			err = w.awaitWindow(true)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// awaitWindow sends control messages until there is space for more data.
func (w *writer) awaitWindow(inMessage bool) error {
	for {
		var open bool
		if w.control, open = w.conn.out.takeControl(w.control[:0], messageBytes); !open {
			return net.ErrClosed
		}
		err := w.sendControl(w.control, inMessage)
		sent(w.control)
		if err != nil || !w.conn.windowFull() {
			return err
		}
		time.Sleep(windowPoll)
	}
}

// sendControl sends messages without interruption, so control messages keep their order.
func (w *writer) sendControl(msgs []*wire.PeerMessage, urgent bool) (err error) {
	bufs := w.controlEnc.encode(msgs, w.conn.reads)
	w.conn.encoded.Add(1)
	for len(bufs) > 0 && err == nil {
		bufs, err = w.sendPortion(bufs, urgent)
	}
	return err
}

// sendPortion sends the first records of bufs, or all of bufs if the connection is plain.
func (w *writer) sendPortion(bufs net.Buffers, urgent bool) (rest net.Buffers, err error) {
	switch {
	case w.conn.sealer == nil:
		return nil, w.writeAll(bufs)
	case urgent:
		w.conn.sealed, rest = w.conn.sealer.SealUrgent(w.conn.sealed[:0], bufs, directBytesMax)
	default:
		w.conn.sealed, rest = w.conn.sealer.Seal(w.conn.sealed[:0], bufs, w.conn.portion(directBytesMax))
	}
	return rest, w.writeAll(net.Buffers{w.conn.sealed})
}

// writeAll writes all of bufs, and waits where it must.
func (w *writer) writeAll(bufs net.Buffers) error {
	if w.conn.sock != nil {
		n, err := w.conn.sock.write(bufs)
		w.conn.txBytes.Add(uint64(n))
		return err
	}
	n, err := bufs.WriteTo(w.conn.c)
	w.conn.txBytes.Add(uint64(n))
	return err
}

// portion returns how many bytes to send in one piece: most, or fewer on a slow link.
func (p *Conn) portion(most int) int {
	if p.sock == nil {
		return most
	}
	return min(most, int(p.sock.window.size()/2))
}

// windowFull reports whether data has to wait. Only the present sender may call it.
func (p *Conn) windowFull() bool {
	sent := p.txBytes.Load()
	if p.sock == nil || !p.sock.window.sampleDue(sent) {
		return false
	}
	unacked, roundTripNs := p.sock.unacknowledged()
	return p.sock.window.sample(link.BoottimeNs(), sent, sent-min(sent, unacked), roundTripNs)
}
