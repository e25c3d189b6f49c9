package blockmap

import (
	"encoding/binary"

	"clade/raid"
)

// A clone is a thin volume that reads the blocks it has never written from a snapshot of another
// volume, its parent. Flattening copies those blocks into the base tree, in ascending order. In the
// clone's other trees, entry 0 therefore means: look in the base tree below the flatten cursor, ask
// the parent from there up to the origin's size, and read zeros beyond that. The rules are in
// doc.go.

// Origin describes the snapshot that a clone was made from. The zero value means "not a clone".
type Origin struct {
	Blocks uint64 // size of the snapshot
	Strict bool   // the volume does not trust its lease, so its disks confirm inherited reads too
	Pinned bool   // the snapshot is kept for the clone, because no flatten has been reported as complete

	Salvages uint32 // of the volumes that the clone inherits from: see revocation.go
}

// cloneHead is the clone's region of the head.
type cloneHead struct {
	blocks uint64 // size of the origin; 0: the volume is not a clone
	cursor uint64 // the first logical block that flattening has not passed
	base   entry  // root of the base tree

	// settled is set once the cluster has accepted the flatten, so its copies are durable.
	// Origin.Pinned does not remember that, because a rewind pins the origin again (MEND_SETTLED).
	settled bool
}

func (h *cloneHead) encode(b []byte) {
	binary.LittleEndian.PutUint64(b, h.blocks)
	binary.LittleEndian.PutUint64(b[8:], h.cursor)
	binary.LittleEndian.PutUint64(b[16:], uint64(h.base))
	b[24] = byteOf(h.settled)
}

func (h *cloneHead) decode(b []byte) {
	le := binary.LittleEndian
	*h = cloneHead{blocks: le.Uint64(b), cursor: le.Uint64(b[8:]), base: entry(le.Uint64(b[16:])),
		settled: b[24] == 1}
}

// dependent reports whether the volume still needs its parent.
func (h *cloneHead) dependent() bool { return h.cursor < h.blocks }

// cancelled reports whether the base tree holds the copies of a cancelled flatten, which nothing
// reads any more.
func (h *cloneHead) cancelled() bool { return h.cursor == 0 && h.base != 0 }

// Clone is the part of a map that deals with the volume's parent. On a volume that is not a clone,
// its methods have no effect.
type Clone struct {
	m       *Map
	fetches fetchTable
	windows []window // the parent's latest answers about allocated ranges, oldest first
	flatten flattening

	triedSettling bool
}

// source is where the data of a logical block comes from. The zero value means zeros.
type source struct {
	place     uint64
	has       bool   // it is stored at place
	inherited bool   // the parent has it
	lost      bool   // a salvage has lost its location
	baseLeaf  *block // the leaf of the base tree that names place, if one does
}

// locate resolves entry 0 for a block within the origin. ok is false if a block of the base tree
// has to be read first.
func (c *Clone) locate(l uint64) (s source, ok bool) {
	m := c.m
	if l >= m.head.clone.cursor {
		return source{inherited: true}, true
	}
	p, ok := m.walk(m.head.clone.base, l)
	if s.place, s.has = p[m.shape.levels].place(); s.has {
		leaf, _ := p[m.shape.levels-1].place()
		s.baseLeaf = m.cache.get(leaf)
	}
	s.lost = p[m.shape.levels].lost()
	return s, ok
}

// unlink removes a block that is being freed from the base tree.
func (c *Clone) unlink(leaf *block, l uint64) {
	leaf.setEntry(c.m.shape.index(c.m.shape.levels-1, l), 0)
	c.m.change.touch(leaf)
}

// SetPinned updates Origin.Pinned.
func (c *Clone) SetPinned(pinned bool) { c.m.cfg.Origin.Pinned = pinned }

// storeSettled stores that the cluster has accepted the flatten. An owner tries that only once,
// because the head may be unwritable.
func (c *Clone) storeSettled() {
	m, h := c.m, &c.m.head.clone
	accepted := m.cfg.Seals && h.blocks > 0 && !h.dependent() && !m.cfg.Origin.Pinned
	if !accepted || h.settled || c.triedSettling || !m.known || !m.admits || m.readOnly() || !m.ready() {
		return
	}
	m.change.begin()
	h.settled, c.triedSettling = true, true
	o := m.ops.take(Write)
	o.then = func(raid.DoneKind, [][]byte) {}
	m.commit(o)
}

