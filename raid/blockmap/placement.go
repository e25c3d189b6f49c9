package blockmap

import (
	"slices"

	"clade/raid"
	"clade/raid/rule"
)

// Where a write's new blocks go decides how fast the volume can be read in order, years later:
//
//   - A small write goes to a segment that holds its logical neighbours, if one has space.
//   - A stream goes to open segments. It also relocates blocks that it could overwrite in place, if
//     they are scattered. It then writes whole rows, and leaves its range in order.
//   - All else continues at head.next.
//
// These are only preferences. None of them makes a write wait for space.

const (
	// smallWriteBlocks is the most that is placed beside its neighbours. A longer write would lose
	// too much by being split over several rows.
	smallWriteBlocks = 4
	neighbourSamples = 32
	// neighbourhoodsMax is how many segments a small write tries. The best ones are often full of
	// data that snapshots hold.
	neighbourhoodsMax = 8
)

// place finds the free blocks that a write needs for its data and for the map. Its results are
// those of find. It may decide to relocate further blocks of the write.
func (m *Map) place(o *op, data, maps int) (ok, full bool) {
	r := &m.space
	r.forgetFound()
	optional, ok := m.relocations(o)
	switch {
	case ok && data+maps+len(optional) == 0:
		return true, false
	case !ok || m.pauseSearch():
		return false, false
	case data > 0 && o.write.behind+o.last-o.first < smallWriteBlocks:
		if !m.reserveBeside(o.first, data) {
			return false, false
		}
	}
	sequential := o.write.behind > 0 || o.first == 0
	usesArea := maps > 0 && sequential && r.reserved == 0 // a random write shares a row with its leaf
	if usesArea {
		r.area.reserve(m, maps)
	}
	if data+len(optional) > 0 {
		r.area.align(m, o, data+len(optional))
	}
	switch m.findForStream(o, data+maps+len(optional)) {
	case searchFound:
		o.write.relocates = len(optional) > 0
		for _, x := range optional {
			x.mine, x.leaves, x.optional = false, true, true
		}
	case searchWaits:
		ok = false
	case searchShort:
		if rule.Off("RELOCATE_OPTIONAL") {
			data += len(optional)
		}
		ok, full = m.find(data + maps)
	}
	if !ok {
		r.forgetFound()
	} else if usesArea && r.reserved < maps {
		r.area.open(m)
	}
	return ok, full
}

// findForStream looks for blocks in the open segments that are known. If there are too few, it has
// more pages counted, but does not wait for that.
func (m *Map) findForStream(o *op, n int) searchResult {
	r := &m.space
	if !m.streaming(o) || n == r.reserved || rule.Off("STREAM_OPEN") {
		return searchShort
	}
	result := searchShort
	if r.index.openFree >= int64(n) {
		s := search{m: m, blocks: n, cursor: &m.head.next, onlyOpen: true}
		result = s.run()
	}
	if result != searchWaits {
		m.countAhead(r.index.openFree)
	}
	return result
}

// reserveBeside reserves up to n blocks for data, beside the neighbours of a logical block. It
// returns false if a bitmap has to be read first, which it does only for the best segment.
func (m *Map) reserveBeside(l uint64, n int) bool {
	r := &m.space
	for i, near := range m.neighbourhoods(make([]neighbourhood, 0, neighbourSamples), l) {
		if !r.searchable(near.page) || r.evacuating[near.segment] || rule.Off("BESIDE") {
			continue
		}
		b := m.cache.get(r.bitmapOf(near.page))
		if b == nil {
			if i == 0 && m.loadPage(near.page) {
				return false
			}
			continue
		}
		p := r.bitmap(near.page, b.data)
		from, to := p.positions(near.index)
		if cursorAt(near.page, from) < m.head.next && m.head.next < cursorAt(near.page, to) {
			break // find continues there anyway, row by row
		}
		r.collect(&p, from, to, n)
		if len(r.found) == n {
			break
		}
	}
	r.reserved, r.reservedFor = len(r.found), forData
	return true
}

// neighbourhood is a segment, and the number of sampled blocks that it holds.
type neighbourhood struct {
	segment
	samples int
}

