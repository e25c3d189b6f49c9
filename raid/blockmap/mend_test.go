package blockmap

import (
	"bytes"
	"crypto/subtle"
	"fmt"
	"maps"
	"slices"
	"testing"

	"clade/raid"
	"clade/raid/rule"
)

// sealedThin is thin at the newest feature level. It ends two blocks before its second leaf does.
func sealedThin() Config {
	c := thin
	c.Seals, c.Blocks = true, 2*leafBlocks-2
	return c
}

// salvage puts back older versions of some blocks, and loads the map again.
func (s *straight) salvage(older map[uint64][]byte) {
	maps.Copy(s.owner.disk, older)
	s.m.cfg.Salvages++
	s.restart()
}

// versions returns the present contents of some blocks.
func (s *straight) versions(places ...uint64) map[uint64][]byte {
	out := map[uint64][]byte{}
	for _, place := range places {
		out[place] = slices.Clone(s.owner.stored(place))
	}
	return out
}

// pathTo returns the places of the live tree's blocks above l, and of its data.
func (s *straight) pathTo(l uint64) (places [levelsMax + 1]uint64) {
	p, _ := s.m.walk(s.m.head.root, l)
	for depth, e := range p {
		places[depth], _ = e.place()
	}
	return places
}

// plant makes the stored entry of live block l name a place, as a lost trim does.
func (s *straight) plant(l, place uint64) {
	leaf := &block{data: s.owner.disk[s.pathTo(l)[levelsMax-1]]}
	leaf.setEntry(l%leafBlocks, at(s.m.head.gen, place)|entry(leaf.raw(l%leafBlocks)&sealBit))
}

// contents returns a block of a snapshot or the live volume, or nil if the read fails.
func (s *straight) contents(gen uint32, l uint64) []byte {
	token := s.beginsRead(gen, l)
	if s.settle(); s.done[token].Kind != raid.DoneRead {
		return nil
	}
	return s.done[token].Data[0]
}

// unreadable reports whether a read of a live block fails.
func (s *straight) unreadable(l uint64) bool { return s.contents(0, l) == nil }

// holds returns a complaint unless a block is filled with c.
func (s *straight) holds(gen uint32, l uint64, c byte) string {
	if !bytes.Equal(s.contents(gen, l), filled(c)) {
		return fmt.Sprintf("block %d of generation %d does not hold %d. ", l, gen, c)
	}
	return ""
}

// counts returns a complaint unless the next owner reports n unreadable blocks.
func (s *straight) counts(n uint64) string {
	s.run((*Keeper).List)
	s.restart()
	s.run((*Keeper).List)
	if got := s.m.Space().Unreadable; got != n {
		return fmt.Sprintf("%d blocks count as unreadable, not %d. ", got, n)
	}
	return ""
}

// violation runs a story in which a missing rule may also end in a violated invariant.
func violation(tell func(testing.TB) string) func(testing.TB) string {
	return func(t testing.TB) (why string) {
		defer func() {
			if found := recover(); found != nil {
				why = fmt.Sprint(found)
			}
		}()
		return tell(t)
	}
}

func init() {
	for name, tell := range mendStories {
		stories[name] = violation(tell)
	}
}

