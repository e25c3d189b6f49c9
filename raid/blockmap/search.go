package blockmap

import (
	"slices"

	"clade/raid"
	"clade/raid/rule"
)

// The search for free blocks runs in the node's core loop, so its work must not grow with the
// volume. It continues where the last allocation ended, and then asks the index (pageindex.go) for
// the emptiest pages. Each page that it visits either yields a block or leaves the index.

// wordsPerPage is the cost of scanning a page, in units that equal looking at one block.
const wordsPerPage = raid.BlockBytes / 8

// searching is the state that all searches share.
type searching struct {
	scanned   int    // pages that were scanned to their end in this turn
	passed    int    // free blocks that were passed over in this turn, because they are not available
	awaited   uint64 // the block for which the last call of find had to wait, +1
	exhausted bool   // a search has failed in this turn although blocks are free
	nextOpen  uint64 // the cursor of findOpen
}

// A cursor is a page and a position in it, in the format of head.next.
func cursorAt(page int, position uint64) uint64 { return uint64(page)<<32 | position }

func splitCursor(cursor uint64) (page int, position uint64) {
	return int(cursor >> 32), cursor & (1<<32 - 1)
}

// find looks for n free blocks, which take then returns. ok is false if a bitmap block has to be
// read first, or if there is not enough space; in the latter case full is true.
func (m *Map) find(n int) (ok, full bool) {
	r := &m.space
	r.found, r.taken = r.found[:r.reserved], 0
	switch {
	case n == len(r.found):
		return true, false
	case m.free() < int64(n) && !rule.Off("V11"):
		return false, true
	case m.awaits(r.search.awaited):
		return false, false
	}
	if m.head.next == 0 {
		first, _, _ := r.page(r.parts[0].start)
		m.head.next = cursorAt(first, 0)
	}
	s := search{m: m, blocks: n, cursor: &m.head.next}
	r.search.awaited = 0
	switch result := s.run(); {
	case result == searchFound:
		m.countAhead(r.index.free)
		return true, false
	case result == searchWaits || !m.countAll():
		r.search.awaited = m.lack
		return false, false
	case len(r.evacuating) > 0:
		r.evacuate(nil)
		return m.find(n)
	}
	r.search.exhausted = true
	return rule.Off("V11"), true
}

// findOpen is find for blocks that will be read together. It uses only open segments, and continues
// where its last call ended. none says that the whole pool has too few such blocks.
func (m *Map) findOpen(n int) (ok, none bool) {
	m.space.forgetFound()
	s := search{m: m, blocks: n, cursor: &m.space.search.nextOpen, onlyOpen: true}
	result := s.run()
	return result == searchFound, result == searchShort && m.countAll()
}

// evacuate keeps new blocks out of some segments, until find has no others left.
func (r *freeSpace) evacuate(segments map[segment]bool) {
	r.evacuating = segments
	r.reconsider()
}

// search is one attempt to fill freeSpace.found from the pages that are counted.
type search struct {
	m        *Map
	blocks   int
	cursor   *uint64 // it advances only if the attempt succeeds
	onlyOpen bool
}

type searchResult int

const (
	searchShort searchResult = iota // more blocks are needed
	searchFound
	searchWaits // for Map.lack
)

func (s *search) run() searchResult {
	r := &s.m.space
	limit := r.usablePages()
	current, position := splitCursor(*s.cursor)
	if result := s.visit(current, position); result != searchShort {
		return result
	}
	// A pool that is being filled for the first time continues in the next page.
	if next := current + 1; next < limit && r.countable(next) && s.m.loadPage(next) {
		return searchWaits
	}
	if s.onlyOpen {
		return s.visitAll(&r.index.withOpen, current+1, limit)
	}
	for rank := range r.index.byRank {
		if result := s.visitAll(&r.index.byRank[rank], current+1, limit); result != searchShort {
			return result
		}
	}
	return searchShort
}

