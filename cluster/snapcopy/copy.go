package snapcopy

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"slices"

	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/raid"
	"clade/raid/blockmap/transfer"
)

// Copy copies a snapshot into a thin volume of the same cluster that was never written, and leaves
// that volume without a snapshot. If it is repeated, it resumes, or finds that all is done.
//
// A copy that is known not to fit is refused before it writes. One that runs out of space, loses
// its source or meets lost blocks is discarded: it would only hold space that other volumes need.
func (r *Runner) Copy(ctx context.Context, vol raid.VolumeID, from raid.VolumeID, name string) (Received, error) {
	h, err := r.Describe(ctx, Source{Vol: from, Name: name})
	if err != nil {
		return Received{}, err
	}
	has, err := r.list(ctx, vol)
	if err != nil {
		return Received{}, err
	}
	if part := has.Receiving; part != nil && part.ID == hex.EncodeToString(h.ID[:]) {
		h.From = part.AtBytes
	}
	x := &receiver{runner: r, vol: vol, header: h, clone: true}
	if had, err := x.begin(ctx); had || err != nil { // first, because it closes the volume to hosts
		return x.result(had), err
	}
	err = x.copyFrom(ctx, from)
	if code := refusal.CodeOf(err); code == refusal.NoRoom || code == refusal.NotFound || IsLost(err) {
		abort := &wire.SnapshotRequest{Op: wire.SnapshotAbort, ID: hex.EncodeToString(h.ID[:])}
		_, failed := r.Ask(ctx, wire.AdminRequest{Kind: "snapshot", Vol: vol, Snapshot: abort})
		if stopped := (*Stopped)(nil); failed == nil && errors.As(err, &stopped) {
			stopped.AtBytes = 0
		}
	}
	return x.result(false), err
}

// copyFrom fills a volume that has begun to receive a snapshot of the volume from.
func (x *receiver) copyFrom(ctx context.Context, from raid.VolumeID) (err error) {
	h := x.header
	if x.need, err = x.runner.dataBytes(ctx, from, h); err != nil {
		return &Stopped{h.From, err}
	}
	if x.need > 0 { // now the owner can tell whether the data fits
		if had, err := x.begin(ctx); had || err != nil {
			return err
		}
	}
	// What was read is written even if ctx ends, so that a repetition resumes there.
	return x.fill(context.WithoutCancel(ctx), func(writing context.Context, to *pipeline) error {
		err := x.runner.read(ctx, from, h, func(read *piece) error { return to.forward(writing, read) })
		return cmp.Or(to.finish(writing, h.Size), err) // finish never gets past a failed write
	})
}

// forward writes a piece that was read, except for its blocks of zeros. If it has none, its data is
// not copied.
func (p *pipeline) forward(ctx context.Context, read *piece) error {
	data := read.reply.Data
	if len(data) == 0 {
		return nil
	}
	spans := markZeros(read.Spans, data)
	if !slices.ContainsFunc(spans, func(s wire.Span) bool { return s.Zeros }) {
		if err := p.flush(ctx, ahead); err != nil {
			return err
		}
		p.open = &piece{TransferRequest: p.kind, bytes: read.bytes, ended: make(chan struct{})}
		p.open.Spans, p.open.Data = spans, data
		return p.flush(ctx, ahead)
	}
	for _, s := range spans {
		if !s.Zeros {
			if err := p.add(ctx, s, data[:s.Bytes]); err != nil {
				return err
			}
		}
		data = data[s.Bytes:]
	}
	return nil
}

var zeroBlock [raid.BlockBytes]byte

// markZeros divides spans into runs of blocks that are all zeros, and runs of other blocks.
func markZeros(spans []wire.Span, data []byte) (runs []wire.Span) {
	for _, s := range spans {
		at := s.Offset
		for block := range slices.Chunk(data[:s.Bytes], raid.BlockBytes) {
			zeros := bytes.Equal(block, zeroBlock[:len(block)])
			if at == s.Offset || runs[len(runs)-1].Zeros != zeros {
				runs = append(runs, wire.Span{Offset: at, Zeros: zeros})
			}
			runs[len(runs)-1].Bytes += uint64(len(block))
			at += uint64(len(block))
		}
		data = data[s.Bytes:]
	}
	return runs
}

// dataBytes returns how much data a full stream has. It returns 0 if only reading all of it would
// tell, as with a thick volume, whose blocks may be zeros.
func (r *Runner) dataBytes(ctx context.Context, vol raid.VolumeID, h transfer.Header) (sum uint64, err error) {
	for h.From < h.Size {
		changes, err := r.step(ctx, vol, &wire.TransferRequest{Step: wire.StepChanges, Stream: h})
		if err != nil || !changes.Exact {
			return 0, err
		}
		for _, s := range changes.Spans {
			sum += s.Bytes
		}
		h.From = changes.Next
	}
	return sum, nil
}
