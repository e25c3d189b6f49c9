package owner

import (
	"slices"

	"clade/raid"
)

// batch is a set of writes with one seq, which is kept whole or dropped whole (A.4.2). Its memory is reused when it has committed.
type batch struct {
	seq     raid.Seq
	parts   raid.DiskSet
	disks   []*disk // the same
	rows    []batchRow
	reqs    []*request
	headers []raid.ReqHeader // of the requests, as in the records
	bytes   int              // of the requests
	atNs    int64            // when it was formed
}

type batchRow struct {
	row   *row
	fresh [][]byte // by role; nil = unchanged
	sums  []uint32 // of fresh
}

// checksum is called just after the row was encoded, while its blocks are in the CPU's cache.
func (br *batchRow) checksum() {
	for role, block := range br.fresh {
		if block != nil {
			br.sums[role] = raid.ChecksumOf(block)
		}
	}
}

// touch adds a row and returns the list for its new blocks, which is empty.
func (b *batch) touch(x *row, width int) [][]byte {
	n := len(b.rows)
	if n < cap(b.rows) {
		b.rows = b.rows[:n+1] // keeps the row's old memory
	} else {
		b.rows = append(b.rows, batchRow{})
	}
	br := &b.rows[n]
	if br.fresh == nil {
		br.fresh, br.sums = make([][]byte, width), make([]uint32, width)
	}
	br.row = x
	return br.fresh
}

// prepare is a Prepare with its record. It is reused when its disk has acknowledged it, unless a former stream may still be sending it.
type prepare struct {
	req raid.ReqPrepare
	rec raid.Record
}

// forming chooses the writes of the next batch and makes its records. It keeps the memory of former ones for reuse.
type forming struct {
	*progress
	shards   *shardMap
	queue    *queue
	locks    *locks
	encoder  encoder
	bids     uint64
	pass     uint64
	lacks    []*row         // result of choose, like take
	take     []*request     // result of choose
	free     []*batch       // committed ones, empty
	parts    []raid.DiskID  // of the batch that is being formed
	sets     []raid.DiskSet // participants of recent batches: most batches have the same as another
	last     int            // index of the set that was made last
	prepares []*prepare     // for reuse
	room     int            // number of blocks for which prepares has room

	waiting     bool // writes are waiting for more writes: see worthwhile
	groupCommit groupCommit
	stream      stream
}

const (
	freeBatchesMax = 64
	freeBlocksMax  = 4096 // pointers to blocks that an empty batch keeps room for
	knownSetsMax   = 16
	impossibleSeq  = ^raid.Seq(0)
)

// batch returns an empty batch.
func (f *forming) batch() *batch {
	n := len(f.free)
	if n == 0 {
		return &batch{}
	}
	b := f.free[n-1]
	f.free = f.free[:n-1]
	return b
}

// give takes back a batch that is no longer used, and keeps its memory. Until it is taken again its contents are invalid.
func (f *forming) give(b *batch) {
	for i := range b.rows {
		clear(b.rows[i].fresh)
		b.rows[i].row = nil
	}
	clear(b.reqs)
	width := 0
	if len(b.rows) > 0 {
		width = len(b.rows[0].fresh)
	}
	*b = batch{seq: impossibleSeq, disks: b.disks[:0], rows: b.rows[:0], reqs: b.reqs[:0], headers: b.headers[:0]}
	if len(f.free) < freeBatchesMax && cap(b.rows)*width <= freeBlocksMax && cap(b.reqs) <= freeBlocksMax {
		f.free = append(f.free, b)
	}
}

// prepare returns an empty Prepare with room for so many blocks.
func (f *forming) prepare(blocks int) *prepare {
	n := len(f.prepares)
	if n == 0 {
		p := &prepare{}
		p.rec.Blocks = make([]raid.Block, 0, blocks)
		return p
	}
	p := f.prepares[n-1]
	f.prepares[n-1], f.prepares = nil, f.prepares[:n-1]
	f.room -= cap(p.rec.Blocks)
	p.rec.Blocks = slices.Grow(p.rec.Blocks, blocks)
	return p
}

// givePrepare takes back a prepare that is no longer used.
func (f *forming) givePrepare(p *prepare) {
	clear(p.rec.Blocks)
	*p = prepare{rec: raid.Record{Blocks: p.rec.Blocks[:0]}, req: raid.ReqPrepare{PeerAcks: p.req.PeerAcks[:0]}}
	if n := f.room + cap(p.rec.Blocks); n <= freeBlocksMax {
		f.prepares, f.room = append(f.prepares, p), n
	}
}

// set returns an immutable set of some sorted disks. Records share it; the argument is not kept.
func (f *forming) set(disks []raid.DiskID) raid.DiskSet {
	for _, s := range f.sets {
		if slices.Equal(s, disks) {
			return s
		}
	}
	s := slices.Clone(raid.DiskSet(disks))
	if len(f.sets) < knownSetsMax {
		f.sets = append(f.sets, s)
		return s
	}
	f.last = (f.last + 1) % knownSetsMax
	f.sets[f.last] = s
	return s
}
