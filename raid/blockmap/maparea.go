package blockmap

import "clade/raid"

// A disk writes a sequential overwrite only once if it covers a whole region (store/longwrites.go).
// One block of the map among the data would prevent that. So the map blocks that sequential writes
// need are collected in a region of their own, which the search for data blocks passes over.
//
// The area is only a preference, and exists only in memory. Its blocks count as free, and data gets
// them when the search comes round again.

// mapArea is the rest of a region, as positions in a page's order of rows.
type mapArea struct {
	page      int
	from, end uint64
	streamAt  uint64 // the logical block after the last write that needed space
	streamed  uint64 // blocks that were allocated without a gap since the last alignment
}

// reserve reserves up to n blocks of the area for the map.
func (a *mapArea) reserve(alloc *allocator, n int) {
	r := alloc.space
	if b := alloc.loader.cache.get(r.bitmapOf(a.page)); b != nil && r.searchable(a.page) {
		p := r.bitmap(a.page, b.data)
		alloc.collect(&p, a.from, a.end, n)
	}
	alloc.reserveFound(forMap)
}

// alignAfter is the length, in blocks, of a stream for which alignment is worth a gap.
const alignAfter = 1024

// align skips free blocks until a stream's stripes begin where the volume's do. Otherwise each
// request of an overwrite would share a row with the next, whose parity would be written twice.
func (a *mapArea) align(alloc *allocator, o *op, blocks int) {
	first := o.last + 1 - uint64(blocks)
	if first != a.streamAt {
		a.streamed = 0
	}
	a.streamed += uint64(blocks)
	a.streamAt = o.last + 1
	if a.streamed < alignAfter || alloc.cfg.K == 1 {
		return
	}
	a.streamed = 0
	stripe := uint64(alloc.cfg.K * alloc.cfg.UnitBlocks)
	_, position := splitCursor(alloc.head.next)
	alloc.head.next += (first + stripe - position%stripe) % stripe
}

// open gives the map the rest of the region in which the search for free blocks stands.
func (a *mapArea) open(alloc *allocator) {
	r := alloc.space
	a.page, a.from = splitCursor(alloc.head.next)
	_, from, _ := r.bounds(a.page)
	stripe, region := uint64(r.cfg.K*r.cfg.UnitBlocks), uint64(r.cfg.K)*raid.BlocksPerRegion
	first := from / stripe * stripe
	a.end = (first+a.from+region-1)/region*region - first
	alloc.head.next = cursorAt(a.page, a.end)
}
