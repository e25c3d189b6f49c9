package blockmap

import (
	"math"
	"math/bits"
	"slices"

	"clade/raid"
	"clade/raid/rule"
)

// part is a range of the volume with its own bitmap: the home blocks together with the first part
// of the pool, or a later part. A set bit means that a block differs from its initial state: home
// blocks start in use, and all others free. So a bitmap that was never written is valid.
type part struct {
	from, end   uint64 // blocks
	bitmap      uint64 // its first block
	meta, start uint64 // the blocks of the map itself, which are never free: from meta to start
	page        int    // number of its first page
}

// freeSpace tracks the free blocks. A page is the range that one bitmap block covers.
type freeSpace struct {
	cfg    *Config
	shape  *shape
	parts  []part
	pages  []int32 // free blocks of each page; -1: not counted yet
	pool   int64   // blocks of the pool for data and for blocks of the map
	rest   resting
	stuck  map[uint64]bool // blocks that cannot be written now (V13)
	lookAt int             // the page at which count resumes
	single int             // pages left to count one by one, after a combined read failed
	found  []uint64        // free blocks for the change that is being made
	taken  int             // of found
	vacate vacating
	area   mapArea

	refuses bool // writes that find no space fail with an error

	blocked blockedOverwrite
}

func newFreeSpace(cfg *Config, s *shape) freeSpace {
	r := freeSpace{cfg: cfg, shape: s, stuck: map[uint64]bool{}, rest: resting{blocks: map[uint64]uint64{}}}
	from, pages := uint64(0), 0
	for i, end := range cfg.Parts {
		n := (end - from + s.pageBits - 1) / s.pageBits
		p := part{from: from, end: end, bitmap: from, meta: from, page: pages}
		if i == 0 {
			p.meta, p.bitmap = cfg.Home, cfg.Home+1+tableBlocks
		}
		p.start = p.bitmap + n
		r.pool += int64(end) - int64(p.start)
		r.parts = append(r.parts, p)
		pages += int(n)
		from = end
	}
	r.pages = slices.Repeat([]int32{-1}, pages) // 3 MiB at 100 TiB, and hosts wait for the takeover
	return r
}

// of returns the part that contains a block.
func (r *freeSpace) of(place uint64) *part {
	i := len(r.parts) - 1
	for r.parts[i].from > place {
		i--
	}
	return &r.parts[i]
}

// page returns the number of a block's page, its bitmap block, and its bit in that bitmap block.
func (r *freeSpace) page(place uint64) (n int, bitmap, bit uint64) {
	p := r.of(place)
	i := (place - p.from) / r.shape.pageBits
	return p.page + int(i), p.bitmap + i, (place - p.from) % r.shape.pageBits
}

// free returns how many blocks are free.
func (m *Map) free() int64 { return m.space.pool - m.head.taken }

// nearPages is how many uncounted pages find reads itself before it has pages counted in bulk.
const nearPages = 3

// find looks for n free blocks, which take then returns. ok is false if a bitmap block has to be
// read first, or if there is not enough space; in the latter case full is true. Blocks are
// allocated row by row, so that first writes share their parity blocks.
func (m *Map) find(n int) (ok, full bool) {
	r := &m.space
	r.found, r.taken = r.found[:r.area.found], 0
	if n == len(r.found) {
		return true, false
	}
	if m.free() < int64(n) && !rule.Off("V11") {
		return false, true
	}
	if m.head.next == 0 {
		first, _, _ := m.space.page(r.parts[0].start)
		m.head.next = uint64(first) << 32
	}
	page, i := int(m.head.next>>32), m.head.next&(1<<32-1)
	unknown := false
	for turn := range len(r.pages) + 1 {
		if page >= len(r.pages) {
			page, i = 0, 0
		}
		bitmap := r.bitmapOf(page)
		switch {
		case r.stuck[bitmap] || (m.space.leaves(bitmap) && !rule.Off("V18")):
		case r.pages[page] > 0 || (r.pages[page] < 0 && turn < nearPages):
			b := m.cache.get(bitmap)
			if b == nil && m.lost[bitmap] { // skip this page; there are others
				break
			}
			if b == nil {
				m.load(bitmap, 1, m.cached(bitmap), func(raid.DoneKind) { m.head.next = uint64(page+1) << 32 })
				return false, false
			}
			i = m.space.search(page, b, i, math.MaxUint64, n)
			if len(r.found) == n {
				m.head.next = uint64(page)<<32 | i
				return true, false
			}
		case r.pages[page] < 0:
			unknown = true
		}
		page, i = page+1, 0
	}
	if unknown { // the counted pages do not have enough free blocks
		m.count()
		return false, false
	}
	return rule.Off("V11"), true
}

// bitmapOf returns the block of the bitmap for a page.
func (r *freeSpace) bitmapOf(page int) uint64 {
	p := r.partOf(page)
	return p.bitmap + uint64(page-p.page)
}

func (r *freeSpace) partOf(page int) *part {
	i := len(r.parts) - 1
	for r.parts[i].page > page {
		i--
	}
	return &r.parts[i]
}

// bounds returns the blocks of a page.
func (r *freeSpace) bounds(page int) (p *part, from, to uint64) {
	p = r.partOf(page)
	from = p.from + uint64(page-p.page)*r.shape.pageBits
	return p, from, min(from+r.shape.pageBits, p.end)
}