func (s *search) visitAll(pages *pageSet, start, limit int) searchResult {
	r := &s.m.space
	for page := range pages.around(start, limit) {
		if result := s.visit(page, 0); result != searchShort {
			return result
		}
		_, from, to := r.bounds(page)
		if slices.ContainsFunc(r.found, func(place uint64) bool { return from <= place && place < to }) {
			continue
		}
		r.index.skip(page, s.onlyOpen && !r.index.skipped[page])
		if s.m.pauseSearch() {
			return searchWaits
		}
	}
	return searchShort
}

// pauseSearch reports whether this turn's searches have done enough work. The map gets its next
// turn when a request completes, so the search then waits for a read of the head.
func (m *Map) pauseSearch() bool {
	work := m.space.search.scanned + m.space.search.passed/wordsPerPage
	if work < m.shape.stepPages || rule.Off("SEARCH_PAUSE") {
		return false
	}
	delete(m.lost, m.cfg.Home) // its contents are not needed
	m.load(m.cfg.Home, 1, func(uint64, []byte) {}, nil)
	return true
}

// searchable reports whether a page may have blocks that can be allocated (V13, V18).
func (r *freeSpace) searchable(page int) bool {
	return page < r.usablePages() && r.pages[page] != 0 && !r.index.skipped[page] && !r.stuck[r.bitmapOf(page)]
}

// visit collects the usable blocks of a page, from a position on.
func (s *search) visit(page int, position uint64) searchResult {
	r := &s.m.space
	if !r.searchable(page) {
		return searchShort
	}
	b := s.m.cache.get(r.bitmapOf(page))
	if b == nil {
		if s.m.loadPage(page) {
			return searchWaits
		}
		return searchShort
	}
	p := r.bitmap(page, b.data)
	for i := p.segmentAt(position); i < p.segments(); i++ {
		from, to := p.positions(i)
		entered := position > from // it was open then
		if r.evacuating[segment{page, i}] || (s.onlyOpen && !entered && p.ifOpen(p.freeIn(i)) == 0) {
			continue
		}
		end := r.collect(&p, max(from, position), to, s.blocks)
		if len(r.found) == s.blocks {
			*s.cursor = cursorAt(page, end)
			return searchFound
		}
	}
	r.search.scanned++
	return searchShort
}

// collect adds the usable blocks at positions [i, end) of a page to r.found, until that holds n. It
// returns the position at which it stopped. end is the end of a stripe.
func (r *freeSpace) collect(p *pageBitmap, i, end uint64, n int) uint64 {
	k, unit, stripe := uint64(r.cfg.K), uint64(r.cfg.UnitBlocks), r.cfg.stripeBlocks()
	for ; i < end && len(r.found) < n; i++ {
		j := i % stripe
		if j == 0 { // pass over full stripes a word at a time
			next, ok := p.nextFree(p.origin+i, p.origin+end)
			if !ok {
				return end
			}
			i = (next - p.origin) / stripe * stripe
		}
		place := p.origin + i - j + j%k*unit + j/k
		if !p.isFree(place) {
			continue
		}
		if r.available(place) && !slices.Contains(r.found, place) {
			r.found = append(r.found, place)
		} else {
			r.search.passed++
		}
	}
	return i
}

// available reports whether a free block may be allocated now.
func (r *freeSpace) available(place uint64) bool {
	resting := r.rest.blocks[place] != 0 && !rule.Off("V6")
	stuck := r.stuck[place] && !rule.Off("V13")
	return !resting && !stuck
}

// beginTurn makes the blocks available that have rested long enough. After a search has failed, the
// next one also tries the pages again that were unreadable.
func (r *freeSpace) beginTurn() {
	r.rest.turn(func(place uint64) {
		if len(r.index.skipped) > 0 && !rule.Off("SKIP_RESTED") {
			page, _, _ := r.page(place)
			r.reindex(page)
		}
	})
	if r.search.exhausted && !rule.Off("SKIP_RETRY") {
		r.reconsider()
	}
	r.search.scanned, r.search.passed, r.search.exhausted = 0, 0, false
}
