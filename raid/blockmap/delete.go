package blockmap

// A deletion walks the trees of the snapshot and of its child in small steps, and frees the blocks
// that only the deleted snapshot refers to. The head records the progress, so the next owner
// resumes the deletion.

// Delete deletes a snapshot. The snapshot is hidden immediately, and Step frees its space.
func (k *Keeper) Delete(token uint64, gen uint32) { k.deleteIf(token, gen, 0) }

// Expire deletes a scheduled snapshot. It fails if Retain has made the snapshot manual since the
// caller chose it.
func (k *Keeper) Expire(token uint64, gen uint32) { k.deleteIf(token, gen, Scheduled) }

// Prune deletes a received recovery point, with the same condition as Expire.
func (k *Keeper) Prune(token uint64, gen uint32) { k.deleteIf(token, gen, Received) }

// deleteIf deletes a snapshot that has the given flags.
func (k *Keeper) deleteIf(token uint64, gen, flags uint32) {
	k.do(token, func(j *job) bool {
		s, ok := k.snapshot(gen)
		switch {
		case !ok:
			return false
		case s == nil, s.Flags&flags != flags:
			return j.fail(ErrNone)
		case k.Pin(s) != nil:
			return j.fail(k.Pin(s))
		}
		k.m.change.begin()
		s.Flags |= Deleted
		k.tabled(k.slot(gen))
		k.settleMark(Result{Token: token}, k.beginDeletion(s))
		return true
	})
}

// beginDeletion records in the head that s is being deleted, if the deletion may start. A snapshot
// with two children stays until it has only one, because each child would treat the shared blocks
// as its own (V9).
func (k *Keeper) beginDeletion(s *Snapshot) bool {
	if k.m.head.deleting != 0 || k.successors(s) > 1 {
		return false
	}
	if len(k.marks.durableNs) > 0 && k.marks.durableNs[s.Gen] == 0 { // older marks go first: see next
		return false
	}
	k.m.head.deleting, k.m.head.below, k.m.head.cursor = s.Gen, s.Parent, 0
	k.marking = true
	return true
}

// settleMark commits a change that may mark a snapshot as being deleted.
func (k *Keeper) settleMark(r Result, mark bool) {
	k.settle(r, func() { k.marking, k.advanced = k.marking && !mark, true })
}

// Step advances deletions. The caller calls it whenever it has time. whole says that all of the
// volume's disks are available: an unreadable part of the map is then permanently lost, and is
// skipped. Otherwise the deletion waits.
func (k *Keeper) Step(whole bool) {
	if !k.steps {
		k.steps, k.whole = true, whole
		k.do(0, func(*job) bool { return k.snapshots() && k.step() })
	}
}

// Stepping reports whether the last Step has yet to end.
func (k *Keeper) Stepping() bool { return k.steps }

// Advanced reports whether a deletion has made progress since the last call. The next Step can then
// follow immediately; after a step that had to wait, that would be a busy loop.
func (k *Keeper) Advanced() bool {
	advanced := k.advanced
	k.advanced = false
	return advanced
}

// Deleting reports whether there may be something to do for Step.
func (k *Keeper) Deleting() bool {
	return k.table == nil || k.next() != nil || k.m.head.deleting != 0 || k.m.head.clone.cancelled() ||
		k.abandoned() != nil
}

// next returns a deleted snapshot that can be freed: the one whose mark is durable first. One
// deletion runs at a time, so a recent mark would hold up all others while it waits.
func (k *Keeper) next() (oldest *Snapshot) {
	for i := range k.table {
		s := &k.table[i]
		if s.Gen == 0 || s.Flags&Deleted == 0 || k.successors(s) > 1 {
			continue
		}
		if oldest == nil || k.marks.durableNs[s.Gen] < k.marks.durableNs[oldest.Gen] {
			oldest = s
		}
	}
	return oldest
}

// abandoned returns a temporary snapshot that nothing pins, or nil.
func (k *Keeper) abandoned() *Snapshot {
	for i := range k.table {
		if s := &k.table[i]; s.Flags&(Temporary|Deleted) == Temporary && k.Pin(s) == nil {
			return s
		}
	}
	return nil
}

