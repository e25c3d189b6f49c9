package blockmap

import (
	"cmp"
	"errors"
	"slices"

	"clade/raid"
)

// Why blocks cannot be moved, besides ErrLost and ErrFull.
var (
	ErrUnreadable = errors.New("some of the volume's data cannot be read")
	ErrUnwritable = errors.New("a part of the volume's block map cannot be written")
	ErrShared     = errors.New("too many snapshots share some blocks for the cluster's feature level")
)

// finder is a search for free blocks, such as allocator.find.
type finder func(n int) (ok, full bool)

// pendingMove is a move that has been planned, and has not changed anything yet. Hosts and
// deletions continue while its blocks are read, so it is checked again before it commits.
type pendingMove struct {
	move
	find finder // looks for the new locations
	next uint64 // where the scan resumes if all blocks have moved

	// staged has the data by old location. A value is nil until its read has ended.
	staged map[uint64][]byte
	reads  int   // in flight
	failed error // why a read has failed

	durableNs int64 // in the queue: when its copies are durable
}

// stage starts to read data blocks. If they are unreadable together, each is read on its own.
func (p *pendingMove) stage(m *Map, places []uint64) {
	o := m.ops.take(Read)
	o.then = func(kind raid.DoneKind, data [][]byte) {
		p.reads--
		switch {
		case kind == raid.DoneRead:
			all := slices.Concat(data...)
			for i, place := range places {
				if _, wanted := p.staged[place]; wanted {
					p.staged[place] = all[i*raid.BlockBytes:][:raid.BlockBytes]
				}
			}
		case kind != raid.DoneUnreadable:
			p.failed = ErrBusy
		case len(places) > 1:
			for i := range places {
				p.stage(m, places[i:i+1])
			}
		default:
			p.failed = cmp.Or(p.failed, ErrUnreadable)
			m.Snapshots.Sweep.unreadable = max(m.Snapshots.Sweep.unreadable, places[0]+1)
		}
	}
	var read change
	for _, place := range places {
		p.staged[place] = nil
		read.add(place*raid.BlockBytes, raid.BlockBytes)
	}
	p.reads++
	m.hand(Read, o, read.request(m.fx))
}

// overwritten is told of every write that the owner gets. The blocks of that write leave the
// pending move, which would otherwise publish their previous contents. This also covers a block
// that was freed and allocated again, because a new block is always written (V10).
func (s *Sweep) overwritten(io *raid.IO) {
	if s.pending == nil && s.unreadable == 0 && len(s.queue.copied) == 0 {
		return
	}
	pieces := io.Pieces
	if len(pieces) == 0 {
		pieces = []raid.Piece{{Offset: io.Offset, Bytes: io.Bytes}}
	}
	for place := range blocksOf(pieces) {
		s.superseded(place)
		if s.pending != nil {
			delete(s.pending.staged, place)
		}
		if queued := s.queue.sources[place]; queued != nil {
			delete(queued.staged, place)
		}
	}
}

// superseded is told of a block whose previous contents are no longer needed.
func (s *Sweep) superseded(place uint64) {
	if s.unreadable == place+1 {
		s.unreadable = 0
		s.status.Repaired++
	}
}

// sources returns the old locations of some blocks.
func sources(list []relocation) (places []uint64) {
	for _, x := range list {
		places = append(places, x.source())
	}
	return places
}

// bitmapsOf returns the distinct bitmap blocks that cover some blocks.
func (r *freeSpace) bitmapsOf(places []uint64) (bitmaps []uint64) {
	for _, place := range places {
		_, bitmap, _ := r.page(place)
		bitmaps = append(bitmaps, bitmap)
	}
	slices.Sort(bitmaps)
	return slices.Compact(bitmaps)
}

// prepareRelease loads the bitmap blocks of the old locations. Without them, release would leak.
func (a *allocator) prepareRelease(list []relocation) error {
	bitmaps := a.space.bitmapsOf(sources(list))
	if slices.ContainsFunc(bitmaps, func(place uint64) bool { return a.space.stuck[place] }) {
		return ErrUnwritable
	}
	if _, err := a.loader.pin(bitmaps); err != nil {
		return err
	}
	for _, place := range sources(list) {
		// The map of a volume that was forced online may name free blocks.
		if _, bitmap, bit := a.space.page(place); a.loader.cache.get(bitmap).bit(bit) != (place >= a.cfg.Home) {
			return ErrLost
		}
	}
	return nil
}

