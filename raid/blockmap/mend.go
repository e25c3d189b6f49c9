package blockmap

import (
	"encoding/binary"

	"clade/raid"
)

// After a salvage (docs/dev/power-cuts.md), each block of the volume may be from any moment of the
// lost seconds, or unreadable. The map is then mended before its first request:
//
//   - An unreadable head is replaced by its spare: see sparehead.go.
//   - Snapshots that are newer than the head are dropped (MEND_TABLE), and so are those in an
//     unreadable block of the table. The others stay, and new ones can be taken: see mend_table.go.
//   - An entry that names a tree block which was never stored returns to the entry of which that
//     block was a copy (MEND_TREE). If that is not certain, or the block is unreadable, the entry
//     is marked as lost (MEND_UNKNOWN). Reading below it fails until hosts write there again.
//   - Every block that a tree names is marked as allocated (MEND_BITMAP), also the home blocks
//     that the live tree names by having no entry (MEND_HOME). The allocated blocks are then
//     counted (MEND_TAKEN).
//   - A block may have been freed and allocated again, so that the live tree names it twice. A
//     second walk marks those data entries as lost (MEND_TWICE).
//   - A flatten that has not been reported as complete starts again (MEND_FLATTEN).
//   - All existing blocks are frozen: see freeze.go.
//
// durable.go keeps the lost seconds from affecting blocks that no host wrote.

const (
	mendEntriesMax     = 1 << 14 // per turn
	mendChangedMax     = 32      // blocks in a commit
	lostGenerationsMax = 64      // that may have begun after the head was written
)

// mendHead is what the head stores for salvages. Only sealedFrom and frozen are a feature
// (features.go), so an earlier release refuses a frozen map, whose blocks it would free
// (MEND_FEATURE).
type mendHead struct {
	salvages   uint32 // Config.Salvages when the map was last mended
	sealedFrom uint32 // the first generation whose tree blocks have seals; 0: none has
	frozen     uint32 // blocks of this and older generations are frozen; 0: none is
	forgotten  uint32 // a tree of up to this generation may have been freed in the last seconds
	retired    retiredHead

	lost     uint64 // logical blocks that are lost in the live tree, or in the base tree below it
	lostEnd  uint64 // an inner entry that is lost covers only the logical blocks below this
	everLost bool   // so snapshots may have lost blocks too
	recounts bool   // the live tree has been replaced, and has yet to be walked

	lostSnapshots bool // a block of the table was unreadable, and no operator has acknowledged that
}

func (h *mendHead) encode(b []byte) {
	le := binary.LittleEndian
	le.PutUint32(b[atMended:], h.salvages)
	le.PutUint32(b[atSealedFrom:], h.sealedFrom)
	le.PutUint64(b[atLost:], h.lost)
	b[atLost+8], b[atLost+9], b[atLost+10] = byteOf(h.everLost), byteOf(h.recounts), byteOf(h.lostSnapshots)
	le.PutUint64(b[atLost+16:], h.lostEnd)
	le.PutUint32(b[atFrozen:], h.frozen)
	le.PutUint32(b[atLost+28:], h.forgotten)
	le.PutUint32(b[atLost+32:], h.retired.pages.from)
	le.PutUint32(b[atLost+36:], h.retired.pages.to)
	le.PutUint32(b[atLost+24:], h.retired.lists)
	le.PutUint64(b[atLost+40:], h.retired.lastList)
}

func (h *mendHead) decode(b []byte) {
	le := binary.LittleEndian
	*h = mendHead{salvages: le.Uint32(b[atMended:]), sealedFrom: le.Uint32(b[atSealedFrom:]),
		lost: le.Uint64(b[atLost:]), everLost: b[atLost+8] == 1, recounts: b[atLost+9] == 1,
		lostEnd: le.Uint64(b[atLost+16:]), frozen: le.Uint32(b[atFrozen:]), forgotten: le.Uint32(b[atLost+28:]),
		retired: retiredHead{pages: pageRange{le.Uint32(b[atLost+32:]), le.Uint32(b[atLost+36:])},
			lists: le.Uint32(b[atLost+24:]), lastList: le.Uint64(b[atLost+40:])}}
	h.lostSnapshots = b[atLost+10] == 1
}

// setLiveTree makes another tree the live one. A mend then counts its lost blocks, and looks for
// blocks that it names twice (MEND_RECOUNT).
func (h *head) setLiveTree(parent uint32, root entry) {
	h.parent, h.root = parent, root
	h.mend.recounts = h.mend.everLost || h.mend.frozen != 0
}

