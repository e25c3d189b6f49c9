package blockmap

import (
	"bytes"
	"errors"
	"slices"
)

// All trees refer to a block at the same logical address. So the references to a block are found by
// descending all trees together towards that address, and the map needs no reverse index.

// errWait says that a step needs blocks that are being read.
var errWait = errors.New("waiting for a read")

// sweepLoads bounds the map blocks that one attempt of the sweep waits for.
const sweepLoads = 64

// references are the distinct entries that the trees have at one depth and address. Each names a
// block.
type references struct {
	entries []entry
	doomed  entry // the entry that only the tree being deleted has, if any
}

func newReferences(entries []entry, doomed entry) references {
	entries = slices.DeleteFunc(slices.Compact(entries), func(e entry) bool { return !e.placed() })
	slices.Sort(entries)
	entries = slices.Compact(entries)
	if !doomed.placed() || slices.Contains(entries, doomed) {
		return references{entries: entries}
	}
	return references{append(entries, doomed), doomed}
}

// roots returns the roots of all trees: the live volume, a clone's base tree, and everything in the
// table, which includes deleted snapshots and discarded receives.
func (k *Keeper) roots() references {
	h := &k.m.head
	entries, doomed := []entry{h.root}, entry(0)
	for i := range k.table {
		switch s := &k.table[i]; {
		case s.Gen == 0:
		case s.Gen == h.deleting:
			doomed = s.root
		default:
			entries = append(entries, s.root)
		}
	}
	entries = append(entries, h.clone.base)
	return newReferences(entries, doomed)
}

// layer holds the distinct map blocks that the trees have at one depth and address. It is valid
// only in the attempt that loaded it.
type layer struct {
	blocks []*block
	doomed *block // the block that only the tree being deleted has, if any; it is the last one
	freed  uint64 // how many of that block's entries the deletion has passed
}

// validAt returns the blocks whose entry i counts. An entry that a deletion has passed may name a
// block that was freed, and that holds something else by now.
func (y *layer) validAt(i uint64) []*block {
	if i < y.freed {
		return y.blocks[:len(y.blocks)-1]
	}
	return y.blocks
}

// distinct returns the layer without the blocks whose entries [from, to) equal those of the
// previous block. Successive snapshots differ in few entries, so that leaves little to look at.
func (y *layer) distinct(from, to uint64) (out layer) {
	for i, b := range y.blocks {
		if i == 0 || b == y.doomed || !bytes.Equal(b.data[8*from:8*to], y.blocks[i-1].data[8*from:8*to]) {
			out.blocks = append(out.blocks, b)
		}
	}
	out.doomed, out.freed = y.doomed, y.freed
	return out
}

// children returns what the layer refers to at an index.
func (y *layer) children(i uint64) references {
	entries, doomed := make([]entry, 0, len(y.blocks)), entry(0)
	for _, b := range y.validAt(i) {
		if b == y.doomed {
			doomed = b.entry(i)
		} else {
			entries = append(entries, b.entry(i))
		}
	}
	return newReferences(entries, doomed)
}

// refersTo reports whether any tree still has the block.
func (y *layer) refersTo(x relocation) bool {
	return slices.ContainsFunc(y.validAt(x.index), func(b *block) bool { return b.stored(x.index) == x.from })
}

// referrers returns up to limit map blocks that hold an old entry of the relocations.
func (y *layer) referrers(list []relocation, limit int) (out []*block) {
	for _, b := range y.blocks {
		holds := func(x relocation) bool {
			return b.stored(x.index) == x.from && (b != y.doomed || x.index >= y.freed)
		}
		if len(out) < limit && slices.ContainsFunc(list, holds) {
			out = append(out, b)
		}
	}
	return out
}

// loadLayer returns the map blocks that refs name. They are at a depth, and cover logical block l.
func (m *Map) loadLayer(refs references, depth int, l uint64) (y layer, err error) {
	places := make([]uint64, len(refs.entries))
	for i, e := range refs.entries {
		places[i], _ = e.place()
	}
	if y.blocks, err = m.loader.pin(places); err != nil || refs.doomed == 0 {
		return y, err
	}
	y.doomed = y.blocks[len(y.blocks)-1]
	if first := m.shape.start(depth, l); m.head.cursor > first {
		y.freed = (m.head.cursor - first) >> m.shape.bits(depth+1)
	}
	return y, nil
}

// parents returns the layer above the blocks of a move, from the current trees. Roots have none.
func (k *Keeper) parents(mv *move) (y layer, err error) {
	refs := k.roots()
	for depth := range mv.depth {
		if y, err = k.m.loadLayer(refs, depth, mv.address); err != nil {
			return y, err
		}
		refs = y.children(k.m.shape.index(depth, mv.address))
	}
	return y, nil
}
