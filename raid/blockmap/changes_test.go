package blockmap

import (
	"slices"
	"testing"

	"clade/raid"
)

func (s *straight) changes(older, newer uint32, from uint64) Result {
	return s.ask(func(token uint64) { s.m.Snapshots.Changes(token, older, newer, from) })
}

// allChanges follows the answers of Changes to the end, and returns their number too.
func (s *straight) allChanges(older, newer uint32) (all []Range, steps int) {
	for r := (Result{}); r.Next < HomeMax && r.Err == nil; steps++ {
		r = s.changes(older, newer, r.Next)
		for _, x := range r.Ranges {
			all = appendRange(all, x)
		}
	}
	return all, steps
}

func expectRanges(t testing.TB, what string, got []Range, want ...Range) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

func TestATrimIsAChangeButNoData(t *testing.T) {
	s := newVolumeWithA(t)
	s.mustWrite(0, filled(0))
	s.mustWrite(3, filled(1))
	b := s.create("b")
	expectRanges(t, "an increment", s.changes(1, b, 0).Ranges, Range{0, 1}, Range{3, 4})
	expectRanges(t, "the rest of it", s.changes(1, b, 1).Ranges, Range{3, 4})
	expectRanges(t, "a full copy", s.changes(0, b, 0).Ranges, Range{3, 4})
	expect(t, "of a missing snapshot", s.changes(0, 9, 0).Err, ErrNone)
}

func TestAFullCopyOfAThickVolumeHasItsWrittenHomeBlocks(t *testing.T) {
	c, known := hundred, false
	c.Written = func(_ int64, offset uint64) ([]raid.Piece, uint64, bool) {
		if known = !known; known { // the owner has to ask the disks first
			return nil, 0, false
		}
		pieces := []raid.Piece{{Offset: 4 * raid.BlockBytes, Bytes: 4 * raid.BlockBytes}}
		return pieces, offset + 50*gib*raid.BlockBytes, true
	}
	s := newStraight(t, c)
	a := s.create("a")
	s.mustWrite(6, filled(1))
	s.mustWrite(20, filled(1))
	b := s.create("b")
	expectRanges(t, "an increment", s.changes(a, b, 0).Ranges, Range{6, 7}, Range{20, 21})
	s.m.Snapshots.Changes(99, 0, b, 0)
	s.settle()
	s.settle()
	expectRanges(t, "a full copy", s.results[99].Ranges, Range{4, 8}, Range{20, 21})
	expect(t, "its next block", s.results[99].Next, 50*gib)
	expect(t, "after the home blocks", s.changes(0, b, c.Home).Next, HomeMax)
}

func TestAFullCopyOfACloneHasWhatItInherits(t *testing.T) {
	for name, state := range map[string]func(*cloned){
		"linked":         func(*cloned) {},
		"half flattened": func(c *cloned) { c.must(c.m.Clone.Flatten); c.must(c.m.Clone.Flatten) },
		"flattened":      func(c *cloned) { c.flatten() },
	} {
		c := newCloned(t, 1000, map[uint64]byte{1: 1, 600: 2})
		c.mustWrite(2, filled(3))
		c.mustWrite(2000, filled(4))
		a := c.create("a")
		c.mustWrite(5, filled(5))
		b := c.create("b")
		state(c)
		c.restart()
		full, _ := c.allChanges(0, a)
		expectRanges(t, name, full, Range{1, 3}, Range{600, 601}, Range{2000, 2001})
		increment, _ := c.allChanges(a, b)
		expectRanges(t, name+", an increment", increment, Range{5, 6})
	}
}

func TestAnAnswerOfChangesIsBounded(t *testing.T) {
	c := newCloned(t, 4*rangesMax, map[uint64]byte{})
	c.parent = func(f Fetch) Reply {
		r := Reply{Fetch: f, Next: HomeMax}
		for l := f.From + f.From%2; l < 4*rangesMax; l += 2 {
			r.Allocated = append(r.Allocated, Range{l, l + 1})
		}
		return r
	}
	a := c.create("a")
	expect(t, "ranges in an answer", len(c.changes(0, a, 0).Ranges), rangesMax)
	all, _ := c.allChanges(0, a)
	expect(t, "ranges in all answers", len(all), 2*rangesMax)

	s := newVolumeWithA(t)
	for leaf := range uint64(2 * fullShape.stepMaps) {
		s.mustWrite(leaf*leafBlocks, filled(3))
	}
	all, steps := s.allChanges(1, s.create("b"))
	expect(t, "changed leaves", len(all), 2*fullShape.stepMaps)
	expect(t, "steps for them", steps, 3)
}