// mender is the position of a depth-first walk over all trees.
type mender struct {
	started bool
	pending []mendItem            // a stack
	visited map[treePosition]bool // snapshots share most tree blocks
	// The loader remembers a failed read for one turn only, and an entry may need several blocks.
	unreadable map[uint64]bool
	lost       uint64 // logical blocks of the live tree
	marked     bool   // an entry of any tree was marked as lost

	named  []uint64        // a bit for each block that the live tree names; nil in the second walk
	shared map[uint64]bool // the blocks that it names twice
}

// treePosition is an entry at a depth. It covers the logical blocks from l on.
type treePosition struct {
	e     entry
	depth int
	l     uint64
}

// mendItem is an entry that has yet to be visited.
type mendItem struct {
	treePosition

	above    uint64 // the tree block that holds it, unless it is a root
	snapshot uint32 // whose tree it is in; 0: the live volume's
	base     bool   // it is in a clone's base tree, which is a part of the live volume
}

// SetSalvages updates Config.Salvages. It has to be current before the owner admits requests.
func (m *Map) SetSalvages(n uint32) { m.cfg.Salvages = n }

// salvaged reports whether the head is from before the last salvage. Recovered cluster metadata
// may know of no salvage although the head does.
func (m *Map) salvaged() bool { return m.cfg.Salvages > 0 && m.head.mend.salvages != m.cfg.Salvages }

func (m *Map) needsMend() bool {
	return m.known && (m.salvaged() || m.head.mend.recounts) && !m.readOnly()
}

// mend does one turn's work. An owner that ends before the last commit leaves all of it to the
// next.
func (m *Map) mend() {
	wanted := m.known || (m.cfg.Salvages > 0 && len(m.waiting)+len(m.Snapshots.jobs) > 0)
	if !wanted || !m.admits || !m.loadHead() || !m.needsMend() {
		return
	}
	w := &m.Snapshots.mender
	m.loader.lack = 0
	m.change.begin()
	if !w.started {
		if !m.Snapshots.mendTable() {
			return
		}
		m.startMend()
	}
	for n := 0; len(w.pending) > 0 && n < mendEntriesMax && len(m.change.blocks) < mendChangedMax; n++ {
		if !m.mendNext() {
			break
		}
		if len(w.pending) == 0 && w.named != nil && len(w.shared) > 0 {
			*w = mender{started: true, visited: map[treePosition]bool{}, unreadable: w.unreadable,
				shared: w.shared, pending: m.liveRoots()}
		}
	}
	if len(w.pending) == 0 && (!m.salvaged() || m.alloc.recount()) {
		m.endMend()
	} else if len(m.change.blocks) == 0 {
		return
	}
	o := m.ops.take(Write)
	o.then = func(raid.DoneKind, [][]byte) {} // if it is dropped, the map forgets the walk too
	m.commit(o)
}

func (m *Map) liveRoots() []mendItem {
	return []mendItem{{treePosition: treePosition{e: m.head.clone.base}, base: true},
		{treePosition: treePosition{e: m.head.root}}}
}

// startMend plans the first walk. That begins with the live tree, so none of its blocks is skipped
// as visited.
func (m *Map) startMend() {
	k, h := &m.Snapshots, &m.head
	w := &k.mender
	*w = mender{started: true, visited: map[treePosition]bool{}, shared: map[uint64]bool{},
		named: make([]uint64, m.cfg.Parts[len(m.cfg.Parts)-1]/64+1)}
	if m.salvaged() {
		h.mend.lostEnd = max(h.mend.lostEnd, m.cfg.Blocks)
		// Below the level of seals, a salvage also pins the origin of a flatten that has long been
		// complete.
		unfinished := m.cfg.Origin.Pinned && !h.clone.settled && (m.cfg.Seals || h.clone.dependent())
		if unfinished || h.clone.cancelled() {
			m.Clone.abandonFlatten()
		}
		for _, x := range h.move.blocks { // the move ends by freeing them, so they must be allocated
			if m.allocatable(x.source()) {
				w.pending = append(w.pending, mendItem{treePosition{x.from, m.shape.levels, 0}, 0, h.gen, false})
			}
		}
		for i := range k.table {
			switch s := &k.table[i]; {
			case s.Gen >= h.gen:
				*s = Snapshot{}
				k.tabled(i)
			case s.Gen != 0 && s.Flags&Deleted == 0 && s.Gen != h.deleting:
				w.pending = append(w.pending, mendItem{treePosition: treePosition{e: s.root}, snapshot: s.Gen})
			}
		}
	}
	w.pending = append(w.pending, m.liveRoots()...)
}

func (m *Map) endMend() {
	h, w := &m.head.mend, &m.Snapshots.mender
	if m.salvaged() {
		m.Snapshots.freeze()
		m.head.revoke(m.cfg.Salvages)
		h.salvages = m.cfg.Salvages
	}
	h.lost, h.everLost, h.recounts = w.lost, h.everLost || w.lost > 0 || w.marked, false
	*w = mender{}
	m.revokeInherited()
	m.startSealing()
}

