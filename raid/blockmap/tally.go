package blockmap

import "slices"

// Tally counts the blocks that deleting some snapshots together would free. It walks their trees as
// a deletion would, in the small steps of Keeper.Count, and changes nothing.
type Tally struct {
	Blocks uint64 // counted so far
	Live   bool   // the count also depends on the live volume, so it grows as hosts write

	gens   []uint32
	set    map[uint32]bool // of gens
	at     int             // index into gens
	cursor uint64          // the first logical block of that snapshot that is not counted yet
}

// NewTally returns a tally of the snapshots with the given numbers.
func NewTally(gens ...uint32) *Tally { return &Tally{gens: slices.Clone(gens), set: setOf(gens)} }

func setOf(gens []uint32) map[uint32]bool {
	set := make(map[uint32]bool, len(gens))
	for _, gen := range gens {
		set[gen] = true
	}
	return set
}

// Done reports whether the count is complete.
func (t *Tally) Done() bool { return t.at == len(t.gens) }

// Skip leaves the rest of the current snapshot uncounted.
func (t *Tally) Skip() { t.at, t.cursor = t.at+1, 0 }

// Count advances a tally by one step. It fails with ErrBusy while the snapshot's successor is being
// deleted: a half-deleted tree names blocks that are free, and may hold anything.
func (k *Keeper) Count(token uint64, t *Tally) {
	k.do(token, func(j *job) bool {
		if !k.snapshots() {
			return false
		}
		if !t.Done() && !k.count(j, t) {
			return false
		}
		if j.err == nil {
			k.confirm(Result{Token: token})
		}
		return true
	})
}

// count returns false if it has to read something first.
func (k *Keeper) count(j *job, t *Tally) bool {
	m, end := k.m, k.m.shape.end(0, 0)
	if t.at == 0 && t.cursor == 0 {
		k.addBranchPoints(t)
	}
	i := k.slot(t.gens[t.at])
	if i < 0 {
		t.Skip()
		return true
	}
	s := &k.table[i]
	after := k.without(t.set)
	next, ok := after.lastSuccessor(s)
	beingFreed := s.Flags&Deleted != 0 && k.successors(s) < 2
	if !ok || beingFreed {
		t.Skip()
		return true
	}
	if m.head.deleting != 0 && m.head.below == s.Gen {
		return j.fail(ErrBusy)
	}
	blocks := uint64(0)
	d := difference{m: m, from: t.cursor, floor: max(after.keptAncestor(s), m.head.mend.frozen),
		maps: m.shape.stepMaps, full: func() bool { return false }}
	d.visit = func(depth int, l uint64, mine, _ entry) {
		if d.named(depth, l, mine).has {
			blocks++
		}
	}
	switch d.run(s.root, next.root); {
	case d.lost:
		return j.fail(ErrLost)
	case d.missing:
		return false
	}
	t.Blocks, t.Live = t.Blocks+blocks, t.Live || m.head.parent == s.Gen
	if t.cursor = d.to; t.cursor >= end {
		t.Skip()
	}
	return true
}

// addBranchPoints adds the snapshots that are deleted already, but whose blocks wait for a branch
// that the tally's deletions would end.
func (k *Keeper) addBranchPoints(t *Tally) {
	now := k.without(nil)
	for i := range k.table {
		s := &k.table[i]
		if s.Gen != 0 && s.Flags&Deleted != 0 && !t.set[s.Gen] && len(now.branches(s)) > 1 {
			t.gens = append(t.gens, s.Gen)
			t.set[s.Gen] = true
		}
	}
}

// forecast describes the snapshots as they would be after some deletions. It is valid for one step.
type forecast struct {
	k       *Keeper
	deleted map[uint32]bool
	leads   map[uint32]bool // results of leadsToSurvivor
}

func (k *Keeper) without(gens map[uint32]bool) *forecast {
	return &forecast{k: k, deleted: gens, leads: map[uint32]bool{}}
}

func (f *forecast) survives(s *Snapshot) bool { return s.Flags&Deleted == 0 && !f.deleted[s.Gen] }

// leadsToSurvivor reports whether s survives, or a descendant does, which may be the live volume.
func (f *forecast) leadsToSurvivor(s *Snapshot) bool {
	leads, known := f.leads[s.Gen]
	if !known {
		leads = f.survives(s) || len(f.branches(s)) > 0
		f.leads[s.Gen] = leads
	}
	return leads
}

// branches returns the successors of s that lead to a survivor. The live volume has the number 0.
func (f *forecast) branches(s *Snapshot) (out []*Snapshot) {
	k := f.k
	if k.m.head.parent == s.Gen {
		out = append(out, &Snapshot{root: k.m.head.root})
	}
	for _, slot := range k.lineage().children[s.Gen] {
		if next := &k.table[slot]; f.leadsToSurvivor(next) {
			out = append(out, next)
		}
	}
	return out
}

// lastSuccessor returns the successor with which the deletion of s would compare it. A branch point
// is freed only once a single branch is left (V9), so ok is false unless the deletions leave one.
func (f *forecast) lastSuccessor(s *Snapshot) (next *Snapshot, ok bool) {
	if f.k.successors(s) < 2 {
		return &Snapshot{root: f.k.successorRoot(s)}, true
	}
	if left := f.branches(s); len(left) == 1 {
		return left[0], true
	}
	return nil, false
}

// keptAncestor returns the nearest ancestor whose blocks the deletion of s must leave; 0: none.
func (f *forecast) keptAncestor(s *Snapshot) uint32 {
	for s.Parent != 0 {
		parent := f.k.parentOf(s)
		if f.survives(parent) {
			return parent.Gen
		}
		if f.k.successors(parent) > 1 {
			if next, ok := f.lastSuccessor(parent); !ok || next.Gen != s.Gen {
				return parent.Gen
			}
		}
		s = parent
	}
	return 0
}

// blockedOverwrite describes a write that found no space, and needed some only because snapshots
// share the blocks that it replaces.
type blockedOverwrite struct {
	during  uint32 // the generation in which it was refused; 0: there is no such write
	written uint32 // the generation in which the oldest of these blocks was written
}

// overwriteBlocked reports whether m.space.blocked still describes the volume.
func (m *Map) overwriteBlocked() bool {
	b := m.space.blocked
	return m.full && b.during == m.head.gen && m.head.parent != 0 && b.written <= m.head.parent
}

// noteBlocked is called for a write that has found no space. Of several overwrites, it remembers
// the one that the fewest snapshots block.
func (m *Map) noteBlocked() {
	written := m.head.gen
	for i := range m.change.items {
		x := &m.change.items[i]
		if !x.has || x.baseLeaf != nil { // it needs a block even without snapshots
			return
		}
		written = min(written, x.path[m.shape.levels].gen())
	}
	if !m.overwriteBlocked() || written > m.space.blocked.written {
		m.space.blocked = blockedOverwrite{during: m.head.gen, written: written}
	}
}

// Unblocks reports whether deleting some snapshots would let a write that has found no space
// overwrite its blocks in place. Such a deletion helps even if it frees nothing.
func (k *Keeper) Unblocks(gens []uint32) bool {
	if k.table == nil || !k.m.overwriteBlocked() {
		return false
	}
	kept := max(k.without(setOf(gens)).keptAncestor(&Snapshot{Parent: k.m.head.parent}), k.m.head.mend.frozen)
	return kept == 0 || kept < k.m.space.blocked.written
}
