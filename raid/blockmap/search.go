package blockmap

import (
	"slices"

	"clade/raid"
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
func (a *allocator) find(n int) (ok, full bool) {
	r := a.space
	a.found, a.taken = a.found[:a.reserved], 0
	switch {
	case n == len(a.found):
		return true, false
	case a.free() < int64(n):
		return false, true
	case a.loader.awaits(a.search.awaited):
		return false, false
	}
	if a.head.next == 0 {
		first, _, _ := r.page(r.parts[0].start)
		a.head.next = cursorAt(first, 0)
	}
	s := search{alloc: a, blocks: n, cursor: &a.head.next}
	a.search.awaited = 0
	switch result := s.run(); {
	case result == searchFound:
		a.countAhead(r.index.free)
		return true, false
	case result == searchWaits || !a.counter.countAll():
		a.search.awaited = a.loader.lack
		return false, false
	case len(a.evacuating) > 0:
		a.evacuate(nil)
		return a.find(n)
	}
	a.search.exhausted = true
	return false, true
}

// findOpen is find for blocks that will be read together. It uses only open segments, and continues
// where its last call ended. none says that the whole pool has too few such blocks.
func (a *allocator) findOpen(n int) (ok, none bool) {
	a.forgetFound()
	s := search{alloc: a, blocks: n, cursor: &a.search.nextOpen, onlyOpen: true}
	result := s.run()
	return result == searchFound, result == searchShort && a.counter.countAll()
}

// evacuate keeps new blocks out of some segments, until find has no others left.
func (a *allocator) evacuate(segments map[segment]bool) {
	a.evacuating = segments
	a.space.reconsider()
}

// search is one attempt to fill allocator.found from the pages that are counted.
type search struct {
	alloc    *allocator
	blocks   int
	cursor   *uint64 // it advances only if the attempt succeeds
	onlyOpen bool
}

type searchResult int

const (
	searchShort searchResult = iota // more blocks are needed
	searchFound
	searchWaits // for loader.lack
)

func (s *search) run() searchResult {
	a, r := s.alloc, s.alloc.space
	limit := r.usablePages()
	current, position := splitCursor(*s.cursor)
	if result := s.visit(current, position); result != searchShort {
		return result
	}
	// A pool that is being filled for the first time continues in the next page.
	if next := current + 1; next < limit && r.countable(next) && a.counter.loadPage(next) {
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
	a, r := s.alloc, s.alloc.space
	for page := range pages.around(start, limit) {
		if result := s.visit(page, 0); result != searchShort {
			return result
		}
		_, from, to := r.bounds(page)
		if slices.ContainsFunc(a.found, func(place uint64) bool { return from <= place && place < to }) {
			continue
		}
		r.index.skip(page, s.onlyOpen && !r.index.skipped[page])
		if a.pauseSearch() {
			return searchWaits
		}
	}
	return searchShort
}

// pauseSearch reports whether this turn's searches have done enough work. The map gets its next
// turn when a request completes, so the search then waits for a read of the head.
func (a *allocator) pauseSearch() bool {
	work := a.search.scanned + a.search.passed/wordsPerPage
	if work < a.shape.stepPages {
		return false
	}
	delete(a.loader.lost, a.cfg.Home) // its contents are not needed
	a.loader.load(a.cfg.Home, 1, func(uint64, []byte) {}, nil)
	return true
}

// searchable reports whether a page may have blocks that can be allocated (V13, V18).
func (r *freeSpace) searchable(page int) bool {
	return page < r.usablePages() && r.pages[page] != 0 && !r.index.skipped[page] && !r.stuck[r.bitmapOf(page)] &&
		!r.avoided.contains(page)
}

// visit collects the usable blocks of a page, from a position on.
func (s *search) visit(page int, position uint64) searchResult {
	a, r := s.alloc, s.alloc.space
	if !r.searchable(page) {
		return searchShort
	}
	b := a.loader.cache.get(r.bitmapOf(page))
	if b == nil {
		if a.counter.loadPage(page) {
			return searchWaits
		}
		return searchShort
	}
	p := r.bitmap(page, b.data)
	for i := p.segmentAt(position); i < p.segments(); i++ {
		from, to := p.positions(i)
		entered := position > from // it was open then
		if a.evacuating[segment{page, i}] || (s.onlyOpen && !entered && p.ifOpen(p.freeIn(i)) == 0) {
			continue
		}
		end := a.collect(&p, max(from, position), to, s.blocks)
		if len(a.found) == s.blocks {
			*s.cursor = cursorAt(page, end)
			return searchFound
		}
	}
	a.search.scanned++
	return searchShort
}

// collect adds the usable blocks at positions [i, end) of a page to a.found, until that holds n. It
// returns the position at which it stopped. end is the end of a stripe.
func (a *allocator) collect(p *pageBitmap, i, end uint64, n int) uint64 {
	k, unit, stripe := uint64(a.cfg.K), uint64(a.cfg.UnitBlocks), a.cfg.stripeBlocks()
	for ; i < end && len(a.found) < n; i++ {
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
		if a.space.available(place) && !slices.Contains(a.found, place) {
			a.found = append(a.found, place)
		} else {
			a.search.passed++
		}
	}
	return i
}

// available reports whether a free block may be allocated now.
func (r *freeSpace) available(place uint64) bool {
	resting := r.rest.blocks[place] != 0
	stuck := r.stuck[place]
	return !resting && !stuck && !r.held[place]
}

// beginTurn makes the blocks available that have rested long enough. After a search has failed, the
// next one also tries the pages again that were unreadable.
func (a *allocator) beginTurn() {
	a.space.rest.turn(func(place uint64) {
		if len(a.space.index.skipped) > 0 {
			page, _, _ := a.space.page(place)
			a.space.reindex(page)
		}
	})
	if a.search.exhausted {
		a.space.reconsider()
	}
	a.search.scanned, a.search.passed, a.search.exhausted = 0, 0, false
}

// findForStream looks for blocks in the open segments that are known. If there are too few, it has
// more pages counted, but does not wait for that.
func (a *allocator) findForStream(n int) searchResult {
	r := a.space
	if n == a.reserved {
		return searchShort
	}
	result := searchShort
	if r.index.openFree >= int64(n) {
		s := search{alloc: a, blocks: n, cursor: &a.head.next, onlyOpen: true}
		result = s.run()
	}
	if result != searchWaits {
		a.countAhead(r.index.openFree)
	}
	return result
}

// reserveBeside reserves up to n blocks for data, in the first candidates that have space. It
// returns false if a bitmap has to be read first, which it does only for the best segment.
func (a *allocator) reserveBeside(candidates []neighbourhood, n int) bool {
	r := a.space
	for i, near := range candidates {
		if !r.searchable(near.page) || a.evacuating[near.segment] {
			continue
		}
		b := a.loader.cache.get(r.bitmapOf(near.page))
		if b == nil {
			if i == 0 && a.counter.loadPage(near.page) {
				return false
			}
			continue
		}
		p := r.bitmap(near.page, b.data)
		from, to := p.positions(near.index)
		if cursorAt(near.page, from) < a.head.next && a.head.next < cursorAt(near.page, to) {
			break // find continues there anyway, row by row
		}
		a.collect(&p, from, to, n)
		if len(a.found) == n {
			break
		}
	}
	a.reserveFound(forData)
	return true
}

// countAhead counts more pages in the background while few suitable blocks are known.
func (a *allocator) countAhead(known int64) {
	if known < reservePages*int64(a.shape.pageBits) && a.space.index.free < a.free() {
		a.counter.countAll()
		a.loader.lack = 0
	}
}
