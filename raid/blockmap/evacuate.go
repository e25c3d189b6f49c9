package blockmap

import (
	"cmp"
	"errors"
	"maps"
	"slices"
)

// Random overwrites leave a little free space in every segment, and none open. An evacuation opens
// the emptiest segments: a pass over all trees moves their blocks into the holes of the others.

// evacuatedMax bounds the memory for the segments of one pass. They hold 128 GiB.
const evacuatedMax = 1 << 16

// evacuation chooses these segments. It exists only in memory. The next owner chooses mostly the
// same ones, because they have become even emptier, and continues the pass.
type evacuation struct {
	page       int         // the next one to look at
	byFree     [][]segment // the best candidates so far, by their number of free blocks
	candidates int
	fullest    int // no candidate has fewer free blocks

	// A run evacuates no segment twice. It would hold defragmented data by then, or original home
	// blocks, which cannot move.
	tried map[segment]bool

	cleared []segment // those of the last evacuation that may still have space, in ascending order
}

// consider adds a candidate, and keeps the emptiest ones up to a limit.
func (e *evacuation) consider(candidate segment, free, limit int) {
	if free == 0 || e.tried[candidate] || (e.candidates >= limit && free <= e.fullest) {
		return
	}
	for len(e.byFree) <= free {
		e.byFree = append(e.byFree, nil)
	}
	e.byFree[free] = append(e.byFree[free], candidate)
	e.fullest = min(e.fullest, free)
	for e.candidates++; e.candidates > limit; e.candidates-- {
		for len(e.byFree[e.fullest]) == 0 {
			e.fullest++
		}
		e.byFree[e.fullest] = e.byFree[e.fullest][1:]
	}
}

// choose looks at the next pages. After the last one, it closes the chosen segments to allocation.
// They total at most half the free space, so that their blocks fit into the rest.
func (e *evacuation) choose(m *Map) error {
	r := &m.space
	var places []uint64
	for page := e.page; page < min(e.page+m.shape.stepPages, r.usablePages()); page++ {
		places = append(places, r.bitmapOf(page))
	}
	bitmaps, err := m.loader.pin(places)
	if errors.Is(err, errWait) { // unreadable pages merely offer no candidates
		return err
	}
	limit := int(min(max(m.alloc.free(), 0)/2/int64(r.segmentBlocks), evacuatedMax))
	for i, bitmap := range bitmaps {
		for index, free := range r.segmentFree(e.page+i, bitmap) {
			e.consider(segment{e.page + i, index}, free, limit)
		}
	}
	e.page += len(places)
	if e.page < r.usablePages() {
		return nil
	}
	chosen := map[segment]bool{}
	for _, list := range e.byFree {
		for _, candidate := range list {
			chosen[candidate] = true
		}
	}
	*e = evacuation{tried: e.tried}
	if e.tried == nil || len(e.tried) > 4*evacuatedMax {
		e.tried = map[segment]bool{}
	}
	if len(chosen) == 0 {
		return ErrFull
	}
	maps.Copy(e.tried, chosen)
	e.cleared = slices.SortedFunc(maps.Keys(chosen), func(a, b segment) int {
		return cmp.Or(a.page-b.page, a.index-b.index)
	})
	m.alloc.evacuate(chosen)
	return nil
}

// evacuate does a step of an evacuation.
func (s *Sweep) evacuate(token uint64) error {
	m, h := s.m, &s.m.head.sweep
	if len(m.alloc.evacuating) == 0 {
		if err := s.evacuation.choose(m); err != nil {
			return err
		}
		m.Snapshots.result(Result{Token: token, More: true})
		return nil
	}
	c := &scan{m: m, cursor: &h.EvacuateAt, roots: m.Snapshots.roots(), find: m.alloc.sparing(m.alloc.find)}
	c.evicts = func(place uint64) bool {
		c.looked += 4 // finding the segment costs more than reading the entry
		return m.alloc.evacuating[m.space.segmentOf(place)]
	}
	c.stepped = func(r Result, _ bool) {
		if !r.More {
			h.Phase = ordering
		}
	}
	return s.advance(token, c)
}

// findOrdered finds the new locations for a fragmented leaf's data. Original home blocks cannot
// move, so an evacuation may open no segment of a thick volume. But the holes between those blocks
// are then all free, and usually close enough to be read together.
func (s *Sweep) findOrdered(n int) (ok, none bool) {
	m, r, e := s.m, &s.m.space, &s.evacuation
	if ok, none = m.alloc.findOpen(n); !none {
		return ok, none
	}
	for len(e.cleared) > 0 {
		if m.alloc.pauseSearch() {
			return false, false
		}
		visited, err := e.collect(m, n)
		if errors.Is(err, errWait) {
			return false, false
		}
		if len(m.alloc.found) == n && !m.fragmented(m.runs(m.alloc.found)) {
			e.cleared = e.cleared[slices.Index(e.cleared, r.segmentOf(m.alloc.found[0])):]
			return true, false
		}
		e.cleared = e.cleared[(visited+1)/2:]
		m.alloc.search.scanned++
	}
	return false, true
}

// collect finds up to n free blocks in the first cleared segments. The error is that of loader.pin.
func (e *evacuation) collect(m *Map, n int) (visited int, err error) {
	r := &m.space
	m.alloc.forgetFound()
	for visited < min(len(e.cleared), segmentsPerPage) && len(m.alloc.found) < n {
		next := e.cleared[visited]
		visited++
		if !r.searchable(next.page) {
			continue
		}
		bitmaps, err := m.loader.pin([]uint64{r.bitmapOf(next.page)})
		if err != nil {
			return visited, err
		}
		p := r.bitmap(next.page, bitmaps[0].data)
		from, to := p.positions(next.index)
		m.alloc.collect(&p, from, to, n)
	}
	return visited, nil
}
