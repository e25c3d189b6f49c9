package blockmap

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"clade/raid"
	"clade/raid/rule"
)

func init() {
	stories["HINTS"] = hintsLeadToFreeSpace
	stories["HINTS_KEPT"] = hintsLeadToFreeSpace
	stories["HINT_RANGE"] = wrongHintsAreHarmless
	stories["COUNT_AHEAD"] = freeSpaceIsFoundBeforeItIsNeeded
	stories["SEARCH_PAUSE"] = aSearchPassesRestingBlocksInSteps
	stories["SKIP_RESTED"] = aSearchPassesRestingBlocksInSteps
	stories["SKIP_RETRY"] = anUnreadableBitmapIsReadAgain
}

// fullPool returns a thin volume without hints, in parts of 64 GiB. Its bitmap has free blocks only
// at the ends of the given pages, in multiples of 8.
func fullPool(t testing.TB, pages int, free map[int]int) *straight {
	c := Config{Volume: 8, K: 2, UnitBlocks: 16}
	for page := 0; page < pages; page += 512 {
		c.Parts = append(c.Parts, uint64(min(page+512, pages))*fullShape.pageBits)
	}
	s, used := newStraight(t, c), filled(0xFF)
	h := head{gen: 1, taken: s.m.space.pool}
	for page := range pages {
		bitmap := used
		if n := free[page]; n > 0 {
			bitmap = slices.Concat(used[n/8:], zeroBlock[:n/8])
			h.taken -= int64(n)
		}
		s.owner.disk[s.m.space.bitmapOf(page)] = bitmap
	}
	s.owner.disk[0] = filled(0)
	h.encode(s.owner.disk[0], &c)
	return s
}

// searchCost writes a block, and returns the pages that were read before the write could leave, and
// the most pages that one turn has scanned.
func (s *straight) searchCost(l uint64) (read, scanned int) {
	s.t.Helper()
	s.begins(l, 1)
	for scanned = s.m.alloc.search.scanned; s.m.Waiting() > 0; {
		turn := s.late(func() {})
		scanned = max(scanned, s.m.alloc.search.scanned)
		for _, r := range turn.reads {
			if p := s.m.space.of(r.blocks[0]); r.blocks[0] >= p.bitmap && r.blocks[0] < p.start && s.m.Waiting() > 0 {
				read += len(r.blocks)
			}
		}
		s.owner.queue, s.owner.reads = turn.writes, turn.reads
		s.owner.answer()
		s.deliver()
	}
	s.settle()
	return read, scanned
}

// deliver passes the owner's completions to the map, without a turn.
func (s *straight) deliver() {
	for _, c := range s.owner.done {
		s.m.Ended(&c)
	}
	s.owner.done = nil
}

func TestTheFirstWriteToAFullPoolWithoutHints(t *testing.T) {
	for _, tib := range []int{5, 50} {
		pages := tib << 13
		s := fullPool(t, pages, map[int]int{pages - 3: 1 << 15})
		read, scanned := s.searchCost(0)
		if s.done[s.token].Kind != raid.DoneWrite || read > 3+fullShape.stepPages || scanned > 1 {
			t.Errorf("%d TiB: result %d, %d pages read, %d scanned", tib, s.done[s.token].Kind, read, scanned)
		}
	}
}

func TestAPoolThatOverlapsTheSealsIsNotServed(t *testing.T) {
	for end, want := range map[uint64]bool{sealBit - fullShape.pageBits: true, sealBit + fullShape.pageBits: false} {
		s := newStraight(t, Config{Volume: 8, K: 2, UnitBlocks: 16, Parts: []uint64{fullShape.pageBits, end}})
		s.m.Read(&raid.IO{Token: 1, Bytes: raid.BlockBytes}, 0)
		s.settle()
		if c, ended := s.done[1]; !ended || (c.Kind == raid.DoneRead) != want {
			t.Errorf("a pool of %d blocks: the read has ended: %v, with %d", end, ended, c.Kind)
		}
	}
}

