package raid

import "slices"

// rewriter brings each batch to twins with another layout (T16). A block that the batch changes lies in a row of that layout, too. The parities of
// that row are computed from all its data blocks, and these are taken from the present layout, like the old bytes of a write.
type rewriter struct {
	old   *Geometry
	geo   *Geometry // of the twins
	code  *Coder
	cache *cache
	disks disks
	moves *mover

	claimed uint32 // the most regions that Raft counts as full, or will if a proposal applies that is under way
	ver     uint64 // of the volume, for which claimed holds

	lacks  []neighbour // result of waits: blocks to fetch
	blocks []twinBlock // of the batch that is being formed
	seen   map[rowKey]bool
	spans  []span
}

// neighbour is a block of the present layout that shares a row of the other layout with a block that is written.
type neighbour struct {
	row  *row // refs keeps it in the cache
	role int
	of   regionKey // of that other row
	lost bool      // it could not be read. The row itself knows that only of the blocks that its last fetch has tried
}

// twinBlock is a block for a disk.
type twinBlock struct {
	x *disk
	Block
}

// locate returns where the block at an address lies.
func (m *rewriter) locate(g *Geometry, off uint64) span {
	m.spans = g.spans(m.spans[:0], off, BlockBytes)
	return m.spans[0]
}

// twinOf returns where a block of the present layout lies in the other one; ok is false if its extent has no twins yet.
func (m *rewriter) twinOf(key rowKey, role int) (s span, ok bool) {
	if int(key.ext) >= len(m.geo.extents) {
		return s, false
	}
	return m.locate(m.geo, m.old.address(key, role)), true
}

// sourceOf is the inverse of twinOf; ok is false for a block behind the end of its extent, which is zeros.
func (m *rewriter) sourceOf(key rowKey, role int) (s span, ok bool) {
	if !m.geo.Holds(key.ext, key.no, role) {
		return s, false
	}
	return m.locate(m.old, m.geo.address(key, role)), true
}

// admit finds the neighbours of a write, and keeps their rows in the cache.
func (m *rewriter) admit(r *request) {
	if m.code.m == 0 {
		return
	}
	for _, s := range r.spans {
		t, ok := m.twinOf(s.key, s.role)
		for role := 0; ok && role < m.code.k; role++ {
			if from, ok := m.sourceOf(t.key, role); ok && role != t.role {
				x := m.cache.get(from.key)
				x.refs++
				r.beside = append(r.beside, neighbour{row: x, role: from.role, of: t.key.region()})
			}
		}
	}
}

// waits reports whether a write lacks neighbours that the writes of this pass do not overwrite. With fetch it lists them in lacks.
//
// A neighbour that no disk can read must not keep a host from writing. The write then leaves the twins out, but only when Raft no longer counts their
// region as full: this owner may die in the next moment (T17).
func (m *rewriter) waits(r *request, pass uint64, fetch bool) (wait bool) {
	for i := range r.beside {
		n := &r.beside[i]
		switch x := n.row; {
		case x.latest(n.role) != nil, x.pass == pass && x.cover[n.role] == fullCover:
		case x.lost.has(n.role), n.lost && !mutated("LOST_BY_TURNS"):
			n.lost = true
			wait = m.moves.reopen(n.of) < m.claimed && !mutated("T17") || wait
		default:
			if wait = true; fetch {
				m.lacks = append(m.lacks, *n)
			}
		}
	}
	return wait
}

// fetch starts to read the neighbours that writes wait for.
func (m *rewriter) fetch(reads *reader) {
	for _, n := range m.lacks {
		if x := n.row; x.latest(n.role) == nil && (x.fetch == nil || !(x.fetch.want | x.fetch.more).has(n.role)) {
			reads.fetch(x, roles(0).with(n.role))
		}
	}
	clear(m.lacks)
	m.lacks = m.lacks[:0]
}

// follow notes the volume's state after an applied command: proposals for former versions are void now.
func (m *rewriter) follow(v *Volume) {
	if v.Ver != m.ver {
		m.ver, m.claimed = v.Ver, v.Copied
	}
}

// encode computes what a batch changes in the twins, and makes their disks participants.
func (m *rewriter) encode(b *batch) {
	clear(m.seen)
	for i := range b.rows {
		br := &b.rows[i]
		for role, block := range br.fresh[:m.old.layout.K] {
			if block == nil {
				continue
			}
			if t, ok := m.twinOf(br.row.key, role); ok && !m.seen[t.key] && !mutated("T16") {
				m.seen[t.key] = true
				m.encodeRow(t.key, b.seq)
			}
		}
	}
}

// encodeRow does that for one row of the twins. Its blocks are copies: the cache reuses its own when the disks of the present layout have them.
func (m *rewriter) encodeRow(key rowKey, n Seq) {
	shards, changed := make([][]byte, m.code.k+m.code.m), roles(0)
	for role := range m.code.k {
		s, ok := m.sourceOf(key, role)
		switch x := m.cache.rows[s.key]; {
		case !ok:
			shards[role] = lostData
		case x != nil && x.fresh != nil && x.fresh[s.role] != nil:
			shards[role], changed = slices.Clone(x.fresh[s.role]), changed.with(role)
		case x != nil && x.latest(s.role) != nil:
			shards[role] = x.latest(s.role)
		case m.code.m > 0: // see waits
			m.moves.reopen(key.region())
			return
		}
	}
	for role := m.code.k; role < len(shards); role++ {
		shards[role], changed = make([]byte, BlockBytes), changed.with(role)
	}
	m.code.Encode(shards)
	for role, block := range shards {
		at := m.geo.placement(key, role)
		if x := m.disks.find(at.Disk); changed.has(role) && x.takesBlock(n) {
			m.blocks = append(m.blocks, twinBlock{x, Block{Extent: key.ext, Gen: at.Gen, No: key.no, Sum: ChecksumOf(block), Data: block}})
		}
	}
}

// address adds these blocks to the records of the batch.
func (m *rewriter) address() {
	for _, b := range m.blocks {
		rec := &b.x.part.prepare.rec
		rec.Blocks = append(rec.Blocks, b.Block)
	}
	clear(m.blocks)
	m.blocks = m.blocks[:0]
}