var mendStories = map[string]func(t testing.TB) string{
	// A salvage rebuilds blocks from parity, which may add the changes of another block of the row.
	"MEND_CHECKSUM": func(t testing.TB) (why string) {
		s := newStraight(t, sealedThin())
		s.mustWrite(0, filled(1))
		s.create("first")
		s.mustWrite(0, filled(2))
		path, volume, home := s.pathTo(0), s.m.cfg.Volume, s.m.cfg.Home
		places := append(path[:levelsMax:levelsMax], home, home+1)
		first := s.versions(places...)
		s.mustWrite(1, filled(3))
		second := s.versions(places...)
		s.mustWrite(2, filled(4))
		for place, third := range s.versions(places...) {
			if !Recognizes(volume, place, first[place]) || !Recognizes(volume, place, third) {
				why += fmt.Sprintf("block %d is not recognized. ", place)
			}
			if Recognizes(volume+1, place, third) || Recognizes(volume, place+1, third) {
				why += fmt.Sprintf("block %d is recognized elsewhere. ", place)
			}
			subtle.XORBytes(third, third, first[place])
			subtle.XORBytes(third, third, second[place])
			mixed := place == home || place == path[levelsMax-1]
			if (mixed && Recognizes(volume, place, third)) || Recognizes(volume, place, filled(0)) {
				why += fmt.Sprintf("something that block %d has never held is recognized. ", place)
			}
		}
		return why
	},
	// The first write after a snapshot copies the path to its block. One copy is lost, and its
	// place holds the same block of a deleted snapshot.
	"MEND_SEAL": func(t testing.TB) (why string) {
		for depth := range levelsMax {
			s := newStraight(t, sealedThin())
			s.mustWrite(0, filled(9))
			freed := s.owner.disk[s.pathTo(0)[depth]]
			old := s.create("old")
			s.mustWrite(0, filled(1))
			s.create("a")
			s.freeSnapshots(old)
			s.mustWrite(1, filled(2))
			s.salvage(map[uint64][]byte{s.pathTo(0)[depth]: freed})
			why += s.holds(0, 0, 1) + s.counts(0)
		}
		return why
	},
	// The same with zeros in its place, also without seals, and in a snapshot of the lost seconds.
	"MEND_TREE": func(t testing.TB) (why string) {
		for i := range 2 * levelsMax {
			c := sealedThin()
			c.Seals = i < levelsMax
			s := newStraight(t, c)
			s.mustWrite(0, filled(1))
			s.create("a")
			s.mustWrite(1, filled(2))
			b := s.create("b")
			s.mustWrite(leafBlocks, filled(2))
			p, _ := s.m.walk(s.m.Snapshots.table[1].root, 0)
			place, _ := p[i%levelsMax].place()
			s.salvage(map[uint64][]byte{place: filled(0)})
			s.mustWrite(2, filled(3))
			why += s.holds(0, 0, 1) + s.holds(b, 0, 1) + s.counts(0)
		}
		return why
	},
	// A block of the live tree was never stored, and the snapshot table is unreadable.
	"MEND_UNKNOWN": func(t testing.TB) (why string) {
		all := sealedThin().Blocks
		for depth, lost := range [levelsMax]uint64{all, all, all, leafBlocks} {
			s := newStraight(t, sealedThin())
			s.mustWrite(0, filled(1))
			s.create("a")
			s.mustWrite(1, filled(2))
			s.owner.lost = map[uint64]bool{thin.Home + 1: true, thin.Home + 1 + spareTable: true}
			s.salvage(map[uint64][]byte{s.pathTo(0)[depth]: filled(0)})
			if !s.unreadable(0) {
				why += "a lost block is readable. "
			}
			s.owner.lost = nil
			why += s.counts(lost)
		}
		return why
	},
	// A leaf is torn, and the row of its parent cannot be written while the mend runs.
	"MEND_COPIES": func(t testing.TB) (why string) {
		for _, snapshot := range []bool{false, true} {
			s := newStraight(t, sealedThin())
			s.mustWrite(0, filled(1))
			s.mustWrite(leafBlocks, filled(2))
			if snapshot {
				s.create("a")
			}
			path := s.pathTo(leafBlocks)
			s.owner.lost = map[uint64]bool{path[levelsMax-1]: true}
			s.owner.bad = map[uint64]bool{path[levelsMax-2]: true}
			s.salvage(nil)
			why += s.holds(0, 0, 1) + s.counts(leafBlocks-2)
			if s.write(leafBlocks*perBlock, filled(3)) != raid.DoneWrite {
				return "a lost block cannot be written"
			}
			why += s.holds(0, leafBlocks, 3) + s.holds(0, 0, 1) + s.counts(leafBlocks-3)
		}
		return why
	},
	// A leaf was never stored. Its parent leaves the cache during the mend, and one read fails.
	"MEND_AGAIN": func(t testing.TB) string {
		s := newStraight(t, sealedThin())
		s.mustWrite(0, filled(1))
		s.create("a")
		s.mustWrite(1, filled(2))
		path, reads := s.pathTo(0), 0
		parent, leaf := path[levelsMax-2], path[levelsMax-1]
		s.salvage(map[uint64][]byte{leaf: filled(0)})
		s.onTurn = func(fx *Effects) {
			s.owner.lost = nil
			for _, r := range fx.Requests {
				if place := r.IO.Offset / raid.BlockBytes; r.Kind == Read && place == leaf && reads == 1 {
					s.m.cache.evict(parent)
				} else if r.Kind == Read && place == parent {
					reads++
					s.owner.lost = map[uint64]bool{parent: reads == 2}
				}
			}
		}
		s.contents(0, 0)
		if s.restart(); reads < 2 {
			return "the parent was not read again"
		}
		return s.holds(0, 0, 1)
	},
	// The lost leaf was a copy of that of b, which has been freed since. That of a is outdated.
	"MEND_FORGOTTEN": func(t testing.TB) string {
		c := sealedThin()
		c.DurableNs = 10
		s := newStraight(t, c)
		s.mustWrite(0, filled(1))
		s.create("a")
		s.mustWrite(0, filled(2))
		b := s.create("b")
		s.run(func(k *Keeper, token uint64) { k.Delete(token, b) })
		s.m.Snapshots.Step(true)
		s.settle()
		s.nowNs += c.DurableNs
		s.mustWrite(1, filled(3))
		s.freeSnapshots()
		s.salvage(map[uint64][]byte{s.pathTo(0)[levelsMax-1]: filled(0)})
		if !s.unreadable(0) {
			return "a block that was overwritten long ago has its previous contents"
		}
		return ""
	},
	// A block of the live tree is unreadable. Hosts can restore what was below it.
	"MEND_LEAF": func(t testing.TB) (why string) {
		all := sealedThin().Blocks
		for depth, lost := range [levelsMax]uint64{all, all, all, all - leafBlocks} {
			s := newStraight(t, sealedThin())
			s.mustWrite(leafBlocks, filled(2))
			s.owner.lost = map[uint64]bool{s.pathTo(leafBlocks)[depth]: true}
			s.salvage(nil)
			why += s.counts(lost)
			for i, value := range []byte{3, 0} {
				l := leafBlocks + 1 + uint64(i)
				if s.write(l*perBlock, filled(value)) != raid.DoneWrite {
					return "a lost block cannot be written"
				}
				why += s.holds(0, l, value)
			}
			if !s.unreadable(leafBlocks) {
				return "a lost block is readable"
			}
			why += s.counts(lost-2) + s.holds(0, 2*leafBlocks, 0) // as after the volume has grown
		}
		return why
	},
	// A trim frees a block, and an address in another leaf gets it. Only the trim is lost.
	"MEND_TWICE": func(t testing.TB) string {
		s := newStraight(t, sealedThin())
		s.stream(0, 2, 1)
		s.mustWrite(leafBlocks, filled(1))
		older := s.versions(s.pathTo(0)[levelsMax-1])
		place := s.placeOf(0)
		s.mustWrite(0, filled(0))
		s.mustWrite(leafBlocks+1, filled(2))
		s.plant(leafBlocks+1, place)
		s.salvage(older)
		why := s.counts(2)
		s.mustWrite(leafBlocks+1, filled(3))
		s.mustWrite(0, filled(4))
		return why + s.holds(0, leafBlocks+1, 3) + s.holds(0, 0, 4) + s.holds(0, 1, 1) + s.counts(0)
	},
	"MEND_RECOUNT": func(t testing.TB) string {
		s := newStraight(t, sealedThin())
		s.mustWrite(0, filled(1))
		s.create("a")
		s.mustWrite(0, filled(2))
		s.owner.lost = map[uint64]bool{s.pathTo(0)[levelsMax-1]: true}
		s.salvage(nil)
		undo := s.run(rollBackA).Snapshots[0].Gen
		why := s.counts(0) + s.holds(0, 0, 1)
		s.must(func(t uint64) { s.m.Snapshots.Rollback(t, undo, Snapshot{Name: "c", ID: [16]byte{98}}) })
		return why + s.counts(leafBlocks)
	},
	// The bitmap has lost the blocks of a snapshot and of the live volume.
	"MEND_BITMAP": func(t testing.TB) string {
		s := newStraight(t, sealedThin())
		older := s.versions(s.m.space.bitmapOf(0))
		s.mustWrite(0, filled(1))
		a := s.create("a")
		s.mustWrite(0, filled(2))
		s.salvage(older)
		s.run((*Keeper).List)
		s.reuse()
		return s.holds(a, 0, 1) + s.holds(0, 0, 2)
	},
	// A deletion has freed a home block, and the head has lost the write that left it.
	"MEND_HOME": func(t testing.TB) string {
		s := newStraight(t, Config{Home: 1024, Blocks: 1024, Parts: []uint64{4096}, K: 1, UnitBlocks: 1, Seals: true})
		a := s.create("a")
		older := s.versions(s.m.cfg.Home)
		s.mustWrite(5, filled(1))
		s.freeSnapshots(a)
		s.salvage(older)
		s.run((*Keeper).List)
		s.m.loader.block(s.m.space.bitmapOf(0))
		if s.settle(); !s.m.mayBeInUse(5) {
			return "a home block of the live volume is free"
		}
		return ""
	},
	// The head says that the flatten is complete, but a copy was never stored.
	"MEND_FLATTEN": func(t testing.TB) string {
		c := newCloned(t, leafBlocks, map[uint64]byte{0: 1})
		c.m.cfg.Origin.Pinned, c.m.cfg.Seals = true, true
		c.flatten()
		c.mustWrite(1, filled(2))
		copied, _ := c.m.Clone.locate(0)
		c.salvage(map[uint64][]byte{copied.place: filled(0xEE)})
		why := c.holds(0, 0, 1)
		c.flatten()
		c.parent = nil
		return why + c.holds(0, 0, 1)
	},
	// The origin of a flattened clone was deleted long ago. A rewind pins it again, and a
	// salvage follows.
	"MEND_SETTLED": func(t testing.TB) string {
		c := newCloned(t, leafBlocks, map[uint64]byte{0: 1})
		c.m.cfg.Origin.Pinned, c.m.cfg.Seals = true, true
		c.flatten()
		c.m.Clone.SetPinned(false)
		c.settle()
		c.m.Clone.SetPinned(true)
		c.data[0] = 0xEE
		c.salvage(nil)
		return c.holds(0, 0, 1)
	},
	// The head does not know snapshot b, so it lets writes change the blocks of b.
	"MEND_TABLE": func(t testing.TB) string {
		s := newVolumeWithA(t)
		older := s.versions(thin.Home)
		s.create("b")
		s.salvage(older)
		if list := s.run((*Keeper).List).Snapshots; len(list) != 1 {
			return fmt.Sprintf("the snapshots are %+v", list)
		}
		return ""
	},
	// A clone and its parent are salvaged. The clone's head has lost the end of a copy.
	"MEND_FIRST": func(t testing.TB) string {
		c := newCloned(t, leafBlocks, map[uint64]byte{0: 1})
		c.create("a")
		c.begin([16]byte{9}, [16]byte{})
		older := c.versions(c.m.cfg.Home)
		c.end([16]byte{9}, "b")
		c.m.cfg.Origin.Salvages++
		c.salvage(older)
		if list := c.run((*Keeper).List).Snapshots; len(list) != 1 {
			return fmt.Sprintf("the snapshots are %+v", list)
		}
		return ""
	},
	// An earlier release has deleted snapshot a without waiting, and the head and the table have
	// lost that. Its block has become another one of the live volume. Then a is deleted again.
	"MEND_FREEZE": func(t testing.TB) string {
		s := newStraight(t, thin)
		s.mustWrite(0, filled(1))
		place := s.placeOf(0)
		a := s.create("a")
		s.mustWrite(0, filled(2))
		older := s.versions(thin.Home, thin.Home+1)
		s.freeSnapshots(a)
		s.mustWrite(1, filled(3))
		s.plant(1, place)
		older[place] = filled(3)
		s.salvage(older)
		s.freeSnapshots(a)
		s.reuse()
		return s.holds(0, 1, 3)
	},
	// The cluster is being upgraded, and a node with an earlier release may own the volume next.
	"MEND_FEATURE": func(t testing.TB) string {
		s := newVolumeWithA(t)
		refused := func() bool { return featuresUsed(s.owner.disk[thin.Home]) != 0 }
		s.salvage(nil)
		if s.run((*Keeper).List); !refused() {
			return "an earlier release would free frozen blocks"
		}
		if s.freeSnapshots(1); refused() {
			return "an earlier release refuses a map that has thawed"
		}
		return ""
	},
	// The table has lost b, which holds a block of the live volume and of a rollback's snapshot.
	"MEND_THAW": func(t testing.TB) string {
		s := newStraight(t, sealedThin())
		s.mustWrite(0, filled(1))
		a := s.create("a")
		older := s.versions(thin.Home + 1)
		s.create("b")
		s.salvage(older)
		undo := s.run(rollBackA).Snapshots[0].Gen
		s.freeSnapshots(a)
		s.mustWrite(0, filled(2))
		return s.holds(undo, 0, 1)
	},
}