// step does one step. It returns false if it has to read something first.
func (k *Keeper) step() bool {
	// A caller that has just taken a temporary snapshot can pin it only once it has the result.
	if s := k.abandoned(); s != nil && k.fences == 0 && len(k.m.fx.Results) == 0 {
		k.m.change.begin()
		s.Flags |= Deleted
		k.tabled(k.slot(s.Gen))
		k.settleMark(Result{}, k.beginDeletion(s))
		return true
	}
	if idle, ok := k.m.Clone.discardCopies(); !idle {
		return ok
	}
	if k.noteMarks() {
		return true
	}
	if k.m.head.deleting == 0 {
		s := k.next()
		if s == nil {
			k.steps = false
			return true
		}
		k.m.change.begin()
		k.settleMark(Result{}, k.beginDeletion(s))
		return true
	}
	s := &k.table[k.slot(k.m.head.deleting)]
	if k.marking || k.m.readers[s.Gen] > 0 || k.awaitsMark(s) {
		k.steps = false
		return true
	}
	gone, to, d := k.onlyIn(s)
	switch {
	case d.missing:
		return false
	case d.lost && !k.whole:
		k.steps = false
		return true
	}
	k.m.change.begin()
	k.m.head.cursor = to
	if to >= k.m.shape.end(0, 0) {
		k.remove(s)
		k.thaw()
	}
	for _, x := range gone {
		if k.m.alloc.release(x.place); x.baseLeaf != nil {
			k.m.Clone.unlink(x.baseLeaf, x.l)
		}
	}
	if d.lost {
		k.m.head.missed++
	}
	k.settle(Result{}, func() { k.advanced = true })
	return true
}

// unused is a block that a deletion frees. l is the first logical block that it covers.
type unused struct {
	source
	l uint64
}

// onlyIn returns some blocks that only a deleted snapshot refers to, and how far it has scanned.
func (k *Keeper) onlyIn(s *Snapshot) (gone []unused, to uint64, d *difference) {
	pages := map[uint64]bool{}
	size := &k.m.shape
	d = &difference{m: k.m, from: k.m.head.cursor, floor: max(s.Parent, k.m.head.mend.frozen), maps: size.stepMaps,
		full: func() bool { return len(pages) >= size.stepPages }}
	d.visit = func(depth int, l uint64, mine, _ entry) {
		x := unused{d.named(depth, l, mine), l}
		if !x.has || (x.baseLeaf != nil && k.m.space.stuck[x.baseLeaf.place]) {
			return
		}
		_, bitmap, _ := k.m.space.page(x.place)
		if k.m.loader.lost[bitmap] || k.m.space.stuck[bitmap] { // the block is leaked
			d.lost = true
			return
		}
		d.missing = k.m.loader.block(bitmap) == nil || d.missing
		pages[bitmap] = true
		if x.baseLeaf != nil {
			pages[x.baseLeaf.place] = true // it is written too
		}
		gone = append(gone, x)
	}
	d.run(s.root, k.successorRoot(s))
	return gone, d.to, d
}

// successorRoot returns the root of the child of s, or 0 if there is none.
func (k *Keeper) successorRoot(s *Snapshot) entry {
	if k.m.head.parent == s.Gen {
		return k.m.head.root
	}
	for i := range k.table {
		if t := &k.table[i]; t.Gen != 0 && t.Parent == s.Gen {
			return t.root
		}
	}
	return 0
}

// remove removes a snapshot from the table, after all of its exclusive blocks have been freed.
func (k *Keeper) remove(s *Snapshot) {
	gen, parent := s.Gen, s.Parent
	for i := range k.table {
		if t := &k.table[i]; t.Gen != 0 && t.Parent == gen {
			t.Parent, t.Blocks = parent, t.Blocks+s.Blocks
			k.tabled(i)
		}
	}
	if k.m.head.parent == gen {
		k.m.head.parent, k.m.head.written = parent, k.m.head.written+s.Blocks
	}
	k.m.head.deleting, k.m.head.below, k.m.head.cursor = 0, 0, 0
	delete(k.marks.durableNs, gen)
	i := k.slot(gen)
	k.table[i] = Snapshot{}
	k.tabled(i)
}
