package blockmap

import (
	"clade/raid"
	"clade/raid/rule"
)

// A disk writes a sequential overwrite only once if it covers a whole region (store/longwrites.go).
// One block of the map among the data would prevent that. So the map blocks that sequential writes
// need are collected in a region of their own, which the search for data blocks passes over.
//
// The area is only a preference, and exists only in memory. Its blocks count as free, and data gets
// them when the search comes round again.

// mapArea is the rest of a region, as positions in a page's order of rows.
type mapArea struct {
	page      int
	next, end uint64
	found     int    // blocks of freeSpace.found that are from this area and not allocated yet
	streamAt  uint64 // the logical block after the last write that needed space
	streamed  uint64 // blocks that were allocated without a gap since the last alignment
}

// streamGap is how far a write may be from the previous one and still count as sequential. Frames
// of one request can arrive out of order.
const streamGap = 256

// find is Map.find for a write that needs blocks for its data and for the map.
func (a *mapArea) find(m *Map, o *op, data, maps int) (ok, full bool) {
	r := &m.space
	sequential := max(o.first, a.streamAt)-min(o.first, a.streamAt) <= streamGap
	if data > 0 {
		a.align(m, o, data)
		a.streamAt = o.last + 1
	}
	if maps == 0 || !sequential { // a random write shares a parity block with its map block
		return m.find(data + maps)
	}
	r.forgetFound()
	next, bitmap := a.next, r.bitmapOf(a.page)
	if b := m.cache.get(bitmap); b != nil && r.pages[a.page] > 0 && !r.stuck[bitmap] && !r.leaves(bitmap) {
		p := r.bitmap(a.page, b.data)
		next = r.collect(&p, a.next, a.end, maps)
	}
	a.found = len(r.found)
	if ok, full = m.find(data + maps); !ok {
		r.forgetFound()
		return false, full
	}
	a.next = next
	if a.found < maps {
		a.open(m)
	}
	return true, false
}

// alignAfter is the length, in blocks, of a stream for which alignment is worth a gap.
const alignAfter = 1024

// align skips free blocks until a stream's stripes begin where the volume's do. Otherwise each
// request of an overwrite would share a row with the next, whose parity would be written twice.
func (a *mapArea) align(m *Map, o *op, blocks int) {
	first := o.last + 1 - uint64(blocks)
	if first != a.streamAt {
		a.streamed = 0
	}
	a.streamed += uint64(blocks)
	if a.streamed < alignAfter || m.cfg.K == 1 || rule.Off("ALIGN_STREAM") {
		return
	}
	a.streamed = 0
	stripe := uint64(m.cfg.K * m.cfg.UnitBlocks)
	position := m.head.next & (1<<32 - 1)
	m.head.next += (first + stripe - position%stripe) % stripe
}

// open gives the map the rest of the region in which the search for free blocks stands.
func (a *mapArea) open(m *Map) {
	r := &m.space
	a.page, a.next = int(m.head.next>>32), m.head.next&(1<<32-1)
	_, from, _ := r.bounds(a.page)
	stripe, region := uint64(r.cfg.K*r.cfg.UnitBlocks), uint64(r.cfg.K)*raid.BlocksPerRegion
	first := from / stripe * stripe
	a.end = (first+a.next+region-1)/region*region - first
	m.head.next = uint64(a.page)<<32 | a.end
}
