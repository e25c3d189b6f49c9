package store

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"clade/raid"
	"clade/store/device"
)

// Mirrors are copies of a disk's head: the superblock of a checkpoint and the beginning of its
// image. Partitioning tools, installers and firmware overwrite the first sectors of a device
// without asking, and with them both superblocks, while the rest of the disk stays intact. Repair
// then restores the head from a mirror.
//
//	0  magic "CLADESPR"      12  image bytes that follow u32      4096  the superblock, 4 KiB
//	8  crc u32 of 12..end    16  zero                             8192  the start of the image
//
// There are two mirrors, written alternately with the superblocks. They are stored where there are
// no regions and where older releases write nothing: between the pages and the data, and between
// the data and the device's end. Format rounds both to a MiB, so together these gaps have at least
// 1 MiB.
const (
	mirrorMagic      = "CLADESPR"
	mirrorHeadBytes  = 2 * pageBytes
	mirrorBytes      = 128 << 10
	mirrorImageBytes = mirrorBytes - mirrorHeadBytes
	// endBytes at the device's end hold no mirror: partition tables, and the superblocks of some
	// RAIDs, go there.
	endBytes = 128 << 10
)

// mirrorPlaces returns the offsets of the mirrors: one in each gap, or both in the only one that is
// large enough. It returns nil if a layout has no space.
func (s *super) mirrorPlaces() []int64 {
	front := s.pagesOffset() + 2*pageBytes*int64(s.regions)
	frontEnd := s.dataOffset(0)
	back := s.dataOffset(s.regions)
	backEnd := int64(s.deviceBytes) - endBytes
	places := make([]int64, 0, 4)
	for _, at := range []int64{front, front + mirrorBytes} {
		if at+mirrorBytes <= frontEnd {
			places = append(places, at)
		}
	}
	for i, at := range []int64{back, back + mirrorBytes} {
		switch {
		case at+mirrorBytes > backEnd:
		case i == 0 && len(places) == 2: // one at each end of the disk
			places[1] = at
		case len(places) < 2:
			places = append(places, at)
		}
	}
	if len(places) < 2 {
		return nil
	}
	return places
}

// writeMirror writes the mirror of a checkpoint whose image, and what lies behind it, is img. It is
// durable when the superblock is.
func (s *super) writeMirror(dev device.Device, img []byte) error {
	places := s.mirrorPlaces()
	if places == nil {
		return nil
	}
	if err := device.WriteFull(dev, encodeMirror(s, img), places[s.seq%2]); err != nil {
		return fmt.Errorf("checkpoint: mirror: %w", err)
	}
	return nil
}

func encodeMirror(s *super, img []byte) []byte {
	n := min(len(img), mirrorImageBytes)
	b := append(make([]byte, 0, mirrorHeadBytes+n), mirrorMagic...)
	le := binary.LittleEndian
	b = le.AppendUint32(b, 0)
	b = le.AppendUint32(b, uint32(n))
	b = append(b, make([]byte, pageBytes-len(b))...)
	b = append(b, s.encode()...)
	b = append(b, img[:n]...)
	le.PutUint32(b[8:], raid.ChecksumOf(b[12:]))
	return wholePages(b)
}

// wholePages fills the last page up with zeros. The kernel reads a page before it writes a part of
// it, so a sector that cannot be read would take the disk out, again and again. Writing the whole
// page repairs the sector.
func wholePages(b []byte) []byte { return append(b, make([]byte, -len(b)&(pageBytes-1))...) }

// mirror is a copy of the head, as it was read.
type mirror struct {
	super *super
	image []byte // its beginning, or all of it with the lists behind it
}

// readMirrors returns the valid mirrors of a device with the layout s.
func readMirrors(dev device.Device, s *super) (out []mirror) {
	for _, at := range s.mirrorPlaces() {
		head := make([]byte, mirrorHeadBytes)
		if device.ReadFull(dev, head, at) != nil || !bytes.HasPrefix(head, []byte(mirrorMagic)) {
			continue
		}
		n := binary.LittleEndian.Uint32(head[12:])
		if n > mirrorImageBytes {
			continue
		}
		b := make([]byte, mirrorHeadBytes+int(n))
		if device.ReadFull(dev, b, at) != nil || raid.ChecksumOf(b[12:]) != binary.LittleEndian.Uint32(b[8:]) {
			continue
		}
		if x, err := decodeSuper(b[pageBytes:]); err == nil {
			out = append(out, mirror{x, b[mirrorHeadBytes:]})
		}
	}
	return out
}
