package blockmap

import (
	"fmt"
	"slices"
	"testing"

	"clade/raid"
)

func init() {
	for name, tell := range tornStories {
		stories[name] = violation(tell)
	}
}

// tear salvages the volume with some unreadable blocks. Writing a block repairs it.
func (s *straight) tear(places ...uint64) {
	s.owner.lost = map[uint64]bool{}
	for _, place := range places {
		s.owner.lost[place] = true
	}
	s.onTurn = func(fx *Effects) {
		for i := range fx.Requests {
			for place := range blocksWritten(&fx.Requests[i]) {
				delete(s.owner.lost, place)
			}
		}
	}
	s.salvage(nil)
}

func blocksWritten(r *Request) func(func(uint64) bool) {
	switch {
	case r.Kind != Write:
		return blocksOf(nil)
	case r.IO.Pieces != nil:
		return blocksOf(r.IO.Pieces)
	}
	return blocksOf([]raid.Piece{{Offset: r.IO.Offset, Bytes: r.IO.Bytes}})
}

// createMany takes n snapshots, and returns their numbers.
func (s *straight) createMany(n int) (gens []uint32) {
	for i := range n {
		gens = append(gens, s.create(fmt.Sprint("s", i)))
	}
	return gens
}

var tornStories = map[string]func(t testing.TB) string{
	// The head is torn after each kind of change that replaces the live tree or shares its blocks.
	"SPARE_CURRENT": func(t testing.TB) (why string) {
		for _, c := range []struct {
			change func(*straight)
			holds  byte
		}{
			{func(s *straight) { s.mustWrite(0, filled(2)) }, 2},
			{func(s *straight) { s.mustWrite(0, filled(2)); s.create("b") }, 2},
			{func(s *straight) { s.mustWrite(0, filled(2)); s.run(rollBackA) }, 1},
		} {
			s := newStraight(t, sealedThin())
			s.mustWrite(0, filled(1))
			a := s.create("a")
			c.change(s)
			snapshots := len(s.run((*Keeper).List).Snapshots)
			s.tear(thin.Home)
			why += s.holds(0, 0, c.holds) + s.counts(0)
			s.mustWrite(0, filled(3))
			s.reuse()
			why += s.holds(a, 0, 1) + s.holds(0, 0, 3)
			if n := len(s.run((*Keeper).List).Snapshots); n != snapshots {
				why += fmt.Sprintf("%d of %d snapshots are left. ", n, snapshots)
			}
		}
		return why
	},
	// Bad sectors take the head long after a salvage. No mend would follow.
	"SPARE_SALVAGED": func(t testing.TB) string {
		s := newStraight(t, sealedThin())
		s.mustWrite(0, filled(1))
		s.salvage(nil)
		s.mustWrite(1, filled(2))
		s.owner.lost = map[uint64]bool{thin.Home: true}
		if s.restart(); !s.unreadable(0) {
			return "the map is used without its counters"
		}
		return ""
	},
	// The table has grown into the place of the spare head, and that block has lost its write.
	"SPARE_REPLACED": func(t testing.TB) string {
		s := newStraight(t, sealedThin())
		s.mustWrite(0, filled(1))
		s.salvage(nil) // the head's count of salvages would look like the number of a snapshot
		kept := len(s.createMany(SnapshotsMax - perTable))
		older := s.versions(s.m.cfg.sparePlace())
		s.create("last")
		s.salvage(older)
		if r := s.run((*Keeper).List); r.Entries != kept {
			return fmt.Sprintf("the table has %d entries, not %d", r.Entries, kept)
		}
		if s.tear(thin.Home); !s.unreadable(0) {
			return "an outdated spare is used"
		}
		return ""
	},
	// The table's only block is torn twice, the second time just after a mend.
	"SPARE_TABLE": func(t testing.TB) (why string) {
		s := newStraight(t, sealedThin())
		s.mustWrite(0, filled(1))
		a := s.create("a")
		s.mustWrite(0, filled(2))
		b := s.create("b")
		s.mustWrite(0, filled(3))
		for range 2 {
			s.tear(thin.Home + 1)
			why += s.holds(a, 0, 1) + s.holds(b, 0, 2) + s.holds(0, 0, 3)
		}
		if s.m.Space().LostSnapshots {
			why += "a loss is reported"
		}
		return why
	},
	// The table has grown into the place of its spare, and that block has lost its write.
	"SPARE_TABLE_REPLACED": func(t testing.TB) string {
		s := newStraight(t, sealedThin())
		s.mustWrite(0, filled(1))
		kept := len(s.createMany(spareTable * perTable))
		older := s.versions(thin.Home + 1 + spareTable)
		s.create("last")
		s.salvage(older)
		if r := s.run((*Keeper).List); r.Entries != kept {
			return fmt.Sprintf("the table has %d entries, not %d", r.Entries, kept)
		}
		return ""
	},
	// The second block of the table is torn.
	"MEND_TORN_TABLE": func(t testing.TB) string {
		s := newStraight(t, sealedThin())
		s.mustWrite(0, filled(1))
		first := s.createMany(perTable)[0]
		s.mustWrite(0, filled(2))
		s.create("lost")
		s.mustWrite(1, filled(3))
		s.tear(thin.Home + 2)
		if r := s.run((*Keeper).List); len(r.Snapshots) != perTable {
			return fmt.Sprintf("%d snapshots are left: %v", len(r.Snapshots), r.Err)
		}
		next := s.create("next")
		s.mustWrite(0, filled(4))
		s.reuse()
		why := s.holds(first, 0, 1) + s.holds(next, 0, 2) + s.holds(0, 1, 3) + s.counts(0)
		reported := s.m.Space().LostSnapshots
		s.run((*Keeper).AcknowledgeLoss)
		if why += s.counts(0); !reported || s.m.Space().LostSnapshots {
			why += "the loss is not reported until it is acknowledged"
		}
		return why
	},
	// A disk is absent, so the owner can write the head only together with the rest of its row.
	"MEND_ROWS": func(t testing.TB) (why string) {
		s := newStraight(t, sealedThin())
		s.mustWrite(0, filled(1))
		s.create("a")
		s.salvage(nil)
		var first []uint64
		s.onTurn = func(fx *Effects) {
			for i := 0; i < len(fx.Requests) && first == nil; i++ {
				first = slices.Collect(blocksWritten(&fx.Requests[i]))
			}
		}
		why = s.holds(0, 0, 1)
		for role := range thin.K {
			if place := thin.Home + uint64(role*thin.UnitBlocks); !slices.Contains(first, place) {
				why += fmt.Sprintf("the first commit lacks block %d. ", place)
			}
		}
		return why
	},
	// The head has lost the allocations, but the bitmap has not.
	"MEND_TAKEN": func(t testing.TB) string {
		s := newStraight(t, sealedThin())
		s.mustWrite(0, filled(1))
		older := s.versions(thin.Home)
		s.stream(1, 100, 2)
		free := s.m.Space().Free
		s.salvage(older)
		if s.run((*Keeper).List); s.m.Space().Free != free {
			return fmt.Sprintf("%d blocks are free, not %d", s.m.Space().Free, free)
		}
		return ""
	},
	// A host's write has torn a leaf of a flattened clone's base tree.
	"MEND_BASE": func(t testing.TB) string {
		c := newCloned(t, leafBlocks, map[uint64]byte{0: 1, 1: 1})
		c.m.cfg.Blocks = leafBlocks
		c.m.AllowSeals()
		c.flatten()
		c.mustWrite(2, filled(2))
		copied, _ := c.m.Clone.locate(0)
		c.parent = nil
		c.tear(copied.baseLeaf.place)
		if c.write(0, filled(3)) != raid.DoneWrite {
			return "a lost block cannot be written"
		}
		if !c.unreadable(1) {
			return "a lost block is readable"
		}
		a := c.create("a")
		got := c.ask(func(t uint64) { c.m.Snapshots.Changes(t, 0, a, 0) }).Ranges
		if !slices.Contains(got, Range{0, leafBlocks}) {
			return fmt.Sprintf("a backup would skip lost blocks: it reads %v", got)
		}
		c.mustWrite(1, filled(4))
		c.freeSnapshots(a)
		return c.holds(0, 0, 3) + c.holds(0, 1, 4) + c.holds(0, 2, 2) + c.counts(leafBlocks-2)
	},
}

