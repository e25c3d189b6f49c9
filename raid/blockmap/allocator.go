package blockmap

// allocator finds, allocates and releases the blocks of the pool. It knows nothing of trees or
// snapshots. A change first finds all the blocks that it needs (search.go), which may have to wait
// for a bitmap. Only then does it take them, so it never stops halfway (V11).
type allocator struct {
	cfg     *Config
	shape   *shape
	space   *freeSpace
	loader  *loader
	counter pageCounter

	head     *head              // the allocator maintains next and taken, and counts its leaks in missed
	change   *change            // collects the modified bitmap blocks
	released func(place uint64) // is told of every block that was freed

	found       []uint64 // free blocks for the change that is being made
	taken       int      // of found
	reserved    int      // the next blocks of found, which were chosen for one use
	reservedFor blockUse

	search     searching
	evacuating map[segment]bool // see evacuate
}

// allocated returns the blocks that the current change has taken.
func (a *allocator) allocated() []uint64 { return a.found[:a.taken] }

// reserveFound sets the blocks that were found so far aside for one use.
func (a *allocator) reserveFound(use blockUse) { a.reserved, a.reservedFor = len(a.found), use }

// blockUse says what a block is allocated for.
type blockUse int

const (
	forData blockUse = iota
	forMap
)

func (a *allocator) forgetFound() { a.found, a.taken, a.reserved = a.found[:0], 0, 0 }

// free returns how many blocks are free.
func (a *allocator) free() int64 { return a.space.pool - a.head.taken }

// recount sets head.taken from the bitmaps, and reports whether they have been read. The blocks of
// an unreadable page count as allocated.
func (a *allocator) recount() bool {
	if !a.counter.countAll() {
		return false
	}
	a.head.taken = a.space.pool - a.space.index.free
	return true
}

// take returns one of the free blocks that find has found, and marks it as used.
func (a *allocator) take(use blockUse) uint64 {
	r := a.space
	if other := a.taken + a.reserved; use != a.reservedFor && other < len(a.found) {
		place := a.found[other]
		copy(a.found[a.taken+1:], a.found[a.taken:other])
		a.found[a.taken] = place
	} else {
		a.reserved = max(a.reserved-1, 0)
	}
	guard := a.cfg.Guard
	if guard.Assert(a.taken < len(a.found), "a change begins only if there is space for all of it (V11)") {
		place := a.found[a.taken]
		a.taken++
		if guard.Assert(r.available(place), "a new block is writable, and is not being read (V6, V13)") &&
			guard.Assert(!r.leaves(place), "no block is allocated in a part that is being vacated (V18)") &&
			a.flip(place, 1) {
			return place
		}
	}
	// The volume has stopped, so the change never reaches the owner. An unused address beyond the
	// volume lets the caller complete the change in memory.
	return a.cfg.Parts[len(a.cfg.Parts)-1] + uint64(len(a.loader.cache.ring))
}

// release marks a block as free. The block is not reused until all reads that may be in flight to
// it have ended (V6).
func (a *allocator) release(place uint64) {
	if _, bitmap, _ := a.space.page(place); a.space.stuck[bitmap] || a.loader.cache.get(bitmap) == nil {
		a.head.missed++
		return // the block is leaked
	}
	a.flip(place, -1)
	a.space.rest.add(place)
	a.released(place)
}

// flip changes a block's bit, unless that would violate an invariant.
func (a *allocator) flip(place uint64, taken int) bool {
	r, guard := a.space, a.cfg.Guard
	page, bitmap, bit := r.page(place)
	b := a.loader.cache.get(bitmap)
	if !guard.Assert(r.allocatable(place), "the map's fixed blocks are never allocated or released") ||
		!guard.Assert(b != nil, "a bitmap block is in memory when it changes") {
		return false
	}
	p := r.bitmap(page, b.data)
	if !guard.Assert(p.isFree(place) == (taken > 0), "a block is not allocated or released twice") ||
		!guard.Assert(int(r.pages[page]) >= max(taken, 0), "a page's count of free blocks is not negative") {
		return false
	}
	free := p.freeIn(p.segmentAt(place - p.origin))
	a.change.touch(b)
	b.flip(bit)
	a.head.taken += int64(taken)
	r.addFree(page, -taken, p.ifOpen(free-taken)-p.ifOpen(free))
	return true
}

// loadBitmapOf makes the bitmap of a block available to a write that frees the block. If neither
// result is true, the bitmap is unreadable.
func (a *allocator) loadBitmapOf(o *op, place uint64) (cached, waits bool) {
	_, bitmap, _ := a.space.page(place)
	if a.loader.cache.get(bitmap) != nil {
		return true, false
	}
	return false, !a.loader.doesWithout(o, bitmap) && a.loader.block(bitmap) == nil
}
