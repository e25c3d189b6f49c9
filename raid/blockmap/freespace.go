package blockmap

import (
	"sort"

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
	held   map[uint64]bool // free blocks that moves still need: see durable.go
	vacate vacating

	avoided pageRange // in which the previous owner's moves have just freed blocks

	index         pageIndex
	segmentBlocks uint64

	refuses bool // writes that find no space fail with an error

	blocked blockedOverwrite
}

func newFreeSpace(cfg *Config, s *shape) freeSpace {
	r := freeSpace{cfg: cfg, shape: s, stuck: map[uint64]bool{}, held: map[uint64]bool{},
		rest: resting{blocks: map[uint64]uint64{}}}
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
	stripe := cfg.stripeBlocks()
	r.segmentBlocks = (max(s.pageBits/segmentsPerPage, 1<<s.fanBits) + stripe - 1) / stripe * stripe
	r.forgetCounts()
	return r
}

// of returns the part that contains a block.
func (r *freeSpace) of(place uint64) *part {
	return &r.parts[sort.Search(len(r.parts), func(i int) bool { return r.parts[i].from > place })-1]
}

// allocatable reports whether a block is within the volume, and is not a fixed block of the map.
func (r *freeSpace) allocatable(place uint64) bool {
	p := r.of(place)
	return place < p.meta || (place >= p.start && place < p.end)
}

// page returns the number of a block's page, its bitmap block, and its bit in that bitmap block.
func (r *freeSpace) page(place uint64) (n int, bitmap, bit uint64) {
	p := r.of(place)
	i := (place - p.from) / r.shape.pageBits
	return p.page + int(i), p.bitmap + i, (place - p.from) % r.shape.pageBits
}

// bitmapOf returns the block of the bitmap for a page.
func (r *freeSpace) bitmapOf(page int) uint64 {
	p := r.partOf(page)
	return p.bitmap + uint64(page-p.page)
}

func (r *freeSpace) partOf(page int) *part {
	return &r.parts[sort.Search(len(r.parts), func(i int) bool { return r.parts[i].page > page })-1]
}

// bounds returns the blocks of a page.
func (r *freeSpace) bounds(page int) (p *part, from, to uint64) {
	p = r.partOf(page)
	from = p.from + uint64(page-p.page)*r.shape.pageBits
	return p, from, min(from+r.shape.pageBits, p.end)
}

func clamp(x, from, to uint64) uint64 { return min(max(x, from), to) }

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

func (r *resting) end(half int, guard *rule.Guard) {
	guard.Require(r.reads[half] > 0, "a read ends only once")
	r.reads[half]--
}

// turn makes those blocks reusable for which no read is in flight any more, and reports each.
func (r *resting) turn(rested func(place uint64)) {
	for range 2 {
		other := 1 - r.now
		if r.reads[other] > 0 || len(r.blocks) == 0 {
			return
		}
		for _, f := range r.lists[other] {
			if r.blocks[f.place] == f.number {
				delete(r.blocks, f.place)
				rested(f.place)
			}
		}
		r.lists[other] = r.lists[other][:0]
		r.now = other
	}
}
