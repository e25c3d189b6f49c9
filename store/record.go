package store

import (
	"clade/raid"
	"clade/store/device"
)

// record is a record that is in the journal and not applied.
type record struct {
	*raid.Record
	own     raid.Record // the target of Record, unless it was read from the journal
	lsn     uint64
	durable bool
	parking parking
	placing bool      // a job is writing it in place
	touched bool      // some of its blocks may be in place
	dead    []bool    // by block: replaced by a later Fill (B: C21); nil: none
	long    []longRun // the runs that bypassed the journal
	buffer  raid.Loan // all blocks of a long record; without it, each has its own memory
}

// repairFrom takes blocks that are lost from a later copy of the record.
func (r *record) repairFrom(from *raid.Record) {
	for i := range min(len(r.Blocks), len(from.Blocks)) {
		if b := &r.Blocks[i]; b.Lost() && !from.Blocks[i].Lost() {
			*b = from.Blocks[i]
		}
	}
}

// recordPool keeps empty records for reuse, and the memory of blocks that are not in one buffer.
// Hundreds of MiB of these may wait to be applied, for seconds. As Loans, which the garbage
// collector frees between two bursts of writes, they cost a third of the CPU time of the next one.
type recordPool struct {
	free   []*record
	blocks int // their total capacity
	memory raid.Blocks
}

// Bounds of what is kept.
const (
	recordsMax      = 4096
	recordBlocksMax = 1 << 16
)

// bufferedBytesMax is the backlog up to which long records stay in one buffer. It bounds the waste,
// because a Loan may have twice the requested size. Up to three streams stay below it.
const bufferedBytesMax = 2 * streamedBytes

// recordOf returns the disk's own record for a Prepare.
func (d *Disk) recordOf(q *raid.ReqPrepare) *record {
	r := d.records.copyOf(q.Rec)
	if len(r.Blocks) < d.cfg.LongBlocks || d.vols.pinned >= bufferedBytesMax {
		for i := range r.Blocks {
			r.Blocks[i].Data = d.records.memory.Copy(r.Blocks[i].Data)
		}
	} else if !r.adoptBuffer(q) {
		r.copyToBuffer()
	}
	return r
}

// adoptBuffer takes over the buffer in which a Prepare was received, if the device can write from
// it. A Prepare of a local owner has none.
func (r *record) adoptBuffer(q *raid.ReqPrepare) bool {
	all := r.Blocks[0].Data
	ok := q.Done != nil && device.Aligned(all)
	for i := 1; ok && i < len(r.Blocks); i++ {
		all, ok = raid.Join(all, r.Blocks[i].Data)
	}
	if !ok {
		return false
	}
	r.buffer = raid.Loan{Bytes: all, Done: q.Done}
	q.Done = nil
	return true
}

func (r *record) copyToBuffer() {
	r.buffer = *Lend(len(r.Blocks) * raid.BlockBytes)
	for i := range r.Blocks {
		block := r.buffer.Bytes[i*raid.BlockBytes:][:raid.BlockBytes]
		copy(block, r.Blocks[i].Data)
		r.Blocks[i].Data = block
	}
}

// copyOf returns a copy of a record that shares the data of its blocks.
func (p *recordPool) copyOf(rec *raid.Record) *record {
	var r *record
	if n := len(p.free); n > 0 {
		r, p.free = p.free[n-1], p.free[:n-1]
		p.blocks -= cap(r.own.Blocks)
	} else {
		r = &record{}
	}
	own := &r.own
	parts, reqs, blocks := append(own.Parts[:0], rec.Parts...), append(own.Reqs[:0], rec.Reqs...),
		append(own.Blocks[:0], rec.Blocks...)
	*own = *rec
	own.Parts, own.Reqs, own.Blocks = parts, reqs, blocks
	r.Record = own
	return r
}

// give takes a record back that is in place, and that log and overlay no longer contain.
func (p *recordPool) give(r *record) {
	if r.Record != &r.own {
		return // it was read from the journal
	}
	own := r.own
	if r.buffer.Done != nil {
		r.buffer.Done()
	} else {
		for i := range own.Blocks {
			p.memory.Give(own.Blocks[i].Data)
		}
	}
	clear(own.Blocks)
	*r = record{own: raid.Record{Parts: own.Parts[:0], Reqs: own.Reqs[:0], Blocks: own.Blocks[:0]}}
	if n := p.blocks + cap(own.Blocks); len(p.free) < recordsMax && n <= recordBlocksMax {
		p.free, p.blocks = append(p.free, r), n
	}
}