// Each write has a new owner, and together they need all four pages.
func hintsLeadToFreeSpace(t testing.TB) string {
	s := fullPool(t, 1000, map[int]int{100: 8, 105: 8, 110: 8, 115: 8})
	s.write(0, filled(1))
	for l := uint64(1); s.m.alloc.free() > 0; l++ {
		s.m = New(s.m.cfg)
		if read, _ := s.searchCost(l); read > 4 || s.done[s.token].Kind != raid.DoneWrite {
			return fmt.Sprintf("write %d ends with %d after %d reads of the bitmap", l, s.done[s.token].Kind, read)
		}
	}
	return ""
}

func wrongHintsAreHarmless(t testing.TB) (why string) {
	defer func() {
		if p := recover(); p != nil {
			why = fmt.Sprint(p)
		}
	}()
	s := fullPool(t, 100, map[int]int{50: 8})
	copy(s.owner.disk[0][atHints:], []byte{101, 0, 0, 0, 255, 255, 255, 255, 7, 0, 0, 0})
	if s.write(0, filled(1)) != raid.DoneWrite {
		return "the write fails"
	}
	return ""
}

func freeSpaceIsFoundBeforeItIsNeeded(t testing.TB) string {
	s := fullPool(t, 1000, map[int]int{0: 32, 100: 64})
	for l := range uint64(64) {
		if read, _ := s.searchCost(l); read > 2 {
			return fmt.Sprintf("write %d waits for %d pages", l, read)
		}
	}
	return ""
}

func aSearchPassesRestingBlocksInSteps(t testing.TB) string {
	const pages = 200
	s := fullPool(t, pages, map[int]int{0: 8})
	s.write(0, bytes.Repeat(filled(1), 4))
	release := func(page int) {
		s.m.alloc.counter.loadPage(page)
		s.settle()
		_, _, to := s.m.space.bounds(page)
		s.m.alloc.release(to - 1)
	}
	release(pages - 1)
	s.settle()
	read := s.m.space.rest.begin()
	for page := 1; page < pages-1; page++ {
		release(page)
	}
	if _, scanned := s.searchCost(4); scanned > fullShape.stepPages || s.done[s.token].Kind != raid.DoneWrite {
		return fmt.Sprintf("a write ends with %d, and one turn scans %d pages", s.done[s.token].Kind, scanned)
	}
	s.m.space.rest.end(read, s.m.cfg.Guard)
	s.settle()
	if s.write(5*perBlock, filled(1)) != raid.DoneWrite {
		return "blocks that have rested are not found"
	}
	return ""
}

func anUnreadableBitmapIsReadAgain(t testing.TB) string {
	s := fullPool(t, 100, map[int]int{50: 8})
	s.owner.lost = map[uint64]bool{s.m.space.bitmapOf(50): true}
	first := s.write(0, filled(1))
	s.owner.lost = nil
	s.settle()
	if second := s.write(0, filled(1)); first != raid.DoneDropped || second != raid.DoneWrite {
		return fmt.Sprintf("a write ends with %d, and with %d when the bitmap is readable", first, second)
	}
	return ""
}

func TestABlockInUseIsNeverHandedOut(t *testing.T) {
	s := newStraight(t, thin)
	s.write(0, filled(1))
	m, used := s.m, s.placeOf(0)
	m.alloc.found = []uint64{used}
	m.change.begin()
	var got uint64
	rule.WithoutAssertions(func() { got = m.alloc.take(forData) })
	m.change.write(got*raid.BlockBytes, filled(2))
	m.Snapshots.settle(Result{Token: 99}, nil)
	if fx := m.Take(0, true); got == used || len(fx.Requests) > 0 || m.cfg.Guard.Violation() == nil {
		t.Errorf("block %d is in use; take returns %d, and the owner gets %d requests", used, got, len(fx.Requests))
	}
}

// placeOf returns where a block of the live volume is stored. Its leaf is cached.
func (s *straight) placeOf(l uint64) uint64 {
	p, _ := s.m.walk(s.m.head.root, l)
	place, _ := s.m.where(p[s.m.shape.levels], l)
	return place
}

