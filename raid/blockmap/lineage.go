package blockmap

// lineage indexes the snapshot table. Without it, following a chain of 2,016 snapshots would scan
// the table once for each of them.
type lineage struct {
	slots    map[uint32]int   // by generation
	children map[uint32][]int // slots, by the generation of the parent
}

// lineage returns the index, which is valid until the table changes.
func (k *Keeper) lineage() *lineage {
	if k.index == nil {
		k.index = &lineage{slots: map[uint32]int{}, children: map[uint32][]int{}}
		for i := range k.table {
			if s := &k.table[i]; s.Gen != 0 {
				k.index.slots[s.Gen] = i
				k.index.children[s.Parent] = append(k.index.children[s.Parent], i)
			}
		}
	}
	return k.index
}

// successors returns the number of children of s, including the live volume.
func (k *Keeper) successors(s *Snapshot) int {
	n := len(k.lineage().children[s.Gen])
	if k.m.head.parent == s.Gen {
		n++
	}
	return n
}

// parentOf returns the parent of a snapshot that has one.
func (k *Keeper) parentOf(s *Snapshot) *Snapshot {
	slot, ok := k.lineage().slots[s.Parent]
	if !ok { // the table of a volume that was forced online may lack it
		return &Snapshot{Gen: s.Parent}
	}
	return &k.table[slot]
}

// Neighbours determines what deleting a single snapshot would free. While it stays equal, a Tally
// of that snapshot stays valid.
type Neighbours struct {
	parent, child uint32
	flattened     uint64 // the oldest snapshot of a clone also holds blocks of the base tree
}

// Neighbours returns the neighbours of a snapshot. ok is false if its tally depends on more: on the
// live volume, on a deletion, or on other branches.
func (k *Keeper) Neighbours(gen uint32) (n Neighbours, ok bool) {
	if k.table == nil {
		return n, false
	}
	index := k.lineage()
	if len(index.children[gen]) != 1 || k.m.head.parent == gen {
		return n, false
	}
	child := &k.table[index.children[gen][0]]
	s := k.parentOf(child)
	if child.Flags&Deleted != 0 || (s.Parent != 0 && k.parentOf(s).Flags&Deleted != 0) {
		return n, false
	}
	n = Neighbours{parent: s.Parent, child: child.Gen}
	if s.Parent == 0 {
		n.flattened = k.m.head.clone.cursor
	}
	return n, true
}
