package blockmap

import (
	"slices"

	"clade/raid"
	"clade/raid/rule"
)

// A pool releases its last parts once they are empty. So the map is first confined to the other
// parts, and then relocates the remaining blocks. Data in the last parts never changes meanwhile,
// because a write to such a block allocates a new block (V15). All trees that refer to a block are
// updated atomically, so equal entries stay equal (V16).

// vacating is the state of that relocation.
type vacating struct {
	parts  int               // number of parts to which the map is confined; 0: not confined
	staged map[uint64][]byte // data that is about to be relocated, by place
}

// Limits of one step.
const (
	vacateBlocks = 64  // blocks that it changes, besides the bitmap and the head
	vacateData   = 32  // of these, data
	vacateLooks  = 256 // places in the trees that it looks at
)

// Confine restricts allocation to the first parts of the pool; 0 lifts the restriction.
func (m *Map) Confine(parts int) {
	if parts != m.space.vacate.parts {
		m.space.vacate = vacating{parts: parts, staged: map[uint64][]byte{}}
	}
}

// usable returns the number of parts in which blocks may be allocated.
func (r *freeSpace) usable() int {
	if r.vacate.parts != 0 {
		return r.vacate.parts
	}
	return len(r.cfg.Parts)
}

// leaves reports whether a block is in a part that is being vacated.
func (r *freeSpace) leaves(place uint64) bool {
	return r.vacate.parts != 0 && place >= r.cfg.Parts[r.vacate.parts-1]
}

// Vacate relocates some blocks out of the parts that are being vacated, starting at a logical
// block. If the result has More, Next says where to resume. Empty says that these parts hold no
// blocks any more, and that this has committed. Blocks that are shared by too many snapshots stay.
func (k *Keeper) Vacate(token, from uint64) {
	k.do(token, func(j *job) bool {
		m := k.m
		switch {
		case !k.snapshots():
			return false
		case m.space.vacate.parts == 0 || m.head.deleting != 0: // a half-deleted tree refers to free blocks
			return j.fail(ErrBusy)
		}
		if from == 0 {
			empty, ok := k.vacated()
			if !ok {
				return false
			}
			if empty {
				m.change.begin()
				m.head.parts = uint32(m.space.vacate.parts)
				k.settle(Result{Token: token, Empty: true}, nil)
				return true
			}
		}
		s := &vacateStep{k: k, m: m, job: j, at: from}
		return s.run()
	})
}

// vacated reports whether the bitmaps of the parts that are being vacated show no block in use. ok
// is false if bitmap blocks have to be read first.
func (k *Keeper) vacated() (empty, ok bool) {
	m, r := k.m, &k.m.space
	for page := r.parts[m.space.vacate.parts].page; page < len(r.pages); page++ {
		p, from, to := r.bounds(page)
		if place := r.bitmapOf(page); r.pages[page] < 0 {
			m.load(place, min(p.start-place, 64), func(uint64, []byte) {}, nil)
			return false, false
		}
		if uint64(r.pages[page]) != to-clamp(p.start, from, to) && !rule.Off("V17") {
			return false, true
		}
	}
	return true, true
}

// vacateStep is one attempt at a step.
type vacateStep struct {
	k   *Keeper
	m   *Map
	job *job
	at  uint64 // logical block
}

// run walks all trees to the next blocks that have to be relocated, and relocates them. It returns
// false if something has to be read first.
func (s *vacateStep) run() bool {
	shape, roots := &s.m.shape, []entry{s.m.head.root}
	for i := range s.k.table {
		roots = append(roots, s.k.table[i].root)
	}
	if !rule.Off("BASE_VACATE") {
		roots = append(roots, s.m.head.clone.base)
	}
	roots = placed(roots)
	if len(roots) > s.m.cache.limit/(levelsMax+1) { // the cache could not hold one path through every tree
		return s.job.fail(ErrMany)
	}
	for looks := 0; looks < vacateLooks && s.at < shape.end(0, 0); looks++ {
		entries, depth := roots, 0
		var above []*block
		for ; len(entries) > 0 && depth < shape.levels; depth++ {
			if i := slices.IndexFunc(entries, s.leaves); i >= 0 {
				return s.moveMap(above, depth, entries[i])
			}
			var ok bool
			if above, ok = s.blocks(entries); !ok {
				return false
			}
			entries = s.below(above, shape.index(depth, s.at))
		}
		if depth < shape.levels {
			s.at = shape.end(depth, s.at)
			continue
		}
		if moves := s.leaving(above); len(moves) > 0 {
			return s.moveData(above, moves)
		}
		looks += len(above)
	}
	s.k.confirm(s.result())
	return true
}

func (s *vacateStep) result() Result {
	return Result{Token: s.job.token, Next: s.at, More: s.at < s.m.shape.end(0, 0)}
}