func TestFindOpenUsesOnlyOpenSegments(t *testing.T) {
	s := fullPool(t, 100, map[int]int{0: 248, 30: 512, 60: 256, 70: 512})
	s.ask(s.m.Snapshots.List)
	s.m.alloc.evacuate(map[segment]bool{{70, segmentsPerPage - 1}: true})
	got := map[int]int{}
	for ok, none := false, false; !none; s.settle() {
		ok, none = s.m.alloc.findOpen(128)
		for i := 0; ok && i < 128; i++ {
			got[s.m.space.segmentOf(s.m.alloc.take(forData)).page]++
		}
	}
	if left, complete := s.m.space.openBlocks(); len(got) != 2 || got[30]+got[60] != 768 || left != 512 || !complete {
		t.Errorf("blocks by page: %v; %d are left in open segments", got, left)
	}
	if s.write(0, bytes.Repeat(filled(1), 250)) != raid.DoneWrite {
		t.Error("a host does not get the segment that is being evacuated, although there is no other")
	}
}

// Pages, stripes and parts need not be aligned with each other.
func TestEveryFreeBlockIsFound(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	for range 10 {
		home := rnd.Uint64N(40000)
		s := newStraight(t, Config{Home: home, Parts: []uint64{home + 100 + rnd.Uint64N(999), home + 40000},
			K: 1 + rnd.IntN(6), UnitBlocks: 1 << rnd.IntN(9)})
		s.ask(s.m.Snapshots.List)
		for ok, full := false, false; !full; {
			if ok, full = s.m.alloc.find(1); ok {
				s.m.alloc.take(forData)
			} else {
				s.settle()
			}
		}
		if x := &s.m.space.index; s.m.alloc.free() != 0 || x.free != 0 || x.openFree != 0 {
			t.Errorf("%+v: %d blocks are left; the index has %d, %d open", s.m.cfg, s.m.alloc.free(), x.free,
				x.openFree)
		}
	}
}

func TestAnUnreadableBitmapDoesNotHideItsNeighbours(t *testing.T) {
	s := fullPool(t, 100, map[int]int{90: 8, 92: 8})
	s.owner.lost = map[uint64]bool{s.m.space.bitmapOf(1): true, s.m.space.bitmapOf(92): true}
	s.mustWrite(0, filled(1))
	expect(t, "its page", s.m.space.segmentOf(s.placeOf(0)).page, 90)
}

func TestATakeoverReadsOnlyAsManyBitmapsAsItNeeds(t *testing.T) {
	c := thin
	c.Parts = []uint64{1000 * fullShape.pageBits}
	s := newStraight(t, c)
	for l := range uint64(100) {
		s.mustWrite(l, filled(1))
	}
	_, complete := s.m.space.openBlocks()
	expect(t, "all pages are counted", complete, false)
}

func TestASmallWriteGoesBesideItsNeighboursOnlyIfTheirSegmentIsUsable(t *testing.T) {
	bitmap := func(s *straight) map[uint64]bool { return map[uint64]bool{s.m.space.bitmapOf(3): true} }
	for name, c := range map[string]struct {
		state  func(*straight)
		beside bool
	}{
		"its bitmap has to be read": {func(*straight) {}, true},
		"it is unreadable":          {func(s *straight) { s.owner.lost = bitmap(s) }, false},
		"it is unwritable":          {func(s *straight) { s.m.space.stuck = bitmap(s) }, false},
		"it is being evacuated":     {func(s *straight) { s.m.alloc.evacuate(map[segment]bool{{3, 0}: true}) }, false},
	} {
		s := newVolumeWithA(t)
		s.m.head.next = cursorAt(3, 0)
		s.mustWrite(leafBlocks, bytes.Repeat(filled(1), 32))
		s.m.head.next = cursorAt(5, 0)
		s.mustWrite(2*leafBlocks, filled(1))
		s.restart()
		c.state(s)
		s.mustWrite(leafBlocks+100, filled(2))
		expect(t, name, s.m.space.segmentOf(s.placeOf(leafBlocks+100)).page == 3, c.beside)
	}
}

// No page has enough free blocks for the write.
func TestAWriteCollectsItsBlocksFromSeveralPages(t *testing.T) {
	s := fullPool(t, 10, map[int]int{2: 8, 4: 8, 6: 8})
	s.mustWrite(0, bytes.Repeat(filled(1), 20))
	expect(t, "free blocks", s.m.Space().Free, 0)
	requests := s.owner.order
	s.restart()
	expect(t, "the next write", s.write(20*perBlock, bytes.Repeat(filled(1), 8)), raid.DoneDropped)
	expect(t, "its reads, none of a bitmap", s.owner.order-requests, 1+levelsMax)
}
