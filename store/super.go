package store

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"clade/raid"
	"clade/store/device"
)

const (
	pageBytes     = device.PageBytes
	superMagic    = "CLADEDSK"
	formatVersion = 2 // of new disks, until their node lets them use formatBlank
	formatBlank   = 3 // checkpoints say which regions were never written (blank.go), and shards may lie in pieces
	formatLong    = 4 // the journal says where long writes are (longwrites.go)
	formatNewest  = formatLong
	imageOffset   = 2 * pageBytes
)

// Identity says which disk of which cluster a device is.
type Identity struct {
	Cluster   [16]byte    `json:"cluster"`
	UUID      [16]byte    `json:"uuid"`
	Disk      raid.DiskID `json:"disk"`
	AttachGen uint64      `json:"attach_gen"` // grows with each attachment to a node: a clone has an old one (B: M7)
}

// super is a superblock.
type super struct {
	Identity
	version      uint32 // of the format; 0: formatVersion
	seq          uint64
	deviceBytes  uint64
	imageBytes   uint64
	journalBytes uint64
	regions      uint64
	incarnation  uint64
	image        uint32 // which copy
	imageLen     uint32
	imageCRC     uint32
	tail         position
	appendix     appendixRef
}

// position is a place in the journal: where the group lsn begins, and the checksum of the group before it.
type position struct {
	off   int64 // from the start of the journal
	lsn   uint64
	chain uint32
}

func (s *super) encode() []byte {
	b := make([]byte, 12, pageBytes)
	copy(b, superMagic)
	le := binary.LittleEndian
	b = le.AppendUint32(b, max(s.version, formatVersion))
	b = le.AppendUint64(b, s.seq)
	b = append(b, s.Cluster[:]...)
	b = append(b, s.UUID[:]...)
	b = le.AppendUint32(b, uint32(s.Disk))
	for _, v := range []uint64{s.AttachGen, s.deviceBytes, s.imageBytes, s.journalBytes, s.regions, s.incarnation} {
		b = le.AppendUint64(b, v)
	}
	b = le.AppendUint32(b, s.image)
	b = le.AppendUint32(b, s.imageLen)
	b = le.AppendUint32(b, s.imageCRC)
	b = le.AppendUint64(b, uint64(s.tail.off))
	b = le.AppendUint64(b, s.tail.lsn)
	b = le.AppendUint32(b, s.tail.chain)
	for _, v := range []uint32{s.appendix.off, s.appendix.length, s.appendix.crc} {
		b = le.AppendUint32(b, v)
	}
	b = b[:pageBytes]
	le.PutUint32(b[8:], raid.ChecksumOf(b[12:]))
	return b
}

// decodeSuper reads a superblock; an error says what is wrong with it.
func decodeSuper(b []byte) (*super, error) {
	if len(b) < pageBytes || !bytes.Equal(b[:8], []byte(superMagic)) {
		return nil, ErrNotFormatted
	}
	le := binary.LittleEndian
	if raid.ChecksumOf(b[12:pageBytes]) != le.Uint32(b[8:]) {
		return nil, fmt.Errorf("superblock checksum: %w", ErrSuperblock)
	}
	s := &super{version: le.Uint32(b[12:]), seq: le.Uint64(b[16:])}
	if s.version < formatVersion || s.version > formatNewest {
		return nil, fmt.Errorf("format version %d, this binary knows %d to %d: use the binary that wrote it", s.version, formatVersion, formatNewest)
	}
	copy(s.Cluster[:], b[24:])
	copy(s.UUID[:], b[40:])
	s.Disk = raid.DiskID(le.Uint32(b[56:]))
	s.AttachGen, s.deviceBytes, s.imageBytes = le.Uint64(b[60:]), le.Uint64(b[68:]), le.Uint64(b[76:])
	s.journalBytes, s.regions, s.incarnation = le.Uint64(b[84:]), le.Uint64(b[92:]), le.Uint64(b[100:])
	s.image, s.imageLen, s.imageCRC = le.Uint32(b[108:]), le.Uint32(b[112:]), le.Uint32(b[116:])
	s.tail = position{off: int64(le.Uint64(b[120:])), lsn: le.Uint64(b[128:]), chain: le.Uint32(b[136:])}
	s.appendix = appendixRef{off: le.Uint32(b[140:]), length: le.Uint32(b[144:]), crc: le.Uint32(b[148:])}
	return s, s.plausible()
}