// placed returns the entries that name a block, each once.
func placed(entries []entry) []entry {
	entries = slices.DeleteFunc(entries, func(e entry) bool { _, has := e.place(); return !has })
	slices.Sort(entries)
	return slices.Compact(entries)
}

func (s *vacateStep) leaves(e entry) bool {
	place, has := e.place()
	return has && s.m.space.leaves(place)
}

// blocks returns the map blocks that entries name. Those that are missing are read.
func (s *vacateStep) blocks(entries []entry) (out []*block, ok bool) {
	for _, e := range entries {
		place, _ := e.place()
		if b := s.m.block(place); b != nil {
			out = append(out, b)
		} else if s.m.lost[place] {
			break
		}
	}
	return out, len(out) == len(entries)
}

func (s *vacateStep) below(blocks []*block, i uint64) (out []entry) {
	for _, b := range blocks {
		out = append(out, b.entry(i))
	}
	return placed(out)
}

// move is a block to relocate, and the index at which map blocks refer to it.
type move struct {
	index uint64
	from  entry
}

// namers returns how many of the given map blocks refer to the block.
func (x move) namers(above []*block) (n int) {
	for _, b := range above {
		if b.entry(x.index) == x.from {
			n++
		}
	}
	return n
}

// leaving returns the next data blocks of the given leaves that have to be relocated, and advances
// to where there may be more.
func (s *vacateStep) leaving(above []*block) (out []move) {
	shape := &s.m.shape
	for end := shape.end(shape.levels-1, s.at); s.at < end; s.at++ {
		i := shape.index(shape.levels-1, s.at)
		if !slices.ContainsFunc(above, func(b *block) bool { return s.leaves(b.entry(i)) }) {
			continue
		}
		for _, e := range s.below(above, i) {
			x := move{i, e}
			if !s.leaves(e) || x.namers(above) >= vacateBlocks {
				continue
			}
			if len(out) == vacateData || (len(out) > 0 && len(out)+len(above) >= vacateBlocks) {
				return out
			}
			out = append(out, x)
		}
	}
	return out
}

// begin begins a change that relocates some blocks, if there is space and their bitmaps are cached.
// Otherwise done says whether the job has ended.
func (s *vacateStep) begin(moves []move) (ok, done bool) {
	m := s.m
	for _, x := range moves {
		place, _ := x.from.place()
		if _, bitmap, _ := m.space.page(place); m.block(bitmap) == nil {
			return false, false
		}
	}
	ok, full := m.find(len(moves))
	if full {
		return false, s.job.fail(ErrFull)
	}
	if ok {
		m.change.begin()
	}
	return ok, false
}

// shift allocates a new location for a block, and updates all map blocks that refer to it.
func (s *vacateStep) shift(above []*block, x move) (to entry) {
	old, _ := x.from.place()
	to = at(x.from.gen(), s.m.take(forData))
	s.m.release(old)
	for _, b := range above {
		if b.entry(x.index) == x.from {
			b.setEntry(x.index, to)
			if s.m.change.touch(b); rule.Off("V16") {
				break
			}
		}
	}
	return to
}

// moveMap moves a block of the map. At depth 0 it is a root, which the head and the table name.
func (s *vacateStep) moveMap(above []*block, depth int, e entry) bool {
	m, x := s.m, move{from: e}
	if depth > 0 {
		x.index = m.shape.index(depth-1, s.at)
	}
	if x.namers(above) >= vacateBlocks {
		return s.job.fail(ErrMany)
	}
	old, ok := s.blocks([]entry{e})
	if !ok {
		return false
	}
	if ok, done := s.begin([]move{x}); !ok {
		return done
	}
	to := s.shift(above, x)
	place, _ := to.place()
	m.change.touch(m.cache.put(place, old[0].data))
	if m.head.root == e {
		m.head.root = to
	}
	if m.head.clone.base == e {
		m.head.clone.base = to
	}
	for i := range s.k.table {
		if t := &s.k.table[i]; t.root == e {
			t.root = to
			s.k.tabled(i)
		}
	}
	s.k.settle(s.result(), nil)
	return true
}

// moveData reads data blocks, and then relocates them.
func (s *vacateStep) moveData(above []*block, moves []move) bool {
	m, staged, ok := s.m, s.m.space.vacate.staged, true
	for _, x := range moves {
		if place, _ := x.from.place(); staged[place] == nil {
			ok = false
			if m.load(place, 1, func(_ uint64, b []byte) { staged[place] = slices.Clone(b) }, nil); m.lost[place] {
				break
			}
		}
	}
	if !ok {
		return false
	}
	if ok, done := s.begin(moves); !ok {
		return done
	}
	for _, x := range moves {
		old, _ := x.from.place()
		place, _ := s.shift(above, x).place()
		m.change.write(place*raid.BlockBytes, staged[old])
	}
	clear(staged)
	s.k.settle(s.result(), nil)
	return true
}
