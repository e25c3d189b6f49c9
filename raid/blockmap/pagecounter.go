package blockmap

import (
	"encoding/binary"
	"slices"

	"clade/raid"
)

// pageCounter decides which bitmaps to read next, so that the index learns of free blocks. It also
// maintains the hints from which the next owner starts.
type pageCounter struct {
	shape  *shape
	space  *freeSpace
	loader *loader
	hints  *hints // in the head

	singly  int    // pages from this one on are read one by one, because a combined read failed
	reading uint64 // the block with which the last read for counting began, +1
}

func newPageCounter(s *shape, space *freeSpace, l *loader, h *hints) pageCounter {
	c := pageCounter{shape: s, space: space, loader: l, hints: h}
	c.restart()
	return c
}

// restart returns to the state of a new owner.
func (c *pageCounter) restart() { c.singly, c.reading = len(c.space.pages), 0 }

// countAll reports whether all readable pages are counted. If not, it reads the next ones: first
// those with a hint, then the others from the end, because the newest part is usually the emptiest.
func (c *pageCounter) countAll() bool {
	r := c.space
	for r.lastUncounted() >= 0 {
		if c.loader.awaits(c.reading) {
			return false
		}
		if page, ok := c.nextHint(); ok {
			c.loadPage(page)
		} else {
			c.countBackFrom(r.lastUncounted())
		}
		c.reading = c.loader.lack
	}
	return true
}

// countBackFrom reads a page together with the uncounted pages before it, without caching them.
func (c *pageCounter) countBackFrom(last int) {
	r, first := c.space, last
	lowest := max(r.partOf(last).page, last+1-c.shape.stepPages)
	for last < c.singly && first > lowest && r.countable(first-1) && !c.loader.lost[r.bitmapOf(first-1)] {
		first--
	}
	if first == last {
		c.loadPage(last)
		return
	}
	place := r.bitmapOf(first)
	c.loader.load(place, uint64(last+1-first), func(uint64, []byte) {}, func(kind raid.DoneKind) {
		if kind == raid.DoneUnreadable {
			delete(c.loader.lost, place) // the lost block may be another one
			c.singly = first
		}
	})
}

// loadPage starts to read the bitmap of a page into the cache. It skips an unreadable page, because
// there are others, and returns false if that is known already.
func (c *pageCounter) loadPage(page int) bool {
	place := c.space.bitmapOf(page)
	if c.loader.lost[place] {
		c.space.index.skip(page, false)
		return false
	}
	c.loader.load(place, 1, c.loader.cached(place), func(kind raid.DoneKind) {
		if kind == raid.DoneUnreadable {
			c.space.index.skip(page, false)
		}
	})
	return true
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
func (c *pageCounter) uncountedHints(yield func(page int) bool) {
	limit := uint32(c.space.usablePages())
	for hint := range slices.Chunk(c.hints[:], 4) {
		n := binary.LittleEndian.Uint32(hint)
		inPool := n <= limit
		if n != 0 && inPool && c.space.countable(int(n-1)) && !yield(int(n-1)) {
			return
		}
	}
}

func (c *pageCounter) nextHint() (page int, ok bool) {
	for page := range c.uncountedHints {
		return page, true
	}
	return 0, false
}

// updateHints prepares the hints for a commit. Those that this owner has not followed yet stay,
// behind the pages of the first rank.
func (c *pageCounter) updateHints() {
	x := &c.space.index
	if !x.reranked {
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
		x.byRank[rank].around(0, c.space.usablePages())(add)
		if rank == 0 {
			c.uncountedHints(add)
		}
	}
	*c.hints = updated
}
