package blockmap

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"clade/raid"
)

// salvage puts back older versions of some blocks, and loads the map again.
func (s *straight) salvage(older map[uint64][]byte) {
	for place, data := range older {
		s.owner.disk[place] = data
	}
	c := thin
	c.Salvages = 1
	s.m = New(c)
}

// versions returns the present contents of some blocks.
func (s *straight) versions(places ...uint64) map[uint64][]byte {
	out := map[uint64][]byte{}
	for _, place := range places {
		out[place] = slices.Clone(s.owner.stored(place))
	}
	return out
}

func init() {
	// The leaf names a block that the older head and bitmap call free.
	stories["MEND_BITMAP"] = func(t testing.TB) string {
		s := newStraight(t, thin)
		s.write(0, filled(1))
		older := s.versions(thin.Home, s.m.space.bitmapOf(0))
		s.write(perBlock, filled(2))
		s.salvage(older)
		for l := uint64(2); l < 10; l++ {
			s.write(l*perBlock, filled(3))
		}
		if !bytes.Equal(s.read(0, perBlock, raid.BlockBytes), filled(2)) {
			return "a later write has taken the block"
		}
		return s.has(0, 1)
	}
	// The first write after a snapshot copies the path to its block, and one of the copies is lost.
	stories["MEND_TREE"] = func(t testing.TB) (why string) {
		for depth := range levelsMax {
			s := newStraight(t, thin)
			s.write(0, filled(1))
			s.create("a")
			s.write(perBlock, filled(2))
			p, _ := s.m.walk(s.m.head.root, 0)
			copied, _ := p[depth].place()
			s.salvage(map[uint64][]byte{copied: filled(0)})
			s.write(2*perBlock, filled(3))
			why += s.has(0, 1)
		}
		return why
	}
	// The head does not know snapshot b, so it lets writes change the blocks of b.
	stories["MEND_TABLE"] = func(t testing.TB) string {
		s := newStraight(t, thin)
		s.write(0, filled(1))
		a := s.create("a")
		s.write(0, filled(2))
		older := s.versions(thin.Home)
		s.create("b")
		s.salvage(older)
		s.write(0, filled(3))
		if list := s.ask(s.m.Snapshots.List).Snapshots; len(list) != 1 {
			return fmt.Sprintf("the snapshots are %+v", list)
		}
		return s.has(a, 1) + s.has(0, 3)
	}
}

func TestAMapIsMendedOnceAndBesideLostBlocks(t *testing.T) {
	s := newStraight(t, thin)
	s.write(0, filled(1))
	s.write(leafBlocks*perBlock, filled(2))
	p, _ := s.m.walk(s.m.head.root, leafBlocks)
	leaf, _ := p[levelsMax-1].place()
	s.salvage(map[uint64][]byte{leaf: filled(0xEE)})
	if why := s.has(0, 1); why != "" {
		t.Fatal(why)
	}
	changes := s.m.head.changes
	s.salvage(nil)
	if why := s.has(0, 1); why != "" || s.m.head.changes != changes {
		t.Fatalf("the map was changed %d times, not %d. %s", s.m.head.changes, changes, why)
	}
}
