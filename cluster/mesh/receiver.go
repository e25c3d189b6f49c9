package mesh

import (
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// The core reads a connection itself, because waking a goroutine costs more than a short message.
// A busy core lends a connection that carries a stream to the connection's goroutine, which reads,
// decrypts and verifies on another CPU. That goroutine's messages and its Returned pass through
// the same inbox, so their order is kept.

const (
	// streamBytes is how much data one Read has to find for the connection to carry a stream.
	streamBytes = 192 << 10
	// lendFor is when the core gets a connection back, and decides again. A pause of quietMs also
	// returns it.
	lendFor = 50 * time.Millisecond
	quietMs = 10
)

// Returned says that the core has to read a connection again, after Lend.
type Returned struct{ Conn *Conn }

// Streaming reports whether the last Read took so much data that Lend is worthwhile.
func (p *Conn) Streaming() bool { return p.sock.lastRead >= streamBytes }

// Lend leaves the reading to the connection's goroutine. The core must not call Read until it
// receives Returned.
func (p *Conn) Lend() { p.sock.lent <- struct{}{} }

// assist reads the connection whenever it is lent, and returns why the connection has ended.
func (p *Conn) assist(put func(any) bool, stopped <-chan struct{}) error {
	for {
		select {
		case err := <-p.ended:
			return err
		case <-p.sock.lent:
		}
		if err := p.readStream(put, stopped); err != nil {
			p.end(err) // an earlier reason takes precedence
			return <-p.ended
		}
		put(Returned{p})
	}
}

// readStream reads until the connection is due to be returned.
func (p *Conn) readStream(put func(any) bool, stopped <-chan struct{}) error {
	open := true
	take := func(batch Frames) { open = open && p.deliver(put, batch, stopped) }
	for began := time.Now(); time.Since(began) < lendFor && len(p.ended) == 0 && p.sock.ready(unix.POLLIN, quietMs); {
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
