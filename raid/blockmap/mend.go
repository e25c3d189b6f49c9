package blockmap

import (
	"slices"

	"clade/raid"
)

// After a salvage (docs/dev/power-cuts.md), the blocks of the map may be from different moments.
// The map is then mended before its first request, to keep the damage from spreading to later
// writes:
//
//   - Every block that a tree names is marked as allocated (MEND_BITMAP). Blocks may leak.
//   - Snapshots that are newer than the head are dropped, and the head's generation rises above
//     that of every entry (MEND_TABLE). mend_table.go also ends interrupted deletions.
//   - If the live tree names a block that was never stored, the entry returns to that of the newest
//     snapshot, of which the lost block was a copy (MEND_TREE).
//   - An unreadable leaf that only the live tree uses is replaced by one whose entries are marked
//     as lost (MEND_LEAF). Reading those blocks still fails, but they can be written again.
//   - A block may have been freed and allocated again, so that the live tree names it twice. A
//     second walk marks those data entries as lost, or their writes would overwrite each other
//     (MEND_TWICE).
//
// Other unreadable tree blocks are skipped, with all blocks below them. The head counts the logical
// blocks that the live tree has lost. Some lost deletions of snapshots are not detected; see
// docs/dev/power-cuts.md.

const (
	mendEntriesMax     = 1 << 14 // per turn
	mendChangedMax     = 32      // bitmap blocks in a commit
	lostGenerationsMax = 64      // that may have begun after the head was written
)

// mender is the position of a depth-first walk over all trees.
type mender struct {
	started bool
	pending []mendItem      // a stack
	visited map[uint64]bool // tree blocks; snapshots share most of them
	// The loader remembers a failed read for one turn only, and an entry may need two blocks.
	unreadable map[uint64]bool
	lost       uint64 // logical blocks of the live tree

	named  []uint64        // a bit for each block that the live tree names; nil in the second walk
	shared map[uint64]bool // the blocks that it names twice
}

// lostBlocks counts the logical blocks whose location a salvage has lost.
type lostBlocks struct {
	live uint64
	ever bool // so snapshots may have some too
}

// setLiveTree makes another tree the live one. The next mend counts its lost blocks (MEND_RECOUNT).
func (h *head) setLiveTree(parent uint32, root entry) {
	h.parent, h.root = parent, root
	if h.lost.ever {
		h.mended = 0
	}
}

// mendItem is an entry that has yet to be visited. It covers the logical blocks from l on.
type mendItem struct {
	e     entry
	depth int
	l     uint64
	live  bool   // it is in the live tree
	owned bool   // and no snapshot shares the tree block that holds it
	above uint64 // the tree block that holds it, unless it is a root

	base      bool      // it is in a clone's base tree
	childless *Snapshot // the snapshot whose tree it is in, if that has no successor
}

// SetSalvages updates Config.Salvages. It has to be current before the owner admits requests.
func (m *Map) SetSalvages(n uint32) { m.cfg.Salvages = n }

// needsMend reports whether the head is from before the last salvage.
// Recovered cluster metadata may know of no salvage although the head does.
func (m *Map) needsMend() bool {
	return m.known && m.cfg.Salvages > 0 && m.head.mended != m.cfg.Salvages && !m.readOnly()
}

// mend does one turn's work. An owner that ends before the last commit leaves all of it to the
// next.
func (m *Map) mend() {
	wanted := m.known || len(m.waiting)+len(m.Snapshots.jobs) > 0
	if m.cfg.Salvages == 0 || !wanted || !m.admits || !m.loadHead() || !m.needsMend() {
		return
	}
	w := &m.Snapshots.mender
	m.loader.lack = 0
	if !w.started && !m.Snapshots.loadTable() && !m.loader.unreadable() {
		return
	}
	m.change.begin()
	if !w.started {
		m.mendTable()
		m.startMend(map[uint64]bool{})
		w.named = make([]uint64, m.cfg.Parts[len(m.cfg.Parts)-1]/64+1)
	}
	for n := 0; len(w.pending) > 0 && n < mendEntriesMax && len(m.change.blocks) < mendChangedMax; n++ {
		if !m.mendNext() {
			break
		}
		if len(w.pending) == 0 && w.named != nil && len(w.shared) > 0 {
			m.startMend(w.shared)
		}
	}
	if len(w.pending) == 0 {
		m.head.lost = lostBlocks{live: w.lost, ever: m.head.lost.ever || w.lost > 0}
		m.head.mended, m.Snapshots.mender = m.cfg.Salvages, mender{}
		m.head.revoke(m.cfg.Salvages)
	} else if len(m.change.blocks) == 0 {
		return
	}
	o := m.ops.take(Write)
	o.then = func(raid.DoneKind, [][]byte) {} // if it is dropped, the map forgets the walk too
	m.commit(o)
}

