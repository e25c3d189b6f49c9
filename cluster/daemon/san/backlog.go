package san

import (
	"encoding/binary"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"clade/aoe/link"
	"clade/cluster/core/sendqueue"
	"clade/cluster/local/clock"
)

const (
	// backlogBytesMax holds the answers to all requests of eight hosts, at default settings.
	backlogBytesMax = 16 << 20
	// holdMaxNs bounds the wait of a frame whose lease is long, or that needs none.
	holdMaxNs = 250_000_000
	// flushMaxNs is how long the core loop may wait for the links: less than a heartbeat interval.
	flushMaxNs = 40_000_000
	// spaceWait is the longest sleep on a full socket.
	spaceWait = 5 * time.Millisecond
)

// socket is the sending side of a port: see link.Offer and link.AwaitSpace.
type socket interface {
	offer(frames []link.TxFrame) (done int, err error)
	awaitSpace()
}

type portSocket struct{ port link.Port }

func (s portSocket) awaitSpace() { link.AwaitSpace(s.port, spaceWait) }

func (s portSocket) offer(frames []link.TxFrame) (int, error) {
	done, err := link.Offer(s.port, frames)
	if errors.Is(err, link.ErrClosed) {
		err = nil
	}
	return done, err
}

// backlog keeps the frames of one path that its socket has no space for. A link is slower than a
// burst of answers, and without CAP_NET_ADMIN the socket may hold only 50 jumbo frames. The frames
// are copies, which a goroutine sends, so a slow path delays neither the core loop nor other paths.
type backlog struct {
	leaseNs atomic.Int64 // the end of the lease, as of the last turn

	mu      sync.Mutex // guards the rest; held during each system call that sends
	socket  socket     // nil: the path is not open
	lanes   [2]lane    // beacons and probes, then all others: a busy link must not seem to lose beacons
	sentNs  int64      // when the socket last took a frame
	dropped uint64
	running bool
	batch   []link.TxFrame
	buffers sync.Pool // of *heldFrame
}

type lane struct {
	frames []*heldFrame
	bytes  int
}

type heldFrame struct {
	data    []byte
	untilNs int64
}

// send sends or keeps frames. None leaves at untilNs or later; 0 means that they need no lease. A
// late frame's content would still be right. But it would lead the switches back to this node when
// another one serves the volume, and late answers raise the initiators' timeouts.
func (b *backlog) send(frames []link.TxFrame, untilNs int64) (err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	nowNs := clock.NearBootNs()
	deadlineNs := nowNs + holdMaxNs
	if untilNs != 0 {
		deadlineNs = min(deadlineNs, untilNs, b.leaseNs.Load())
	}
	if b.socket == nil || nowNs >= deadlineNs {
		return nil
	}
	done := 0
	if b.empty() {
		done, err = b.offer(frames, nowNs)
	}
	for i := done; i < len(frames); i++ {
		b.hold(&frames[i], deadlineNs)
	}
	if !b.empty() && !b.running {
		b.running = true
		go b.run(b.socket)
	}
	return err
}

func (b *backlog) empty() bool { return len(b.lanes[0].frames)+len(b.lanes[1].frames) == 0 }

func (b *backlog) offer(frames []link.TxFrame, nowNs int64) (int, error) {
	done, err := b.socket.offer(frames)
	if done > 0 {
		b.sentNs = nowNs
	}
	return done, err
}

func (b *backlog) hold(f *link.TxFrame, untilNs int64) {
	l := &b.lanes[1]
	if len(f.Header) >= link.HeaderBytes && binary.BigEndian.Uint16(f.Header[12:]) == link.EtherTypeBeacon {
		l = &b.lanes[0]
	}
	if l.bytes >= backlogBytesMax {
		b.dropped++
		return
	}
	held, _ := b.buffers.Get().(*heldFrame)
	if held == nil {
		held = &heldFrame{}
	}
	held.untilNs = untilNs
	held.data = append(slices.Grow(held.data[:0], f.Bytes()), f.Header...)
	for _, part := range f.Payload {
		held.data = append(held.data, part...)
	}
	l.frames = append(l.frames, held)
	l.bytes += len(held.data)
}

// run is the backlog's goroutine. It ends when no frame is left.
func (b *backlog) run(s socket) {
	for more := true; more; {
		s.awaitSpace()
		b.mu.Lock()
		more = !b.drain()
		b.running = more
		b.mu.Unlock()
	}
}

// drain sends what the socket takes now, and reports whether that was everything.
func (b *backlog) drain() bool {
	for i := range b.lanes {
		for l := &b.lanes[i]; len(l.frames) > 0; {
			nowNs := clock.NearBootNs()
			b.batch = b.batch[:0]
			for _, f := range l.frames[:min(len(l.frames), sendqueue.BatchFrames)] {
				if nowNs >= f.untilNs {
					break
				}
				b.batch = append(b.batch, link.TxFrame{Header: f.data})
			}
			if len(b.batch) == 0 {
				b.dropped++
				b.remove(l, 1)
				continue
			}
			done, _ := b.offer(b.batch, nowNs) // an error means that the link is lost, which the watch reports
			b.remove(l, done)
			if done < len(b.batch) {
				return false
			}
		}
	}
	return true
}

// remove removes the oldest frames of a lane.
func (b *backlog) remove(l *lane, count int) {
	for _, f := range l.frames[:count] {
		l.bytes -= len(f.data)
		b.buffers.Put(f)
	}
	clear(l.frames[:count])
	l.frames = l.frames[count:]
}

// followLease takes the end of the lease after a turn. A renewal does not extend a frame's time,
// but a lease that ends early shortens it.
func (b *backlog) followLease(untilNs int64) {
	if b.leaseNs.Swap(untilNs) <= untilNs {
		return // as in nearly every turn, which must not wait for the sender
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, l := range b.lanes {
		for _, f := range l.frames {
			f.untilNs = min(f.untilNs, untilNs)
		}
	}
}

// flush sends frames until the deadline, and drops the rest. It does not wait for a stuck link.
func (b *backlog) flush(deadlineNs int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for !b.drain() && clock.NearBootNs() < min(deadlineNs, b.sentNs+flushMaxNs) {
		b.socket.awaitSpace()
	}
	for i := range b.lanes {
		l := &b.lanes[i]
		b.dropped += uint64(len(l.frames))
		b.remove(l, len(l.frames))
	}
}

// drops returns the number of frames that were never passed to the socket for lack of space.
func (b *backlog) drops() uint64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.dropped
}
