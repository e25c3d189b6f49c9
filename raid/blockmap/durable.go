package blockmap

import (
	"errors"
	"math"
	"slices"

	"clade/raid"
)

// A drive that ignores flushes may lose any write for Config.DurableNs after it has committed. A
// salvage then keeps an arbitrary subset of those writes. That must not affect data which no host
// wrote in that time, so background work waits until the writes that it relies on are durable:
//
//   - A deletion frees nothing until its mark is. The snapshot could otherwise return, with blocks
//     that hold other data (DURABLE_MARK). The oldest mark goes first (DURABLE_OLDEST).
//   - A move first writes its copies to free blocks, and changes the entries only when the copies
//     are durable (DURABLE_COPY). Meanwhile, a tree block's changes go to its copy too
//     (DURABLE_MIRROR). The copies are not allocated yet, so a takeover simply forgets them.
//     The repair of lost rows must not take them for unused blocks (DURABLE_HELD).
//   - The old blocks of a move are not reused until the new entries are durable (DURABLE_SOURCE).
//     A new owner avoids them too: see retired.go.
//   - Vacated parts are not released until the head without them is durable. An older head would
//     not match the pool, and the whole volume would be unreadable (DURABLE_VACATED).

// notYet is the time at which an uncommitted change becomes durable.
const notYet = math.MaxInt64

// deletionMarks tracks when the marks of deleted snapshots become durable. A new owner does not
// know their age, and waits again.
type deletionMarks struct {
	durableNs map[uint32]int64 // by snapshot
	quietNs   int64            // since when no deletion has been seen; 0: one was at the last change
}

// noteMarks starts the wait for each deleted snapshot that can be freed, and reports whether it has
// made a change. That change warns a mend that these trees may be gone.
func (k *Keeper) noteMarks() bool {
	m := k.m
	if m.cfg.DurableNs == 0 {
		return false
	}
	var gens []uint32
	for i := range k.table {
		s := &k.table[i]
		freeable := s.Gen != 0 && s.Flags&Deleted != 0 && (s.Gen == m.head.deleting || k.successors(s) <= 1)
		if freeable && k.marks.durableNs[s.Gen] == 0 {
			gens = append(gens, s.Gen)
		}
	}
	if len(gens) == 0 {
		return false
	}
	if k.marks.durableNs == nil {
		k.marks.durableNs = map[uint32]int64{}
	}
	set := func(ns int64) {
		for _, gen := range gens {
			k.marks.durableNs[gen] = ns
		}
	}
	set(notYet)
	m.change.begin()
	m.head.mend.forgotten = max(m.head.mend.forgotten, slices.Max(gens))
	k.settle(Result{}, func() { set(m.now + m.cfg.DurableNs) })
	return true
}

// markIsDurable reports whether the deletion of the head's snapshot may free blocks.
func (k *Keeper) markIsDurable() bool {
	return k.m.head.cursor > 0 || k.m.now >= k.marks.durableNs[k.m.head.deleting]
}

// awaitsMark reports whether the deletion of s has to wait. It frees nothing if its successor is a
// snapshot with the same tree, and a deletion of that successor would have a later mark. Full disks
// evict one snapshot at a time, so hosts would otherwise wait for each one of an idle period.
func (k *Keeper) awaitsMark(s *Snapshot) bool {
	keepsTree := func(slot int) bool { return k.table[slot].root == s.root && k.table[slot].Flags&Deleted == 0 }
	return !k.markIsDurable() && !slices.ContainsFunc(k.lineage().children[s.Gen], keepsTree)
}

// expireForgotten withdraws the warning of noteMarks some time after the last deletion has ended.
// It is called before each change, and allows for the time that the last one took to commit.
func (k *Keeper) expireForgotten() {
	m := k.m
	switch {
	case m.head.deleting != 0 || len(k.marks.durableNs) > 0 || m.needsMend():
		k.marks.quietNs = 0
	case k.marks.quietNs == 0:
		k.marks.quietNs = m.now
	case m.now-k.marks.quietNs > 2*m.cfg.DurableNs:
		m.head.mend.forgotten = 0
	}
}

// heldMax limits the blocks that moves keep from being allocated: 1 GiB.
const heldMax = 1 << 18

// moveQueue holds the moves that wait for writes to become durable, oldest first.
type moveQueue struct {
	copied  []*pendingMove          // their copies are written, and their entries unchanged
	sources map[uint64]*pendingMove // the same by old location
	mirrors map[uint64]uint64       // the new location of each tree block among them
	retired []retiredBlocks

	inherited bool            // the head has said what the previous owner has retired
	lastList  uint64          // the place of the newest list of retired blocks
	unread    uint32          // lists of the previous owner that have yet to be read
	read      []retiredBlocks // its other lists, oldest first
	nextList  uint64          // the place of the newest unread list
}

