package blockmap

import (
	"slices"

	"clade/raid"
)

// item is one block of a write.
type item struct {
	source // of its data now

	l        uint64
	path     path
	mine     bool // only the live volume refers to that block
	leaves   bool // likewise, but it must be relocated: it is being vacated (V15), or a base block
	optional bool // it leaves only for the sake of a stream: see placer.relocations
	zeros    bool // it no longer needs a block
	from, to int  // the bytes of the block that are written
	data     []byte
	old      int // which of op.old, if only a part is written
}

// write hands a write to the owner. It first checks that everything it needs is available, so that
// no change is left half done (V11).
func (m *Map) write(o *op) bool {
	if !m.ready() {
		return false
	}
	if !m.head.writable(o.of.id, o.of.began) {
		m.answer(o, DoneIncomplete, nil)
		return true
	}
	if !m.look(o) {
		return false
	}
	if m.nothing(o) {
		return true
	}
	if !m.admits && slices.ContainsFunc(m.change.items, func(x item) bool { return !x.mine || x.zeros }) {
		m.answer(o, raid.DoneDropped, nil)
		return true
	}
	data, maps, ok := m.needs(o)
	if !ok {
		return false
	}
	ok, full := m.placer.place(o, m.movable(), data, maps)
	if data+maps > 0 {
		m.full = full
	}
	if !ok {
		if full {
			m.noteBlocked()
		}
		if full && m.space.refuses {
			m.answer(o, DoneNoSpace, nil)
		} else if full { // as in a suspension: the host resends the write
			m.answer(o, raid.DoneDropped, nil)
		}
		return full
	}
	c := &m.change
	c.begin()
	changes := false
	for i := range m.change.items {
		x := &m.change.items[i]
		m.supersede(x)
		switch {
		case x.mine && !x.zeros:
			m.cfg.Guard.Require(m.space.allocatable(x.place), "data never overwrites a fixed block of the map")
			c.write(x.place*raid.BlockBytes+uint64(x.from), x.data)
		case x.zeros:
			changes, o.gaps = true, true
			m.set(&m.head.root, m.head.gen, x.l, zeros(m.head.gen))
			if x.has {
				m.head.sweep.Changed++ // a trim outdates the estimate of fragmentation too
			}
			if x.mine || x.leaves {
				m.alloc.release(x.place)
			}
		default:
			changes = true
			place := m.alloc.take(forData)
			m.set(&m.head.root, m.head.gen, x.l, at(m.head.gen, place))
			if !x.optional {
				m.head.written++
			}
			m.Snapshots.Sweep.allocated(!x.optional)
			if x.leaves {
				m.alloc.release(x.place)
			}
			c.write(place*raid.BlockBytes+uint64(x.from), x.data)
			x.place = place
		}
	}
	if !changes {
		io := c.request(m.fx)
		io.Data = o.data
		m.hand(Write, o, io)
		return true
	}
	m.ops.pass(o)
	m.fill(o)
	m.commit(o)
	return true
}

// supersede forgets the base block, or the lost block, that a write replaces.
func (m *Map) supersede(x *item) {
	if x.baseLeaf != nil && x.leaves {
		m.Clone.unlink(x.baseLeaf, x.l)
	}
	if x.lost && m.head.mend.lost > 0 {
		m.head.mend.lost--
	}
}

// resolve returns where a tree has the data of l, and the path to its entry. ok is false if a map
// block has to be read first.
func (m *Map) resolve(root entry, l uint64) (s source, p path, ok bool) {
	if p, ok = m.walk(root, l); !ok {
		return s, p, false
	}
	if e := p[m.shape.levels]; e == 0 && l < m.head.clone.blocks {
		s, ok = m.Clone.locate(l)
	} else {
		s.place, s.has = m.where(e, l)
		s.lost = e.lost()
	}
	return s, p, ok
}