func TestBlocksThawWithTheLastSnapshotFromBeforeTheSalvage(t *testing.T) {
	s := newVolumeWithA(t)
	s.mustWrite(1, filled(3))
	s.mustWrite(2, filled(3))
	s.salvage(nil)
	inPlace := func(l uint64) bool {
		s.contents(0, l)
		place := s.placeOf(l)
		s.mustWrite(l, filled(4))
		return s.placeOf(l) == place
	}
	expect(t, "overwritten in place while frozen", inPlace(1), false)
	expect(t, "freed by the deletion", s.freeSnapshots(1), 0)
	expect(t, "overwritten in place afterwards", inPlace(2), true)
}

func TestAnUnwritableTreeBlockDoesNotStopTheMend(t *testing.T) {
	s := newStraight(t, sealedThin())
	s.mustWrite(0, filled(1))
	s.mustWrite(leafBlocks, filled(2))
	places := s.pathTo(leafBlocks)
	s.owner.lost, s.owner.bad = map[uint64]bool{places[levelsMax-1]: true}, map[uint64]bool{places[levelsMax-2]: true}
	s.salvage(nil)
	expect(t, "contents and count", s.counts(leafBlocks-2)+s.holds(0, 0, 1), "")
}

func TestALeafThatTheMendCouldNotReadIsCheckedWhenItReturns(t *testing.T) {
	s := newStraight(t, sealedThin())
	s.mustWrite(0, filled(1))
	s.mustWrite(leafBlocks, filled(2))
	places := s.pathTo(leafBlocks)
	s.owner.lost = map[uint64]bool{places[levelsMax-1]: true}
	s.owner.bad = map[uint64]bool{places[levelsMax-2]: true}
	s.salvage(nil)
	s.onTurn = func(*Effects) {
		if len(s.m.Snapshots.torn) > 0 {
			s.owner.lost, s.owner.bad = nil, nil
		}
	}
	expect(t, "contents and count", s.holds(0, 0, 1)+s.holds(0, leafBlocks, 2)+s.counts(0), "")
}

