package blockmap

import (
	"maps"

	"clade/raid"
)

// baseGen is the generation of the base tree's entries. No snapshot shares a map block of the base
// tree, and with the highest generation those blocks are always modified in place.
const baseGen = generationMax

const flattenFetches = 32 // fetches that a flatten keeps outstanding

// flattening is the volatile state of a flatten.
type flattening struct {
	staged  map[uint64][]byte // blocks of the parent that were read ahead
	retryNs int64             // another attempt before this time would find nothing new
	cancels int               // calls of CancelFlatten
}

func (f *flattening) stage(r Reply) {
	if f.staged == nil {
		f.staged = map[uint64][]byte{}
	}
	for l := r.From; l < r.To; l++ {
		f.staged[l] = r.Data[(l-r.From)*raid.BlockBytes:][:raid.BlockBytes]
	}
}

// Progress says how far a clone is flattened, in blocks.
type Progress struct{ Done, Blocks uint64 }

// Progress returns the flatten cursor, including steps that have yet to commit. known is false
// until the head has been read.
func (c *Clone) Progress() (p Progress, known bool) {
	return Progress{c.m.head.clone.cursor, c.m.head.clone.blocks}, c.m.known
}

// Flatten copies the next inherited blocks into the base tree. The result comes when that has
// committed: Next is the cursor, and without More the volume no longer needs its parent. Several
// steps may be outstanding. After an error the caller tries again later.
func (c *Clone) Flatten(token uint64) {
	k, h, f := &c.m.Snapshots, &c.m.head.clone, &c.flatten
	beganNs, cancels := c.m.now, f.cancels
	k.do(token, func(j *job) bool {
		switch {
		case !k.snapshots():
			return false
		case !h.dependent():
			c.report(Result{Token: token, Next: h.cursor})
			return true
		case cancels != f.cancels, h.cancelled():
			return j.fail(ErrBusy)
		case c.m.now < f.retryNs:
			return c.stall(j, beganNs, false)
		}
		s := flattenStep{c: c, to: h.cursor}
		if s.plan(); s.to > h.cursor && (!s.short || s.lost) {
			return s.apply(j)
		}
		if c.m.loader.lack != 0 {
			return false
		}
		if !s.lost {
			f.retryNs = c.m.now + resendNs/5
		}
		return c.stall(j, beganNs, s.lost)
	})
}

// report answers with the state in memory as soon as that state has committed.
func (c *Clone) report(r Result) {
	c.m.Snapshots.fence(r, nil)
}

// CancelFlatten makes the clone inherit from its parent again; Keeper.Step then frees the copies.
// If the last step has been made, it has no effect, and the result has no More.
func (c *Clone) CancelFlatten(token uint64) {
	k, h := &c.m.Snapshots, &c.m.head.clone
	c.flatten = flattening{cancels: c.flatten.cancels + 1}
	k.do(token, func(*job) bool {
		switch {
		case !c.m.ready():
			return false
		case h.cursor == 0 || !h.dependent():
			c.report(Result{Token: token, Next: h.cursor, More: h.dependent()})
		default:
			c.m.change.begin()
			h.cursor = 0
			k.settle(Result{Token: token, More: true}, func() { k.advanced = true })
		}
		return true
	})
}

// oldestRoot returns the root of the tree from which all others descend, so none of them inherits a
// block that it does not. A tree that is being freed does not count. Frozen trees have no reliable
// order, so all blocks then count as inherited.
func (c *Clone) oldestRoot() entry {
	k := &c.m.Snapshots
	if c.m.head.mend.frozen != 0 {
		return 0
	}
	for i := range k.table[:c.m.head.tables*perTable] {
		switch s := &k.table[i]; {
		case s.Gen == 0 || s.Parent != 0:
		case s.Gen == c.m.head.deleting:
			return k.successorRoot(s)
		default:
			return s.root
		}
	}
	return c.m.head.root
}