// look resolves the locations of a write's blocks.
func (m *Map) look(o *op) bool {
	m.change.items = m.change.items[:0]
	data, from := o.data, o.off
	for l := o.first; l <= o.last; l++ {
		s, p, ok := m.resolve(m.head.root, l)
		if !ok {
			return false
		}
		x := item{source: s, l: l, path: p, old: min(int(l-o.first), 1)}
		x.from, x.to = from, min(raid.BlockBytes, from+len(data))
		x.data, data, from = data[:x.to-from], data[x.to-from:], 0
		x.mine = x.has && p[m.shape.levels].gen() >= m.since(l+1)
		if x.mine && x.baseLeaf != nil {
			x.mine, x.leaves = false, !m.space.stuck[x.baseLeaf.place]
		}
		if x.mine && m.space.leaves(x.place) {
			x.mine, x.leaves = false, true
		}
		if x.zeros, ok = m.unmaps(o, &x); !ok {
			return false
		}
		m.change.items = append(m.change.items, x)
	}
	return true
}

// readOld reports whether the previous contents of a partially written block are known. If not, it
// starts reading them.
func (o *op) readOld(m *Map, x *item) bool {
	if o.old[x.old] != nil {
		return true
	}
	if x.inherited {
		if o.inherit.block(x.l-o.first) == nil && !m.Clone.recall(o, x.l) {
			m.Clone.await(o, Range{x.l, x.l + 1})
		}
		o.old[x.old] = o.inherit.block(x.l - o.first)
		return o.old[x.old] != nil
	}
	number, i := o.number, x.old
	m.loader.load(x.place, 1, func(_ uint64, b []byte) {
		if o.number == number {
			o.old[i] = slices.Clone(b)
		}
	}, nil)
	return false
}

// nothing handles a write of zeros over zeros. Like a read, the write waits for the change that
// created the zeros (V7).
func (m *Map) nothing(o *op) bool {
	m.change.said = m.change.said[:0]
	for i := range m.change.items {
		x := &m.change.items[i]
		if !x.zeros || x.has || x.inherited || x.lost {
			return false
		}
		m.saidBy(m.says(&x.path))
	}
	o.idle = true
	m.change.begin()
	m.hand(Read, o, m.askSaid())
	return true
}

func (m *Map) saidBy(place uint64) {
	if !slices.Contains(m.change.said, place) {
		m.change.said = append(m.change.said, place)
	}
}

// askSaid adds a read of one sector of each map block that records the zeros.
func (m *Map) askSaid() raid.IO {
	for _, place := range m.change.said {
		m.change.add(place*raid.BlockBytes, raid.SectorBytes)
	}
	return m.change.request(m.fx)
}

// movable returns the blocks of the current write, or none while the owner admits no writes.
func (m *Map) movable() []item {
	if !m.admits {
		return nil
	}
	return m.change.items
}

// needs returns how many free blocks a write needs for its data and for the map. ok is false if
// something has to be read first.
func (m *Map) needs(o *op) (data, maps int, ok bool) {
	var end [levelsMax]uint64 // of the last block that needs a new place, by depth
	for i := range m.change.items {
		x := &m.change.items[i]
		if x.mine && !x.zeros {
			continue
		}
		for d := range m.shape.levels {
			if e := m.shape.end(d, x.l); e != end[d] && !m.owns(&x.path, d, x.l) {
				end[d] = e
				maps++
			}
		}
		if x.mine || x.leaves {
			// The block will become free.
			if _, waits := m.alloc.loadBitmapOf(o, x.place); waits {
				return 0, 0, false
			}
		}
		if x.zeros {
			continue
		}
		data++
		hasOld := x.has || x.inherited
		if len(x.data) < raid.BlockBytes && hasOld && !o.readOld(m, x) {
			return 0, 0, false
		}
	}
	return data, maps, true
}

var zeroBlock [raid.BlockBytes]byte