// movable returns the blocks of a move that are still in use and unchanged, and the layer above
// them. All that their move needs is then in memory.
func (s *Sweep) movable(p *pendingMove) (list []relocation, above layer, err error) {
	m := s.m
	if above, err = m.Snapshots.parents(&p.move); err != nil {
		return nil, above, err
	}
	inUse := above.refersTo
	if p.depth == 0 {
		roots := m.Snapshots.roots().entries
		inUse = func(x relocation) bool { return slices.Contains(roots, x.from) }
	}
	isData := p.depth == m.shape.levels
	for _, x := range p.blocks {
		if (!isData || p.staged[x.source()] != nil) && inUse(x) {
			list = append(list, x)
		}
	}
	if !isData {
		if _, err := m.loader.pin(sources(list)); err != nil {
			return nil, above, err
		}
	}
	return list, above, m.alloc.prepareRelease(list)
}

// rootSlots returns the slots of the table that have one of the given roots.
func (k *Keeper) rootSlots(list []relocation) (slots []int) {
	for i := range k.table {
		if slices.ContainsFunc(list, func(x relocation) bool { return x.from == k.table[i].root }) {
			slots = append(slots, i)
		}
	}
	return slots
}

// relinked returns the blocks that relinking would write, as far as one commit could hold them.
func (s *Sweep) relinked(depth int, list []relocation, above *layer) (places []uint64) {
	m := s.m
	if depth == 0 {
		for _, slot := range m.Snapshots.rootSlots(list) {
			places = append(places, m.cfg.Home+1+uint64(slot/perTable))
		}
	}
	for _, b := range above.referrers(list, m.shape.commitBlocks) {
		places = append(places, b.place)
	}
	return slices.Compact(places)
}

// quotaBlocksMin keeps moves efficient under tiny quotas. A disk accepts one record that exceeds
// the quota.
const quotaBlocksMin = 32

// quotaBlocks returns how many blocks a commit of a move should have at most. A larger commit would
// use up the volume's journal quota, and hosts would wait until the disks had applied it.
func (m *Map) quotaBlocks() int {
	if m.cfg.BatchBlocks == nil {
		return fullShape.commitBlocks
	}
	return max(m.cfg.BatchBlocks(), quotaBlocksMin)
}

// mayRecord reports whether a move may take several commits. Snapshot.Same compares roots directly,
// so a record must never redirect one.
func (s *Sweep) mayRecord(depth int) bool {
	return s.records && depth > 0
}

// commitLimit returns the most blocks in a commit of a move. Without a record, exceeding the quota
// may be the only way to move a block.
func (s *Sweep) commitLimit(depth int) int {
	if s.mayRecord(depth) {
		return min(s.m.shape.commitBlocks, s.m.quotaBlocks())
	}
	return s.m.shape.commitBlocks
}

// fit finds new locations for the first n blocks of a list, as many as one commit can copy. atomic
// says that the same commit can also relink and free them, so that the move needs no record.
func (s *Sweep) fit(list []relocation, above *layer) (n int, atomic bool, err error) {
	m := s.m
	depth := s.pending.depth
	for n = len(list); n > 0; n /= 2 {
		if ok, full := s.pending.find(n); full {
			err = ErrFull
			continue
		} else if !ok {
			return 0, false, errWait
		}
		relinked := s.relinked(depth, list[:n], above)
		if slices.ContainsFunc(relinked, func(place uint64) bool { return m.space.stuck[place] }) {
			return 0, false, ErrUnwritable
		}
		copying := 1 + n + len(m.space.bitmapsOf(m.alloc.found[:n]))
		freeing := 1 + len(m.space.bitmapsOf(sources(list[:n])))
		limit := s.commitLimit(depth)
		atomic = copying+len(relinked)+freeing-1 <= limit
		if atomic || (s.mayRecord(depth) && max(copying, freeing) <= limit) {
			return n, atomic, nil
		}
		err = ErrShared
	}
	return 0, false, err
}

