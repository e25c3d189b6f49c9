package store

import (
	"cmp"
	"slices"

	"clade/raid"
)

// shard is a shard and its chunks on the disk.
type shard struct {
	raid.ShardRef
	chunk uint64 // of its first region
	// nil: its chunks are neighbours. Otherwise where each piece begins, in order of regions, the
	// first one included.
	pieces []piece
}

// piece is a part of a shard whose chunks are neighbours.
type piece struct {
	region uint32 // the first
	chunk  uint64
}

// at returns the chunk of a region.
func (s *shard) at(region uint32) uint64 {
	chunk, _ := s.from(region)
	return chunk
}

// from returns the chunk of a region, and how many regions from there on have neighbouring chunks.
func (s *shard) from(region uint32) (chunk uint64, n uint32) {
	if s.pieces == nil {
		return s.chunk + uint64(region), s.Regions - region
	}
	i, found := slices.BinarySearchFunc(s.pieces, region,
		func(p piece, region uint32) int { return cmp.Compare(p.region, region) })
	if !found {
		i--
	}
	end := s.Regions
	if i+1 < len(s.pieces) {
		end = s.pieces[i+1].region
	}
	return s.pieces[i].chunk + uint64(region-s.pieces[i].region), end - region
}

// runs appends the shard's chunks.
func (s *shard) runs(out []run) []run {
	for region := uint32(0); region < s.Regions; {
		chunk, n := s.from(region)
		out = append(out, run{chunk, uint64(n)})
		region += n
	}
	return out
}

// take gives the shard further chunks.
func (s *shard) take(region uint32, chunk uint64) {
	switch {
	case region == 0:
		s.chunk = chunk
	case s.pieces == nil:
		s.pieces = []piece{{0, s.chunk}, {region, chunk}}
	default:
		s.pieces = append(s.pieces, piece{region, chunk})
	}
}

// Bytes that a shard takes in an image or a journal entry, and each of its pieces behind the first.
const (
	shardStateBytes = 24
	pieceStateBytes = 12
)

// shardsBytes returns how much a list of shards takes there.
func shardsBytes(list []shard) (n int) {
	for i := range list {
		n += shardStateBytes + pieceStateBytes*max(len(list[i].pieces)-1, 0)
	}
	return n
}

// piecesShift is where a shard's first chunk says how many further pieces follow. Format 2 has
// none.
const (
	piecesShift = 48
	piecesMax   = 1 << 15
)

func (w *buf) shards(list []shard) {
	w.u32(uint32(len(list)))
	for i := range list {
		s := &list[i]
		more := s.pieces[min(1, len(s.pieces)):]
		w.u32(s.Extent)
		w.u64(s.Gen)
		w.u32(s.Regions)
		w.u64(s.chunk | uint64(len(more))<<piecesShift)
		for _, p := range more {
			w.u32(p.region)
			w.u64(p.chunk)
		}
	}
}

func (r *view) shards() []shard {
	var out []shard
	for range r.count(shardStateBytes) {
		s := shard{ShardRef: raid.ShardRef{Extent: r.u32(), Gen: r.u64(), Regions: r.u32()}}
		first := r.u64()
		s.chunk = first & (1<<piecesShift - 1)
		for last := uint32(0); first>>piecesShift > 0; first -= 1 << piecesShift {
			region := r.u32()
			chunk := r.u64()
			r.bad = r.bad || region <= last || region >= s.Regions || chunk >= 1<<piecesShift
			if r.bad {
				return nil
			}
			s.take(region, chunk)
			last = region
		}
		out = append(out, s)
	}
	return out
}