// fill completes newly allocated blocks of which the host writes only a part.
func (m *Map) fill(o *op) {
	for i := range m.change.items {
		x := &m.change.items[i]
		if x.mine || x.zeros || len(x.data) == raid.BlockBytes {
			continue
		}
		old := o.old[x.old]
		if old == nil {
			old = zeroBlock[:]
		}
		m.change.write(x.place*raid.BlockBytes, old[:x.from])
		m.change.write(x.place*raid.BlockBytes+uint64(x.to), old[x.to:])
	}
}

// read hands a read to the owner.
func (m *Map) read(o *op) bool {
	if !m.ready() || !m.Snapshots.number(o) {
		return false
	}
	if o.of.gen == 0 && m.head.incomplete() {
		m.answer(o, DoneIncomplete, nil)
		return true
	}
	root := m.head.root
	if o.of.gen != 0 {
		s, ok := m.Snapshots.snapshot(o.of.gen)
		if !ok {
			return false
		}
		if s == nil {
			m.answer(o, raid.DoneUnreadable, nil)
			return true
		}
		root = s.root
	}
	c := &m.change
	c.begin()
	o.read.parts, m.change.said = o.read.parts[:0], m.change.said[:0]
	left, from := o.bytes, o.off
	var missing Range
	for l := o.first; l <= o.last; l++ {
		s, p, ok := m.resolve(root, l)
		if !ok || (s.has && !m.trusts(s.place)) {
			return false
		}
		if s.lost {
			m.answer(o, raid.DoneUnreadable, nil)
			return true
		}
		if l < m.head.clone.blocks {
			m.Clone.collect(o, l, s.inherited, &missing)
		}
		n := min(raid.BlockBytes-from, left)
		if s.has {
			c.add(s.place*raid.BlockBytes+uint64(from), n)
		} else if !s.inherited || (m.cfg.Origin.Strict && o.of.gen == 0) {
			m.saidBy(m.says(&p))
		}
		o.read.add(s.has, n)
		left, from = left-n, 0
	}
	if m.Clone.await(o, missing); o.inherit.waits {
		return false
	}
	if len(o.read.parts) == 1 {
		o.read.parts = o.read.parts[:0]
	} else if len(c.pieces) == 0 && len(m.change.said) == 0 {
		m.answer(o, raid.DoneRead, o.gather(nil))
		return true
	}
	io := m.askSaid()
	io.Logical = raid.Logical{Map: m, Snapshot: o.of.gen}
	io.Logical.Piece = raid.Piece{Offset: o.first*raid.BlockBytes + uint64(o.off), Bytes: o.bytes}
	m.hand(Read, o, io)
	return true
}

// add notes whether the next n bytes of a read are stored in the volume.
func (r *reading) add(stored bool, n int) {
	if zeros := len(r.parts)%2 == 0; len(r.parts) == 0 && !stored {
		r.parts = append(r.parts, 0, n)
	} else if len(r.parts) == 0 || zeros == stored {
		r.parts = append(r.parts, n)
	} else {
		r.parts[len(r.parts)-1] += n
	}
}

// gather returns the data of a read, with the parent's data or zeros where there is no block.
func (o *op) gather(data [][]byte) (out [][]byte) {
	at := o.off
	for i, n := range o.read.parts {
		for n > 0 {
			b := zeroBlock[:min(n, len(zeroBlock))]
			if i%2 == 0 {
				if b = data[0]; len(b) <= n {
					data = data[1:]
				} else {
					b, data[0] = b[:n], b[n:]
				}
			} else if o.inherit.blocks != nil {
				if b = o.inherit.blocks[at/raid.BlockBytes]; b == nil {
					b = zeroBlock[:]
				}
				b = b[at%raid.BlockBytes:]
				b = b[:min(n, len(b))]
			}
			out = append(out, b)
			at, n = at+len(b), n-len(b)
		}
	}
	return out
}
