package snapcopy

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"hash"
	"io"
	"slices"
	"time"

	"clade/cluster/core/wire"
	"clade/raid"
	"clade/raid/blockmap/transfer"
)

// digestTime is about how long Digest works. A recovery point may not exist for much longer.
const digestTime = 2 * time.Second

// Digest is the hash of a range of a snapshot. It covers the blocks that are not zeros, with their
// offsets, so it does not depend on how a volume stores zeros.
type Digest struct {
	ToBytes uint64 `json:"to_bytes"` // the end of the range
	Sum     []byte `json:"sum"`
}

// Digest hashes a snapshot from an offset, which is a multiple of the block size, towards another
// one. It stops earlier if that takes long, but always makes progress.
func (r *Runner) Digest(ctx context.Context, vol raid.VolumeID, id [16]byte, from, to uint64) (Digest, error) {
	ctx, cancel := context.WithCancel(ctx) // ends the pieces that are under way after an error
	defer cancel()
	sum := sha256.New()
	began := time.Now()
	p := &pipeline{runner: r, vol: vol, take: func(x *piece) error { return hashPiece(sum, x) },
		kind: wire.TransferRequest{Step: wire.StepRead, Stream: transfer.Header{ID: id}}}
	var spans []wire.Span // that may have data, from at to scanned
	at, scanned := from, from
	for at < to && (at == from || time.Since(began) < digestTime) {
		var err error
		switch {
		case len(spans) > 0:
			s := &spans[0]
			n := min(s.Bytes, wire.PieceBytesMax)
			err = p.add(ctx, wire.Span{Offset: s.Offset, Bytes: n}, nil)
			at = s.Offset + n
			if s.Offset, s.Bytes = at, s.Bytes-n; s.Bytes == 0 {
				spans = spans[1:]
			}
		case scanned > at:
			at = scanned
		default:
			spans, scanned, err = r.allocated(ctx, vol, transfer.Header{ID: id, Size: to, From: at})
		}
		if err != nil {
			return Digest{}, err
		}
	}
	if err := p.flush(ctx, 0); err != nil {
		return Digest{}, err
	}
	return Digest{ToBytes: min(at, to), Sum: sum.Sum(nil)}, nil
}

// allocated returns where a snapshot may have data, from the header's offset up to next.
func (r *Runner) allocated(ctx context.Context, vol raid.VolumeID, h transfer.Header) (
	spans []wire.Span, next uint64, _ error) {
	found, err := r.step(ctx, vol, &wire.TransferRequest{Step: wire.StepChanges, Stream: h})
	if err != nil {
		return nil, 0, err
	}
	return found.Spans, found.Next, nil
}

func hashPiece(sum hash.Hash, x *piece) error {
	data := x.reply.Data
	if len(data) == 0 { // only zeros
		return nil
	}
	if uint64(len(data)) != x.bytes {
		return io.ErrUnexpectedEOF
	}
	for _, s := range x.Spans {
		for block := range slices.Chunk(data[:s.Bytes], raid.BlockBytes) {
			if !bytes.Equal(block, zeroPiece[:len(block)]) {
				sum.Write(binary.BigEndian.AppendUint64(nil, s.Offset))
				sum.Write(block)
			}
			s.Offset += raid.BlockBytes
		}
		data = data[s.Bytes:]
	}
	return nil
}

// ProbeMap reads the block map of a stream's snapshot, without that of its base.
func (r *Runner) ProbeMap(ctx context.Context, vol raid.VolumeID, h transfer.Header) (err error) {
	for at := (transfer.Header{ID: h.ID, Size: h.Size}); at.From < at.Size && err == nil; {
		_, at.From, err = r.allocated(ctx, vol, at)
	}
	return err
}

// Probe reads some spans of a snapshot, such as those that were Lost in an earlier one.
func (r *Runner) Probe(ctx context.Context, vol raid.VolumeID, id [16]byte, spans []wire.Span) error {
	q := &wire.TransferRequest{Step: wire.StepRead, Stream: transfer.Header{ID: id}, Spans: spans}
	_, err := r.step(ctx, vol, q)
	return err
}