// neighbourhoods fills an empty list with the segments that hold most of the live data in the leaf
// of l, best first. A stream reads that data together. The leaf is cached.
func (m *Map) neighbourhoods(list []neighbourhood, l uint64) []neighbourhood {
	span, leaf := m.shape.leafPart(1), m.liveLeaf(l)
	for distance := uint64(0); distance < span; distance += max(span/neighbourSamples, 1) {
		place, has := m.placeIn(leaf, l-l%span+(l+smallWriteBlocks+distance)%span)
		if !has || !m.cfg.contains(place) {
			continue
		}
		s := m.space.segmentOf(place)
		if i := slices.IndexFunc(list, func(n neighbourhood) bool { return n.segment == s }); i >= 0 {
			list[i].samples++
		} else {
			list = append(list, neighbourhood{s, 1})
		}
	}
	slices.SortStableFunc(list, func(a, b neighbourhood) int { return b.samples - a.samples })
	return list[:min(len(list), neighbourhoodsMax)]
}

// liveLeaf returns the cached leaf that maps l in the live volume, or nil if there is none.
func (m *Map) liveLeaf(l uint64) *block {
	p, _ := m.walk(m.head.root, l)
	if place, mapped := p[m.shape.levels-1].place(); mapped {
		return m.cache.get(place)
	}
	return nil
}

// placeIn is Map.where for the result of liveLeaf.
func (m *Map) placeIn(leaf *block, l uint64) (place uint64, ok bool) {
	if leaf == nil {
		return m.where(0, l)
	}
	return m.where(leaf.entry(m.shape.index(m.shape.levels-1, l)), l)
}

// relocations returns the blocks of a write that could stay in place, but had better move. ok is
// false if the bitmaps of their old locations have to be read first.
func (m *Map) relocations(o *op) (list []*item, ok bool) {
	r := &m.space
	wholeBlocks := o.off == 0 && o.bytes%raid.BlockBytes == 0
	if !m.streaming(o) || !wholeBlocks || !m.admits || len(r.stuck) > 0 || !m.worthRelocating(o) {
		return nil, true
	}
	// The old locations rest for a moment (V6), during which other writes must still find space.
	spare := m.free() - int64(len(r.rest.blocks)+len(m.change.items))
	if spare < 2<<m.shape.fanBits && !rule.Off("RELOCATE_SPARE") {
		return nil, true
	}
	list, ok = m.change.relocated[:0], true
	for i := range m.change.items {
		x := &m.change.items[i]
		if !x.mine || x.zeros || (!m.ownsPath(x) && !rule.Off("RELOCATE_OWNED")) {
			continue
		}
		cached, waits := m.loadBitmapOf(o, x.place)
		if cached || rule.Off("RELOCATE_BITMAP") {
			list = append(list, x)
		}
		ok = ok && !waits
	}
	m.change.relocated = list
	return list, ok
}

// ownsPath reports whether a block's entry can change without a new map block.
func (m *Map) ownsPath(x *item) bool {
	for depth := range m.shape.levels {
		if !m.owns(&x.path, depth, x.l) {
			return false
		}
	}
	return true
}

// worthRelocating reports whether a stream is among blocks that need a new location anyway, or in a
// fragmented leaf.
func (m *Map) worthRelocating(o *op) bool {
	s := o.write.stream
	allocates := slices.ContainsFunc(m.change.items, func(x item) bool { return !x.mine && !x.zeros })
	if allocates && !rule.Off("RELOCATE_BETWEEN") {
		s.relocateTo = max(s.relocateTo, o.last+m.shape.leafPart(32))
	}
	if o.last >= s.judgedTo {
		s.judgedTo = m.shape.end(m.shape.levels-1, o.last)
		if m.breaks(o.last) >= m.shape.leafPart(16) && !rule.Off("RELOCATE_FRAGMENTED") {
			s.relocateTo = max(s.relocateTo, s.judgedTo)
		}
	}
	return o.first < s.relocateTo
}

// breaks counts the blocks in the live leaf of l that do not follow their predecessor, neither by
// address, as home blocks do, nor row by row. Overwriting such a block in place splits a row.
func (m *Map) breaks(l uint64) (n uint64) {
	leaf, depth := m.liveLeaf(l), m.shape.levels-1
	if leaf == nil {
		return 0
	}
	previous, had := uint64(0), false
	for l, end := m.shape.start(depth, l), m.shape.end(depth, l); l < end; l++ {
		place, has := m.placeIn(leaf, l)
		if had && has && place != previous+1 && place != m.cfg.nextInRows(previous) {
			n++
		}
		previous, had = place, has
	}
	return n
}

// nextInRows returns the block that is allocated after a block, within its stripe.
func (c *Config) nextInRows(place uint64) uint64 {
	stripe, unit := c.stripeBlocks(), uint64(c.UnitBlocks)
	if place%stripe+unit < stripe {
		return place + unit
	}
	return place + unit - stripe + 1
}
