package snapcopy

import (
	"bytes"
	"context"
	"errors"
	"io"
	"time"

	"clade/cluster/core/replication"
	"clade/cluster/core/wire"
	"clade/raid"
	"clade/raid/blockmap/transfer"
)

// Replicate has a volume's owner execute a request of the replication protocol.
func (r *Runner) Replicate(ctx context.Context, vol raid.VolumeID, q replication.Request) (replication.Reply, error) {
	reply, err := r.Ask(ctx, wire.AdminRequest{Kind: "snapshot", Vol: vol,
		Snapshot: &wire.SnapshotRequest{Op: wire.SnapshotReplicate, Replication: &q}})
	if err != nil {
		return replication.Reply{}, err
	}
	if reply == nil || reply.Replication == nil {
		return replication.Reply{}, errors.New("the volume's owner has answered another question")
	}
	return *reply.Replication, nil
}

// ReceivePoint writes the stream of a recovery point into a replica, whose owner has begun the
// transfer. If it returns nil, the whole point has been written, and the caller ends the transfer.
// progress is told the offset that has been reached and the bytes that have been written, and can
// stop the transfer. As with Receive, ctx should outlive the stream.
func (r *Runner) ReceivePoint(ctx context.Context, vol raid.VolumeID, pull *replication.Pull, stream io.Reader,
	progress func(doneBytes, writtenBytes uint64) error) error {
	in, err := transfer.NewReader(stream)
	if err != nil {
		return err
	}
	if in.Header != pull.Stream {
		return errors.New("the peer sent another stream than the one that was requested")
	}
	from := in.Header.From
	x := &receiver{runner: r, vol: vol, header: in.Header, gen: pull.Gen, over: pull.Over, progress: progress,
		done: from, noted: from, notedAt: time.Now()}
	return x.write(ctx, x.stream(in))
}

// overlay receives a full stream into a volume that holds an older snapshot. It writes only the
// blocks that differ, so that the two keep sharing the rest, and it zeroes what the stream omits.
//
// It compares with the snapshot, not with the volume. The blocks that an interrupted attempt has
// written differ from the snapshot, so a resumed transfer writes them again.
type overlay struct {
	x      *receiver
	writes *pipeline
	reads  *pipeline
	wanted bytes.Buffer // what the spans in reads are to hold

	next    uint64      // everything before it has entered reads
	old     []wire.Span // where the snapshot may have data, from next to scanned
	scanned uint64
}

var zeroPiece [wire.PieceBytesMax]byte

func newOverlay(ctx context.Context, x *receiver, writes *pipeline) *overlay {
	o := &overlay{x: x, writes: writes, next: x.header.From, scanned: x.header.From}
	o.reads = &pipeline{runner: x.runner, vol: x.vol, take: func(c *piece) error { return o.compare(ctx, c) },
		kind:      wire.TransferRequest{Step: wire.StepRead, Stream: transfer.Header{ID: x.over}},
		takesLost: true}
	return o
}

// add implements sink.
func (o *overlay) add(ctx context.Context, s wire.Span, data []byte) error {
	if err := o.zeroUpTo(ctx, s.Offset); err != nil {
		return err
	}
	o.wanted.Write(data)
	o.next = s.Offset + s.Bytes
	return o.reads.add(ctx, s, nil)
}

// finish implements sink.
func (o *overlay) finish(ctx context.Context, end uint64) error {
	if err := o.zeroUpTo(ctx, end); err != nil {
		return err
	}
	if err := o.reads.flush(ctx, 0); err != nil {
		return err
	}
	return o.writes.flush(ctx, 0)
}

// zeroUpTo wants zeros wherever the snapshot may have data between next and end.
func (o *overlay) zeroUpTo(ctx context.Context, end uint64) error {
	for o.next < end {
		if len(o.old) == 0 && o.scanned > o.next {
			o.next = min(o.scanned, end)
			continue
		}
		if len(o.old) == 0 {
			h := transfer.Header{ID: o.x.over, Size: o.x.header.Size, From: o.next}
			var err error
			o.old, o.scanned, err = o.x.runner.allocated(ctx, o.x.vol, h)
			if err != nil {
				return err
			}
			continue
		}
		s := o.old[0]
		if s.Offset+s.Bytes <= o.next {
			o.old = o.old[1:]
			continue
		}
		from := min(max(s.Offset, o.next), end)
		o.next = min(s.Offset+s.Bytes, from+wire.PieceBytesMax, end)
		o.wanted.Write(zeroPiece[:o.next-from])
		if err := o.reads.add(ctx, wire.Span{Offset: from, Bytes: o.next - from}, nil); err != nil {
			return err
		}
	}
	return nil
}

// compare takes a piece of the snapshot, and writes the blocks that are to be different. If the
// piece has lost blocks, it writes all of it.
func (o *overlay) compare(ctx context.Context, c *piece) error {
	has, end, lost := zeroPiece[:c.bytes], uint64(0), c.err != nil
	if !lost && len(c.reply.Data) > 0 {
		has = c.reply.Data
	}
	if uint64(len(has)) != c.bytes {
		return io.ErrUnexpectedEOF
	}
	for _, s := range c.Spans {
		for end = s.Offset + s.Bytes; s.Offset < end; {
			n := min(end-s.Offset, raid.BlockBytes-s.Offset%raid.BlockBytes)
			block, want := wire.Span{Offset: s.Offset, Bytes: n}, o.wanted.Next(int(n))
			if lost || !bytes.Equal(want, has[:n]) {
				if block.Zeros = bytes.Equal(want, zeroPiece[:n]); block.Zeros {
					want = nil
				}
				if err := o.writes.add(ctx, block, want); err != nil {
					return err
				}
			}
			s.Offset, has = s.Offset+n, has[n:]
		}
	}
	// Where little differs, writes are too rare to mark the progress.
	if end-min(o.x.done, end) < noteBytes && time.Since(o.x.notedAt) < noteEvery {
		return nil
	}
	if err := o.writes.flush(ctx, 0); err != nil {
		return err
	}
	return o.x.advance(ctx, end, noteBytes)
}