func TestAMapIsMendedOnce(t *testing.T) {
	s := newVolumeWithA(t)
	s.salvage(nil)
	s.expectBlock(0, 0, 2)
	for _, salvages := range []uint32{1, 0} { // recovered metadata may be from before the salvage
		s.m.cfg.Salvages, s.blocks = salvages, nil
		s.restart()
		s.expectBlock(0, 0, 2)
		expect(t, "writes", len(s.blocks), 0)
	}
}

// A backup or a copy must fail at lost blocks, and not skip them as zeros.
func TestLostBlocksCountAsData(t *testing.T) {
	for depth, want := range map[int]Range{0: {0, 2*leafBlocks - 2}, levelsMax - 1: {0, leafBlocks}} {
		s := newStraight(t, sealedThin())
		s.mustWrite(0, filled(1))
		s.owner.lost = map[uint64]bool{s.pathTo(0)[depth]: true}
		s.salvage(nil)
		a := s.create("a")
		got := s.ask(func(t uint64) { s.m.Snapshots.Changes(t, 0, a, 0) }).Ranges
		found := s.m.nextData(s.m.head.root, want)
		if !slices.Equal(got, []Range{want}) || found != (Range{0, leafBlocks}) {
			t.Errorf("depth %d: the snapshot has data in %v, and the volume in %v", depth, got, found)
		}
	}
}

