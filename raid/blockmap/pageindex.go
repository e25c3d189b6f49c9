package blockmap

import (
	"math/bits"
	"slices"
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

	uncounted int // all pages from this one on are counted or skipped
}

// forgetCounts returns to the state of a new owner.
func (r *freeSpace) forgetCounts() {
	last := &r.parts[len(r.parts)-1]
	n := last.page + int(last.start-last.bitmap)
	r.pages = slices.Repeat([]int32{-1}, n) // 3 MiB at 100 TiB, and hosts wait for the takeover
	r.index = pageIndex{withOpen: newPageSet(n), open: make([]uint16, n), skipped: map[int]bool{},
		uncounted: n}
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
	if parts := r.usable(); parts < len(r.parts) {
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
