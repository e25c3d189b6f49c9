package blockmap

import (
	"iter"
	"math/bits"
)

// pageSet is an ordered set of page numbers. A second level of bits marks the words that are not
// zero, so finding the next member takes 200 steps at 100 TiB.
type pageSet struct{ words, summary []uint64 }

func newPageSet(pages int) pageSet {
	return pageSet{make([]uint64, pages/64+1), make([]uint64, (pages/64+1)/64+1)}
}

// set adds or removes a page, and reports whether that has changed the set.
func (s *pageSet) set(page int, member bool) bool {
	w := page / 64
	if (s.words[w]>>(page%64)&1 != 0) == member {
		return false
	}
	s.words[w] ^= 1 << (page % 64)
	s.summary[w/64] &^= 1 << (w % 64)
	if s.words[w] != 0 {
		s.summary[w/64] |= 1 << (w % 64)
	}
	return true
}

// next returns the first member from a page on; -1: there is none.
func (s *pageSet) next(page int) int {
	w := page / 64
	if next := nextBit(s.words[:w+1], page); next >= 0 {
		return next
	}
	if w = nextBit(s.summary, w+1); w < 0 {
		return -1
	}
	return nextBit(s.words, 64*w)
}

func nextBit(words []uint64, bit int) int {
	for ; bit/64 < len(words); bit += 64 - bit%64 {
		if rest := words[bit/64] >> (bit % 64); rest != 0 {
			return bit + bits.TrailingZeros64(rest)
		}
	}
	return -1
}

// around yields the members below limit, starting at a page and wrapping around.
func (s *pageSet) around(start, limit int) iter.Seq[int] {
	return func(yield func(int) bool) {
		start := min(start, limit)
		for _, r := range [...][2]int{{start, limit}, {0, start}} {
			for page := s.next(r[0]); page >= 0 && page < r[1]; page = s.next(page + 1) {
				if !yield(page) {
					return
				}
			}
		}
	}
}