// plausible refuses geometries that Format never makes: a valid checksum does not prove that the contents make sense.
func (s *super) plausible() error {
	const most = 1 << 56
	switch {
	case s.deviceBytes > most || s.imageBytes > most || s.journalBytes > most || s.regions > most>>20,
		s.imageBytes%pageBytes != 0 || s.journalBytes%pageBytes != 0 || s.journalBytes < 1<<20,
		s.image > 1 || uint64(s.imageLen) > s.imageBytes,
		uint64(s.appendix.off)+uint64(s.appendix.length) > s.imageBytes,
		s.tail.off < 0 || s.tail.off%pageBytes != 0 || uint64(s.tail.off) > s.journalBytes,
		s.dataOffset(s.regions) > int64(s.deviceBytes):
		return fmt.Errorf("superblock geometry: %w", ErrSuperblock)
	}
	return nil
}

func (s *super) imageAt(which uint32) int64 { return imageOffset + int64(which)*int64(s.imageBytes) }
func (s *super) journalOffset() int64       { return imageOffset + 2*int64(s.imageBytes) }
func (s *super) pagesOffset() int64         { return s.journalOffset() + int64(s.journalBytes) }

// pageOffset returns where a copy of a chunk's page of checksums lies on the device.
func (s *super) pageOffset(chunk uint64, which int) int64 {
	return s.pagesOffset() + (2*int64(chunk)+int64(which))*pageBytes
}

// dataOffset returns where a chunk begins on the device.
func (s *super) dataOffset(chunk uint64) int64 {
	start := s.pagesOffset() + 2*pageBytes*int64(s.regions)
	start = (start + raid.RegionBytes - 1) / raid.RegionBytes * raid.RegionBytes
	return start + int64(chunk)*raid.RegionBytes
}

// blockOffset returns where a chunk's block lies on the device.
func (s *super) blockOffset(chunk uint64, block uint32) int64 {
	return s.dataOffset(chunk) + int64(block)*raid.BlockBytes
}

// readSupers returns the valid superblocks, newest first. One that cannot be read counts as invalid. Only if neither can be read is the device's
// error returned.
func readSupers(dev device.Device) ([]*super, error) {
	if dev.Size() < 2*pageBytes {
		return nil, ErrNotFormatted
	}
	var out []*super
	var errs [2]error
	for i := range 2 {
		b := make([]byte, pageBytes)
		if errs[i] = device.ReadFull(dev, b, int64(i)*pageBytes); errs[i] != nil {
			continue
		}
		var s *super
		if s, errs[i] = decodeSuper(b); errs[i] == nil {
			out = append(out, s)
		}
	}
	if len(out) == 0 {
		if errors.Is(errs[0], ErrNotFormatted) && errors.Is(errs[1], ErrNotFormatted) {
			return nil, ErrNotFormatted
		}
		if !errors.Is(errs[0], ErrNotFormatted) {
			return nil, errs[0]
		}
		return nil, errs[1]
	}
	if len(out) == 2 && out[1].seq > out[0].seq {
		out[0], out[1] = out[1], out[0]
	}
	return out, nil
}

// now reads the newest superblock from the device itself, past its cache.
func (s *super) now(dev device.Device) (*super, error) {
	b := device.AlignedBytes(pageBytes)[:pageBytes]
	if err := device.ReadPast(dev, b, int64(s.seq%2)*pageBytes); err != nil {
		return nil, err
	}
	return decodeSuper(b)
}

// answers checks in the same way that the device still is this disk.
func (s *super) answers(dev device.Device) error {
	now, err := s.now(dev)
	if err == nil && now.UUID != s.UUID {
		err = ErrForeign
	}
	return err
}

// isWhole checks in the same way whether the newest checkpoint is still valid.
func (s *super) isWhole(dev device.Device) bool {
	now, err := s.now(dev)
	if err != nil || now.seq != s.seq {
		return false
	}
	n := int(s.imageLen)
	b := device.AlignedBytes((n + pageBytes - 1) / pageBytes * pageBytes)
	return device.ReadPast(dev, b[:cap(b)], s.imageAt(s.image)) == nil && raid.ChecksumOf(b[:n]) == s.imageCRC
}
