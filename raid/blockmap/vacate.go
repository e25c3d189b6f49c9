package blockmap

import "sort"

// A pool releases its last parts once they are empty. So the map is first confined to the other
// parts, and then a sweep moves the remaining blocks. No block enters the last parts meanwhile, and
// a block never changes its logical address, so one complete pass finds them all.

// vacating is the state of that work.
type vacating struct {
	parts      int // number of parts to which the map is confined; 0: not confined
	emptyPages int // the last pages of the other parts, as far as they are known to be empty

	durableNs int64 // from when a power cut cannot bring back a head that names those parts; 0: unknown
}

// Confine restricts allocation to the first parts of the pool; 0 lifts the restriction.
func (m *Map) Confine(parts int) {
	if parts != m.space.vacate.parts {
		m.space.vacate = vacating{parts: parts}
		m.Snapshots.Sweep.dequeue(len(m.Snapshots.Sweep.queue.copied))
	}
}

// usable returns the number of parts in which blocks may be allocated.
func (r *freeSpace) usable() int {
	if r.vacate.parts != 0 {
		return r.vacate.parts
	}
	return len(r.cfg.Parts)
}

// leaves reports whether a block is in a part that is being vacated.
func (r *freeSpace) leaves(place uint64) bool {
	return r.vacate.parts != 0 && place >= r.cfg.Parts[r.vacate.parts-1]
}

// Vacate does a step of moving all blocks out of the parts that are being vacated. Empty says that
// these parts hold no blocks any more, and that this is durable. The first pass may be partial,
// because it continues where an earlier one was interrupted.
func (s *Sweep) Vacate(token uint64) {
	m, k := s.m, &s.m.Snapshots
	s.step(token, func() error {
		if m.space.vacate.parts == 0 {
			return ErrBusy
		}
		switch empty, ok := m.alloc.vacated(); {
		case !ok:
			return errWait
		case empty && m.space.vacate.durableNs != 0:
			released := m.now >= m.space.vacate.durableNs && !s.waits()
			k.result(Result{Token: token, Empty: released, More: !released})
			return nil
		case !empty:
			return s.advance(token, &scan{m: m, cursor: &m.head.sweep.VacateAt, roots: k.roots(),
				evicts: m.space.leaves, find: m.alloc.findTogether})
		}
		m.cfg.Guard.Require(len(m.head.move.blocks) == 0, "no move is recorded when parts are released")
		m.change.begin()
		m.head.parts, m.head.sweep.VacateAt = uint32(m.space.vacate.parts), 0
		m.head.sweep.Changed = s.dataBlocks() // the moves have outdated the estimate of fragmentation
		released := m.cfg.DurableNs == 0 && !s.waits()
		k.settle(Result{Token: token, Empty: released, More: !released}, func() {
			if !released && int(m.head.parts) == m.space.vacate.parts { // unless the map was unconfined meanwhile
				m.space.vacate.durableNs = m.now + m.cfg.DurableNs
			}
		})
		return nil
	})
}

// findTogether prefers open segments, so that vacating does not fragment the volume.
func (a *allocator) findTogether(n int) (ok, full bool) {
	if ok, none := a.findOpen(n); !none {
		return ok, false
	}
	return a.find(n)
}

// vacatedPages bounds the pages that one call of vacated looks at.
const vacatedPages = 16384

// vacated reports whether the bitmaps of the parts that are being vacated show no block in use. ok
// is false if that is not known yet.
func (a *allocator) vacated() (empty, ok bool) {
	r := a.space
	for range vacatedPages {
		page := len(r.pages) - 1 - r.vacate.emptyPages
		if page < r.parts[r.vacate.parts].page {
			return true, true
		}
		p, from, to := r.bounds(page)
		if place := r.bitmapOf(page); r.pages[page] < 0 {
			n := min(place+1-p.bitmap, sweepLoads)
			a.loader.load(place+1-n, n, func(uint64, []byte) {}, nil)
			return false, false
		}
		if uint64(r.pages[page]) != to-clamp(p.start, from, to) {
			return false, true
		}
		r.vacate.emptyPages++
	}
	return false, false
}

// OccupiedParts returns the number of parts, without the last ones that Vacate has found empty.
func (m *Map) OccupiedParts() int {
	r := &m.space
	return sort.Search(len(r.parts), func(i int) bool { return r.parts[i].page >= len(r.pages)-r.vacate.emptyPages })
}
