package blockmap

import (
	"iter"
	"slices"

	"clade/raid"
)

// Each allocating write carries the head, a bitmap block and a leaf, which is more than the data of
// an AoE frame. So consecutive changes of a stream are combined into one request, which has only
// the last version of each map block.
//
// Only finished changes are combined, as copies, and any other request sends them off first. The
// owner therefore sees the same order as without combining, and a subset of the same states.

// combined is the request that is being collected.
type combined struct {
	ops     []*op
	request change // its pieces
	data    []byte

	maps    []uint64       // the places of the map blocks
	mapData []byte         // their contents, in the same order
	slots   map[uint64]int // all blocks of the request: their index in maps, or dataSlot

	uncached bool // see Map.bypassesCache
	unsent   bool // Take has yet to return some combined writes
	admitted bool // see raid.IO.Admitted

	pausedToNs int64 // a combined request has failed, and only one of its writes may be to blame
}

const (
	dataSlot = -1
	// combinePauseNs outlasts the longest time that a host waits before it resends a write.
	combinePauseNs = 120e9
)

// Combining reports whether Take may be put off until the end of the caller's turn, so that more
// writes can share a request. The map has copied their data.
func (m *Map) Combining() bool { return len(m.ops.combined.ops) > 0 && len(m.fx.Requests) == 0 }

// Drained reports whether all requests of hosts have been translated, and no write is put off.
func (m *Map) Drained() bool { return len(m.waiting) == 0 && !m.ops.combined.unsent }

// blocksOf yields the blocks that some pieces touch.
func blocksOf(pieces []raid.Piece) iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		for _, p := range pieces {
			for place := p.Offset / raid.BlockBytes; place*raid.BlockBytes < p.Offset+uint64(p.Bytes); place++ {
				if !yield(place) {
					return
				}
			}
		}
	}
}

// combine adds the current change to the combined request, and reports whether it has.
func (m *Map) combine(o *op) bool {
	c, all := &m.change, &m.ops.combined
	if !o.streaming(&m.shape) || m.now < all.pausedToNs {
		return false
	}
	limit := fullShape.commitBlocks
	if m.cfg.BatchBlocks != nil {
		limit = min(limit, m.cfg.BatchBlocks())
	}
	if !all.accepts(c, o, limit) {
		m.sendCombined()
	}
	if len(all.ops) == 0 {
		all.admitted = m.justAdmitted(o)
	}
	all.add(c, o)
	all.uncached = m.bypassesCache(o)
	if 2*len(all.slots) >= limit {
		m.sendCombined()
	}
	return true
}

// uncachedAfterLeaves is the length from which a stream may bypass the cache: 16 MiB.
const uncachedAfterLeaves = 8

// bypassesCache reports whether a stream's write belongs to a transfer, which no host is waiting to
// read, or to a long stream that replaces stored blocks. An overwrite in place reuses its cached
// rows, but that one would take new memory in every pass. A write that ends within a block is
// cached, because the next one will complete that block.
func (m *Map) bypassesCache(o *op) bool {
	long := o.write.behind >= uncachedAfterLeaves<<m.shape.fanBits
	endsBlock := (o.off+o.bytes)%raid.BlockBytes == 0
	replaces := long && slices.ContainsFunc(m.change.items, func(x item) bool { return x.has })
	return endsBlock && (o.sent.background || replaces)
}

// accepts reports whether a change fits. The pieces of a request must not overlap.
func (all *combined) accepts(c *change, o *op, limit int) bool {
	if len(all.ops) == 0 {
		return true
	}
	overlaps := slices.ContainsFunc(c.blocks, func(b *block) bool { return all.slots[b.place] == dataSlot })
	blocks := len(all.slots) + len(c.blocks)
	for place := range blocksOf(c.pieces) {
		_, included := all.slots[place]
		overlaps = overlaps || included
		blocks++
	}
	return !overlaps && blocks <= limit &&
		o.sent.background == all.ops[0].sent.background
}

func (all *combined) add(c *change, o *op) {
	if all.slots == nil {
		all.slots = map[uint64]int{}
	}
	all.ops, all.unsent = append(all.ops, o), true
	o.write.carrier, o.write.at = all.ops[0], len(all.data)
	for _, p := range c.pieces {
		all.request.add(p.Offset, p.Bytes)
	}
	for place := range blocksOf(c.pieces) {
		all.slots[place] = dataSlot
	}
	for _, data := range c.data {
		all.data = append(all.data, data...)
	}
	for _, b := range c.blocks {
		if slot, included := all.slots[b.place]; included {
			copy(all.mapData[slot*raid.BlockBytes:], b.data)
			continue
		}
		all.slots[b.place] = len(all.maps)
		all.maps, all.mapData = append(all.maps, b.place), append(all.mapData, b.data...)
	}
}

// sendCombined hands the combined request to the owner, with the token of its first write.
func (m *Map) sendCombined() {
	all := &m.ops.combined
	if len(all.ops) == 0 {
		return
	}
	for i, place := range all.maps {
		m.setChecksum(place, all.mapData[i*raid.BlockBytes:][:raid.BlockBytes])
		all.request.add(place*raid.BlockBytes, raid.BlockBytes)
	}
	io, first := all.request.request(m.fx), all.ops[0]
	io.Data = m.fx.concat(io.Bytes, all.data, all.mapData)
	first.write.carried = all.ops[1:]
	for _, o := range first.write.carried {
		io.Combined = append(io.Combined, o.header(m.now))
		first.fresh = append(first.fresh, o.fresh...)
	}
	io.Fresh, io.Admitted = first.fresh, all.admitted
	if all.uncached {
		io.Uncached = len(all.data)
	}
	all.request.begin()
	clear(all.slots)
	all.ops, all.data, all.maps, all.mapData = nil, all.data[:0], all.maps[:0], all.mapData[:0]
	first.base, io.Base = true, true
	m.hand(Write, first, io)
}

// endCombined answers the writes that shared the request of o. After an error the hosts resend them
// all, and each then succeeds or fails on its own.
func (m *Map) endCombined(o *op, kind raid.DoneKind) {
	if kind == raid.DoneUnreadable {
		kind = raid.DoneDropped
		m.ops.combined.pausedToNs = m.now + combinePauseNs
	}
	carried := o.write.carried
	m.answer(o, kind, nil)
	for _, x := range carried {
		m.answer(x, kind, nil)
	}
}
