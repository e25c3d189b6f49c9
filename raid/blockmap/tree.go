package blockmap

// shape is the size of the map's parts. Tests make it small.
type shape struct {
	fanBits  int    // a map block has 1<<fanBits entries
	levels   int    // of map blocks
	pageBits uint64 // blocks that a block of the bitmap covers

	stepMaps  int // blocks of the map that one step of a deletion looks at, in each tree
	stepPages int // blocks of the bitmap that it changes

	stepCopies int // blocks that one step of a flatten copies

	sweepEntries int // entries that one step of a sweep looks at
	moveBlocks   int // blocks that one move copies
	relinkBlocks int // map blocks that one step of a recorded move changes
	commitBlocks int // blocks in any commit of a move; small journals refuse more than 256

	gapRows     uint64 // unwanted rows that one disk read bridges
	leafRuns    int    // a leaf's data is fragmented if it needs more disk reads
	leafGain    int    // and it moves if that divides the reads by this number
	spareBlocks int64  // free blocks that defragmenting never uses
}

var fullShape = shape{fanBits: 9, levels: 4, pageBits: 1 << 15, stepMaps: 64, stepPages: 64, stepCopies: 128,
	sweepEntries: 1 << 16, moveBlocks: moveBlocksMax, relinkBlocks: 64, commitBlocks: 192,
	gapRows: 8, leafRuns: 32, leafGain: 2, spareBlocks: 1024}

const levelsMax = 4

// bits returns log2 of the number of logical blocks below an entry at a depth. Depth 0 is the root,
// and depth levels is the data.
func (s *shape) bits(depth int) int { return s.fanBits * (s.levels - depth) }

// start returns the first logical block in the range of the entry at a depth that covers l.
func (s *shape) start(depth int, l uint64) uint64 { return l >> s.bits(depth) << s.bits(depth) }

// end returns the first logical block after the range of the entry at a depth that covers l.
func (s *shape) end(depth int, l uint64) uint64 { return (l>>s.bits(depth) + 1) << s.bits(depth) }

// index returns the place of l's entry in the map block at a depth.
func (s *shape) index(depth int, l uint64) uint64 {
	return l >> s.bits(depth+1) & (1<<s.fanBits - 1)
}

// path holds the entries from a root to a logical block: those of its map blocks, then its own.
type path [levelsMax + 1]entry

// walk returns the path to l. ok is false if a map block is not cached; m.loader.lack says which.
func (m *Map) walk(root entry, l uint64) (p path, ok bool) { return m.walkTo(root, l, m.shape.levels) }

// walkTo is like walk, but ends with the entry at a depth.
func (m *Map) walkTo(root entry, l uint64, depth int) (p path, ok bool) {
	p[0] = root
	for d := range depth {
		place, mapped := p[d].place()
		if !mapped {
			p[d+1] = m.implied(p[d], l)
			continue
		}
		b := m.treeBlock(place)
		if b == nil {
			return p, false
		}
		p[d+1] = b.entry(m.shape.index(d, l))
	}
	return p, true
}

// implied returns the entry for l below an entry that names no tree block. Such a subtree is in its
// initial state, or lost as far as the volume reached at the salvage.
func (m *Map) implied(e entry, l uint64) entry {
	if e.lost() && l < m.head.mend.lostEnd {
		return e
	}
	return 0
}

// where returns the block that holds the data of l, given its entry. ok is false for zeros.
func (m *Map) where(e entry, l uint64) (place uint64, ok bool) {
	if e == 0 {
		return l, l < m.cfg.Home
	}
	return e.place()
}

// named returns the block that an entry at any depth names: a block of the map, or the data of l.
func (m *Map) named(depth int, l uint64, e entry) (place uint64, ok bool) {
	if depth == m.shape.levels {
		return m.where(e, l)
	}
	return e.place()
}

// since returns the first generation whose blocks belong to the live volume alone. end is the first
// logical block after the range in question.
func (m *Map) since(end uint64) uint32 {
	p := m.head.parent
	if p != 0 && p == m.head.deleting && end <= m.head.cursor {
		p = m.head.below // the deleted snapshot has released that range
	}
	p = max(p, m.head.mend.frozen)
	if p == 0 {
		return 0
	}
	return p + 1
}

// owns reports whether only the live volume refers to p's map block at a depth, which covers l.
func (m *Map) owns(p *path, depth int, l uint64) bool {
	return m.ownsMap(p[depth], depth, l)
}

// ownsMap is owns for an entry. A block that cannot be written in place is relocated too.
func (m *Map) ownsMap(e entry, depth int, l uint64) bool {
	place, mapped := e.place()
	return mapped && e.gen() >= m.since(m.shape.end(depth, l)) && !m.space.stuck[place]
}

// says returns the map block that records that the path ends in zeros.
func (m *Map) says(p *path) uint64 {
	said := m.cfg.Home // the head
	for d := range m.shape.levels {
		if place, mapped := p[d].place(); mapped {
			said = place
		}
	}
	return said
}

// set changes the entry of l in the live tree or the base tree. Map blocks on the path that are
// shared with a snapshot are copied to new blocks, in generation gen.
func (m *Map) set(root *entry, gen uint32, l uint64, e entry) {
	m.setAt(root, gen, l, m.shape.levels, e)
}

// setAt is like set for the entry at a depth below the root.
func (m *Map) setAt(root *entry, gen uint32, l uint64, depth int, e entry) {
	ptr := *root
	above := (*block)(nil)
	slot := uint64(0)
	for d := range depth {
		place, _ := ptr.place()
		if !m.ownsMap(ptr, d, l) {
			ptr = m.copyTreeBlock(ptr, gen, d, l)
			place, _ = ptr.place()
			if above == nil {
				*root = ptr
			} else {
				m.store(above, slot, ptr)
			}
		}
		above, slot = m.cache.get(place), m.shape.index(d, l)
		ptr = above.entry(slot)
	}
	m.store(above, slot, e)
}

// copyTreeBlock allocates a tree block with the entries below old, and returns its entry.
func (m *Map) copyTreeBlock(old entry, gen uint32, depth int, l uint64) entry {
	var data []byte
	if place, mapped := old.place(); mapped {
		data = m.cache.get(place).data
	}
	b := m.cache.put(m.alloc.take(forMap), data)
	for i := uint64(0); old.lost() && i < 1<<m.shape.fanBits; i++ {
		b.setEntry(i, m.implied(old, m.shape.start(depth, l)+i<<m.shape.bits(depth+1)))
	}
	e := at(gen, b.place)
	if m.sealed(e) {
		b.setSeal(m.sealFor(e, depth, l))
	}
	m.change.touch(b)
	return e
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

// ownsPath reports whether a block's entry can change without a new map block.
func (m *Map) ownsPath(x *item) bool {
	for depth := range m.shape.levels {
		if !m.owns(&x.path, depth, x.l) {
			return false
		}
	}
	return true
}
