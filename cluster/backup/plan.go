package backup

import "github.com/RoaringBitmap/roaring/v2/roaring64"

// smallPartsMax is how many small parts a volume keeps before older ones are merged.
const smallPartsMax = 64

// plan decides which stored parts the next backup of a volume keeps, and which blocks it reads from
// the snapshot. It does no I/O, and sees each part once, newest first.
//
// A part's block is live unless it has changed or a newer part has it. The live blocks of a dropped
// part are read from the snapshot again, so neither compaction nor repair downloads data.
type plan struct {
	read    *blockSet // to be read from the snapshot
	covered *blockSet // changed, or in a part seen so far
	stored  *blockSet // has data in a kept part, so zeros must be recorded (B6)

	dataBlocks uint64 // live in kept parts, and not zeros
	budget     uint64 // blocks that compaction may still read (B7)
	partBlocks uint64
	smallParts int
}

func newPlan(changed *blockSet, partBlocks uint64, compact bool) *plan {
	p := &plan{read: changed, covered: changed.Clone(), stored: roaring64.New(), partBlocks: partBlocks}
	if compact {
		p.budget = max(changed.GetCardinality(), partBlocks)
	}
	return p
}

// adopt keeps a layer that an interrupted run has uploaded from the same snapshot (B15). All such
// layers come before the first call of keep.
func (p *plan) adopt(layer []part) {
	all, data := blocksOf(layer)
	p.dataBlocks += roaring64.AndNot(data, p.stored).GetCardinality()
	p.stored.Or(data)
	p.read.AndNot(all)
	p.covered.Or(all)
}

// keep returns the parts that stay of a layer of the previous backup.
func (p *plan) keep(layer []part, damaged func(Object) bool) (kept []Object) {
	covered, stored, read := roaring64.New(), roaring64.New(), roaring64.New() // see blocksOf
	for _, x := range layer {
		all := x.blocks()
		live := roaring64.AndNot(all, p.covered)
		covered.Or(all)
		switch {
		case live.IsEmpty():
		case damaged(x.Object), p.compacts(live.GetCardinality(), all.GetCardinality()):
			read.Or(live)
		default:
			data := x.Data.set()
			p.dataBlocks += data.AndCardinality(live)
			stored.Or(data)
			kept = append(kept, x.Object)
		}
	}
	p.covered.Or(covered)
	p.stored.Or(stored)
	p.read.Or(read)
	return kept
}

// compacts reports whether a part is worth rewriting, and charges it to the budget if so.
func (p *plan) compacts(live, total uint64) bool {
	wasteful := 2*live < total
	if total < p.partBlocks/4 {
		p.smallParts++
		wasteful = wasteful || p.smallParts > smallPartsMax
	}
	if !wasteful || live > p.budget {
		return false
	}
	p.budget -= live
	return true
}
