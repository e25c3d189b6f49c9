package blockmap

import (
	"slices"

	"clade/raid"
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

// placer applies these preferences to the writes of hosts.
type placer struct {
	cfg   *Config
	shape *shape
	space *freeSpace
	alloc *allocator
	tree  liveTree

	area      mapArea
	relocated []*item // the last result of relocations, kept for its memory
}

// liveTree is what a placer may ask about the live volume's tree.
type liveTree interface {
	liveLeaf(l uint64) *block
	placeIn(leaf *block, l uint64) (place uint64, ok bool)
	ownsPath(x *item) bool
}

// place finds the free blocks that a write needs for its data and for the map. Its results are
// those of allocator.find. It may decide to relocate further blocks among movable.
func (p *placer) place(o *op, movable []item, data, maps int) (ok, full bool) {
	p.alloc.forgetFound()
	optional, ok := p.relocations(o, movable)
	switch {
	case ok && data+maps+len(optional) == 0:
		return true, false
	case !ok || p.alloc.pauseSearch():
		return false, false
	case data > 0 && o.write.behind+o.last-o.first < smallWriteBlocks:
		near := p.neighbourhoods(make([]neighbourhood, 0, neighbourSamples), o.first)
		if !p.alloc.reserveBeside(near, data) {
			return false, false
		}
	}
	sequential := o.write.behind > 0 || o.first == 0
	usesArea := maps > 0 && sequential && p.alloc.reserved == 0 // a random write shares a row with its leaf
	if usesArea {
		p.area.reserve(p.alloc, maps)
	}
	if data+len(optional) > 0 {
		p.area.align(p.alloc, o, data+len(optional))
	}
	result := searchShort
	if o.streaming(p.shape) {
		result = p.alloc.findForStream(data + maps + len(optional))
	}
	switch result {
	case searchFound:
		o.write.relocates = len(optional) > 0
		for _, x := range optional {
			x.mine, x.leaves, x.optional = false, true, true
		}
	case searchWaits:
		ok = false
	case searchShort:
		ok, full = p.alloc.find(data + maps)
	}
	if !ok {
		p.alloc.forgetFound()
	} else if usesArea && p.alloc.reserved < maps {
		p.area.open(p.alloc)
	}
	return ok, full
}

// neighbourhood is a segment, and the number of sampled blocks that it holds.
type neighbourhood struct {
	segment
	samples int
}

// neighbourhoods fills an empty list with the segments that hold most of the live data in the leaf
// of l, best first. A stream reads that data together. The leaf is cached.
func (p *placer) neighbourhoods(list []neighbourhood, l uint64) []neighbourhood {
	span, leaf := p.shape.leafPart(1), p.tree.liveLeaf(l)
	for distance := uint64(0); distance < span; distance += max(span/neighbourSamples, 1) {
		place, has := p.tree.placeIn(leaf, l-l%span+(l+smallWriteBlocks+distance)%span)
		if !has || !p.cfg.contains(place) {
			continue
		}
		s := p.space.segmentOf(place)
		if i := slices.IndexFunc(list, func(n neighbourhood) bool { return n.segment == s }); i >= 0 {
			list[i].samples++
		} else {
			list = append(list, neighbourhood{s, 1})
		}
	}
	slices.SortStableFunc(list, func(a, b neighbourhood) int { return b.samples - a.samples })
	return list[:min(len(list), neighbourhoodsMax)]
}

// relocations returns the blocks of a write that could stay in place, but had better move. ok is
// false if the bitmaps of their old locations have to be read first.
func (p *placer) relocations(o *op, items []item) (list []*item, ok bool) {
	r := p.space
	wholeBlocks := o.off == 0 && o.bytes%raid.BlockBytes == 0
	if !o.streaming(p.shape) || !wholeBlocks || len(items) == 0 || len(r.stuck) > 0 || !p.worthRelocating(o, items) {
		return nil, true
	}
	// The old locations rest for a moment (V6), during which other writes must still find space.
	spare := p.alloc.free() - int64(len(r.rest.blocks)+len(items))
	if spare < 2<<p.shape.fanBits {
		return nil, true
	}
	list, ok = p.relocated[:0], true
	for i := range items {
		x := &items[i]
		if !x.mine || x.zeros || !p.tree.ownsPath(x) {
			continue
		}
		cached, waits := p.alloc.loadBitmapOf(o, x.place)
		if cached {
			list = append(list, x)
		}
		ok = ok && !waits
	}
	p.relocated = list
	return list, ok
}

// worthRelocating reports whether a stream is among blocks that need a new location anyway, or in a
// fragmented leaf.
func (p *placer) worthRelocating(o *op, items []item) bool {
	s := o.write.stream
	allocates := slices.ContainsFunc(items, func(x item) bool { return !x.mine && !x.zeros })
	if allocates {
		s.relocateTo = max(s.relocateTo, o.last+p.shape.leafPart(32))
	}
	if o.last >= s.judgedTo {
		s.judgedTo = p.shape.end(p.shape.levels-1, o.last)
		if p.breaks(o.last) >= p.shape.leafPart(16) {
			s.relocateTo = max(s.relocateTo, s.judgedTo)
		}
	}
	return o.first < s.relocateTo
}

// breaks counts the blocks in the live leaf of l that do not follow their predecessor, neither by
// address, as home blocks do, nor row by row. Overwriting such a block in place splits a row.
func (p *placer) breaks(l uint64) (n uint64) {
	leaf, depth := p.tree.liveLeaf(l), p.shape.levels-1
	if leaf == nil {
		return 0
	}
	previous, had := uint64(0), false
	for l, end := p.shape.start(depth, l), p.shape.end(depth, l); l < end; l++ {
		place, has := p.tree.placeIn(leaf, l)
		if had && has && place != previous+1 && place != p.cfg.nextInRows(previous) {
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
