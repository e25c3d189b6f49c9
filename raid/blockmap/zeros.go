package blockmap

import (
	"slices"

	"clade/raid"
)

// A block that holds only zeros is unmapped, in whatever pieces the zeros arrive: a standard AoE
// frame carries a quarter of a block. So a partial write of zeros reads the rest of its block.
// Ordinary data has many such pieces, and hints spare most of them the read.

// nonzeroHints says which sectors of recently written blocks hold data. A wrong hint can only keep
// a block mapped.
type nonzeroHints [64]nonzeroHint

type nonzeroHint struct {
	l       uint64
	gen     uint32 // a rollback begins a new generation
	sectors uint8  // a bit for each
}

// of returns the hint for a logical block, which may replace that of another block.
func (all *nonzeroHints) of(l uint64, gen uint32) *nonzeroHint {
	h := &all[l%uint64(len(all))]
	if h.l != l || h.gen != gen {
		*h = nonzeroHint{l: l, gen: gen}
	}
	return h
}

// note records the contents of the block from a byte on.
func (h *nonzeroHint) note(from int, data []byte) {
	bit := uint8(1) << (from / raid.SectorBytes)
	for sector := range slices.Chunk(data, raid.SectorBytes) {
		h.sectors &^= bit
		if !isZero(sector) {
			h.sectors |= bit
		}
		bit <<= 1
	}
}

// unmaps reports whether a block needs no space after a write. ok is false if the rest of the block
// has to be read first.
func (m *Map) unmaps(o *op, x *item) (yes, ok bool) {
	// A thick volume overwrites its own blocks in place, unless a snapshot holds a second copy.
	copied := m.head.parent != 0 && x.path[m.shape.levels] != 0
	stays := o.keep || (x.mine && !m.cfg.Thin() && !copied)
	hint := m.nonzero.of(x.l, m.head.gen)
	if len(x.data) == raid.BlockBytes {
		hint.sectors = 0
		return !stays && isZero(x.data), true
	}
	hint.note(x.from, x.data)
	switch {
	case stays || !isZero(x.data):
		return false, true
	case !x.has && !x.inherited:
		return true, true
	case hint.sectors != 0:
		return false, true
	case x.mine && m.loader.doesWithout(o, x.place): // the host may be restoring the block
		return false, true
	case !o.readOld(m, x):
		return false, false
	}
	hint.note(0, o.old[x.old])
	hint.note(x.from, x.data)
	return isZero(o.old[x.old][:x.from]) && isZero(o.old[x.old][x.to:]), true
}