// The spare is useful only because it is seldom written.
func TestEverydayWorkLeavesTheSpareHeadAlone(t *testing.T) {
	s := newStraight(t, sealedThin())
	s.mustWrite(0, filled(1))
	s.create("a")
	s.mustWrite(0, filled(2))
	s.onTurn = func(fx *Effects) {
		for i := range fx.Requests {
			if slices.Contains(slices.Collect(blocksWritten(&fx.Requests[i])), s.m.cfg.sparePlace()) {
				t.Fatal("the spare is written")
			}
		}
	}
	s.stream(1, leafBlocks+9, 3)
	s.mustWrite(0, filled(0))
	s.mustWrite(700, filled(4))
}

func TestAMapWithoutBothHeadsIsLost(t *testing.T) {
	for name, c := range map[string]struct {
		cfg  Config
		torn []uint64
	}{
		"both are torn":           {sealedThin(), []uint64{thin.Home, thin.sparePlace()}},
		"there is no spare below": {thin, []uint64{thin.Home}},
	} {
		s := newStraight(t, c.cfg)
		s.mustWrite(0, filled(1))
		s.tear(c.torn...)
		for range 2 {
			token := s.beginsRead(0, 0)
			s.settle()
			expect(t, name, s.done[token].Kind, raid.DoneUnreadable)
		}
		expect(t, name+": reported", s.m.Space().Headless, true)
	}
}