// waits reports whether blocks are held for moves.
func (s *Sweep) waits() bool { return len(s.m.space.held) > 0 || s.m.space.avoided.to > 0 }

// congested reports whether no further move may start, because hosts need the remaining space.
func (s *Sweep) congested() bool {
	r := &s.m.space
	return r.avoided.to > 0 || (s.waits() && int64(len(r.held)) >= min(s.m.alloc.free()/2, heldMax))
}

// enqueue begins a change that writes blocks to the locations that fit has found.
func (s *Sweep) enqueue(list []relocation) {
	m, p, q := s.m, s.pending, &s.queue
	if q.sources == nil {
		q.sources, q.mirrors = map[uint64]*pendingMove{}, map[uint64]uint64{}
	}
	m.change.begin()
	m.alloc.taken = len(list) // the owner treats them as new blocks
	for i := range list {
		x, place := &list[i], m.alloc.found[i]
		x.to, m.space.held[place], q.sources[x.source()] = at(x.from.gen(), place), true, p
		if p.depth == m.shape.levels {
			m.change.write(place*raid.BlockBytes, p.staged[x.source()])
			p.staged[x.source()] = zeroBlock[:0] // it stays unless a host overwrites the block
		} else {
			q.mirrors[x.source()] = place
			m.change.touch(m.cache.put(place, m.cache.get(x.source()).data))
		}
	}
	for place, data := range p.staged {
		if len(data) > 0 { // it did not fit
			delete(p.staged, place)
		}
	}
	p.blocks, p.durableNs = list, notYet
	q.copied = append(q.copied, p)
}

// mirror adds the copies of tree blocks to a change that alters the originals.
func (s *Sweep) mirror() {
	m := s.m
	for i := 0; len(s.queue.mirrors) > 0 && i < len(m.change.blocks); i++ {
		b := m.change.blocks[i]
		if place, copied := s.queue.mirrors[b.place]; copied {
			m.change.touch(m.cache.put(place, b.data))
		}
	}
}

// noteCommitted starts the wait for the writes of a step, which are the last in the queue.
func (s *Sweep) noteCommitted() {
	q, durableNs := &s.queue, s.m.now+s.m.cfg.DurableNs
	if n := len(q.copied); n > 0 {
		q.copied[n-1].durableNs = min(q.copied[n-1].durableNs, durableNs)
	}
	if n := len(q.retired); n > 0 {
		q.retired[n-1].durableNs = min(q.retired[n-1].durableNs, durableNs)
	}
}

func (s *Sweep) copyIsDurable() bool {
	return len(s.queue.copied) > 0 && s.m.now >= s.queue.copied[0].durableNs
}

// link begins the change that continues the oldest move of the queue, with the blocks that are
// still in use and unchanged. After any error but errWait, they stay where they are.
func (s *Sweep) link() error {
	m, p := s.m, s.queue.copied[0]
	list, above, err := s.movable(p)
	var copies []uint64
	for _, x := range list {
		place, _ := x.to.place()
		copies = append(copies, place)
	}
	bitmaps := m.space.bitmapsOf(copies)
	if err == nil {
		_, err = m.loader.pin(bitmaps)
	}
	if err == nil {
		err = s.findListPlace()
	}
	if errors.Is(err, errWait) {
		return err
	}
	s.dequeue(1)
	relinked := s.relinked(p.depth, list, &above)
	// The commit also has the head, and a list of retired blocks.
	atomic := 2+len(bitmaps)+len(relinked)+len(m.space.bitmapsOf(sources(list))) <= s.commitLimit(p.depth)
	switch {
	case err != nil:
		return err
	case slices.ContainsFunc(append(relinked, bitmaps...), func(place uint64) bool { return m.space.stuck[place] }):
		return ErrUnwritable
	case !atomic && !s.mayRecord(p.depth):
		return ErrShared
	}
	m.change.begin()
	for _, place := range copies {
		m.cfg.Guard.Require(!m.space.leaves(place), "no block moves to a part that is being vacated (V18)")
		m.alloc.flip(place, 1)
	}
	s.redirect(move{p.depth, p.address, list}, &above, atomic)
	return nil
}

// dequeue removes the oldest n moves, and releases their new locations.
func (s *Sweep) dequeue(n int) {
	q := &s.queue
	for _, p := range q.copied[:n] {
		for _, x := range p.blocks {
			place, _ := x.to.place()
			s.m.space.unhold(place)
			delete(q.sources, x.source())
			delete(q.mirrors, x.source())
		}
	}
	q.copied = slices.Delete(q.copied, 0, n)
}

func (r *freeSpace) unhold(place uint64) {
	delete(r.held, place)
	if len(r.index.skipped) > 0 {
		page, _, _ := r.page(place)
		r.reindex(page)
	}
}
