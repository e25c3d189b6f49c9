package torture

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"clade/aoe/initiator"
	"clade/cluster/api"
	"clade/raid"
)

// The snapshotter keeps a range fragmented, so that blocks move during the faults. It writes the
// range in order, and after a snapshot zeroes all but every eleventh block. The remaining blocks,
// the teeth, always get the same data, so late copies of frames cannot change them.
const (
	combOffset = snapshotOffset + 2<<20
	combBytes  = 2 << 20
	combStride = 11 * raid.BlockBytes
	combRounds = 4 // snapshots from one defragmentation to the next
)

// fragment does the part of that cycle which precedes snapshot n.
func (s *snapshotter) fragment(ctx context.Context, n int) error {
	ctx, cancel := context.WithTimeout(ctx, opMax)
	defer cancel()
	s.countMoved(ctx)
	switch n % combRounds {
	case 0:
		return s.writer.WriteAt(ctx, s.comb, combOffset)
	case 1:
		gap := make([]byte, combStride-raid.BlockBytes)
		for tooth := int64(0); tooth < combBytes; tooth += combStride {
			if err := s.writer.WriteAt(ctx, gap, combOffset+tooth+raid.BlockBytes); err != nil {
				return err
			}
		}
		return retry(ctx, "defragment "+s.volume, func(ctx context.Context) error {
			_, err := s.admin.Defragment(ctx, s.volume, api.ActionOptions{})
			if api.HasCode(err, api.CodeNeedsUpgrade) {
				return nil
			}
			return err
		})
	}
	return nil
}

// compareTeeth returns an error unless a volume holds the teeth.
func (s *snapshotter) compareTeeth(ctx context.Context, c *initiator.Client) error {
	ctx, cancel := context.WithTimeout(ctx, opMax)
	defer cancel()
	got := make([]byte, combBytes)
	if err := c.ReadAt(ctx, got, combOffset); err != nil {
		return err
	}
	for tooth := 0; tooth < combBytes; tooth += combStride {
		if !bytes.HasPrefix(got[tooth:], s.comb[tooth:][:raid.BlockBytes]) {
			return fmt.Errorf("the block at byte %d has changed", combOffset+tooth)
		}
	}
	return nil
}

// countMoved adds what the nodes have moved since they were last asked. A node that is killed takes
// its latest moves along, so the sum is a lower bound.
func (s *snapshotter) countMoved(ctx context.Context) {
	for node, before := range s.moved {
		ctx, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
		status, err := s.run.lab.AskNode(ctx, node)
		cancel()
		if err != nil {
			continue
		}
		s.moved[node] = status.Stats.MovedBlocks
		if s.moved[node] < before { // it has restarted
			before = 0
		}
		s.run.counts.moved.Add(int64(s.moved[node] - before))
	}
}
