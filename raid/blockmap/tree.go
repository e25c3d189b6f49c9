package blockmap

// shape is the size of the map's parts. Tests make it small.
type shape struct {
	fanBits  int    // a map block has 1<<fanBits entries
	levels   int    // of map blocks
	pageBits uint64 // blocks that a block of the bitmap covers

	stepMaps  int // blocks of the map that one step of a deletion looks at, in each tree
	stepPages int // blocks of the bitmap that it changes

	stepCopies int // blocks that one step of a flatten copies
}

var fullShape = shape{fanBits: 9, levels: 4, pageBits: 1 << 15, stepMaps: 64, stepPages: 64, stepCopies: 48}

const levelsMax = 4

// bits returns the logarithm of the logical blocks below an entry at a depth: 0 is the root, levels the data.
func (s *shape) bits(depth int) int { return s.fanBits * (s.levels - depth) }

// end returns the first logical block behind those of the entry at a depth that covers l.
func (s *shape) end(depth int, l uint64) uint64 { return (l>>s.bits(depth) + 1) << s.bits(depth) }

// index returns the place of l's entry in the map block at a depth.
func (s *shape) index(depth int, l uint64) uint64 {
	return l >> s.bits(depth+1) & (1<<s.fanBits - 1)
}

// path has the entries on the way from a root to a logical block: those of its map blocks, then its own.
type path [levelsMax + 1]entry

// walk returns the way to l. ok is false if a map block is missing: m.lack says which one.
func (m *Map) walk(root entry, l uint64) (p path, ok bool) {
	p[0] = root
	for d := range m.shape.levels {
		place, mapped := p[d].place()
		if !mapped {
			break // as at first, and so is all below
		}
		b := m.block(place)
		if b == nil {
			return p, false
		}
		p[d+1] = b.entry(m.shape.index(d, l))
	}
	return p, true
}

// where returns the block that has the data of l, by its entry; ok is false if they are zeros.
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

// since returns the generation from which on a block belongs to the present alone. end is the first logical block behind what is asked about.
func (m *Map) since(end uint64) uint32 {
	p := m.head.parent
	if p != 0 && p == m.head.deleting && end <= m.head.cursor {
		p = m.head.below // the deleted one has given that up
	}
	if p == 0 {
		return 0
	}
	return p + 1
}

// owns reports whether the present alone has the map block of p at a depth, which covers l.
func (m *Map) owns(p *path, depth int, l uint64) bool {
	return m.ownsMap(p[depth], depth, l)
}

// ownsMap is the same for an entry. One that cannot be written where it is gets a new place, too.
func (m *Map) ownsMap(e entry, depth int, l uint64) bool {
	place, mapped := e.place()
	return mapped && e.gen() >= m.since(m.shape.end(depth, l)) && !m.space.stuck[place]
}

// says returns the block of the map by which l is known to be zeros.
func (m *Map) says(p *path) uint64 {
	said := m.cfg.Home // the head
	for d := range m.shape.levels {
		if place, mapped := p[d].place(); mapped {
			said = place
		}
	}
	return said
}

// set changes the entry of l in the present's tree or the base tree. Map blocks on the way that a
// snapshot has, too, are copied to new places, in generation gen.
func (m *Map) set(root *entry, gen uint32, l uint64, e entry) {
	ptr, above, slot := *root, (*block)(nil), uint64(0)
	for d := range m.shape.levels {
		place, mapped := ptr.place()
		if !m.ownsMap(ptr, d, l) {
			var old []byte
			if mapped {
				old = m.cache.get(place).data
			}
			place = m.take(forMap)
			m.change.touch(m.cache.put(place, old))
			ptr = at(gen, place)
			if above == nil {
				*root = ptr
			} else {
				above.setEntry(slot, ptr)
				m.change.touch(above)
			}
		}
		above, slot = m.cache.get(place), m.shape.index(d, l)
		ptr = above.entry(slot)
	}
	above.setEntry(slot, e)
	m.change.touch(above)
}