// Earlier releases would read zeros below a lost entry, and a replica asks for lost rows again.
func TestWhenAnUnreadableTreeBlockStays(t *testing.T) {
	for name, c := range map[string]struct {
		seals bool
		ops   []operation
	}{
		"at an earlier level": {false, nil},
		"in a replica":        {true, []operation{becomeReplica}},
		"in a copy":           {true, []operation{beginCopy}},
	} {
		s := newVolumeWithA(t, c.ops...)
		leaf := s.pathTo(0)[levelsMax-1]
		s.owner.lost, s.m.cfg.Seals, s.m.cfg.Blocks = map[uint64]bool{leaf: true}, c.seals, leafBlocks
		s.salvage(nil)
		expect(t, name, s.counts(leafBlocks), "")
		s.owner.lost = nil
		s.m.loader.block(leaf)
		for range levelsMax {
			s.pathTo(0)
			s.settle()
		}
		expect(t, name+": the leaf", s.pathTo(0)[levelsMax-1], leaf)
	}
}

// Without a seal, a block that was never stored shows only by impossible entries.
func TestAnUnsealedLeafThatHoldsOtherDataReturnsToItsSnapshot(t *testing.T) {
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
		expect(t, name, s.holds(0, 0, 1), "")
	}
}

// The blocks of an earlier release have no seals, and stay in use beside sealed ones.
func TestAnUpgradedMapSealsOnlyItsNewBlocks(t *testing.T) {
	s := newStraight(t, thin)
	s.mustWrite(0, filled(1))
	s.mustWrite(leafBlocks, filled(1))
	stale := s.owner.disk[s.pathTo(leafBlocks)[levelsMax-1]]
	a := s.create("a")
	s.mustWrite(0, filled(2))
	earlier := slices.Clone(s.owner.disk[thin.Home])
	s.m.AllowSeals()
	s.mustWrite(1, filled(3))
	s.mustWrite(2*leafBlocks, filled(4))
	expect(t, "features before", featuresUsed(earlier), 0)
	expect(t, "earlier releases refuse the head", featuresUsed(s.owner.disk[thin.Home]) != 0, true)
	s.salvage(map[uint64][]byte{s.pathTo(2 * leafBlocks)[levelsMax-1]: stale})
	expect(t, "contents", s.holds(a, 0, 1)+s.holds(0, 0, 2)+s.holds(0, 1, 3)+s.holds(0, leafBlocks, 1)+
		s.holds(0, 2*leafBlocks, 0), "")
}

