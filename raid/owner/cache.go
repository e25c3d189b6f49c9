package owner

import (
	"clade/raid"
	"clade/raid/rule"
)

// row is a row in the stripe cache. comm is the committed view, pend the newest version of each block among the batches above the commit point.
// Blocks never change once they are here: reads and messages share them.
type row struct {
	key     raid.RowKey
	comm    [][]byte   // by role; nil = not in the cache
	pend    [][]byte   // by role; nil = as committed
	commSeq raid.Seq   // last batch that was installed here; 0: none since the row came into the cache
	pendSeq raid.Seq   // newest batch that touches the row
	refs    int        // requests and fetches that hold the row
	fetch   *fetch     // old bytes under way
	lost    raid.Roles // blocks that a fetch could not get; writes that need no such block proceed
	lostVer uint64     // version of the volume when lost was found out
	// the last batch that has left the row without parities (encode.go); 0: none since the row came
	// into the cache
	parityLostAt raid.Seq
	ours         raid.Roles // blocks of comm that come from the pool and that nothing else refers to

	queued []uint64   // admission numbers of the writes of this row that have no seq yet, ascending
	pass   uint64     // forming pass to which cover belongs
	cover  []uint8    // per data role: sectors that the pass's writes overwrite
	held   uint64     // forming pass in which an earlier write of this row had to wait
	need   raid.Roles // old blocks that a write of this row needs (choose)
	fresh  [][]byte   // new blocks while a batch is being formed

	protected bool // by one of the pass's writes: see protectFresh

	ahead      raid.Roles // blocks that were read ahead for a long sequence, which has yet to read them
	demoted    bool       // a stream has finished with it: see cache.demote
	unwanted   bool       // it is demoted, and is evicted even if the cache has space
	used       bool       // used since it was last moved in the list
	prev, next *row       // list in which rows are evicted; nil when not in it
}

// latest returns the newest version of a role's block, pending or committed, or nil.
func (r *row) latest(role int) []byte {
	if r.pend[role] != nil {
		return r.pend[role]
	}
	return r.comm[role]
}

// pinned reports whether the row has to stay in the cache.
func (r *row) pinned(commit raid.Seq) bool {
	return r.refs != 0 || r.fetch != nil || r.pendSeq > commit || len(r.queued) > 0
}

// cache is the stripe cache, bounded by the number of committed blocks. Rows that are pinned (refs, fetch or a pending batch) stay beyond that bound;
// the owner's queue limits bound their number.
type cache struct {
	width  int
	k      int
	rows   map[raid.RowKey]*row
	blocks int  // committed blocks held
	inRuns int  // blocks that bypass the cache, and share its memory
	limit  int  // in blocks
	head   row  // sentinel of the list of all rows: those that came or were spared last are first
	free   *row // evicted rows for reuse, linked by next
	memory *raid.Blocks
	guard  *rule.Guard
}

// rowsTogether is how many rows are allocated at once, so that the garbage collector has fewer pieces of memory to look at.
const rowsTogether = 32

func newCache(l raid.Layout, bytes int, memory *raid.Blocks) *cache {
	c := &cache{width: l.Width(), k: l.K, rows: map[raid.RowKey]*row{}, memory: memory}
	c.bound(bytes)
	c.head.prev, c.head.next = &c.head, &c.head
	return c
}

// bound sets the size of the cache; shrink enforces it.
func (c *cache) bound(bytes int) { c.limit = max(bytes/raid.BlockBytes, 64) }

// get returns a row, adds it if needed, and marks it as used. It does not move the row to the front of the list: that would touch three other rows,
// far apart in memory.
func (c *cache) get(key raid.RowKey) *row {
	r := c.rows[key]
	if r == nil {
		r = c.take()
		r.key = key
		c.rows[key] = r
		c.first(r)
		return r
	}
	r.used = true
	return r
}

// first puts a row that is in no list at the head of it.
func (c *cache) first(r *row) {
	r.prev, r.next = &c.head, c.head.next
	r.prev.next, r.next.prev = r, r
}

func (r *row) unlink() { r.prev.next, r.next.prev = r.next, r.prev }

// take returns an empty row.
func (c *cache) take() *row {
	if c.free == nil {
		rows, blocks, cover := make([]row, rowsTogether), make([][]byte, rowsTogether*2*c.width), make([]uint8, rowsTogether*c.k)
		for i := range rows {
			r := &rows[i]
			r.comm, r.pend, blocks = blocks[:c.width:c.width], blocks[c.width:2*c.width:2*c.width], blocks[2*c.width:]
			r.cover, cover = cover[:c.k:c.k], cover[c.k:]
			r.next, c.free = c.free, r
		}
	}
	r := c.free
	c.free, r.next = r.next, nil
	return r
}

// give keeps an unused row and its memory.
func (c *cache) give(r *row) {
	clear(r.comm)
	clear(r.pend)
	*r = row{comm: r.comm, pend: r.pend, queued: r.queued[:0], cover: r.cover, next: c.free}
	c.free = r
}

// install stores a committed block; ours says that it comes from the pool, and that nothing else refers to it.
func (c *cache) install(r *row, role int, block []byte, ours bool) {
	c.guard.Require(r.prev != nil, "a row is not used after its eviction")
	bit := raid.Roles(0).With(role)
	c.drop(r, role)
	c.blocks++
	r.comm[role] = block
	r.lost &^= bit
	if ours {
		r.ours |= bit
	}
}

// drop removes a committed block, if it is there. Answers that are still unsent may refer to it.
func (c *cache) drop(r *row, role int) {
	if r.comm[role] == nil {
		return
	}
	if r.ours.Has(role) {
		c.memory.GiveLater(r.comm[role])
		r.ours &^= raid.Roles(0).With(role)
	}
	r.comm[role] = nil
	c.blocks--
}

// correct replaces the cached blocks that a repair has rebuilt. Otherwise the next write would add to a parity that did not fit its data.
func (c *cache) correct(rebuilt *raid.ReqFill, role int) {
	for _, b := range rebuilt.Blocks {
		if x := c.rows[raid.RowKey{Extent: rebuilt.Extent, Block: b.No}]; x != nil &&
			(x.comm[role] != nil || x.fetch != nil) {
			c.install(x, role, c.memory.Copy(b.Data), true)
		}
	}
}

func (c *cache) full() bool { return c.blocks+c.inRuns > c.limit || len(c.rows) > c.limit }

func (c *cache) nearlyFull() bool { return c.blocks >= c.limit-c.limit/bypassCachePart }

// sparedMax is how many rows shrink may skip for each that it evicts: all may have been used.
const sparedMax = 8

// shrink evicts unpinned rows until the cache is within its bound. It starts at the end of the list, and spares rows that were used since they were
// put there (CLOCK, or second chance; Corbato 1968).
func (c *cache) shrink(commit raid.Seq) {
	spared := 0
	for r := c.head.prev; r != &c.head && (c.full() || r.unwanted || (r.demoted && c.nearlyFull())); {
		p := r.prev
		switch {
		case r.used && (r.demoted || spared < sparedMax):
			r.used, r.demoted, r.unwanted = false, false, false
			r.unlink()
			c.first(r)
			spared++
		case r.pinned(commit):
		default:
			c.forget(r)
			spared = 0
		}
		r = p
	}
}

func (c *cache) forget(r *row) {
	if !c.guard.Assert(r.refs == 0 && r.fetch == nil && len(r.queued) == 0, "no request refers to an evicted row") {
		return // other volumes would reuse its blocks
	}
	for role := range r.comm {
		c.drop(r, role)
	}
	r.unlink()
	delete(c.rows, r.key)
	c.give(r)
}
