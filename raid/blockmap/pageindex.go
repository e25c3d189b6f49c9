package blockmap

import (
	"encoding/binary"
	"math/bits"
	"slices"

	"clade/raid"
	"clade/raid/rule"
)

// The bitmap of 10 TiB has 320 MiB, so an owner reads only as much of it as it needs. It counts the
// free blocks of each page that it reads, and indexes the pages by that count. Hints in the head
// tell the next owner which pages to read first.

const (
	// ranks is the number of classes of pages: with at least 4096, 512, 64, 8 and 1 free blocks.
	ranks = 5
	// reservePages is how many pages' worth of free space should be known before writes need it.
	reservePages = 16
)

// pageIndex says which of the counted pages are worth searching.
type pageIndex struct {
	byRank   [ranks]pageSet
	withOpen pageSet  // pages that have an open segment
	open     []uint16 // free blocks in the open segments of each page
	// Pages that a search could not read, or where it could use no free block. They are left out of
	// their sets until that may have changed, so a search that is resumed does not repeat its work.
	skipped map[int]bool

	free, openFree int64 // sums over the counted pages
	reranked       bool  // since the hints were updated

	uncounted int    // all pages from this one on are counted or skipped
	singly    int    // pages from this one on are read one by one, because a combined read failed
	reading   uint64 // the block with which the last read for counting began, +1
}

// forgetCounts returns to the state of a new owner.
func (r *freeSpace) forgetCounts() {
	last := &r.parts[len(r.parts)-1]
	n := last.page + int(last.start-last.bitmap)
	r.pages = slices.Repeat([]int32{-1}, n) // 3 MiB at 100 TiB, and hosts wait for the takeover
	r.index = pageIndex{withOpen: newPageSet(n), open: make([]uint16, n), skipped: map[int]bool{},
		uncounted: n, singly: n}
	for i := range r.index.byRank {
		r.index.byRank[i] = newPageSet(n)
	}
}

// loaded counts the free blocks of a page, if the block that was read is its bitmap.
func (r *freeSpace) loaded(place uint64, data []byte) {
	if p := r.of(place); place >= p.bitmap && place < p.start {
		r.counted(p.page+int(place-p.bitmap), data)
	}
}

// counted records the number of free blocks in a page whose bitmap has been read.
func (r *freeSpace) counted(page int, data []byte) {
	if r.pages[page] >= 0 {
		return
	}
	p := r.bitmap(page, data)
	free, open := 0, 0
	for _, n := range r.segmentFree(page, &block{data: data}) {
		free += n
		open += p.ifOpen(n)
	}
	r.pages[page] = 0
	r.addFree(page, free, open)
}

// addFree changes a page's counts of free blocks: of all, and of those in open segments.
func (r *freeSpace) addFree(page, free, open int) {
	x := &r.index
	r.pages[page] += int32(free)
	x.open[page] += uint16(open)
	x.free += int64(free)
	x.openFree += int64(open)
	r.reindex(page)
}

// reindex puts a page into the sets that its counts call for.
func (r *freeSpace) reindex(page int) {
	x, free := &r.index, r.pages[page]
	delete(x.skipped, page)
	if free < 0 {
		x.uncounted = max(x.uncounted, page+1)
		return
	}
	rank := max(ranks-(bits.Len32(uint32(free))+2)/3, 0)
	for i := range x.byRank {
		if x.byRank[i].set(page, i == rank) {
			x.reranked = true
		}
	}
	x.withOpen.set(page, x.open[page] > 0)
}

// skip hides a page from searches for open segments, or from all searches.
func (x *pageIndex) skip(page int, onlyOpen bool) {
	x.skipped[page] = !onlyOpen
	x.withOpen.set(page, false)
	for i := 0; i < ranks && !onlyOpen; i++ {
		x.byRank[i].set(page, false)
	}
}

// reconsider makes searches try all skipped pages again.
func (r *freeSpace) reconsider() {
	for page := range r.index.skipped {
		r.reindex(page)
	}
}

// usablePages returns the number of pages in which blocks may be allocated (V18).
func (r *freeSpace) usablePages() int {
	if parts := r.usable(); parts < len(r.parts) && !rule.Off("V18") {
		return r.parts[parts].page
	}
	return len(r.pages)
}

// countable reports whether a page has yet to be read.
func (r *freeSpace) countable(page int) bool { return r.pages[page] < 0 && !r.index.skipped[page] }

