package blockmap

import "slices"

// Tally counts the blocks that deleting some snapshots together would free. It walks their trees as
// a deletion would, in the small steps of Keeper.Count, and changes nothing.
type Tally struct {
	Blocks uint64 // counted so far
	Live   bool   // the count also depends on the live volume, so it grows as hosts write

	gens   []uint32
	at     int    // index into gens
	cursor uint64 // the first logical block of that snapshot that is not counted yet
}

// NewTally returns a tally of the snapshots with the given numbers.
func NewTally(gens ...uint32) *Tally { return &Tally{gens: gens} }

// Done reports whether the count is complete.
func (t *Tally) Done() bool { return t.at == len(t.gens) }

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
	s, _ := k.snapshot(t.gens[t.at])
	if s == nil || k.successors(s) > 1 { // deleting a branch point frees nothing (V9)
		t.at, t.cursor = t.at+1, 0
		return true
	}
	if m.head.deleting != 0 && m.head.below == s.Gen {
		return j.fail(ErrBusy)
	}
	blocks := uint64(0)
	d := difference{m: m, from: t.cursor, floor: k.keptAncestor(s, t.gens), maps: m.shape.stepMaps,
		full: func() bool { return false }}
	d.visit = func(depth int, l uint64, mine, _ entry) {
		if d.named(depth, l, mine).has {
			blocks++
		}
	}
	switch d.run(s.root, k.successorRoot(s)); {
	case d.lost:
		return j.fail(ErrLost)
	case d.missing:
		return false
	}
	t.Blocks, t.Live = t.Blocks+blocks, t.Live || m.head.parent == s.Gen
	if t.cursor = d.to; t.cursor >= end {
		t.at, t.cursor = t.at+1, 0
	}
	return true
}

// keptAncestor returns the nearest ancestor of s that would outlast the deletion of gens; 0: none.
func (k *Keeper) keptAncestor(s *Snapshot, gens []uint32) uint32 {
	for s.Parent != 0 {
		s = &k.table[k.slot(s.Parent)]
		if !slices.Contains(gens, s.Gen) && s.Flags&Deleted == 0 || k.successors(s) > 1 {
			return s.Gen
		}
	}
	return 0
}
