package nbd

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"

	"clade/aoe/initiator"
)

// A small read costs less than the goroutine, the context and the two system calls around it. So
// the small reads that a client has sent together share these.
const (
	batchReadsMax     = 64
	batchReadBytesMax = 64 << 10
)

type readBatch []*batchedRead

type batchedRead struct {
	request
	place *span
	op    initiator.Op
}

// gather adds a valid request to a batch if it is a small read of whole sectors that need not wait.
func (l *link) gather(batch *readBatch, r request) bool {
	if r.kind != cmdRead || r.length == 0 || r.length > batchReadBytesMax || l.export.Scratch != nil ||
		(r.offset|uint64(r.length))%sector != 0 || l.export.volume.gone() != nil {
		return false
	}
	weight := requestWeight + int64(r.length)
	if !l.ahead.TryAcquire(weight) {
		return false
	}
	place := l.export.order.enterRead(int64(r.offset), int64(r.offset)+int64(r.length))
	if place == nil {
		l.ahead.Release(weight)
		return false
	}
	l.open.Add(1)
	op := initiator.Op{Kind: initiator.OpRead, LBA: r.offset / sector, Data: make([]byte, r.length)}
	*batch = append(*batch, &batchedRead{r, place, op})
	return true
}

// readAll carries out a batch. Each read is answered as soon as it has ended.
func (l *link) readAll(connected context.Context, batch readBatch, running *sync.WaitGroup) {
	ctx, cancel := l.export.limit(connected)
	defer cancel()
	ops := make([]*initiator.Op, len(batch))
	for i, r := range batch {
		ops[i] = &r.op
	}
	left := len(ops)
	l.export.Client.DoAll(ctx, ops, func(ended []*initiator.Op) {
		answers, weight := make(net.Buffers, 0, 2*len(ended)), int64(0)
		for _, op := range ended {
			r := batch[slices.Index(ops, op)]
			l.export.order.leave(r.place)
			weight += requestWeight + int64(r.length)
			if l.open.Add(-1); connected.Err() == nil {
				answers = l.appendRead(answers, r)
			}
		}
		send := func() {
			defer l.ahead.Release(weight)
			if l.send(answers) != nil {
				_ = l.conn.Close() // the goroutine that reads sees it
			}
		}
		if left -= len(ended); left == 0 {
			send()
		} else {
			running.Go(send) // a client that has stopped reading must not hold up writes to the rest
		}
	})
}

func (l *link) appendRead(answers net.Buffers, r *batchedRead) net.Buffers {
	if r.op.Err == nil {
		return append(answers, appendAnswer(nil, &r.request, l.structured, 0, ""), r.op.Data)
	}
	err := fmt.Errorf("%s: read of %d bytes at %d: %w", l.export.Name, r.length, r.offset, r.op.Err)
	code, why := l.outcome(l.export.volume.explain(err))
	return append(answers, appendAnswer(nil, &r.request, l.structured, code, why))
}