func TestACloneWithALostTreeGivesNoRanges(t *testing.T) {
	for name, c := range map[string]struct {
		root func(*cloned) entry
		job  func(c *cloned, token uint64)
	}{
		"a send": {func(c *cloned) entry { return c.m.head.clone.base },
			func(c *cloned, token uint64) { c.m.Snapshots.Changes(token, 0, 1, 0) }},
		"a count": {func(c *cloned) entry { return c.m.head.root },
			func(c *cloned, token uint64) { c.m.Clone.Inherited(token, 0) }},
	} {
		clone := newCloned(t, 1000, map[uint64]byte{0: 1, 600: 2})
		clone.mustWrite(2, filled(3))
		clone.create("a")
		clone.must(clone.m.Clone.Flatten)
		root, _ := c.root(clone).place()
		clone.owner.lost = map[uint64]bool{root: true}
		clone.restart()
		expect(t, name, clone.ask(func(token uint64) { c.job(clone, token) }).Err, ErrLost)
	}
}

func TestWhereFindLooksForData(t *testing.T) {
	thinWith := func(blocks ...uint64) *straight {
		s := newStraight(t, thin)
		s.run((*Keeper).List)
		for _, l := range blocks {
			s.mustWrite(l, filled(1))
		}
		return s
	}
	cloneWith := func(flatten bool, own uint64) *straight {
		c := newCloned(t, 100, map[uint64]byte{10: 1, 11: 1})
		c.mustWrite(own, filled(1))
		c.must(func(token uint64) { c.m.Clone.Inherited(token, 0) })
		if flatten {
			c.flatten()
		}
		return c.straight
	}
	for name, c := range map[string]struct {
		s    *straight
		want Range
	}{
		"an empty volume":          {thinWith(), Range{gib, gib}},
		"within a leaf":            {thinWith(5, 9, 600), Range{5, 10}},
		"in a later leaf":          {thinWith(600), Range{600, 601}},
		"a thick volume":           {newStraight(t, hundred), Range{0, leafBlocks}},
		"own data first":           {cloneWith(false, 3), Range{3, 4}},
		"inherited data first":     {cloneWith(false, 30), Range{10, 12}},
		"partly overwritten":       {cloneWith(false, 10), Range{10, 11}},
		"flattened data":           {cloneWith(true, 30), Range{10, 12}},
		"own data after the clone": {cloneWith(false, 200), Range{10, 12}},
	} {
		var got Range
		c.s.run((*Keeper).List)
		c.s.m.Find(99, Range{0, gib}, func(r Range) []byte { got = r; return []byte{0} })
		expect(t, name, got, c.want)
	}
}

func TestOneFindDoesBoundedWork(t *testing.T) {
	find := func(s *straight) (found Range) {
		s.m.Find(99, Range{0, HomeMax}, func(r Range) []byte { found = r; return []byte{0} })
		s.settle()
		return found
	}
	s := newStraight(t, thin)
	s.mustWrite(HomeMax-1, filled(1))
	if found := find(s); found.From != found.To || found.To == 0 || found.To >= HomeMax-1 {
		t.Errorf("in a large, empty volume: %v", found)
	}

	data := map[uint64]byte{}
	c := newCloned(t, 100, data)
	for l := uint64(0); l < 4*inheritedSteps; l += 2 {
		data[l] = 1
		c.mustWrite(l, filled(0))
	}
	find(c.straight)
	expect(t, "after many trimmed ranges", find(c.straight), Range{2 * inheritedSteps, 2*inheritedSteps + 1})
}

func TestAFullCopyOfATrimmedLeafIsEmpty(t *testing.T) {
	s := newVolumeWithA(t)
	s.mustWrite(0, filled(0))
	expectRanges(t, "ranges", s.changes(0, s.create("b"), 0).Ranges)
}
