package blockmap

import (
	"errors"
	"maps"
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
	bitmaps, err := m.pin(places)
	if errors.Is(err, errWait) { // unreadable pages merely offer no candidates
		return err
	}
	limit := int(min(max(m.free(), 0)/2/int64(r.segmentBlocks), evacuatedMax))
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
	if len(chosen) == 0 {
		return ErrFull
	}
	if e.tried == nil || len(e.tried) > 4*evacuatedMax {
		e.tried = map[segment]bool{}
	}
	maps.Copy(e.tried, chosen)
	r.evacuate(chosen)
	return nil
}

// evacuate does a step of an evacuation.
func (s *Sweep) evacuate(token uint64) error {
	m, h := s.m, &s.m.head.sweep
	if len(m.space.evacuating) == 0 {
		if err := s.evacuation.choose(m); err != nil {
			return err
		}
		m.Snapshots.result(Result{Token: token, More: true})
		return nil
	}
	c := &scan{m: m, cursor: &h.EvacuateAt, roots: m.Snapshots.roots(), find: m.sparing(m.find)}
	c.evicts = func(place uint64) bool {
		c.looked += 4 // finding the segment costs more than reading the entry
		return m.space.evacuating[m.space.segmentOf(place)]
	}
	c.stepped = func(r Result, _ bool) {
		if !r.More {
			h.Phase = ordering
		}
	}
	return s.advance(token, c)
}