// mendNext visits one entry. It returns false if a block has to be read first.
func (m *Map) mendNext() bool {
	w := &m.Snapshots.mender
	item := &w.pending[len(w.pending)-1]
	live, isData := item.snapshot == 0, item.depth == m.shape.levels
	place, named := m.named(item.depth, item.l, item.e)
	var b *block
	switch {
	case item.e.lost():
		m.countLost(item)
	case !named:
		if live && item.e == 0 && item.l < m.cfg.Home && !item.base {
			return m.mendHome(item)
		}
	case !m.allocatable(place), isData && item.e != 0 && w.named == nil && w.shared[place]:
		return m.replaceEntry(item, lostEntry(item.e))
	case !isData && w.visited[item.treePosition]:
	default:
		var ok bool
		if !isData {
			if b, ok = w.load(&m.loader, place); !ok {
				return false
			}
			if b != nil && !m.belongs(b, item.treePosition) {
				older, ok := m.predecessor(item)
				return ok && m.replaceEntry(item, older)
			}
			if b == nil && m.replacesUnreadable() {
				if item.depth == 0 || !m.space.stuck[item.above] {
					return m.replaceEntry(item, lostEntry(item.e))
				}
				if live && !item.base {
					m.Snapshots.torn = append(m.Snapshots.torn, item.treePosition)
				}
			}
		}
		if !m.markAllocated(place) {
			return false
		}
		if !isData && b == nil {
			m.countLost(item)
		}
		if live {
			w.noteNamed(place)
		}
	}
	parent := *item
	w.pending = w.pending[:len(w.pending)-1]
	if b != nil {
		w.visited[parent.treePosition] = true
		for i := range uint64(1) << m.shape.fanBits {
			child := treePosition{b.entry(i), parent.depth + 1, parent.l + i<<m.shape.bits(parent.depth+1)}
			if child.e != 0 || (live && child.l < m.cfg.Home) {
				w.pending = append(w.pending, mendItem{child, place, parent.snapshot, parent.base})
			}
		}
	}
	return true
}

func lostEntry(e entry) entry { return at(e.gen(), lostPlace) }

func (m *Map) allocatable(place uint64) bool {
	return m.cfg.contains(place) && m.space.allocatable(place)
}

func (m *Map) countLost(item *mendItem) {
	if item.snapshot == 0 {
		end := min(m.shape.end(item.depth, item.l), m.cfg.Blocks)
		m.Snapshots.mender.lost += end - min(item.l, end)
	}
}

// mendHome visits the next part of a range of the live tree whose blocks are all at home. It
// returns false if a bitmap has to be read first.
func (m *Map) mendHome(item *mendItem) bool {
	w := &m.Snapshots.mender
	page, bitmap, _ := m.space.page(item.l)
	b, ok := w.load(&m.loader, bitmap)
	if !ok {
		return false
	}
	_, _, pageEnd := m.space.bounds(page)
	last := min(m.shape.end(item.depth, item.l), m.cfg.Home)
	end := min(last, pageEnd, item.l-item.l%homeBlocksPerVisit+homeBlocksPerVisit)
	for l := item.l; b != nil && l < end; l++ {
		p := m.space.bitmap(page, b.data)
		if l, ok = p.nextFree(l, end); !ok {
			break
		}
		m.alloc.flip(l, 1)
	}
	for l := item.l; w.named != nil && l < end; l++ {
		if l%64 == 0 && l+64 <= end && w.named[l/64] == 0 {
			w.named[l/64], l = ^uint64(0), l+63
		} else {
			w.noteNamed(l)
		}
	}
	if item.l = end; end == last {
		w.pending = w.pending[:len(w.pending)-1]
	}
	return true
}

const homeBlocksPerVisit = 4096

// noteNamed records a block of the live tree during the first walk.
func (w *mender) noteNamed(place uint64) {
	if w.named == nil {
		return
	}
	word, bit := &w.named[place/64], uint64(1)<<(place%64)
	if *word&bit != 0 {
		w.shared[place] = true
	}
	*word |= bit
}

// load returns a block of the map, or nil if it is unreadable. ok is false while it is being read.
func (w *mender) load(l *loader, place uint64) (b *block, ok bool) {
	if w.unreadable[place] {
		return nil, true
	}
	l.lack = 0
	if b = l.block(place); b == nil && l.unreadable() {
		if w.unreadable == nil {
			w.unreadable = map[uint64]bool{}
		}
		w.unreadable[place] = true
	}
	return b, b != nil || w.unreadable[place]
}