func TestAMendWaitsForItsBitmapAndWorksInBoundedCommits(t *testing.T) {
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
	maps.Copy(s.owner.disk, older)
	c.Salvages, c.Blocks = 1, 1000
	s.m, s.blocks = newMap(c, limits), nil
	s.m.Snapshots.List(99)
	if fx := s.m.Take(0, false); len(fx.Requests) > 0 {
		t.Errorf("a suspended volume is mended: %+v", fx.Requests)
	}
	for _, bitmap := range bitmaps[:len(bitmaps)/2] {
		s.m.loader.block(bitmap)
	}
	s.settle()
	for l := range uint64(600) {
		if !s.m.mayBeInUse(s.placeOf(l)) {
			t.Fatalf("block %d is free", l)
		}
	}
	expect(t, "commits are small", slices.Max(s.blocks) <= max(tableBlocks, mendChangedMax)+1, true)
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

// The mend runs in the node's core loop, and needs no request to continue.
func TestAMendOfACachedMapTakesSeveralTurns(t *testing.T) {
	s := newVolumeWithA(t)
	s.stream(0, mendEntriesMax, 1)
	s.m.SetSalvages(1)
	longestWalk := 0
	s.onTurn = func(*Effects) { longestWalk = max(longestWalk, len(s.m.Snapshots.mender.visited)) }
	s.settle()
	expect(t, "a turn ends within the walk", longestWalk > 0, true)
	s.settle()
	expect(t, "idle afterwards", s.m.Idle(), true)
}

func TestCombinedWritesCarryChecksums(t *testing.T) {
	s := newStraight(t, sealedThin())
	for l := range uint64(leafBlocks) { // a stream
		s.mustWrite(l, filled(1))
		if leaf := s.pathTo(l)[levelsMax-1]; !Recognizes(s.m.cfg.Volume, leaf, s.owner.disk[leaf]) {
			t.Fatalf("after block %d, the leaf has no valid checksum", l)
		}
	}
}

// Below the level of seals, the cluster pins the origin of every salvaged clone, even if it is
// gone.
func TestAMendDuringAnUpgradeKeepsACompleteFlatten(t *testing.T) {
	c := newCloned(t, leafBlocks, map[uint64]byte{0: 1})
	c.flatten()
	c.m.cfg.Origin.Pinned, c.parent = true, nil
	c.salvage(nil)
	expect(t, "what is wrong", c.holds(0, 0, 1), "")
}
