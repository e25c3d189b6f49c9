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
	c.Salvages, c.Blocks = 1, 2*leafBlocks-2
	s.m, s.owner.era = New(c), 0
}

// versions returns the present contents of some blocks.
func (s *straight) versions(places ...uint64) map[uint64][]byte {
	out := map[uint64][]byte{}
	for _, place := range places {
		out[place] = slices.Clone(s.owner.stored(place))
	}
	return out
}

// loseLeaf salvages a map whose live leaf for block l is unreadable, and runs the mend.
func (s *straight) loseLeaf(l uint64) {
	p, _ := s.m.walk(s.m.head.root, l)
	leaf, _ := p[levelsMax-1].place()
	s.owner.lost = map[uint64]bool{leaf: true}
	before := s.versions(leaf)[leaf]
	s.salvage(nil)
	s.ask(s.m.Snapshots.List)
	s.owner.lost[leaf] = bytes.Equal(s.owner.stored(leaf), before)
}

// unreadable reports whether a read of a live block fails.
func (s *straight) unreadable(l uint64) bool {
	s.token++
	s.m.Read(&raid.IO{Token: s.token, Offset: l * raid.BlockBytes, Bytes: raid.BlockBytes}, 0)
	s.settle()
	return s.done[s.token].Kind == raid.DoneUnreadable
}

// counts returns a complaint unless the map reports n unreadable blocks, also after a takeover.
func (s *straight) counts(n uint64) string {
	s.salvage(nil)
	s.ask(s.m.Snapshots.List)
	if got := s.m.Space().Unreadable; got != n {
		return fmt.Sprintf("%d blocks count as unreadable, not %d", got, n)
	}
	return ""
}

func init() {
	// The second leaf is lost. The volume ends two blocks before that leaf does.
	stories["MEND_LEAF"] = func(t testing.TB) string {
		s := newStraight(t, thin)
		s.write(0, filled(1))
		s.write(leafBlocks*perBlock, filled(2))
		s.loseLeaf(leafBlocks)
		why := s.counts(leafBlocks - 2)
		for i, value := range []byte{3, 0} {
			sector := (leafBlocks + 1 + uint64(i)) * perBlock
			if s.write(sector, filled(value)) != raid.DoneWrite {
				return "a block of the lost leaf cannot be written"
			}
			if !bytes.Equal(s.read(0, sector, raid.BlockBytes), filled(value)) {
				return "a restored block has other data"
			}
		}
		if !s.unreadable(leafBlocks) {
			return "a lost block is readable"
		}
		return why + s.counts(leafBlocks-4) + s.has(0, 1)
	}
	// The live volume was rolled back to b, and c still uses the block that a has written.
	stories["MEND_SHARED"] = func(t testing.TB) string {
		s := newStraight(t, thin)
		s.write(0, filled(1))
		p, _ := s.m.walk(s.m.head.root, 0)
		a := s.create("a")
		s.write(perBlock, filled(2))
		b := s.create("b")
		s.write(2*perBlock, filled(3))
		undo := Snapshot{Name: "c", ID: [16]byte{99}}
		c := s.ask(func(t uint64) { s.m.Snapshots.Rollback(t, b, undo) }).Snapshots[0].Gen
		s.loseLeaf(0)
		why := s.counts(leafBlocks)
		s.ask(func(t uint64) { s.m.Snapshots.Delete(t, a) })
		for n := 0; s.m.Snapshots.Deleting() && n < 50; n++ {
			s.m.Snapshots.Step(true)
			s.settle()
		}
		if place, _ := p[levelsMax].place(); !s.m.mayBeInUse(place) {
			return "a block of snapshot c is free"
		}
		return why + s.has(c, 1)
	}
	// A trim frees a block, and an address in another leaf gets it. Only the trim is lost.
	stories["MEND_TWICE"] = func(t testing.TB) string {
		s := newStraight(t, thin)
		s.write(0, filled(1))
		s.write(perBlock, filled(1))
		s.write(leafBlocks*perBlock, filled(1))
		p, _ := s.m.walk(s.m.head.root, 0)
		leaf, _ := p[levelsMax-1].place()
		older := s.versions(leaf)
		s.write(0, filled(0))
		s.m.head.next = 0 // the search for free blocks has wrapped around
		const other = (leafBlocks + 1) * perBlock
		s.write(other, filled(2))
		s.salvage(older)
		why := s.counts(2)
		s.write(other, filled(3))
		s.write(0, filled(4))
		if !bytes.Equal(s.read(0, other, raid.BlockBytes), filled(3)) {
			return "two addresses share a block"
		}
		return why + s.has(0, 4) + s.counts(0)
	}
	stories["MEND_RECOUNT"] = func(t testing.TB) string {
		s := newStraight(t, thin)
		s.write(0, filled(1))
		a := s.create("a")
		s.write(0, filled(2))
		s.loseLeaf(0)
		undo := s.ask(func(t uint64) { s.m.Snapshots.Rollback(t, a, Snapshot{Name: "b", ID: [16]byte{99}}) })
		why := s.counts(0) + s.has(0, 1)
		b := undo.Snapshots[0].Gen
		s.ask(func(t uint64) { s.m.Snapshots.Rollback(t, b, Snapshot{Name: "c", ID: [16]byte{98}}) })
		return why + s.counts(leafBlocks)
	}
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
		s.create("without blocks of its own")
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

// A backup or a copy must fail at lost blocks, and not skip them as zeros.
func TestLostBlocksCountAsData(t *testing.T) {
	s := newStraight(t, thin)
	s.write(0, filled(1))
	s.loseLeaf(0)
	a, want := s.create("a"), Range{0, leafBlocks}
	got := s.ask(func(t uint64) { s.m.Snapshots.Changes(t, 0, a, 0) }).Ranges
	if found := s.m.nextData(s.m.head.root, want); !slices.Equal(got, []Range{want}) || found != want {
		t.Fatalf("the snapshot has data in %v, and the volume in %v", got, found)
	}
}

func TestAnUnwritableLeafDoesNotStopTheMend(t *testing.T) {
	s := newStraight(t, thin)
	s.write(0, filled(1))
	s.write(leafBlocks*perBlock, filled(2))
	p, _ := s.m.walk(s.m.head.root, leafBlocks)
	leaf, _ := p[levelsMax-1].place()
	s.owner.bad = map[uint64]bool{leaf: true}
	s.loseLeaf(leafBlocks)
	if why := s.has(0, 1) + s.counts(leafBlocks-2); why != "" {
		t.Fatal(why)
	}
}

func TestAMendPassesALostLeafWithALostBitmap(t *testing.T) {
	s := newStraight(t, thin)
	s.write(0, filled(1))
	s.write(leafBlocks*perBlock, filled(2))
	p, _ := s.m.walk(s.m.head.root, leafBlocks)
	leaf, _ := p[levelsMax-1].place()
	s.owner.lost = map[uint64]bool{leaf: true, s.m.space.bitmapOf(0): true}
	s.salvage(nil)
	if why := s.has(0, 1); why != "" {
		t.Fatal(why)
	}
}

func TestAMendedMapIsServedByMetadataFromBeforeTheSalvage(t *testing.T) {
	s := newStraight(t, thin)
	s.write(0, filled(1))
	s.loseLeaf(0)
	s.m = New(thin)
	if kind := s.write(0, filled(2)); kind != raid.DoneWrite {
		t.Fatalf("a write ends with %d", kind)
	}
}