// lastUncounted returns the highest page that has yet to be read; -1: the count is complete.
func (r *freeSpace) lastUncounted() int {
	x := &r.index
	for x.uncounted > 0 && !r.countable(x.uncounted-1) {
		x.uncounted--
	}
	return x.uncounted - 1
}

// openBlocks returns the free blocks in all open segments that are known, and whether all are.
func (r *freeSpace) openBlocks() (n int64, complete bool) {
	return r.index.openFree, r.lastUncounted() < 0
}

// countAll reports whether all readable pages are counted. If not, it reads the next ones: first
// those with a hint, then the others from the end, because the newest part is usually the emptiest.
func (m *Map) countAll() bool {
	r, x := &m.space, &m.space.index
	for r.lastUncounted() >= 0 {
		if m.awaits(x.reading) {
			return false
		}
		if page, ok := m.nextHint(); ok {
			m.loadPage(page)
		} else {
			m.countBackFrom(r.lastUncounted())
		}
		x.reading = m.lack
	}
	return true
}

// awaits reports whether a block (+1) is being read. If so, the current attempt waits for it.
func (m *Map) awaits(need uint64) bool {
	if need == 0 || !m.loading[need-1] {
		return false
	}
	m.lack = need
	return true
}

// countBackFrom reads a page together with the uncounted pages before it, without caching them.
func (m *Map) countBackFrom(last int) {
	r, first := &m.space, last
	lowest := max(r.partOf(last).page, last+1-m.shape.stepPages)
	for last < r.index.singly && first > lowest && r.countable(first-1) && !m.lost[r.bitmapOf(first-1)] {
		first--
	}
	if first == last {
		m.loadPage(last)
		return
	}
	place := r.bitmapOf(first)
	m.load(place, uint64(last+1-first), func(uint64, []byte) {}, func(kind raid.DoneKind) {
		if kind == raid.DoneUnreadable {
			delete(m.lost, place) // the lost block may be another one
			r.index.singly = first
		}
	})
}

// loadPage starts to read the bitmap of a page into the cache. It skips an unreadable page, because
// there are others, and returns false if that is known already.
func (m *Map) loadPage(page int) bool {
	place := m.space.bitmapOf(page)
	if m.lost[place] {
		m.space.index.skip(page, false)
		return false
	}
	m.load(place, 1, m.cached(place), func(kind raid.DoneKind) {
		if kind == raid.DoneUnreadable {
			m.space.index.skip(page, false)
		}
	})
	return true
}

// countAhead counts more pages in the background while few suitable blocks are known.
func (m *Map) countAhead(known int64) {
	if known < reservePages*int64(m.shape.pageBits) && m.space.index.free < m.free() && !rule.Off("COUNT_AHEAD") {
		m.countAll()
		m.lack = 0
	}
}

// hints are the numbers, +1, of the emptiest pages that an owner knew, as they are stored at the
// end of the head. They only say where to look, and are never taken for counts. So they need no
// feature bit: earlier releases ignore and erase them.
type hints [4 * hintsMax]byte

const (
	hintsMax = 128
	atHints  = raid.BlockBytes - 4*hintsMax
)

// uncountedHints yields the hinted pages that have yet to be read. The pool may have shrunk since
// the hints were stored.
func (m *Map) uncountedHints(yield func(page int) bool) {
	limit := uint32(m.space.usablePages())
	for hint := range slices.Chunk(m.head.hints[:], 4) {
		n := binary.LittleEndian.Uint32(hint)
		inPool := n <= limit || rule.Off("HINT_RANGE")
		if n != 0 && inPool && m.space.countable(int(n-1)) && !yield(int(n-1)) {
			return
		}
	}
}

func (m *Map) nextHint() (page int, ok bool) {
	for page := range m.uncountedHints {
		return page, true
	}
	return 0, false
}

// updateHints prepares the hints for a commit. Those that this owner has not followed yet stay,
// behind the pages of the first rank.
func (m *Map) updateHints() {
	x := &m.space.index
	if !x.reranked || rule.Off("HINTS") {
		return
	}
	x.reranked = false
	var updated hints
	list := updated[:0]
	add := func(page int) bool {
		if len(list) == len(updated) {
			return false
		}
		list = binary.LittleEndian.AppendUint32(list, uint32(page+1))
		return true
	}
	for rank := range x.byRank {
		x.byRank[rank].around(0, m.space.usablePages())(add)
		if rank == 0 && !rule.Off("HINTS_KEPT") {
			m.uncountedHints(add)
		}
	}
	m.head.hints = updated
}
