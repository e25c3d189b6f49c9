package store

import (
	"testing"

	"clade/raid"
)

// A block in the journal has no chunk, which must not be mistaken for chunk 0.
func TestAMoveToTheFirstChunkWritesTheBlocksFromTheJournal(t *testing.T) {
	d := newSmallDisk(t, Config{Format: FormatLong})
	d.write(0, raid.BlocksPerRegion)
	d.idle()
	d.checkpoint()
	d.checkpoint()
	d.write(0, 1)
	d.write(1, raid.BlocksPerRegion-1)
	d.idle()
	if chunk := d.volume().shards[0].at(0); chunk != 0 || d.stats.Moved != 2 {
		t.Fatalf("after %d moves the region is in chunk %d", d.stats.Moved, chunk)
	}
	d.expect(0, 2)
	d.expect(1, 3)
}

// An image has only 16 bits for the number of a shard's pieces.
func TestAShardInTheMostPiecesIsNotSplitFurther(t *testing.T) {
	for pieces, moves := range map[uint32]uint64{piecesMax - 1: 1, piecesMax: 0} {
		d := newSmallDisk(t, Config{Format: FormatLong})
		d.write(0, raid.BlocksPerRegion)
		s := &d.volume().shards[0]
		for range pieces - 1 {
			s.take(s.Regions, 3)
			s.Regions++
		}
		if _, err := d.apply(1); err != nil || d.stats.Moved != moves {
			t.Errorf("%d pieces: %d moves, %v", pieces, d.stats.Moved, err)
		}
	}
}

func TestTheMoveOfAnotherVolumeJoinsNoPieces(t *testing.T) {
	v, s := newVolume(7), &shard{ShardRef: twoRegions[0]}
	first := move{v: v, to: 10}
	for neighbour, want := range map[*volume]int{v: -1, newVolume(8): 1} {
		job := applying{moves: []move{{neighbour, regionID{region: 1}, 11}}}
		if got := job.addedPieces(s, first); got != want {
			t.Errorf("after a move of volume %d: %d more pieces, want %d", neighbour.id, got, want)
		}
	}
}
