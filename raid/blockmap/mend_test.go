package blockmap

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"testing"

	"clade/raid"
	"clade/raid/rule"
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
	// The live leaf was never stored, and the snapshot's version of it cannot be found.
	stories["MEND_UNKNOWN"] = func(t testing.TB) string {
		for _, unreadable := range []string{"table", "leaf"} {
			s := newStraight(t, thin)
			s.mustWrite(0, filled(1))
			places := map[string]uint64{"table": thin.Home + 1, "leaf": s.pathTo(0)[levelsMax-1]}
			s.create("a")
			s.mustWrite(1, filled(2))
			s.owner.lost = map[uint64]bool{places[unreadable]: true}
			s.salvage(map[uint64][]byte{s.pathTo(0)[levelsMax-1]: filled(0)})
			if !s.unreadable(0) {
				return "a lost block is readable without the snapshot's " + unreadable
			}
			s.owner.lost = nil
			if why := s.counts(leafBlocks); why != "" {
				return why
			}
		}
		return ""
	}
	// A block of the live tree was never stored, and the snapshot's first leaf is unreadable.
	stories["MEND_BELOW"] = func(t testing.TB) (why string) {
		for depth := range levelsMax {
			s := newStraight(t, thin)
			s.mustWrite(0, filled(1))
			s.mustWrite(leafBlocks, filled(1))
			leaf := s.pathTo(0)[levelsMax-1]
			s.create("a")
			s.mustWrite(1, filled(2))
			s.create("b") // shares the leaf, so that lost entries cannot replace it
			neverStored := s.pathTo(0)[depth]
			s.owner.lost = map[uint64]bool{leaf: true}
			s.salvage(map[uint64][]byte{neverStored: filled(0)})
			if !s.unreadable(0) {
				why += fmt.Sprintf("depth %d: a lost block is readable. ", depth)
			}
			if !bytes.Equal(s.read(0, leafBlocks*perBlock, raid.BlockBytes), filled(1)) {
				why += fmt.Sprintf("depth %d: a block of the intact leaf has other data. ", depth)
			}
		}
		return why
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
	// The bitmap has lost a flatten, whose copies only the base tree names.
	stories["MEND_BASE"] = func(t testing.TB) string {
		c := newCloned(t, leafBlocks, map[uint64]byte{0: 1})
		c.write(perBlock, filled(2))
		config := c.m.cfg
		older := c.versions(c.m.space.bitmapOf(0))
		c.flatten()
		maps.Copy(c.owner.disk, older)
		config.Salvages = 1
		c.m, c.owner.era = New(config), 0
		why := c.has(0, 1)
		if copied, _ := c.m.Clone.locate(0); !c.m.mayBeInUse(copied.place) {
			return "the copy is free"
		}
		return why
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

// pathTo returns the places of the live tree's blocks above l, and of its data.
func (s *straight) pathTo(l uint64) (places [levelsMax + 1]uint64) {
	p, _ := s.m.walk(s.m.head.root, l)
	for depth, e := range p {
		places[depth], _ = e.place()
	}
	return places
}

// A block that was never stored holds whatever was there before, which may look like entries.
func TestALeafThatHoldsOtherDataReturnsToItsSnapshot(t *testing.T) {
	for name, wrong := range map[string]entry{
		"beyond the volume":    at(2, 2*gib),
		"in the table":         at(2, 5),
		"a distant generation": at(2+2*lostGenerationsMax, 5000),
	} {
		s := newStraight(t, thin)
		s.mustWrite(0, filled(1))
		s.create("a")
		s.mustWrite(1, filled(2))
		other := &block{data: filled(0)}
		other.setEntry(0, wrong)
		s.salvage(map[uint64][]byte{s.pathTo(0)[levelsMax-1]: other.data})
		expect(t, name, s.has(0, 1), "")
	}
}

// That snapshot's tree may name blocks that were freed, and hold other data by now.
func TestAMendIgnoresASnapshotThatIsBeingDeleted(t *testing.T) {
	s := newStraight(t, thin)
	s.mustWrite(0, filled(1))
	s.create("a")
	s.mustWrite(0, filled(2))
	s.mustWrite(leafBlocks, filled(2))
	b := s.create("b")
	s.mustWrite(0, filled(3))
	s.mustWrite(leafBlocks, filled(3))
	leaf := s.pathTo(0)[levelsMax-1]
	s.run(func(k *Keeper, token uint64) { k.Delete(token, b) })
	s.m.shape.stepMaps = levelsMax // a step frees one leaf
	s.m.Snapshots.Step(true)
	s.settle()
	free := s.m.Space().Free
	s.salvage(map[uint64][]byte{leaf: filled(0)})
	s.expectBlock(0, 0, 1)
	expect(t, "free blocks", s.m.Space().Free, free)
}

func TestAMendProtectsTheBlocksThatOnlyASnapshotNames(t *testing.T) {
	s := newStraight(t, thin)
	s.run((*Keeper).List)
	older := s.versions(s.m.space.bitmapOf(0))
	s.mustWrite(0, filled(1))
	a := s.create("a")
	s.mustWrite(0, filled(2))
	s.salvage(older)
	s.run((*Keeper).List)
	s.reuse()
	s.expectBlock(a, 0, 1)
	s.expectBlock(0, 0, 2)
}

// The table has lost the newest snapshot. Deleting the older one must spare the volume's blocks.
func TestAMendFindsTheParentOfTheVolume(t *testing.T) {
	s := newStraight(t, thin)
	s.mustWrite(0, filled(1))
	a := s.create("a")
	older := s.versions(thin.Home + 1)
	s.create("b")
	s.salvage(older)
	s.freeSnapshots(a)
	s.reuse()
	s.expectBlock(0, 0, 1)
}

func TestAMendKeepsAParentThatIsNotTheNewestSnapshot(t *testing.T) {
	for name, c := range map[string]struct {
		op   operation
		want uint32
	}{
		"after a rollback":      {rollBackA, 1},
		"after a discarded one": {editing(Edit{Restore: true}), 0},
	} {
		s := newVolumeWithA(t, c.op)
		s.salvage(nil)
		s.run((*Keeper).List)
		expect(t, name, s.m.head.parent, c.want)
	}
}

func TestAVolumeIsMendedWithoutItsSnapshotTable(t *testing.T) {
	s := newVolumeWithA(t)
	s.owner.lost = map[uint64]bool{thin.Home + 1: true}
	s.salvage(nil)
	s.expectBlock(0, 0, 2)
	s.owner.lost = nil
	s.mustWrite(1, filled(3))
	s.expectBlock(1, 1, 0)
	expect(t, "the parent", s.m.head.parent, 1)
}

func TestWhichUnreadableBlocksOfTheTreeAreReplaced(t *testing.T) {
	for name, c := range map[string]struct {
		depth    int
		ops      []operation
		replaced bool
		lost     uint64
	}{
		"a leaf":           {levelsMax - 1, nil, true, leafBlocks},
		"an inner block":   {levelsMax - 2, nil, false, 2*leafBlocks - 2},
		"a replica's leaf": {levelsMax - 1, []operation{becomeReplica}, false, leafBlocks},
		"a leaf of a copy": {levelsMax - 1, []operation{beginCopy}, false, leafBlocks},
	} {
		s := newVolumeWithA(t, c.ops...)
		place := s.pathTo(0)[c.depth]
		before := s.versions(place)[place]
		s.owner.lost = map[uint64]bool{place: true}
		s.salvage(nil)
		s.run((*Keeper).List)
		expect(t, name, !bytes.Equal(s.owner.stored(place), before), c.replaced)
		expect(t, name+": unreadable blocks", s.m.Space().Unreadable, c.lost)
	}
}

func TestDamageInASnapshotLeavesTheLiveTreeAlone(t *testing.T) {
	for name, damage := range map[string]func(s *straight, leaf uint64){
		"an unreadable leaf": func(s *straight, leaf uint64) { s.owner.lost = map[uint64]bool{leaf: true} },
		"an empty leaf":      func(s *straight, leaf uint64) { s.owner.disk[leaf] = filled(0) },
		"a lost entry": func(s *straight, leaf uint64) {
			(&block{data: s.owner.disk[leaf]}).setEntry(0, at(1, lostPlace))
		},
	} {
		s := newVolumeWithA(t)
		leaf := s.leafOf(s.m.Snapshots.table[0].root)
		damage(s, leaf)
		before := s.versions(leaf)[leaf]
		expect(t, name, s.counts(0)+s.has(0, 2), "")
		expect(t, name+": unchanged", bytes.Equal(s.owner.stored(leaf), before), true)
	}
}

// Marking an entry in a shared leaf would change the snapshot.
func TestOfTwoAddressesWithOneBlockOnlyTheVolumesOwnIsLost(t *testing.T) {
	s := newStraight(t, thin)
	s.mustWrite(0, filled(1))
	a := s.create("a")
	s.mustWrite(leafBlocks, filled(2))
	(&block{data: s.owner.disk[s.pathTo(leafBlocks)[levelsMax-1]]}).setEntry(1, at(2, s.pathTo(0)[levelsMax]))
	expect(t, "lost blocks", s.counts(1), "")
	s.mustWrite(leafBlocks+1, filled(3))
	s.expectBlock(a, 0, 1)
	s.expectBlock(0, leafBlocks, 2)
}

func TestAMendWaitsForItsBitmapAndWorksInBoundedCommits(t *testing.T) {
	t.Run("read on demand", func(t *testing.T) { mendAllBitmaps(t, false) })
	t.Run("cached", func(t *testing.T) { mendAllBitmaps(t, true) })
}

func mendAllBitmaps(t *testing.T, cached bool) {
	limits := fullShape
	limits.pageBits = 8
	c := Config{Parts: []uint64{1024}, K: 1, UnitBlocks: 1}
	s := newStraight(t, c)
	s.m = newMap(c, limits)
	var bitmaps []uint64
	for page := range s.m.space.pages {
		bitmaps = append(bitmaps, s.m.space.bitmapOf(page))
	}
	older := s.versions(bitmaps...)
	s.stream(0, 600, 1)
	for place, data := range older {
		s.owner.disk[place] = data
	}
	c.Salvages, c.Blocks = 1, 1000
	s.m, s.blocks = newMap(c, limits), nil
	s.m.Snapshots.List(99)
	if fx := s.m.Take(0, false); len(fx.Requests) > 0 {
		t.Errorf("a suspended volume is mended: %+v", fx.Requests)
	}
	for i := 0; cached && i < len(bitmaps); i++ {
		s.m.loader.block(bitmaps[i])
	}
	s.settle()
	for l := range uint64(600) {
		if !s.m.mayBeInUse(s.placeOf(l)) {
			t.Fatalf("block %d is free", l)
		}
	}
	expect(t, "commits are small", slices.Max(s.blocks) <= mendChangedMax+1, true)
}

// After a violated invariant, nothing may be written.
func TestAReadOnlyMapIsNotMended(t *testing.T) {
	s := newVolumeWithA(t)
	c := thin
	c.Salvages, c.Guard = 1, &rule.Guard{Earlier: []*rule.Violation{{}}}
	s.m, s.blocks = New(c), nil
	s.expectBlock(0, 0, 2)
	expect(t, "writes", len(s.blocks), 0)
}

// Snapshot b shares a tree block that was never stored. The old data in its place leads to an
// unreadable block.
func TestASalvageDoesNotFollowANeverStoredBlock(t *testing.T) {
	for depth := range levelsMax {
		s := newStraight(t, thin)
		s.mustWrite(2, filled(1))
		s.mustWrite(leafBlocks, filled(1))
		s.create("a")
		s.mustWrite(1, filled(2))
		s.create("b")
		oldData := &block{data: filled(7)}
		place, _ := oldData.entry(0).place()
		s.owner.lost = map[uint64]bool{place: true}
		s.salvage(map[uint64][]byte{s.pathTo(0)[depth]: oldData.data})
		if !bytes.Equal(s.read(0, 2*perBlock, raid.BlockBytes), filled(1)) {
			t.Errorf("depth %d: a block of snapshot a has other data", depth)
		}
	}
}
