package initiator

import (
	"bytes"
	"context"
	"io"

	"clade/aoe"
	"clade/aoe/initiator"
)

// dataFinder returns the next range at or after an offset that may hold data. Everything between
// the offset and from is zeros.
type dataFinder func(ctx context.Context, off int64) (from, to int64, err error)

// allData is the dataFinder of a source that cannot tell where its holes are.
func allData(_ context.Context, off int64) (from, to int64, err error) { return off, 1 << 62, nil }

// isThin reports whether a volume can tell where its holes are.
func isThin(ctx context.Context, c *initiator.Client) (bool, error) {
	op := &initiator.Op{Kind: initiator.OpIdentify, Data: make([]byte, initiator.SectorBytes)}
	err := c.Do(ctx, op)
	return err == nil && aoe.ParseFeatures(op.Data).Thin, err
}

// volumeData returns the dataFinder of an AoE volume.
func (o *Options) volumeData(c *initiator.Client, thin bool) dataFinder {
	if !thin {
		return allData
	}
	return func(ctx context.Context, off int64) (from, to int64, err error) {
		ctx, cancel := context.WithTimeout(ctx, o.Timeout)
		defer cancel()
		return c.FindData(ctx, off)
	}
}

// either finds the ranges in which at least one of two sources may hold data.
func either(a, b dataFinder) dataFinder {
	return func(ctx context.Context, off int64) (int64, int64, error) {
		from, to, err := a(ctx, off)
		if err != nil || from == off {
			return from, to, err
		}
		if otherFrom, otherTo, err := b(ctx, off); err != nil || otherFrom < from {
			return otherFrom, otherTo, err
		}
		return from, to, nil
	}
}

// runBytesMin is the shortest run of data. Each search is a round trip, so reading across small
// holes is faster than skipping them.
const runBytesMin = 1 << 20

// eachRun divides a range into holes and runs of data, and visits them in order.
func eachRun(ctx context.Context, find dataFinder, off, end int64, hole, data func(off, n int64) error) error {
	for off < end {
		from, to, err := find(ctx, off)
		if err != nil {
			return err
		}
		if to > from {
			to = max(to, from+runBytesMin)
		}
		from, to = min(from, end), min(to, end)
		if err := hole(off, from-off); err != nil {
			return err
		}
		if err := data(from, to-from); err != nil {
			return err
		}
		off = to
	}
	return nil
}

var zeros [1 << 20]byte

// writeSparse writes the blocks of p that are not all zeros.
func writeSparse(w io.WriterAt, p []byte, off int64) error {
	const block = 4096
	start := 0 // of the blocks that have yet to be written
	for at := 0; at < len(p); at += block {
		end := min(at+block, len(p))
		if bytes.Equal(p[at:end], zeros[:end-at]) {
			if _, err := w.WriteAt(p[start:at], off+int64(start)); err != nil {
				return err
			}
			start = end
		}
	}
	_, err := w.WriteAt(p[start:], off+int64(start))
	return err
}
