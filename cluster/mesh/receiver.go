package mesh

import (
	"net"

	"golang.org/x/sys/unix"
)

// The core reads a connection itself, because waking a goroutine costs more than a short message.
// A busy core lends the connection to the connection's goroutine, which reads, decrypts and
// verifies on another CPU. That goroutine's messages and its Returned pass through the same inbox,
// so their order is kept.

// quietMs is how long a silent connection may stay lent after Recall. That delays no message.
const quietMs = 50

// Returned says that the core has to read a connection again, after Lend.
type Returned struct{ Conn *Conn }

// Lend leaves the reading to the connection's goroutine. The core must not call Read until it
// receives Returned.
func (p *Conn) Lend() {
	p.sock.recalled.Store(false)
	p.sock.lent <- struct{}{}
}

// Recall asks for a connection back. If the connection is lent, Returned or Down follows.
func (p *Conn) Recall() { p.sock.recalled.Store(true) }

// assist reads the connection whenever it is lent, and returns why the connection has ended.
func (p *Conn) assist(put func(any) bool, stopped <-chan struct{}) error {
	for {
		select {
		case err := <-p.ended:
			return err
		case <-p.sock.lent:
		}
		if err := p.readLent(put, stopped); err != nil {
			p.end(err) // an earlier reason takes precedence
			return <-p.ended
		}
		put(Returned{p})
	}
}

// readLent reads until the connection is recalled or ends.
func (p *Conn) readLent(put func(any) bool, stopped <-chan struct{}) error {
	open := true
	take := func(batch Frames) { open = open && p.deliver(put, batch, stopped) }
	for !p.sock.recalled.Load() && len(p.ended) == 0 {
		if !p.sock.ready(unix.POLLIN, quietMs) {
			continue
		}
		if err := p.read(take); err != nil {
			return err
		}
		if !open {
			return net.ErrClosed
		}
	}
	return nil
}

// deliver passes messages to the core's inbox, and waits while too many are there. It returns false
// if the node has stopped.
func (p *Conn) deliver(put func(any) bool, batch Frames, stopped <-chan struct{}) bool {
	if len(batch.Msgs) == 0 {
		return true
	}
	p.inbox.Add(int64(batch.Bytes))
	if !put(batch) {
		return false
	}
	for p.inbox.Load() > inboxBytesMax {
		select {
		case <-p.drain:
		case <-stopped:
			return false
		}
	}
	return true
}
