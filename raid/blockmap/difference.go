package blockmap

// difference walks two trees and visits the entries in which they differ. It skips shared subtrees.
type difference struct {
	m       *Map
	from    uint64 // the first logical block that matters
	to      uint64 // the first one that was not compared
	floor   uint32 // ignore entries that are not newer than this snapshot; 0: ignore none
	maps    int    // blocks that it may still look at
	full    func() bool
	visit   func(depth int, l uint64, mine, theirs entry) // children before their parent
	missing bool                                          // blocks that are being read now
	lost    bool                                          // some blocks are unreadable, and their subtrees were skipped

	baseEnd uint64 // the end of the last leaf of the base tree that named has looked at
}

func (d *difference) run(mine, theirs entry) {
	d.to = d.from
	d.tree(0, 0, mine, theirs)
}

// tree compares the subtrees of two entries, which start at logical block l. It returns false when
// it has done enough for one step.
func (d *difference) tree(depth int, l uint64, mine, theirs entry) bool {
	s := &d.m.shape
	end := s.end(depth, l)
	if end <= d.from {
		return true
	}
	if mine == theirs || (d.floor != 0 && mine.gen() <= d.floor) {
		d.to = end
		return true
	}
	if d.full() {
		return false
	}
	if depth < s.levels {
		if d.maps == 0 {
			return false
		}
		d.maps--
		a, okA := d.entries(mine)
		b, okB := d.entries(theirs)
		if !okA || !okB {
			d.to = end
			return true
		}
		for i := range uint64(1) << s.fanBits {
			first := l + i<<s.bits(depth+1)
			x, y := d.m.implied(mine, first), d.m.implied(theirs, first)
			if a != nil {
				x = a.entry(i)
			}
			if b != nil {
				y = b.entry(i)
			}
			if !d.tree(depth+1, first, x, y) {
				return false
			}
		}
	}
	d.visit(depth, l, mine, theirs)
	d.to = end
	return true
}

// named returns the block that a visited entry names: a block of the map, or the data of l. In a
// clone, entry 0 may name a block of the base tree.
func (d *difference) named(depth int, l uint64, e entry) (s source) {
	m := d.m
	if e != 0 || depth < m.shape.levels || l >= m.head.clone.cursor {
		s.place, s.has = m.named(depth, l, e)
		return s
	}
	if l >= d.baseEnd { // the cache has to hold this leaf too
		d.baseEnd, d.maps = m.shape.end(depth-1, l), max(d.maps-1, 0)
	}
	e = m.head.clone.base
	for depth := range m.shape.levels {
		if s.baseLeaf, _ = d.entries(e); s.baseLeaf == nil {
			return s
		}
		e = s.baseLeaf.entry(m.shape.index(depth, l))
	}
	s.place, s.has = e.place()
	return s
}

// entries returns the map block that an entry refers to, or nil if the whole subtree is in its
// initial state.
func (d *difference) entries(e entry) (b *block, ok bool) {
	place, mapped := e.place()
	if !mapped {
		return nil, true
	}
	if d.m.loader.lost[place] {
		d.lost = true
		return nil, false
	}
	if b = d.m.treeBlock(place); b == nil && d.m.loader.unreadable() {
		d.lost = true
	} else if b == nil {
		d.missing = true
	}
	return b, b != nil
}
