package blockmap

import (
	"slices"

	"github.com/zeebo/xxh3"

	"clade/raid"
)

// The map's blocks are rewritten all the time, so a power cut often leaves one that does not match
// its disk's checksum. The parity may be from another moment than the rest of its row, so a salvage
// cannot trust what it rebuilds from that. But one map block may stand for a whole volume. So the
// head, the table and the trees carry checksums of their own, by which the salvage recognizes them
// (MEND_CHECKSUM). It must not be a CRC: the XOR of three blocks with valid CRCs has one too.

// checksumField says where a block stores its 64 bits: in the highest bits of evenly spaced bytes.
type checksumField struct{ first, stride, bits int }

// The table lends the highest byte of eight block counts, and a tree block the same bit as for its
// seal. Earlier releases would misread those, so only maps with seals use them.
var (
	headChecksum  = checksumField{atChecksum, 1, 8}
	tableChecksum = checksumField{55, snapshotBytes, 8}
	treeChecksum  = checksumField{8*sealEntries + sealShift/8, 8, 1}
)

// swap stores a checksum, and returns the previous one.
func (f checksumField) swap(data []byte, sum uint64) (old uint64) {
	kept := 8 - f.bits
	for at, shift := f.first, 0; shift < 64; at, shift = at+f.stride, shift+f.bits {
		old |= uint64(data[at]>>kept) << shift
		data[at] = data[at]&(1<<kept-1) | byte(sum>>shift)<<kept
	}
	return old
}

// set gives a block its checksum, and reports whether it had that already.
func (f checksumField) set(volume raid.VolumeID, place uint64, data []byte) (valid bool) {
	old := f.swap(data, 0)
	sum := xxh3.HashSeed(data, uint64(volume)<<40^place)
	f.swap(data, sum)
	return sum == old
}

// setChecksum completes a map block that goes to the owner. Bitmaps have no space for a checksum.
func (m *Map) setChecksum(place uint64, data []byte) {
	field := treeChecksum
	switch home := m.cfg.Home; {
	case place == home, place == m.cfg.sparePlace() && isHead(data):
		field = headChecksum
	case m.head.mend.sealedFrom == 0:
		return
	case place > home && place <= home+tableBlocks:
		field = tableChecksum
	case !m.space.allocatable(place):
		return
	}
	field.set(m.cfg.Volume, place, data)
}

// Recognizes reports whether data is some version of a map block that a volume has stored at place.
func Recognizes(volume raid.VolumeID, place uint64, data []byte) bool {
	return slices.ContainsFunc([]checksumField{headChecksum, tableChecksum, treeChecksum},
		func(f checksumField) bool { return f.set(volume, place, slices.Clone(data)) })
}
