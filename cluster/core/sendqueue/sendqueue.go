// Package sendqueue holds the frames that a busy node leaves to a sender on another core, and keeps
// the serving rule for them (docs/dev/protocol.md, A.2).
//
// After each turn, and before it executes any other effect, the driver calls Offer. If Offer
// refuses, the driver first empties the queue and then sends the turn's frames itself. So frames
// always leave in order. Whichever goroutine sends calls Next, sends the batch, and calls Done.
package sendqueue

import (
	"slices"

	"clade/cluster/core"
	"clade/cluster/core/front"
)

const (
	// BatchFrames is the size of a batch: what one system call sends.
	BatchFrames = 64
	// FramesMax bounds the queue, and with it the delay of beacons and small answers.
	FramesMax = 2048
	// PatienceNs is how long a frame may wait before the driver has to do the sender's work.
	PatienceNs = 20_000_000
)

// batch holds copies of frames, except of their payloads' bytes: see core.Node.Unsent.
type batch struct {
	frames   []front.TxFrame
	headers  []byte
	parts    [][]byte
	queuedNs int64
	untilNs  int64
}

// Queue is a queue of frames. The zero value is empty. The driver serializes all calls.
type Queue struct {
	batches []*batch
	free    []*batch
	frames  int
}

// Len returns the number of frames that wait, or are being sent.
func (q *Queue) Len() int { return q.frames }

// Offer queues the frames of a turn, and reports whether it did. busy says that they are worth
// waking an idle sender.
func (q *Queue) Offer(nowNs int64, fx *core.Effects, busy bool) bool {
	for _, b := range q.batches {
		// A lease ends early if the clock jumps or the voters change.
		b.untilNs = min(b.untilNs, fx.UntilNs)
	}
	switch {
	case fx.Flush, fx.UntilNs == 0, q.frames+len(fx.Frames) > FramesMax:
		return false
	case q.frames == 0 && !busy, q.frames > 0 && nowNs-q.batches[0].queuedNs > PatienceNs:
		return false
	}
	for frames := range slices.Chunk(fx.Frames, BatchFrames) {
		b := q.newBatch()
		b.queuedNs, b.untilNs = nowNs, fx.UntilNs
		for _, f := range frames {
			header, part := len(b.headers), len(b.parts)
			b.headers, b.parts = append(b.headers, f.Header...), append(b.parts, f.Payload...)
			f.Header, f.Payload = b.headers[header:], b.parts[part:]
			b.frames = append(b.frames, f)
		}
		q.batches = append(q.batches, b)
	}
	q.frames += len(fx.Frames)
	return true
}

func (q *Queue) newBatch() *batch {
	if len(q.free) == 0 {
		return &batch{}
	}
	last := len(q.free) - 1
	b := q.free[last]
	q.free = q.free[:last]
	return b
}

// Next drops the batches whose lease has ended, and returns the oldest remaining one, or nil. Its
// frames are valid until Done, and must not leave at untilNs or later.
func (q *Queue) Next(nowNs int64) (frames []front.TxFrame, untilNs int64) {
	for len(q.batches) > 0 {
		if b := q.batches[0]; nowNs < b.untilNs {
			return b.frames, b.untilNs
		}
		q.Done()
	}
	return nil, 0
}

// Done removes the oldest batch.
func (q *Queue) Done() {
	b := q.batches[0]
	q.batches = slices.Delete(q.batches, 0, 1)
	q.frames -= len(b.frames)
	clear(b.frames) // so that payloads can be freed
	clear(b.parts)
	*b = batch{frames: b.frames[:0], headers: b.headers[:0], parts: b.parts[:0]}
	q.free = append(q.free, b)
}
