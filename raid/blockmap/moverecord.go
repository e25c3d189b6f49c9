package blockmap

import "encoding/binary"

// relocation is one block of a move.
type relocation struct {
	index    uint64 // of its entry in the map blocks that refer to it
	from, to entry
}

// source returns the block's old location.
func (x relocation) source() uint64 {
	place, _ := x.from.place()
	return place
}

// move names blocks of the same depth, whose parents all cover the same addresses.
type move struct {
	depth   int    // 0: roots; shape.levels: data
	address uint64 // a logical block that the parents cover
	blocks  []relocation
}

// moveRecord is a move whose blocks have been copied, while some trees may still hold the old
// entries. It is stored in the head. The zero value means that there is no such move.
type moveRecord struct {
	move
	redirects map[entry]entry
}

// The record consists of a header (depth, number of blocks, address) and the relocations (index,
// old entry, new place).
const (
	moveBlocksMax   = 128
	moveHeaderBytes = 16
	relocationBytes = 15
)

func newMoveRecord(mv move) moveRecord {
	r := moveRecord{move: mv, redirects: make(map[entry]entry, len(mv.blocks))}
	for _, x := range mv.blocks {
		r.redirects[x.from] = x.to
	}
	return r
}

// apply returns what a stored entry means. The old blocks stay allocated as long as the record
// exists, so an old entry cannot mean anything but the moved block.
func (r *moveRecord) apply(e entry) entry {
	if to, moved := r.redirects[e]; moved {
		return to
	}
	return e
}

func (r *moveRecord) encode(b []byte) {
	le := binary.LittleEndian
	le.PutUint32(b, uint32(r.depth))
	le.PutUint32(b[4:], uint32(len(r.blocks)))
	le.PutUint64(b[8:], r.address)
	for i, x := range r.blocks {
		field := b[moveHeaderBytes+i*relocationBytes:]
		place, _ := x.to.place()
		le.PutUint16(field, uint16(x.index))
		le.PutUint64(field[2:], uint64(x.from))
		le.PutUint32(field[10:], uint32(place))
		field[14] = byte(place >> 32)
	}
}

// decode reports whether the record is valid for a volume of end blocks.
func (r *moveRecord) decode(b []byte, end uint64) bool {
	le := binary.LittleEndian
	depth, count := le.Uint32(b), le.Uint32(b[4:])
	if depth == 0 && count == 0 {
		return true
	}
	mv := move{depth: int(depth), address: le.Uint64(b[8:])}
	if depth == 0 || depth > levelsMax || count == 0 || count > moveBlocksMax || mv.address >= HomeMax {
		return false
	}
	for i := range count {
		field := b[moveHeaderBytes+i*relocationBytes:]
		x := relocation{index: uint64(le.Uint16(field)), from: entry(le.Uint64(field[2:]))}
		place := uint64(le.Uint32(field[10:])) | uint64(field[14])<<32
		if x.index >= 1<<fullShape.fanBits || x.source() >= end || place >= end {
			return false
		}
		x.to = at(x.from.gen(), place)
		mv.blocks = append(mv.blocks, x)
	}
	*r = newMoveRecord(mv)
	return true
}
