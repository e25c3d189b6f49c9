package blockmap

import "encoding/binary"

// A drive that ignores flushes may keep the entry that names a new tree block, and lose the block.
// Its place then holds a freed tree block or old data, with a valid checksum. So each tree block
// carries a seal: a hash of the volume, and of the block's generation, depth and address. A mend
// compares the seal with the entry that leads to the block (MEND_SEAL).
//
// A tree block has no free bytes, so its first 64 entries each lend the highest bit of their
// place. That bit is otherwise set only in lost entries, whose other bits identify them too.
//
// Earlier releases would misread the entries. Seals therefore need a feature level and a feature of
// the head, and only generations from head.mend.sealedFrom on have them. A clone's base tree has
// none: a mend discards it unless its flatten has long been complete.

const (
	sealShift   = 39
	sealBit     = 1 << sealShift
	sealEntries = 64
)

// AllowSeals says that all possible owners understand seals. A map that has them keeps them.
func (m *Map) AllowSeals() {
	m.cfg.Seals = true
	m.startSealing()
}

// startSealing begins a generation, so that each one is sealed entirely or not at all. The next
// change stores that. An unfinished copy must end in the generation in which it began.
func (m *Map) startSealing() {
	h := &m.head
	waits := !m.known || m.needsMend() || m.readOnly() || h.copying.Unfinished() || h.gen == generationMax
	if m.cfg.Seals && h.mend.sealedFrom == 0 && !waits {
		h.gen++
		h.mend.sealedFrom = h.gen
	}
}

// sealed reports whether the tree block that an entry names must have a seal.
func (m *Map) sealed(e entry) bool {
	from := m.head.mend.sealedFrom
	return from != 0 && e.gen() >= from && e.gen() != baseGen
}

// sealFor returns the seal of the tree block at a depth that covers logical block l.
func (m *Map) sealFor(e entry, depth int, l uint64) (hash uint64) {
	for _, n := range [...]uint64{uint64(m.cfg.Volume), uint64(e.gen())<<8 | uint64(depth), m.shape.start(depth, l)} {
		hash = (hash ^ n + 0x9E3779B97F4A7C15) * 0xBF58476D1CE4E5B9
		hash ^= hash >> 29
	}
	return hash | 1 // a block of zeros has no seal
}

func (b *block) raw(i uint64) uint64 { return binary.LittleEndian.Uint64(b.data[8*i:]) }

func (b *block) seal() (seal uint64) {
	for i := range uint64(sealEntries) {
		seal |= b.raw(i) >> sealShift & 1 << i
	}
	return seal
}

func (b *block) setSeal(seal uint64) {
	for i := range uint64(sealEntries) {
		b.setEntry(i, entry(b.raw(i)&^sealBit|seal>>i&1<<sealShift))
	}
}

// store changes an entry of a tree block, and keeps the block's seal.
func (m *Map) store(b *block, i uint64, e entry) {
	if m.head.mend.sealedFrom != 0 {
		e = e&^sealBit | entry(b.raw(i)&sealBit)
	}
	b.setEntry(i, e)
	m.change.touch(b)
}
