package blockmap

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"

	"clade/raid"
)

// fullImage is a thin volume that was written once, in order. Its map and bitmap are computed when
// they are read, so its size costs nothing. Its data reads as zeros.
//
// The first part of the pool holds each level of the tree, the data, and almost 1 GiB of free
// space. The second part holds only the data of one leaf, at busyLeaf.
type fullImage struct {
	cfg    Config
	space  freeSpace
	blocks uint64
	first  [levelsMax + 1]uint64 // where the blocks of each depth begin
}

const (
	busyLeaf    = 1 * gib
	leafEntries = 512
)

func newFullImage(blocks uint64) *fullImage {
	x := &fullImage{cfg: thin, blocks: blocks}
	end := blocks + blocks/(leafEntries-1) + blocks/fullShape.pageBits + gib
	x.cfg.Parts = []uint64{end, end + gib}
	x.space = newFreeSpace(&x.cfg, &fullShape)
	x.first[0] = x.space.parts[0].start
	for depth := range levelsMax {
		x.first[depth+1] = x.first[depth] + (blocks-1)>>fullShape.bits(depth) + 1
	}
	return x
}

// placeOf returns where the n-th block of a depth is stored.
func (x *fullImage) placeOf(depth int, n uint64) uint64 {
	switch {
	case depth < levelsMax || n < busyLeaf:
		return x.first[depth] + n
	case n < busyLeaf+leafEntries:
		return x.space.parts[1].start + n - busyLeaf
	}
	return x.first[depth] + n - leafEntries
}

func (x *fullImage) block(place uint64) []byte {
	b := block{data: filled(0)}
	switch p := x.space.of(place); {
	case place == 0:
		h := head{gen: 1, root: at(1, x.first[0]), parts: 2, taken: int64(x.first[levelsMax] - x.first[0] + x.blocks)}
		h.encode(b.data, &x.cfg)
	case place >= p.bitmap && place < p.start:
		usedTo := max(x.placeOf(levelsMax, x.blocks), p.start+leafEntries)
		_, from, to := x.space.bounds(p.page + int(place-p.bitmap))
		if from >= p.start && to <= usedTo {
			return filled(0xFF)
		}
		for used := max(from, p.start); used < min(to, usedTo); used++ {
			b.flip(used - from)
		}
	case place >= x.first[0] && place < x.first[levelsMax]:
		depth := 0
		for place >= x.first[depth+1] {
			depth++
		}
		for i := range uint64(leafEntries) {
			if child := (place-x.first[depth])*leafEntries + i; child<<fullShape.bits(depth+1) < x.blocks {
				b.setEntry(i, at(1, x.placeOf(depth+1, child)))
			}
		}
	}
	return b.data
}

// newAged returns a fullImage with snapshots, numbered from 1. After each snapshot, a block of the
// busy leaf and a random block were overwritten. After the first, scattered further blocks were.
func newAged(t testing.TB, blocks uint64, snapshots, scattered int) *straight {
	image := newFullImage(blocks)
	s := newStraight(t, image.cfg)
	s.owner.initial = image.block
	s.m.Confine(1)
	random := rand.New(rand.NewPCG(1, 1))
	for n := range snapshots {
		s.create(fmt.Sprint("s", n+1))
		s.mustWrite(busyLeaf+uint64(n%8), filled(1))
		for range 1 + scattered {
			s.mustWrite(random.Uint64N(blocks), filled(1))
		}
		scattered = 0
	}
	return s
}

func (s *straight) mustWrite(l uint64, data []byte) {
	s.t.Helper()
	if kind := s.write(l*perBlock, data); kind != raid.DoneWrite {
		s.t.Fatalf("a write to block %d ends with %d", l, kind)
	}
}

// fork returns a copy of the volume, with a new owner.
func (s *straight) fork(t testing.TB) *straight {
	other := newStraight(t, s.m.cfg)
	other.owner.disk = maps.Clone(s.owner.disk)
	other.owner.initial = s.owner.initial
	return other
}
