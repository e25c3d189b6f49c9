package snapcopy

import (
	"context"
	"io"

	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/raid"
)

// Limits of one batch, which a node holds in memory.
const (
	BatchBytesMax = 4 << 20
	BatchSpansMax = BatchBytesMax / raid.BlockBytes
)

// Batch executes one step for a program that chooses the blocks itself, as a backup or a restore
// does. A read or write may be larger than one piece, and its spans may be in any order. The reply
// to a read has all of its data, including zeros.
func (r *Runner) Batch(ctx context.Context, vol raid.VolumeID, q *wire.TransferRequest) (*wire.TransferReply, error) {
	switch q.Step {
	case wire.StepRead, wire.StepWrite:
		return r.pieces(ctx, vol, q)
	case wire.StepBegin:
		has, err := r.list(ctx, vol)
		if err != nil {
			return nil, err
		}
		x := &receiver{runner: r, vol: vol, header: q.Stream, clone: q.Clone, need: q.NeedBytes}
		if part := has.Receiving; part != nil && !part.Discarded {
			x.need = min(x.need, raid.BlockBytes) // it has passed the check, and holds some of its space
		}
		had, err := x.begin(ctx)
		if err == nil && !had {
			r.ownHere(ctx, vol, q.NeedBytes)
		}
		return &wire.TransferReply{Has: had, Gen: x.gen}, err
	case wire.StepEnd:
		defer r.handBack(ctx, vol)
	}
	return r.step(ctx, vol, &wire.TransferRequest{Step: q.Step, Stream: q.Stream, Clone: q.Clone, Gen: q.Gen})
}

func (r *Runner) pieces(ctx context.Context, vol raid.VolumeID, q *wire.TransferRequest) (*wire.TransferReply, error) {
	total, ok := SpanBytes(q.Spans)
	if !ok || (q.Step == wire.StepWrite && total != uint64(len(q.Data))) {
		return nil, refusal.WithCode(refusal.Invalid, refusal.New("",
			"a batch has at most %d spans and %d bytes, and a write has data for all", BatchSpansMax, BatchBytesMax))
	}
	ctx, cancel := context.WithCancel(ctx) // ends the pieces that are in flight after an error
	defer cancel()
	out := &wire.TransferReply{}
	p := &pipeline{runner: r, vol: vol, kind: wire.TransferRequest{Step: q.Step, Stream: q.Stream, Gen: q.Gen},
		take: func(*piece) error { return nil }, sharesData: true}
	if q.Step == wire.StepRead {
		out.Data = make([]byte, total)
		unread := out.Data
		p.take = func(x *piece) error {
			if n := uint64(copy(unread, x.reply.Data)); n != 0 && n != x.bytes {
				return io.ErrUnexpectedEOF
			}
			unread = unread[x.bytes:]
			return nil
		}
	}
	unwritten := q.Data
	for _, s := range q.Spans {
		var data []byte
		if q.Step == wire.StepWrite {
			data, unwritten = unwritten[:s.Bytes], unwritten[s.Bytes:]
		}
		if err := p.add(ctx, s, data); err != nil {
			return nil, err
		}
	}
	return out, p.flush(ctx, 0)
}

// SpanBytes returns the total length of spans, and whether they fit into one batch.
func SpanBytes(spans []wire.Span) (total uint64, ok bool) {
	for _, s := range spans {
		if s.Zeros || s.Bytes > BatchBytesMax-total || s.Offset+s.Bytes < s.Offset {
			return 0, false
		}
		total += s.Bytes
	}
	return total, len(spans) <= BatchSpansMax
}