// abandonFlatten makes the clone inherit from its parent again, and leaks the copies.
func (c *Clone) abandonFlatten() { c.m.head.clone.cursor, c.m.head.clone.base = 0, 0 }

// inheritance is what a request has received from the parent, and whether it waits for more.
type inheritance struct {
	blocks  [][]byte // by logical block, from op.first; nil: not received, or not inherited
	waits   bool
	lost    bool  // the parent cannot read a block that the request needs
	retryNs int64 // another attempt before this time would find nothing new
}

// block returns the i-th block of the request, or nil.
func (in *inheritance) block(i uint64) []byte {
	if in.blocks == nil {
		return nil
	}
	return in.blocks[i]
}

// await makes a request wait for a range of the parent's blocks, unless the range is empty.
func (c *Clone) await(o *op, r Range) {
	if r.From == r.To {
		return
	}
	a := c.ask(Fetch{From: r.From, To: r.To, Background: o.sent.background}, false)
	in := &o.inherit
	if retryNs := a.atNs + c.fetches.intervalNs(); !in.waits || retryNs < in.retryNs {
		in.retryNs = retryNs
	}
	in.waits, in.lost = true, in.lost || a.lost
}

// collect notes the source of block l for a read. missing is the run of inherited blocks that the
// read lacks so far. It is fetched as soon as l does not continue it, so that no fetch covers a
// block that the clone has overwritten: the parent may have lost that block.
func (c *Clone) collect(o *op, l uint64, inherited bool, missing *Range) {
	if o.inherit.block(l-o.first) != nil {
		if !inherited {
			o.inherit.blocks[l-o.first] = nil
		}
		return
	}
	if !inherited || c.recall(o, l) {
		return
	}
	if missing.To != l || missing.To-missing.From == FetchBlocksMax {
		c.await(o, *missing)
		missing.From = l
	}
	missing.To = l + 1
}

// recall gives a request an inherited block, and reports whether that needed no fetch.
func (c *Clone) recall(o *op, l uint64) bool {
	if c.m.cfg.Inherited == nil {
		return false
	}
	b := c.m.cfg.Inherited(l, o.sent.background)
	if b != nil {
		o.receive(Range{l, l + 1}, b)
	}
	return b != nil
}

// receive gives a waiting request the blocks of a reply that it covers.
func (o *op) receive(r Range, data []byte) {
	if o.inherit.blocks == nil {
		o.inherit.blocks = make([][]byte, o.last-o.first+1)
	}
	for l := max(r.From, o.first); l < min(r.To, o.last+1); l++ {
		o.inherit.blocks[l-o.first] = data[(l-r.From)*raid.BlockBytes:][:raid.BlockBytes]
	}
}

// expire ends the requests that have waited too long in a clone that depends on its parent. They
// wait for the parent, or behind a request that does, and barriers and handoffs wait for them.
func (c *Clone) expire() {
	m := c.m
	c.fetches.tidy(m.now)
	for i := 0; i < len(m.waiting) && c.fetches.overdue(m.now, m.waiting[i].sent.atNs); {
		o, kind := m.waiting[i], raid.DoneDropped
		if o.kind == Barrier {
			i++
			continue
		}
		if o.inherit.waits && c.SilentNs() >= silenceNs {
			kind = raid.DoneUnreadable
		}
		m.waiting = append(m.waiting[:i], m.waiting[i+1:]...)
		m.answer(o, kind, nil)
	}
}

// DropWaiting drops the reads and writes that wait in a clone that depends on its parent, so that
// fencing and handoffs do not wait for the parent. Hosts send them again. Barriers stay.
func (c *Clone) DropWaiting() {
	m := c.m
	if m.head.clone.dependent() || (!m.known && m.cfg.Origin.Blocks != 0) {
		m.refuseAll(func(o *op) bool { return o.kind != Barrier })
	}
}