// copyBlocks begins a change that writes blocks to the locations that fit has found.
func (s *Sweep) copyBlocks(list []relocation) {
	m, p := s.m, s.pending
	m.change.begin()
	for i := range list {
		x, place := &list[i], m.alloc.take(forData)
		x.to = at(x.from.gen(), place)
		if p.depth == m.shape.levels {
			m.change.write(place*raid.BlockBytes, p.staged[x.source()])
		} else { // from the cache, which has the entries that were written while the move was pending
			m.change.touch(m.cache.put(place, m.cache.get(x.source()).data))
		}
	}
}

// start begins the change that starts the pending move, and that completes a small one. It returns
// the blocks that did not fit.
func (s *Sweep) start() (rest []relocation, err error) {
	m, p := s.m, s.pending
	list, above, err := s.movable(p)
	if err != nil {
		return nil, err
	}
	if len(list) == 0 && p.failed != nil {
		return nil, p.failed
	}
	n, atomic, err := s.fit(list, &above)
	if err != nil {
		m.alloc.forgetFound()
		return nil, err
	}
	list, rest = list[:n], list[n:]
	if m.cfg.DurableNs > 0 && n > 0 {
		s.enqueue(list)
	} else {
		s.copyBlocks(list)
		s.redirect(move{p.depth, p.address, list}, &above, atomic)
	}
	return rest, nil
}

// redirect makes the trees refer to the copies of a move, immediately or through a record.
func (s *Sweep) redirect(mv move, above *layer, atomic bool) {
	m, list := s.m, mv.blocks
	m.cfg.Guard.Require(len(m.head.move.blocks) == 0, "no move starts while another is recorded")
	s.status.Moved += uint64(len(list))
	switch {
	case len(list) == 0:
	case !atomic:
		m.head.move = newMoveRecord(mv)
	case mv.depth == 0:
		m.Snapshots.relinkRoots(list)
		s.retire(list)
	default:
		m.relink(above.referrers(list, len(above.blocks)), list)
		s.retire(list)
	}
}

// relink replaces old entries in place, even in map blocks that snapshots share: their meaning does
// not change.
func (m *Map) relink(referrers []*block, list []relocation) {
	for _, b := range referrers {
		for _, x := range list {
			if b.stored(x.index) == x.from {
				m.store(b, x.index, x.to)
			}
		}
		m.change.touch(b)
	}
}

// relinkRoots is relink for the entries in the head and the table.
func (k *Keeper) relinkRoots(list []relocation) {
	h, moved, slots := &k.m.head, newMoveRecord(move{blocks: list}), k.rootSlots(list)
	h.root, h.clone.base = moved.apply(h.root), moved.apply(h.clone.base)
	for _, slot := range slots {
		k.table[slot].root = moved.apply(k.table[slot].root)
	}
	for _, slot := range slices.CompactFunc(slots, func(a, b int) bool { return a/perTable == b/perTable }) {
		k.tabled(slot)
	}
}

func (a *allocator) releaseSources(list []relocation) {
	for _, x := range list {
		a.release(x.source())
	}
}

// resume begins the next change of the recorded move. It keeps no progress: it searches the current
// trees for old entries, and frees the old blocks only when it has seen all trees without any. So
// snapshots, rollbacks, takeovers and dropped commits need no special care. It needs no space.
func (s *Sweep) resume() error {
	m, record := s.m, &s.m.head.move
	above, err := m.Snapshots.parents(&record.move)
	if err != nil {
		return err
	}
	referrers := above.referrers(record.blocks, min(m.shape.relinkBlocks, m.quotaBlocks()-1))
	if slices.ContainsFunc(referrers, func(b *block) bool { return m.space.stuck[b.place] }) {
		return ErrUnwritable
	}
	done := len(referrers) == 0
	if done {
		if err := m.alloc.prepareRelease(record.blocks); err != nil {
			return err
		}
		if err := s.findListPlace(); err != nil {
			return err
		}
	}
	m.change.begin()
	m.relink(referrers, record.blocks)
	if done {
		s.retire(record.blocks)
		*record = moveRecord{}
	}
	return nil
}
