package blockmap

import "clade/raid"

// change collects the host data and the map blocks that one request changes. They go to the owner
// as a single request (V1).
type change struct {
	no     uint64   // of the change that is being made
	blocks []*block // of the map, each once
	pieces []raid.Piece
	data   [][]byte // write: of the pieces, in their order
	items  []item   // of the write that is being translated
	said   []uint64 // blocks of the map that say where zeros are

	ordered  bool // see raid.IO
	uncached int  // likewise
}

func (c *change) begin() {
	c.no++
	c.ordered, c.uncached = false, 0
	clear(c.blocks)
	clear(c.data)
	c.blocks, c.data, c.pieces = c.blocks[:0], c.data[:0], c.pieces[:0]
}

// touch makes a block of the map a part of the change.
func (c *change) touch(b *block) {
	if b.mark != c.no {
		b.mark = c.no
		c.blocks = append(c.blocks, b)
	}
}

// add records where the next bytes are stored.
func (c *change) add(offset uint64, bytes int) {
	if n := len(c.pieces); n > 0 && c.pieces[n-1].Offset+uint64(c.pieces[n-1].Bytes) == offset {
		c.pieces[n-1].Bytes += bytes
		return
	}
	c.pieces = append(c.pieces, raid.Piece{Offset: offset, Bytes: bytes})
}

// write adds data.
func (c *change) write(offset uint64, data []byte) {
	if len(data) > 0 {
		c.add(offset, len(data))
		c.data = append(c.data, data)
	}
}

// request returns the request for the pieces.
func (c *change) request(fx *Effects) (io raid.IO) {
	for _, p := range c.pieces {
		io.Bytes += p.Bytes
	}
	if len(c.pieces) == 1 {
		io.Offset = c.pieces[0].Offset
		return io
	}
	from := len(fx.pieces)
	fx.pieces = append(fx.pieces, c.pieces...)
	io.Pieces = fx.pieces[from:len(fx.pieces):len(fx.pieces)]
	return io
}

// commit hands a change of the map to the owner, together with the host's data.
func (m *Map) commit(o *op) {
	c := &m.change
	m.head.changes++
	m.Snapshots.expireForgotten()
	m.Snapshots.Sweep.mirror()
	m.alloc.counter.updateHints()
	m.head.parts = max(m.head.parts, uint32(m.space.usable()))
	b := m.cache.put(m.cfg.Home, nil)
	m.head.encode(b.data, &m.cfg)
	c.touch(b)
	m.updateSpare()
	o.fresh = append(o.fresh, m.alloc.allocated()...)
	m.alloc.forgetFound()
	if !m.combine(o) {
		m.handChange(o)
	}
}

func (m *Map) handChange(o *op) {
	c, fx := &m.change, m.fx
	for _, b := range c.blocks {
		m.setChecksum(b.place, b.data)
		c.write(b.place*raid.BlockBytes, b.data)
	}
	io := c.request(fx)
	io.Data = fx.concat(io.Bytes, c.data...)
	o.base, io.Base, io.Ordered, io.Uncached = true, true, c.ordered, c.uncached
	io.Fresh, io.Admitted = o.fresh, m.justAdmitted(o)
	m.hand(Write, o, io)
}

// justAdmitted reports whether a host's write is being translated as it arrives. Writes that have
// waited in the map are too many to exempt from the owner's budget.
func (m *Map) justAdmitted(o *op) bool { return o.then == nil && len(m.waiting) == 0 }

// concat copies the data of a request, which has the given length, into one buffer.
func (fx *Effects) concat(bytes int, data ...[]byte) []byte {
	if cap(fx.memory)-len(fx.memory) < bytes {
		fx.memory = make([]byte, 0, max(2*cap(fx.memory), bytes, 64<<10)) // earlier requests keep the old buffer
	}
	from := len(fx.memory)
	for _, b := range data {
		fx.memory = append(fx.memory, b...)
	}
	return fx.memory[from:len(fx.memory):len(fx.memory)]
}

// header returns what the journal records about a request.
func (o *op) header(nowNs int64) raid.ReqHeader {
	h := o.sent.req
	if o.then != nil {
		h.Path = raid.NoPath
	} else {
		h.AgeUs += uint32(min((nowNs-o.sent.atNs)/1000, 1<<30))
	}
	return h
}

// hand adds a request for the owner.
func (m *Map) hand(kind Kind, o *op, io raid.IO) {
	m.sendCombined()
	o.round = m.round // the map may have discarded its state while o waited
	io.Token, io.Req, io.Era, io.Mapped = o.id, o.header(m.now), o.round, true
	io.Allocated = io.Offset >= m.cfg.Home*raid.BlockBytes
	io.Background = o.sent.background || o.then != nil
	if kind == Write {
		m.cfg.Guard.Require(!m.readOnly(), "a read-only map writes nothing")
		m.Snapshots.Sweep.overwritten(&io)
	}
	if kind == Read {
		o.read.active, o.read.half = true, m.space.rest.begin()
		if o.of.gen != 0 {
			m.readers[o.of.gen]++
		}
	}
	m.fx.Requests = append(m.fx.Requests, Request{Kind: kind, IO: io})
}
