package blockmap

import "clade/raid"

// leavesAhead covers more than a host has in flight. Otherwise a stream would stop at each leaf of
// the map until the disks had read it.
const leavesAhead = 4

// Locate implements raid.Locator. The owner decides when to read ahead, and how far, and asks here
// where the data is. Locate also starts to load the leaves that the stream will need next.
func (m *Map) Locate(pieces []raid.Piece, snapshot uint32, from, to uint64) (_ []raid.Piece, end uint64) {
	if !m.known {
		return pieces, from
	}
	root := m.head.root
	if snapshot != 0 {
		s, _ := m.Snapshots.snapshot(snapshot)
		if s == nil {
			return pieces, from
		}
		root = s.root
	}
	limit := m.shape.end(0, 0)
	l := from / raid.BlockBytes
	for ; l*raid.BlockBytes < to && l < limit; l++ {
		s, _, ok := m.resolve(root, l)
		if !ok {
			break
		}
		if s.has && m.cfg.contains(s.place) {
			pieces = append(pieces, raid.Piece{Offset: s.place * raid.BlockBytes, Bytes: raid.BlockBytes})
		}
	}
	m.loadLeaves(root, l)
	return pieces, max(from, l*raid.BlockBytes)
}

// loadLeavesFor loads the leaves ahead of a write's stream, whenever that enters another leaf.
func (m *Map) loadLeavesFor(o *op) {
	s, end := o.write.stream, m.shape.end(m.shape.levels-1, o.last)
	if m.known && o.streaming(&m.shape) && end > s.loadedAt {
		s.loadedAt = end
		m.loadLeaves(m.head.root, o.last)
	}
}

// loadLeaves starts to load the leaf of a logical block, and the following ones.
func (m *Map) loadLeaves(root entry, l uint64) {
	for i := 0; i <= leavesAhead && l < m.shape.end(0, 0); i++ {
		m.resolve(root, l)
		l = m.shape.end(m.shape.levels-1, l)
	}
}