func TestSnapshotsWithoutAReadableTableAreReportedAsLost(t *testing.T) {
	for name, torn := range map[string][]uint64{
		"the spare is torn too":          {thin.Home + 1, thin.Home + 1 + spareTable},
		"the table is from before seals": {thin.Home + 1},
	} {
		s := newStraight(t, thin)
		s.mustWrite(0, filled(1))
		s.create("a")
		if s.m.AllowSeals(); len(torn) > 1 {
			s.create("b")
		}
		s.mustWrite(1, filled(2))
		s.tear(torn...)
		expect(t, name+": snapshots", len(s.run((*Keeper).List).Snapshots), 0)
		expect(t, name+": reported", s.m.Space().LostSnapshots, true)
	}
}

func TestRequestsFailIfASalvagedHeadIsReadableButInvalid(t *testing.T) {
	for _, cfg := range []Config{thin, sealedThin()} {
		s := newStraight(t, cfg)
		s.mustWrite(0, filled(1))
		s.salvage(map[uint64][]byte{thin.Home: filled(0xEE), thin.sparePlace(): filled(0xEE)})
		for range 2 {
			expect(t, "unreadable", s.unreadable(0), true)
		}
		expect(t, "reported", s.m.Space().Headless, true)
	}
}

// A flatten that was running starts again, and a complete one stays complete.
func TestASpareHeadKnowsWhetherAFlattenIsComplete(t *testing.T) {
	for _, complete := range []bool{false, true} {
		c := newCloned(t, 2*leafBlocks, map[uint64]byte{0: 1, leafBlocks: 2})
		c.m.AllowSeals()
		c.ask(c.m.Clone.Flatten)
		if c.m.cfg.Origin.Pinned = !complete; complete {
			c.flatten()
			c.parent = nil
		}
		c.tear(thin.Home)
		expect(t, "what is wrong", c.holds(0, 0, 1)+c.holds(0, leafBlocks, 2), "")
	}
}
