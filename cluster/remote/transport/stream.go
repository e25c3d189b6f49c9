package transport

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/klauspost/compress/zstd"
)

// A stream is zstd, cut into chunks that each follow a 32-bit length. A sender that has nothing to
// send yet sends empty chunks, so the receiver can tell a slow sender from a dead one. The last
// chunk has endBit in its length, and holds the sender's error, if any.
const (
	chunkBytesMax = 32<<10 - 4 // with its length, two full TLS records
	endBit        = 1 << 31
	windowBytes   = 1 << 20

	keepAliveEvery = 2 * time.Second
	silenceMax     = 8 * time.Second
	// blockedMax is how long a receiver may not read: longer than its volume takes to fail over.
	blockedMax = 2 * time.Minute
)

// A Gate is called with the size of each chunk before that is sent or used. It throttles the stream
// by blocking, and ends it by returning an error.
type Gate func(bytes int) error

// SendStream compresses and sends what produce writes. The receiver gets produce's error too.
func (c *Conn) SendStream(gate Gate, produce func(io.Writer) error) error {
	w := &chunkWriter{conn: c, gate: gate}
	z, err := zstd.NewWriter(w, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithWindowSize(windowBytes),
		zstd.WithEncoderConcurrency(1), zstd.WithEncoderCRC(false)) // the contents have checksums
	if err != nil {
		return err
	}
	done := make(chan struct{})
	defer close(done)
	go w.keepAlive(done)
	if err = produce(z); err == nil {
		err = z.Close()
	}
	if err != nil {
		_ = w.chunk(endBit, fmt.Appendf(nil, "%.400s", err.Error())) // the connection may be the cause
		return err
	}
	return w.chunk(endBit, nil)
}

type chunkWriter struct {
	conn *Conn
	gate Gate

	mu     sync.Mutex
	buffer []byte
}

func (w *chunkWriter) Write(p []byte) (sent int, err error) {
	for sent < len(p) {
		n := min(len(p)-sent, chunkBytesMax)
		if err = w.gate(n); err == nil {
			err = w.chunk(0, p[sent:sent+n])
		}
		if err != nil {
			return sent, err
		}
		sent += n
	}
	return sent, nil
}

func (w *chunkWriter) chunk(flags uint32, data []byte) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.buffer = append(binary.BigEndian.AppendUint32(w.buffer[:0], flags|uint32(len(data))), data...)
	_ = w.conn.raw.SetDeadline(time.Now().Add(blockedMax)) // if it is closed, the write fails
	_, err := w.conn.tls.Write(w.buffer)
	return err
}

func (w *chunkWriter) keepAlive(done <-chan struct{}) {
	ticker := time.NewTicker(keepAliveEvery)
	defer ticker.Stop()
	for {
		select {
		case <-done:
			return
		case <-ticker.C:
			if w.chunk(0, nil) != nil {
				return
			}
		}
	}
}

// ReceiveStream lets consume read a stream. One that exceeds limit bytes on the wire fails.
func (c *Conn) ReceiveStream(gate Gate, limit uint64, consume func(io.Reader) error) error {
	z, err := zstd.NewReader(&chunkReader{conn: c, gate: gate, allowed: limit},
		zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(windowBytes), zstd.WithDecoderMaxMemory(windowBytes))
	if err != nil {
		return err
	}
	defer z.Close()
	return consume(z)
}

type chunkReader struct {
	conn    *Conn
	gate    Gate
	allowed uint64
	left    int // of the current chunk
	err     error
}

func (r *chunkReader) Read(p []byte) (n int, _ error) {
	for r.left == 0 && r.err == nil {
		r.err = r.next()
	}
	if r.err == nil {
		_ = r.conn.raw.SetDeadline(time.Now().Add(silenceMax)) // if it is closed, the read fails
		n, r.err = r.conn.tls.Read(p[:min(len(p), r.left)])
		r.left -= n
	}
	return n, r.err
}

// next reads the length of the next chunk.
func (r *chunkReader) next() error {
	_ = r.conn.raw.SetDeadline(time.Now().Add(silenceMax)) // as in Read
	var word uint32
	if err := binary.Read(r.conn.tls, binary.BigEndian, &word); err != nil {
		return err
	}
	length := word &^ endBit
	cost := uint64(max(length, 1)) // so that empty chunks cannot come without end either
	switch {
	case length > chunkBytesMax || cost > r.allowed:
		return errors.New("the peer sent more data than the transfer can contain")
	case word == endBit:
		return io.EOF
	case word&endBit != 0:
		text, _ := io.ReadAll(io.LimitReader(r.conn.tls, int64(length))) // a part of it still helps
		return fmt.Errorf("the peer reports: %s", Printable(string(text)))
	}
	r.left, r.allowed = int(length), r.allowed-cost
	return r.gate(r.left)
}