// belongs reports whether a block is the tree block that an entry means. Without a seal, only
// impossible contents show that it is not.
func (m *Map) belongs(b *block, x treePosition) bool {
	if m.sealed(x.e) {
		return b.seal() == m.sealFor(x.e, x.depth, x.l)
	}
	isBase := x.e.gen() == baseGen
	for i := range uint64(1) << m.shape.fanBits {
		e := b.entry(i)
		place, placed := e.place()
		if (placed && !m.allocatable(place)) || (e.gen() > m.head.gen+lostGenerationsMax && !isBase) {
			return false
		}
	}
	return isBase || !isZero(b.data)
}

// replacesUnreadable reports whether an entry that names an unreadable tree block is marked as
// lost, so that hosts can write below it (MEND_LEAF), also in a base tree (MEND_BASE). Earlier
// releases would take such an entry for zeros. A copy keeps the block, whose lost row is what makes
// a replica ask for the data again.
func (m *Map) replacesUnreadable() bool {
	isCopy := m.head.link.closed() || m.head.copying.Unfinished()
	return m.salvaged() && (m.cfg.Seals || m.head.mend.sealedFrom != 0) && !isCopy
}

// replaceEntry stores another entry, which the next visit examines. It returns false if the block
// above has to be read first.
func (m *Map) replaceEntry(item *mendItem, e entry) bool {
	k := &m.Snapshots
	switch {
	case item.depth > 0:
		above, ok := k.mender.load(&m.loader, item.above)
		if !ok {
			return false
		}
		// That block was readable a moment ago, and may be so again. It must not keep this entry,
		// so the walk starts again (MEND_AGAIN).
		if above == nil {
			k.mender.started = false
			return false
		}
		m.store(above, m.shape.index(item.depth-1, item.l), e)
	case item.base:
		m.head.clone.base = e
	case item.snapshot == 0:
		m.head.root = e
	default:
		slot := k.slot(item.snapshot)
		k.table[slot].root = e
		k.tabled(slot)
	}
	item.e, k.mender.marked = e, k.mender.marked || e.lost()
	m.head.missed++
	return true
}

// predecessor returns the entry that stood in an item's position before its block was allocated,
// or a lost entry. The block was never stored, so that was in the lost seconds, and the entries
// differ only in what hosts wrote then. ok is false if a block has to be read first.
func (m *Map) predecessor(item *mendItem) (e entry, ok bool) {
	lost := lostEntry(item.e)
	gen, depth := item.e.gen(), 0
	e, known := m.Snapshots.rootBefore(gen, item.snapshot)
	for known && !item.base && depth < item.depth && e.placed() {
		place, _ := e.place()
		if !m.allocatable(place) || e.gen() >= gen {
			return lost, true
		}
		b, ok := m.Snapshots.mender.load(&m.loader, place)
		switch {
		case b == nil:
			return lost, ok
		case m.belongs(b, treePosition{e, depth, item.l}):
			e, depth = b.entry(m.shape.index(depth, item.l)), depth+1
		default: // that tree is from the lost seconds too
			gen, depth = e.gen(), 0
			e, known = m.Snapshots.rootBefore(gen, item.snapshot)
		}
	}
	if !known || item.base || (e.placed() && e.gen() >= gen) {
		return lost, true
	}
	return e, true
}

// rootBefore returns the tree from which a generation has copied its tree blocks, for the live
// volume (0) or a snapshot. known is false if that tree is gone, or if the block in question may
// instead have been freed and overwritten (MEND_FORGOTTEN).
func (k *Keeper) rootBefore(gen, snapshot uint32) (root entry, known bool) {
	h := &k.m.head
	forgotten := max(h.mend.forgotten, h.mend.frozen)
	if forgotten >= gen {
		return 0, false
	}
	parent := snapshot
	if snapshot == 0 {
		parent = h.parent
	}
	if i := k.slot(gen - 1); gen == 1 || (i >= 0 && k.table[i].Flags&Undo == 0) {
		parent = gen - 1
	}
	for parent != 0 {
		i := k.slot(parent)
		if i < 0 || k.table[i].Parent >= parent {
			return 0, false
		}
		if parent < gen {
			return k.table[i].root, parent >= forgotten && parent > h.mend.frozen
		}
		parent = k.table[i].Parent
	}
	return 0, forgotten == 0 && !h.mend.everLost // the block may have replaced a lost entry
}

// markAllocated reports false if the block's bitmap has to be read first.
func (m *Map) markAllocated(place uint64) bool {
	_, bitmap, bit := m.space.page(place)
	b, ok := m.Snapshots.mender.load(&m.loader, bitmap)
	if b != nil && b.bit(bit) != (place >= m.cfg.Home) { // the bit of a home block means "freed"
		m.alloc.flip(place, 1)
	}
	return ok
}
