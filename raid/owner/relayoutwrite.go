package owner

import (
	"slices"

	"clade/raid"
)

// rewriter applies each batch to the destination shards of a layout change (T16). A block that the
// batch changes also belongs to a row of the new layout. The parities of that row are computed from
// all its data blocks, and these are taken from the present layout, like the old bytes of a write.
type rewriter struct {
	old   *raid.Geometry
	geo   *raid.Geometry // of the destination shards
	code  *raid.Coder
	cache *cache
	disks disks
	moves *migrator

	claimed uint32 // the most regions that Raft counts as full, or will once a pending proposal applies
	ver     uint64 // of the volume, for which claimed holds

	lacks  []neighbour        // result of waits: blocks to fetch
	blocks []destinationBlock // of the batch that is being formed
	seen   map[raid.RowKey]bool
	spans  []raid.Span
}

// neighbour is a block of the present layout that shares a row of the other layout with a block
// that is written.
type neighbour struct {
	row  *row // refs keeps it in the cache
	role int
	of   raid.RegionKey // of that other row
	// It could not be read. The row itself knows that only of the blocks that its last fetch has
	// tried.
	lost bool
}

// destinationBlock is a block for a disk.
type destinationBlock struct {
	x *disk
	raid.Block
}

// locate returns the location of the block at an address.
func (m *rewriter) locate(g *raid.Geometry, off uint64) raid.Span {
	m.spans = g.Spans(m.spans[:0], off, raid.BlockBytes)
	return m.spans[0]
}

// destinationOf returns the location of a block in the new layout; ok is false if its extent has no
// destination shards yet.
func (m *rewriter) destinationOf(key raid.RowKey, role int) (s raid.Span, ok bool) {
	if int(key.Extent) >= len(m.geo.Extents) {
		return s, false
	}
	return m.locate(m.geo, m.old.Address(key, role)), true
}

// sourceOf is the inverse of destinationOf; ok is false for a block beyond the end of its extent,
// which is zeros.
func (m *rewriter) sourceOf(key raid.RowKey, role int) (s raid.Span, ok bool) {
	if !m.geo.Holds(key.Extent, key.Block, role) {
		return s, false
	}
	return m.locate(m.old, m.geo.Address(key, role)), true
}

// admit finds the neighbours of a write, and keeps their rows in the cache.
func (m *rewriter) admit(r *request) {
	if m.code.M == 0 {
		return
	}
	for _, s := range r.spans {
		t, ok := m.destinationOf(s.Key, s.Role)
		for role := 0; ok && role < m.code.K; role++ {
			if from, ok := m.sourceOf(t.Key, role); ok && role != t.Role {
				x := m.cache.get(from.Key)
				x.refs++
				r.neighbours = append(r.neighbours, neighbour{row: x, role: from.Role, of: t.Key.Region()})
			}
		}
	}
}

// waits reports whether a write lacks neighbours that the writes of this pass do not overwrite.
// With fetch it lists them in lacks.
//
// A neighbour that no disk can read must not keep a host from writing. The write then leaves the
// destination shards out, but only when Raft no longer counts their region as full: this owner may
// die in the next moment (T17).
func (m *rewriter) waits(r *request, pass uint64, fetch bool) (wait bool) {
	for i := range r.neighbours {
		n := &r.neighbours[i]
		switch x := n.row; {
		case x.latest(n.role) != nil, x.pass == pass && x.cover[n.role] == fullCover:
		case x.lost.Has(n.role), n.lost:
			n.lost = true
			wait = m.moves.reopen(n.of) < m.claimed || wait
		default:
			wait = true
			if fetch {
				m.lacks = append(m.lacks, *n)
			}
		}
	}
	return wait
}

// fetch starts to read the neighbours that writes wait for.
func (m *rewriter) fetch(reads *reader) {
	for _, n := range m.lacks {
		if x := n.row; x.latest(n.role) == nil && (x.fetch == nil || !(x.fetch.want | x.fetch.more).Has(n.role)) {
			reads.fetch(x, raid.Roles(0).With(n.role))
		}
	}
	clear(m.lacks)
	m.lacks = m.lacks[:0]
}

// follow notes the volume's state after an applied command: proposals for previous versions are
// void now.
func (m *rewriter) follow(v *raid.Volume) {
	if v.Ver != m.ver {
		m.ver, m.claimed = v.Ver, v.Copied
	}
}

// encode computes what a batch changes in the destination shards, and makes their disks
// participants.
func (m *rewriter) encode(b *batch) {
	clear(m.seen)
	for i := range b.rows {
		br := &b.rows[i]
		for role, block := range br.fresh[:m.old.Layout.K] {
			if block == nil {
				continue
			}
			if t, ok := m.destinationOf(br.row.key, role); ok && !m.seen[t.Key] {
				m.seen[t.Key] = true
				m.encodeRow(t.Key, b.seq)
			}
		}
	}
}

// encodeRow does that for one row of the destination shards. Its blocks are copies: the cache
// reuses its own when the disks of the present layout have them.
func (m *rewriter) encodeRow(key raid.RowKey, n raid.Seq) {
	shards := make([][]byte, m.code.K+m.code.M)
	changed := raid.Roles(0)
	for role := range m.code.K {
		s, ok := m.sourceOf(key, role)
		switch x := m.cache.rows[s.Key]; {
		case !ok:
			shards[role] = lostData
		case x != nil && x.fresh != nil && x.fresh[s.Role] != nil:
			shards[role], changed = slices.Clone(x.fresh[s.Role]), changed.With(role)
		case x != nil && x.latest(s.Role) != nil:
			shards[role] = x.latest(s.Role)
		case m.code.M > 0: // see waits
			m.moves.reopen(key.Region())
			return
		}
	}
	for role := m.code.K; role < len(shards); role++ {
		shards[role], changed = make([]byte, raid.BlockBytes), changed.With(role)
	}
	m.code.Encode(shards)
	for role, block := range shards {
		at := m.geo.Placement(key, role)
		if x := m.disks.find(at.Disk); changed.Has(role) && x.takesBlock(n) {
			m.blocks = append(m.blocks, destinationBlock{x,
				raid.Block{Extent: key.Extent, Gen: at.Gen, No: key.Block, Sum: raid.ChecksumOf(block), Data: block}})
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
