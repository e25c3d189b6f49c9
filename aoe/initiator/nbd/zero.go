package nbd

import (
	"context"

	"clade/aoe/initiator"
)

// zeros is what zeroing writes to volumes that have no command for it.
var zeros [4 << 20]byte

// zero makes the bytes from..to zeros, for WRITE_ZEROES and for TRIM. The protocol would let TRIM do nothing, but nbdfuse turns a punched hole into
// TRIM, and mkfs relies on the zeros of a hole. So TRIM is offered only where zeroing is cheap, and then it is exact.
func (e *Export) zero(ctx context.Context, place *span, from, to int64, thin, allocate bool) error {
	first, last := (from+sector-1)/sector*sector, to/sector*sector
	if !thin || first >= last {
		return e.writeZeros(ctx, place, from, to)
	}
	if err := e.writeZeros(ctx, place, from, first); err != nil {
		return err
	}
	whole := e.discard
	if allocate {
		whole = e.allocate
	}
	if err := whole(ctx, place, first, last); err != nil {
		return err
	}
	return e.writeZeros(ctx, place, last, to)
}

func (e *Export) writeZeros(ctx context.Context, place *span, from, to int64) (err error) {
	for at := from; at < to && err == nil; {
		n := min(to-at, int64(len(zeros))-at%sector)
		err = e.write(ctx, place, zeros[:n], at)
		at += n
	}
	return err
}

// allocate zeroes whole sectors of a thin volume and keeps them allocated, for NO_HOLE. An ordinary
// write of zeros would free them.
func (e *Export) allocate(ctx context.Context, place *span, at, end int64) (err error) {
	for at < end && err == nil {
		n := min(end-at, int64(len(zeros))-at%int64(len(zeros)))
		op := &initiator.Op{Kind: initiator.OpZero, LBA: uint64(at) / sector, Zeros: int(n / sector), Allocate: true}
		err = e.change(ctx, place, op)
		at += n
	}
	return err
}

// discard zeroes whole sectors of a thin volume. It passes over what has no data, so its time depends on what was written there, not on the length.
func (e *Export) discard(ctx context.Context, place *span, at, end int64) error {
	for at < end {
		limited, cancel := e.limit(ctx)
		from, to, err := e.Client.FindData(limited, at)
		cancel()
		if err != nil {
			return err
		}
		for at, to = from, min(to, end); at < to; {
			n := min(to-at, int64(len(zeros))-at%int64(len(zeros)))
			if err := e.change(ctx, place, &initiator.Op{Kind: initiator.OpZero, LBA: uint64(at) / sector, Zeros: int(n / sector)}); err != nil {
				return err
			}
			at += n
		}
	}
	return nil
}
