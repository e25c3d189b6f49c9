package qcow2

import (
	"encoding/binary"
	"math"
)

// An entry of the L1 table points to an L2 table, whose entries point to the disk's clusters.
const (
	offsetMask     = 1<<56 - sectorBytes
	flagCopied     = 1 << 63 // the target has a refcount of 1
	flagCompressed = 1 << 62
	flagZero       = 1
)

// subclusters is the number of parts of a cluster that an extended L2 entry allocates separately.
const subclusters = 32

// table is a stored array of 64-bit words.
type table []byte

func (t table) words() uint64        { return uint64(len(t) / 8) }
func (t table) word(i uint64) uint64 { return binary.BigEndian.Uint64(t[8*i:]) }

// mapping says where a cluster of the disk is stored in the file.
type mapping struct {
	offset, bytes      uint64 // both 0: nowhere
	stored             uint32 // one bit for each subcluster; the others read as zeros
	compressed, copied bool
}

func (m *Image) extendedL2() bool { return m.header.Incompatible&featureExtendedL2 != 0 }

func (m *Image) l2Entries() uint64 {
	if m.extendedL2() {
		return m.clusterBytes / 16
	}
	return m.clusterBytes / 8
}

// l2Span returns how many bytes of the disk one L2 table maps.
func (m *Image) l2Span() uint64 { return m.l2Entries() * m.clusterBytes }

// l2For returns the file offset of the L2 table for a disk offset, or 0 if there is none.
func (m *Image) l2For(diskOffset uint64) uint64 {
	return m.l1.word(diskOffset/m.l2Span()) & offsetMask
}

// lookUp returns the mapping of the cluster at a disk offset.
func (m *Image) lookUp(diskOffset uint64) (mapping, error) {
	l2Offset := m.l2For(diskOffset)
	if l2Offset == 0 {
		return mapping{}, nil
	}
	return m.entry(l2Offset, diskOffset/m.clusterBytes%m.l2Entries())
}

func (m *Image) loadL2(offset uint64) error {
	if m.l2Offset == offset {
		return nil
	}
	l2 := make(table, m.clusterBytes)
	if err := m.readFile("an L2 table", offset, l2); err != nil {
		return err
	}
	m.l2, m.l2Offset = l2, offset
	return nil
}

// entry decodes an entry of an L2 table.
func (m *Image) entry(l2Offset, index uint64) (x mapping, _ error) {
	if err := m.loadL2(l2Offset); err != nil {
		return x, err
	}
	word, bitmap := m.l2.word(index), uint64(0)
	if m.extendedL2() {
		word, bitmap = m.l2.word(2*index), m.l2.word(2*index+1)
	}
	var valid bool
	if word&flagCompressed != 0 {
		x, valid = m.compressedEntry(word, bitmap)
	} else {
		x, valid = m.standardEntry(word, bitmap)
	}
	if !valid {
		return x, damaged("entry %d of the L2 table at byte %d is invalid", index, l2Offset)
	}
	return x, nil
}

func (m *Image) compressedEntry(word, bitmap uint64) (_ mapping, valid bool) {
	offsetBits := 62 - (m.header.ClusterBits - 8)
	offset := word & (1<<offsetBits - 1)
	sectors := 1 + (word&^flagCompressed)>>offsetBits
	x := mapping{offset: offset, bytes: sectors*sectorBytes - offset%sectorBytes, stored: math.MaxUint32,
		compressed: true}
	return x, word&flagCopied == 0 && bitmap == 0
}

func (m *Image) standardEntry(word, bitmap uint64) (_ mapping, valid bool) {
	x := mapping{offset: word & offsetMask, stored: uint32(bitmap), copied: word&flagCopied != 0}
	zeros := uint32(bitmap >> subclusters)
	known := uint64(offsetMask | flagCopied)
	if m.header.Version > 2 && !m.extendedL2() {
		known |= flagZero
	}
	switch {
	case word&^known != 0, x.offset%m.clusterBytes != 0, x.stored&zeros != 0:
		return x, false
	case x.offset == 0:
		return x, x.stored == 0 && !x.copied
	case !m.extendedL2() && word&flagZero == 0:
		x.stored = math.MaxUint32
	}
	x.bytes = m.clusterBytes
	return x, true
}
