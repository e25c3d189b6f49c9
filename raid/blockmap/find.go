package blockmap

import "clade/raid"

// findSteps bounds the blocks of the map that one Find looks at.
const findSteps = 256

// Find admits a host's query for the next range of within in which a thin volume holds data. It
// completes like a read, and returns that range as encoded by answer. The blocks before the range
// are zeros. The range may also contain zeros, and is empty if Find stopped searching there.
//
// As in V7, the host must not learn of zeros that a crash would undo. So Find reads the head, which
// every change of the map writes.
func (m *Map) Find(token uint64, within Range, answer func(Range) []byte) {
	o := m.ops.take(Read)
	m.ops.hosts++
	r := Range{within.From, min(m.shape.end(m.shape.levels-1, within.From), within.To)}
	if m.cfg.Thin() && m.ready() {
		r = m.nextData(m.head.root, within)
	}
	if m.known && within.From < m.head.clone.blocks {
		if x := m.Clone.nextInherited(within); x.From < r.From || (x.From == r.From && x.To > r.To) {
			r = x
		}
	}
	o.token, o.sent.atNs, o.data = token, m.now, answer(r)
	if m.known && m.head.incomplete() { // a backup would mistake blocks that have not arrived for holes
		m.answer(o, DoneIncomplete, nil)
		return
	}
	m.hand(Read, o, raid.IO{Offset: m.cfg.Home * raid.BlockBytes, Bytes: raid.SectorBytes})
}

// nextData returns the first range in which a tree has data, within one leaf. It never waits: where
// the map is not cached, it assumes data.
func (m *Map) nextData(root entry, within Range) Range {
	s, l := &m.shape, within.From
	for step := 0; step < findSteps && l < within.To; step++ {
		leaf := Range{l, min(s.end(s.levels-1, l), within.To)}
		p, ok := m.walk(root, l)
		if !ok {
			return leaf
		}
		depth := 0
		for depth < s.levels-1 && p[depth] != 0 {
			depth++
		}
		if p[depth].lost() {
			return leaf
		}
		if place, mapped := p[depth].place(); mapped {
			if r := s.dataIn(m.loader.block(place), leaf); r.From < r.To {
				return r
			}
		}
		l = min(s.end(depth, l), within.To)
	}
	return Range{l, l}
}

// dataIn narrows a range of a leaf to its first and last mapped block.
func (s *shape) dataIn(leaf *block, r Range) Range {
	placed := func(l uint64) bool {
		e := leaf.entry(s.index(s.levels-1, l))
		return e.placed() || e.lost()
	}
	for r.From < r.To && !placed(r.From) {
		r.From++
	}
	for r.From < r.To && !placed(r.To-1) {
		r.To--
	}
	return r
}