// flattenStep is one attempt at a step. Nothing but the parent's data carries over from an earlier
// attempt, because hosts and deletions change which blocks are needed.
type flattenStep struct {
	c      *Clone
	copies []uint64 // logical blocks, all in one leaf
	to     uint64   // the new cursor
	closed bool     // the step ends at to; the blocks after it are only read ahead
	short  bool     // it ends only because the block at to has yet to arrive
	lost   bool     // the parent cannot read the block at to

	missing Range // the run of blocks that is fetched next
	fetches int
}

// plan chooses the blocks of the step, and fetches those of the following steps.
func (s *flattenStep) plan() {
	c, m := s.c, s.c.m
	w, a, ok := c.parentRanges(s.to)
	if !ok {
		s.lost = a.lost
		return
	}
	defer s.fetch()
	root := c.oldestRoot()
	looks := 0
	for _, r := range w.allocated {
		r = r.clip(w.Range)
		for l := r.From; l < r.To; l++ {
			// Fetches begin at the same blocks in every attempt, so that they are merged.
			if l == r.From || l%FetchBlocksMax == 0 {
				if s.fetch(); looks >= flattenFetches*FetchBlocksMax || s.fetches == flattenFetches {
					return
				}
			}
			p, ok := m.walk(root, l)
			if !ok {
				return
			}
			s.add(l, p[m.shape.levels] == 0)
			looks++
		}
	}
	if !s.closed {
		s.to = w.To
	}
}

// add takes the next block in which the parent may have data.
func (s *flattenStep) add(l uint64, inherited bool) {
	switch data := s.c.flatten.staged[l]; {
	case inherited && data == nil:
		if s.missing.To != l || s.missing.From == s.missing.To {
			s.fetch()
			s.missing.From = l
		}
		s.missing.To = l + 1
		if !s.closed {
			s.to, s.closed, s.short = l, true, !s.full(l)
		}
	case s.closed:
	case !inherited || isZero(data):
		s.to = l + 1
	case s.full(l):
		s.closed = true
	default:
		s.copies, s.to = append(s.copies, l), l+1
	}
}

// full reports whether a copy of l has to wait for the next step.
func (s *flattenStep) full(l uint64) bool {
	m, n := s.c.m, len(s.copies)
	limit := min(m.shape.stepCopies, max(m.quotaBlocks()-2*levelsMax, 1))
	return n >= limit || (n > 0 && l >= m.shape.end(m.shape.levels-1, s.copies[0]))
}

// fetch asks for the run of missing blocks.
func (s *flattenStep) fetch() {
	r := s.missing
	s.missing = (Range{})
	if r.From == r.To || s.fetches == flattenFetches {
		return
	}
	s.fetches++
	if s.c.ask(Fetch{From: r.From, To: r.To}, true).lost && r.From == s.to {
		s.lost = true
	}
}

// apply stores the copies and advances the cursor in one change. It returns false if something has
// to be read first.
func (s *flattenStep) apply(j *job) bool {
	m, h, f := s.c.m, &s.c.m.head.clone, &s.c.flatten
	if len(s.copies) > 0 {
		p, ok := m.walk(h.base, s.copies[0])
		if !ok {
			return false
		}
		mapBlocks := 0
		for depth := range m.shape.levels {
			if !m.owns(&p, depth, s.copies[0]) {
				mapBlocks++
			}
		}
		stream := op{first: s.copies[0], last: s.copies[len(s.copies)-1]}
		stream.write.behind = m.shape.leafPart(1) // the copies are placed like a long stream
		if ok, full := m.placer.place(&stream, nil, len(s.copies), mapBlocks); !ok {
			return full && j.fail(ErrFull)
		}
	}
	m.change.begin()
	m.change.uncached = len(s.copies) * raid.BlockBytes
	for _, l := range s.copies {
		place := m.alloc.take(forData)
		m.set(&h.base, baseGen, l, at(baseGen, place))
		m.change.write(place*raid.BlockBytes, f.staged[l])
	}
	h.cursor = s.to
	maps.DeleteFunc(f.staged, func(l uint64, _ []byte) bool { return l < s.to })
	m.Snapshots.settle(Result{Token: j.token, Next: h.cursor, More: h.dependent()}, nil)
	return true
}