func (m *Map) startMend(shared map[uint64]bool) {
	m.Snapshots.mender = mender{started: true, visited: map[uint64]bool{}, unreadable: map[uint64]bool{},
		shared: shared, pending: []mendItem{{e: m.head.clone.base, base: true}}}
	// The walk begins with the last root. Childless snapshots come second, because checkChildless
	// sees only those tree blocks that no earlier tree has visited.
	var childless []mendItem
	w := &m.Snapshots.mender
	for _, s := range m.Snapshots.table {
		switch {
		case s.Gen == 0 || s.Gen == m.head.deleting: // that tree names blocks that were freed
		case m.Snapshots.successors(&s) == 0:
			childless = append(childless, mendItem{e: s.root, childless: &s})
		default:
			w.pending = append(w.pending, mendItem{e: s.root})
		}
	}
	w.pending = append(append(w.pending, childless...), mendItem{e: m.head.root, live: true})
}

// mendNext visits one entry. It returns false if a block has to be read first.
func (m *Map) mendNext() bool {
	w := &m.Snapshots.mender
	item := w.pending[len(w.pending)-1]
	place, named := m.named(item.depth, item.l, item.e)
	if !m.checkChildless(item) {
		return false
	}
	var children []mendItem
	isData := item.depth == m.shape.levels
	if named && isData && item.owned && w.named == nil && w.shared[place] {
		return m.loseEntry(&w.pending[len(w.pending)-1])
	}
	if named && m.plausible(item) && !w.visited[place] {
		if !m.markAllocated(place) {
			return false
		}
		if !isData {
			b, ok := w.load(&m.loader, place)
			if !ok {
				return false
			}
			if b == nil && item.live {
				b = m.replaceUnreadable(item)
			}
			children = m.childrenOf(item, b)
			if b != nil && children == nil && item.live {
				return m.revertEntry(&w.pending[len(w.pending)-1])
			}
			w.visited[place] = true
		}
		if !item.base {
			m.head.gen = max(m.head.gen, item.e.gen())
		}
	}
	if item.live && item.e.lost() {
		w.lost++
	}
	if item.live && named {
		w.noteNamed(place)
	}
	w.pending = append(w.pending[:len(w.pending)-1], children...)
	return true
}

// noteNamed records a block of the live tree during the first walk.
func (w *mender) noteNamed(place uint64) {
	if w.isNamed(place) {
		w.shared[place] = true
	}
	if place/64 < uint64(len(w.named)) {
		w.named[place/64] |= 1 << (place % 64)
	}
}

func (w *mender) isNamed(place uint64) bool {
	return place/64 < uint64(len(w.named)) && w.named[place/64]&(1<<(place%64)) != 0
}

// loseEntry marks a data entry as lost. It returns false if its leaf has to be read first.
func (m *Map) loseEntry(item *mendItem) bool {
	leaf, ok := m.Snapshots.mender.load(&m.loader, item.above)
	if leaf != nil {
		item.e = at(m.head.gen, lostPlace)
		leaf.setEntry(m.shape.index(item.depth-1, item.l), item.e)
		m.change.touch(leaf)
		m.head.missed++ // the block stays allocated
	}
	item.owned = !ok
	return ok
}

// load returns a block of the map, or nil if it is unreadable. ok is false while it is being read.
func (w *mender) load(l *loader, place uint64) (b *block, ok bool) {
	if w.unreadable[place] {
		return nil, true
	}
	l.lack = 0
	if b = l.block(place); b == nil && l.unreadable() {
		w.unreadable[place] = true
	}
	return b, b != nil || w.unreadable[place]
}