// search adds free blocks of a page to r.found until that holds n. It scans positions [i, end) in
// row order, and returns the position at which it stopped.
func (r *freeSpace) search(page int, b *block, i, end uint64, n int) uint64 {
	p, from, to := r.bounds(page)
	k, unit := uint64(r.cfg.K), uint64(r.cfg.UnitBlocks)
	stripe := k * unit
	first := from / stripe * stripe
	for ; first+i/stripe*stripe < to && i < end; i++ {
		if len(r.found) == n {
			break
		}
		j := i % stripe
		place := first + i/stripe*stripe + j%k*unit + j/k
		outside := place < from || place >= to
		metadata := place >= p.meta && place < p.start
		if outside || metadata || b.bit(place-from) == (place >= r.cfg.Home) {
			continue
		}
		resting := r.rest.blocks[place] != 0 && !rule.Off("V6")
		stuck := r.stuck[place] && !rule.Off("V13")
		if resting || stuck || slices.Contains(r.found, place) {
			continue
		}
		r.found = append(r.found, place)
	}
	return i
}

func (r *freeSpace) forgetFound() { r.found, r.taken, r.area.found = r.found[:0], 0, 0 }

// blockUse says what a block is allocated for.
type blockUse int

const (
	forData blockUse = iota
	forMap
)

// take returns one of the free blocks that find has found, and marks it as used.
func (m *Map) take(use blockUse) uint64 {
	r := &m.space
	if other := r.taken + r.area.found; use == forData && other < len(r.found) { // the area's come first
		r.found[r.taken], r.found[other] = r.found[other], r.found[r.taken]
	} else {
		r.area.found = max(r.area.found-1, 0)
	}
	if r.taken == len(r.found) {
		panic("blockmap: a change of the map has begun without enough free space")
	}
	place := r.found[r.taken]
	r.taken++
	rule.Assert(r.rest.blocks[place] == 0, "no read is in flight to a newly allocated block (V6)")
	m.flip(place, 1)
	return place
}

// release marks a block as free. The block is not reused until all reads that may be in flight to
// it have ended (V6).
func (m *Map) release(place uint64) {
	if _, bitmap, _ := m.space.page(place); m.space.stuck[bitmap] || m.cache.get(bitmap) == nil {
		m.head.missed++
		return // the block is leaked
	}
	m.flip(place, -1)
	m.space.rest.add(place)
}

// flip changes a block's bit. Its page is in memory.
func (m *Map) flip(place uint64, taken int64) {
	n, bitmap, bit := m.space.page(place)
	b := m.cache.get(bitmap)
	p := m.space.of(place)
	allocatable := place < p.meta || (place >= p.start && place < p.end)
	used := b.bit(bit) == (place >= m.cfg.Home)
	if !rule.Assert(allocatable, "the map's fixed blocks are never allocated or released") ||
		!rule.Assert(used == (taken < 0), "a block is not allocated or released twice") {
		return
	}
	m.change.touch(b)
	b.flip(bit)
	m.head.taken += taken
	m.space.pages[n] -= int32(taken)
	rule.Assert(m.space.pages[n] >= 0, "a page's count of free blocks is not negative")
}

// loaded counts the free blocks of a page.
func (r *freeSpace) loaded(place uint64, b []byte) {
	if p := r.of(place); place >= p.bitmap && place < p.start {
		r.counted(p.page+int(place-p.bitmap), b)
	}
}

// counted records the number of free blocks in a page whose bitmap has been read.
func (r *freeSpace) counted(page int, bitmap []byte) {
	if r.pages[page] >= 0 {
		return
	}
	p, from, to := r.bounds(page)
	n := ones(bitmap, 0, clamp(r.cfg.Home, from, to)-from) // home blocks that are free
	for _, x := range [][2]uint64{{r.cfg.Home, p.meta}, {p.start, to}} {
		if a, b := max(clamp(x[0], from, to), clamp(r.cfg.Home, from, to)), clamp(x[1], from, to); a < b {
			n += b - a - ones(bitmap, a-from, b-from)
		}
	}
	r.pages[page] = int32(n)
}

func clamp(x, from, to uint64) uint64 { return min(max(x, from), to) }

// ones counts the set bits in [from, to).
func ones(b []byte, from, to uint64) (n uint64) {
	for from < to && from%8 != 0 {
		n += uint64(b[from/8] >> (from % 8) & 1)
		from++
	}
	for ; from+8 <= to; from += 8 {
		n += uint64(bits.OnesCount8(b[from/8]))
	}
	for ; from < to; from++ {
		n += uint64(b[from/8] >> (from % 8) & 1)
	}
	return n
}

// resting holds freed blocks that may not be reused yet, in two halves. The reads that were in
// flight when a block was freed belong to the block's half or to the previous half.
type resting struct {
	blocks map[uint64]uint64 // sequence number of each block's latest release
	lists  [2][]freed
	reads  [2]int
	now    int
	number uint64
}

type freed struct{ place, number uint64 }

// add records that a block was freed. The block may already be listed, if an earlier change that
// freed it was dropped.
func (r *resting) add(place uint64) {
	r.number++
	r.blocks[place] = r.number
	r.lists[r.now] = append(r.lists[r.now], freed{place, r.number})
}

// begin records the start of a read, and returns the argument for end.
func (r *resting) begin() int {
	r.reads[r.now]++
	return r.now
}

func (r *resting) end(half int) {
	rule.Assert(r.reads[half] > 0, "a read ends only once")
	r.reads[half]--
}

// turn makes those blocks reusable for which no read is in flight any more.
func (r *resting) turn() {
	for range 2 {
		other := 1 - r.now
		if r.reads[other] > 0 || len(r.blocks) == 0 {
			return
		}
		for _, f := range r.lists[other] {
			if r.blocks[f.place] == f.number {
				delete(r.blocks, f.place)
			}
		}
		r.lists[other] = r.lists[other][:0]
		r.now = other
	}
}
