package blockmap

import (
	"bytes"
	"maps"
	"math/rand/v2"
	"testing"

	"clade/raid"
)

func TestZerosTakeNoSpaceInAnyPieces(t *testing.T) {
	const blocks = 3 * len(nonzeroHints{})
	const sectors = blocks * perBlock
	written := func(c Config, snapshot bool) func() *straight {
		return func() *straight {
			s := newStraight(t, c)
			s.stream(0, uint64(blocks), 1)
			if snapshot {
				s.create("a")
			}
			return s
		}
	}
	for name, volume := range map[string]func() *straight{
		"thin": written(thin, false), "thin with a snapshot": written(thin, true),
		"thick with a snapshot": written(hundred, true),
		"clone": func() *straight {
			c := thin
			c.Origin.Blocks = uint64(blocks)
			s := newStraight(t, c)
			s.parent = func(f Fetch) Reply { return Reply{Fetch: f, Data: bytes.Repeat(filled(1), int(f.To-f.From))} }
			return s
		},
	} {
		whole := volume()
		whole.stream(0, uint64(blocks), 0)
		for _, c := range []struct {
			sectors, depth int
			shuffled       bool
		}{{2, 1, false}, {2, 500, false}, {17, 16, false}, {1, 1, true}, {2, 64, true}, {17, 8, true}} {
			s := volume()
			for i, piece := range rand.New(rand.NewPCG(1, 2)).Perm((sectors + c.sectors - 1) / c.sectors) {
				if !c.shuffled {
					piece = i
				}
				data := make([]byte, min(c.sectors, sectors-piece*c.sectors)*raid.SectorBytes)
				s.token++
				s.m.Write(0, &raid.IO{Token: s.token, Offset: uint64(piece * c.sectors * raid.SectorBytes),
					Bytes: len(data), Data: data})
				if i%c.depth == 0 {
					s.settle()
				}
			}
			if !isZero(s.read(0, 0, blocks*raid.BlockBytes)) || s.m.Space().Free != whole.m.Space().Free {
				t.Errorf("%s, %+v: %d blocks are free, want %d", name, c, s.m.Space().Free, whole.m.Space().Free)
			}
		}
	}
}

func init() {
	const quarter = raid.BlockBytes / 4
	maps.Copy(stories, map[string]func(t testing.TB) string{
		"ZEROS_HINT": func(t testing.TB) string {
			s := newStraight(t, thin)
			s.write(0, filled(1)[:quarter])
			requests := s.owner.order
			s.write(2, zeroBlock[:quarter])
			return unless(s.owner.order == requests+1, "zeros within ordinary data wait for a read")
		},
		"ZEROS_LOST": func(t testing.TB) string {
			s := newStraight(t, thin)
			s.write(0, filled(1))
			stored, _, _ := s.m.resolve(s.m.head.root, 0)
			s.owner.lost = map[uint64]bool{stored.place: true}
			return unless(s.write(0, zeroBlock[:quarter]) == raid.DoneWrite,
				"the pieces that restore a lost block do not reach the owner")
		},
	})
}
