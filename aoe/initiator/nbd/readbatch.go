package nbd

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"

	"clade/aoe/initiator"
)

// A small read costs less than a goroutine, a context and the wake-ups between threads. So the
// goroutine that reads requests submits small reads itself, together if they came together, and the
// one that receives AoE frames answers them.
const (
	batchReadsMax     = 64
	batchReadBytesMax = 64 << 10
)

// smallReads runs the small reads of one connection.
type smallReads struct {
	*link
	queue     *initiator.Queue
	batch     []*initiator.Op // gathered, and not submitted yet
	running   *sync.WaitGroup // counts each read until it is answered
	connected func() bool
}

type smallRead struct {
	request
	place *span
	op    initiator.Op
}

var smallReadPool = sync.Pool{New: func() any { return new(smallRead) }}

// newSmallReads returns reads that are aborted when the client or the volume is gone. connected has
// to end at some time.
func newSmallReads(connected context.Context, l *link, running *sync.WaitGroup) *smallReads {
	s := &smallReads{link: l, running: running, connected: func() bool { return connected.Err() == nil }}
	if l.export.Scratch != nil { // gather takes nothing
		return s
	}
	ctx, cancel := context.WithCancel(l.export.volume.life())
	context.AfterFunc(connected, cancel)
	s.queue = l.export.Client.NewQueue(ctx, l.export.Timeout, s.ended)
	return s
}

// gather adds a valid request to the batch if it reads a few whole sectors and need not wait.
func (s *smallReads) gather(r request) bool {
	if r.kind != cmdRead || r.length == 0 || r.length > batchReadBytesMax || s.export.Scratch != nil ||
		(r.offset|uint64(r.length))%sector != 0 || !s.ahead.TryAcquire(r.weight()) {
		return false
	}
	place := s.export.order.enterRead(int64(r.offset), int64(r.offset)+int64(r.length))
	if place == nil {
		s.ahead.Release(r.weight())
		return false
	}
	s.open.Add(1)
	s.running.Add(1)
	x := smallReadPool.Get().(*smallRead)
	data := slices.Grow(x.op.Data[:0], int(r.length))[:r.length]
	*x = smallRead{r, place, initiator.Op{Kind: initiator.OpRead, LBA: r.offset / sector, Data: data, User: x}}
	if s.batch = append(s.batch, &x.op); len(s.batch) == batchReadsMax {
		s.submit()
	}
	return true
}

func (s *smallReads) submit() {
	if len(s.batch) > 0 {
		s.queue.Submit(s.batch...)
		s.batch = s.batch[:0]
	}
}

// ended answers reads. It must not block: another goroutine logs errors and waits for the socket.
func (s *smallReads) ended(ops []*initiator.Op) {
	failed := false
	for _, op := range ops {
		s.export.order.leave(op.User.(*smallRead).place)
		s.open.Add(-1)
		failed = failed || op.Err != nil
	}
	if failed || !s.out.TryLock() {
		go func() {
			answers := s.answers(ops)
			s.out.Lock()
			s.sendRest(answers, ops)
		}()
	} else if rest := tryWrite(s.conn, s.answers(ops)); len(rest) > 0 {
		go s.sendRest(rest, ops)
	} else {
		s.sent(ops)
	}
}

func (s *smallReads) sendRest(answers net.Buffers, ops []*initiator.Op) {
	if _, err := answers.WriteTo(s.conn); err != nil {
		_ = s.conn.Close() // the goroutine that reads sees it
	}
	s.sent(ops)
}

// sent unlocks the connection, and frees the reads.
func (s *smallReads) sent(ops []*initiator.Op) {
	s.out.Unlock()
	for _, op := range ops {
		r := op.User.(*smallRead)
		s.ahead.Release(r.weight())
		smallReadPool.Put(r)
		s.running.Done()
	}
}

func (s *smallReads) answers(ops []*initiator.Op) net.Buffers {
	if !s.connected() {
		return nil
	}
	answers := make(net.Buffers, 0, 2*len(ops))
	for _, op := range ops {
		r := op.User.(*smallRead)
		if op.Err == nil {
			answers = append(answers, appendAnswer(nil, &r.request, s.structured, 0, ""), op.Data)
			continue
		}
		err := fmt.Errorf("%s: read of %d bytes at %d: %w", s.export.Name, r.length, r.offset, op.Err)
		code, why := s.outcome(s.export.volume.explain(err))
		answers = append(answers, appendAnswer(nil, &r.request, s.structured, code, why))
	}
	return answers
}
