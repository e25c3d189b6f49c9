package blockmap

// A deletion frees what its snapshot does not share with its successor, and relies on the head and
// the table to name that successor. After a salvage they may be from different moments, and the
// deletion would then free blocks that are in use, or free some twice. So the mend removes every
// snapshot whose deletion may have begun, and leaks the blocks that it has not freed yet.

// mendTable makes the snapshot table and the head agree on which snapshots exist, and on their
// parents.
func (m *Map) mendTable() {
	k := &m.Snapshots
	if k.table == nil { // it is unreadable
		return
	}
	for i := range k.table {
		if k.table[i].Gen >= m.head.gen {
			k.table[i] = Snapshot{}
			k.tabled(i)
		}
	}
	for i := range k.table {
		if s := &k.table[i]; k.lacks(s.Parent) {
			s.Parent = k.replacementFor(s.Parent)
			k.tabled(i)
		}
	}
	if k.lacks(m.head.parent) {
		m.head.parent = k.replacementFor(m.head.parent)
	}
	recounts := m.head.mended == 0 && m.head.lost.ever // see setLiveTree
	if !recounts {
		k.endDeletions()
	}
}

// lacks reports whether gen refers to a snapshot that is not in the table.
func (k *Keeper) lacks(gen uint32) bool { return gen != 0 && k.slot(gen) < 0 }

// replacementFor returns the probable parent of a snapshot that the table lacks. The snapshot that
// a rollback has left behind is on another branch.
func (k *Keeper) replacementFor(gen uint32) (parent uint32) {
	if h := &k.m.head; gen == h.deleting && !k.lacks(h.below) {
		return h.below
	}
	for i := range k.table {
		if s := &k.table[i]; s.Gen < gen && s.Flags&Undo == 0 {
			parent = max(parent, s.Gen)
		}
	}
	return parent
}

// endDeletions removes the snapshots that the head or the table shows as being deleted.
func (k *Keeper) endDeletions() {
	h := &k.m.head
	if h.deleting != 0 && !k.lacks(h.deleting) {
		k.leak(&k.table[k.slot(h.deleting)])
	}
	h.deleting, h.below, h.cursor = 0, 0, 0
	for s := k.next(); s != nil; s = k.next() {
		k.leak(s)
	}
}

// leak removes a snapshot without freeing its blocks.
func (k *Keeper) leak(s *Snapshot) {
	k.remove(s)
	k.m.head.missed++
}

// checkChildless looks for a snapshot that is in the table although its deletion has ended. Its
// successor then has another parent, but still uses blocks that only the snapshot should have.
// It returns false if a block has to be read first, or if the walk has to start again.
func (m *Map) checkChildless(item mendItem) bool {
	k, s := &m.Snapshots, item.childless
	place, mapped := item.e.place()
	if s == nil || !mapped || item.e.gen() <= s.Parent || !k.mender.isNamed(place) {
		return true
	}
	m.loader.lack = 0
	live, ok := m.walk(m.head.root, item.l)
	if !ok {
		return m.loader.unreadable()
	}
	if live[item.depth] != item.e {
		return true
	}
	k.leak(&k.table[k.slot(s.Gen)])
	k.mender.started = false // its parent may be such a snapshot too
	return false
}
