package blockmap

import (
	"encoding/binary"
	"math/bits"
)

// segmentsPerPage makes a segment 2 MiB, before it is rounded up to whole stripes.
const segmentsPerPage = 64

// segment is a run of whole stripes within a page. It is open if at least half of it is free.
type segment struct{ page, index int }

// pageBitmap says which blocks of a page are free.
//
// Blocks are allocated row by row, so that consecutive allocations share their parity blocks. A
// position counts blocks in that order, from the start of the stripe in which the page begins.
type pageBitmap struct {
	data     []byte
	from, to uint64 // the page's blocks
	origin   uint64 // the block at position 0
	home     uint64 // blocks below are free if their bit is set
	pool     uint64 // blocks from here on are free if their bit is clear

	segmentBlocks uint64
}

// bitmap interprets data as the bitmap block of a page. Without data, only its geometry is usable.
func (r *freeSpace) bitmap(page int, data []byte) pageBitmap {
	p, from, to := r.bounds(page)
	return pageBitmap{data: data, from: from, to: to, origin: from - from%r.cfg.stripeBlocks(),
		home: r.cfg.Home, pool: p.start, segmentBlocks: r.segmentBlocks}
}

func (c *Config) stripeBlocks() uint64 { return uint64(c.K * c.UnitBlocks) }

// freeBits returns a bit for each free block in [from, to), as far as one word of the bitmap
// reaches. Bit 0 stands for from, and next is the first block of the next word.
func (p *pageBitmap) freeBits(from, to uint64) (free, next uint64) {
	bit := from - p.from
	word := binary.LittleEndian.Uint64(p.data[bit/64*8:]) >> (bit % 64)
	next = from + 64 - bit%64
	free = word&bitsBelow(from, p.home) | ^word&^bitsBelow(from, p.pool)
	return free & bitsBelow(from, min(to, next)), next
}

// bitsBelow returns the mask of the blocks below limit, in a word whose bit 0 stands for from.
func bitsBelow(from, limit uint64) uint64 { return 1<<(max(limit, from)-from) - 1 }

func (p *pageBitmap) isFree(place uint64) bool {
	if place < p.from || place >= p.to {
		return false
	}
	free, _ := p.freeBits(place, place+1)
	return free != 0
}

// nextFree returns the first free block of the page in [from, to).
func (p *pageBitmap) nextFree(from, to uint64) (place uint64, ok bool) {
	for from, to = max(from, p.from), min(to, p.to); from < to; {
		free, next := p.freeBits(from, to)
		if free != 0 {
			return from + uint64(bits.TrailingZeros64(free)), true
		}
		from = next
	}
	return 0, false
}

// segmentAt returns the index of the segment that contains a position. The last segment also gets
// the rest of a page that begins within a stripe.
func (p *pageBitmap) segmentAt(position uint64) int {
	return int(min(position/p.segmentBlocks, segmentsPerPage-1))
}

// segments returns the number of segments in the page.
func (p *pageBitmap) segments() int { return p.segmentAt(p.to-1-p.origin) + 1 }

// positions returns the range of a segment.
func (p *pageBitmap) positions(index int) (from, to uint64) {
	from = uint64(index) * p.segmentBlocks
	if index == segmentsPerPage-1 {
		return from, from + 2*p.segmentBlocks
	}
	return from, from + p.segmentBlocks
}

// freeIn counts the free blocks of a segment.
func (p *pageBitmap) freeIn(index int) (n int) {
	from, to := p.positions(index)
	for from, to = max(p.origin+from, p.from), min(p.origin+to, p.to); from < to; {
		free, next := p.freeBits(from, to)
		n += bits.OnesCount64(free)
		from = next
	}
	return n
}

// ifOpen returns a segment's number of free blocks if that makes it open, and otherwise 0.
func (p *pageBitmap) ifOpen(free int) int {
	if 2*uint64(free) < p.segmentBlocks {
		return 0
	}
	return free
}

// segmentOf returns the segment that contains a block.
func (r *freeSpace) segmentOf(place uint64) segment {
	page, _, _ := r.page(place)
	p := r.bitmap(page, nil)
	return segment{page, p.segmentAt(place - p.origin)}
}

// segmentFree counts the free blocks in each segment of a page.
func (r *freeSpace) segmentFree(page int, bitmap *block) (free [segmentsPerPage]int) {
	p := r.bitmap(page, bitmap.data)
	for i := range p.segments() {
		free[i] = p.freeIn(i)
	}
	return free
}