// replaceable reports whether lost entries may replace a block of the live tree. A snapshot's leaf
// stays, because deleting an older snapshot would then free blocks that its other descendants use
// (MEND_SHARED). So does a leaf of a copy: its lost row is what makes a replica ask for the data
// again.
func (m *Map) replaceable(item mendItem) bool {
	isCopy := m.head.link.closed() || m.head.copying.Unfinished()
	return item.depth == m.shape.levels-1 && !isCopy && m.ownsMap(item.e, item.depth, item.l)
}

// replaceUnreadable returns a leaf of lost entries in place of an unreadable block of the live
// tree, or nil if the block has to stay.
func (m *Map) replaceUnreadable(item mendItem) *block {
	end := min(m.shape.end(item.depth, item.l), m.cfg.Blocks)
	blocks := end - min(item.l, end)
	if !m.replaceable(item) {
		m.Snapshots.mender.lost += blocks
		return nil
	}
	place, _ := item.e.place()
	leaf := m.cache.put(place, nil)
	for i := range blocks {
		leaf.setEntry(i, at(item.e.gen(), lostPlace))
	}
	m.change.touch(leaf)
	m.head.missed++ // its data blocks stay allocated
	return leaf
}

// revertEntry replaces an entry of the live tree with the newest other one that an ancestor has in
// its position. It returns false if a block has to be read first.
func (m *Map) revertEntry(item *mendItem) bool {
	k := &m.Snapshots
	if k.lacks(m.head.parent) && m.treatAsUnreadable(*item) { // the table is unreadable
		return true
	}
	// The block above comes first. If the walk ends at an unreadable block and this one is
	// unreadable too, the other order would read them alternately and forever.
	var above *block
	if item.depth > 0 {
		if above = m.loader.block(item.above); above == nil {
			item.live = !m.loader.unreadable()
			return !item.live
		}
	}
	older := entry(0)
	for gen := m.head.parent; gen != 0 && k.slot(gen) >= 0; gen = k.table[k.slot(gen)].Parent {
		if gen == m.head.deleting {
			continue
		}
		root := k.table[k.slot(gen)].root
		if path, _ := m.walkTo(root, item.l, item.depth); path[item.depth] == item.e {
			continue // this snapshot shares the block, whose entries lead anywhere
		}
		path, ok := m.walk(root, item.l)
		if !ok {
			if !m.loader.unreadable() {
				return false
			}
			if m.treatAsUnreadable(*item) {
				return true
			}
			// The older entry serves even if a block at or below it is unreadable (MEND_BELOW).
			if path[item.depth] == 0 {
				item.live = false
				return true
			}
		}
		older = path[item.depth]
		break
	}
	if item.depth == 0 {
		m.head.root = older
	} else {
		above.setEntry(m.shape.index(item.depth-1, item.l), older)
		m.change.touch(above)
	}
	item.e, item.live = older, false
	return true
}

// treatAsUnreadable makes the next visit replace a leaf that was never stored, and reports whether
// it will. Without its older version, the leaf would return zeros for old data (MEND_UNKNOWN).
func (m *Map) treatAsUnreadable(item mendItem) bool {
	w := &m.Snapshots.mender
	place, _ := item.e.place()
	if w.unreadable[place] || !m.replaceable(item) {
		return false
	}
	w.unreadable[place] = true
	return true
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

// childrenOf returns the entries of a tree block, or nil if it is unreadable, empty, or holds other
// data.
func (m *Map) childrenOf(parent mendItem, b *block) (children []mendItem) {
	if b == nil || isZero(b.data) {
		return nil
	}
	owned := parent.live && m.ownsMap(parent.e, parent.depth, parent.l)
	for i := range uint64(1) << m.shape.fanBits {
		l := parent.l + i<<m.shape.bits(parent.depth+1)
		children = append(children, mendItem{e: b.entry(i), depth: parent.depth + 1, l: l, live: parent.live,
			owned: owned, above: b.place, base: parent.base, childless: parent.childless})
	}
	if slices.ContainsFunc(children, func(child mendItem) bool { return !m.plausible(child) }) {
		return nil
	}
	return children
}

func (m *Map) plausible(item mendItem) bool {
	place, placed := item.e.place()
	inPool := !placed || (m.cfg.contains(place) && m.space.allocatable(place))
	if item.base && placed {
		return inPool && item.e.gen() == baseGen
	}
	return inPool && item.e.gen() <= m.head.gen+lostGenerationsMax
}
