//go:build linux

package csi

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"clade/aoe/initiator"
	"clade/cluster/host/blockdev"
)

// Reading a terabyte takes too long. Of a large volume, the check reads both ends, where every
// format keeps its labels, and samples between them.
const (
	directBytes = 1 << 20 // of one read
	endBytes    = 64 << 20
	samples     = 2048
	sampleBytes = 64 << 10
	wholeBytes  = 2*endBytes + samples*sampleBytes // a volume up to this size is read completely
)

// blankMax bounds the check of one volume.
const blankMax = 10 * time.Minute

// blankChecks yields offset and length of the reads that decide whether a volume is blank.
func blankChecks(size int64) iter.Seq2[int64, int64] {
	return func(yield func(at, n int64) bool) {
		for at := int64(0); at < size; {
			n, next := min(directBytes, size-at), at+directBytes
			if size > wholeBytes && at >= endBytes && at < size-endBytes {
				apart := ((size-2*endBytes)/samples + 4095) &^ 4095
				n, next = sampleBytes, min(at+apart, size-endBytes)
			}
			if !yield(at, n) {
				return
			}
			at = next
		}
	}
}

// checkBlank refuses to format a volume that lacks the expected signature, but holds data.
func (n *node) checkBlank(ctx context.Context, s *session, expected, advice string) error {
	at, err := n.firstData(ctx, s)
	if err != nil || at < 0 {
		return err
	}
	return status.Errorf(codes.FailedPrecondition,
		"%s has no %s, but holds data near byte %d, and is not formatted: %s", s.Address, expected, at, advice)
}

// firstData returns an offset near which a volume has something other than zeros, or -1 if it is
// blank. With AoE, unless the cluster knows the answer, it reads from the SAN, which is much
// cheaper than reading through FUSE.
func (n *node) firstData(ctx context.Context, s *session) (at int64, err error) {
	if s.NVMe != nil {
		device := s.Path()
		size := blockdev.Bytes(device)
		if size == 0 { // nothing would be read
			return 0, fmt.Errorf("the device of %s is gone", s.Address)
		}
		return scan(ctx, size, func(_ context.Context, data []byte, at int64) error {
			return readDirect(device, data, at)
		})
	}
	_, err = s.Ask(ctx, blankMax, func(ctx context.Context, c *initiator.Client) (err error) {
		at, err = findData(ctx, c)
		return err
	})
	if err == nil { // the client that has read has also closed the volume for this host
		_, err = n.ask(ctx, s, blockdev.Open)
	}
	return at, err
}

// foundError stops the reads of scan.
type foundError int64

func (foundError) Error() string { return "the volume holds data" }

func findData(ctx context.Context, c *initiator.Client) (int64, error) {
	if blank, err := c.KnownBlank(ctx); blank || err != nil {
		return -1, err
	}
	id, err := c.Identify(ctx)
	if err != nil {
		return 0, err
	}
	return scan(ctx, id.Bytes(), c.ReadAt)
}

func scan(ctx context.Context, size int64, read func(context.Context, []byte, int64) error) (int64, error) {
	reads, ctx := errgroup.WithContext(ctx)
	reads.SetLimit(4)
	for at, n := range blankChecks(size) {
		reads.Go(func() error {
			data := make([]byte, n)
			if err := read(ctx, data, at); err != nil || bytes.Count(data, []byte{0}) == len(data) {
				return err
			}
			return foundError(at)
		})
		if ctx.Err() != nil {
			reads.Go(ctx.Err) // the check is incomplete even if no read has failed
			break
		}
	}
	found := foundError(-1)
	if err := reads.Wait(); !errors.As(err, &found) {
		return -1, err
	}
	return int64(found), nil
}
