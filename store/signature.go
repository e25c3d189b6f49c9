package store

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"clade/store/device"
)

// Signatures are at the ends of a device: libblkid, and so mount, udev and installers, knows no
// signature that is further from the beginning than headBytes, or further from the end than
// tailBytes.
const (
	headBytes = 8 << 20
	tailBytes = 2 << 20
)

// clearEnds removes all signatures. The backup of a partition table at the end of a device suffices
// for a tool or firmware to restore the table one day, over the data.
func clearEnds(dev device.Device) error {
	size := dev.Size()
	if err := clearRange(dev, 0, min(headBytes, size)); err != nil {
		return err
	}
	return clearRange(dev, max(size-tailBytes, 0), size)
}

// clearRange writes zeros to the parts of a range that do not read as zeros.
func clearRange(dev device.Device, from, to int64) error {
	buffer, release := device.Scratch(2 << 20)
	defer release()
	zeros, now := buffer[:1<<20], buffer[1<<20:]
	for at := from; at < to; at += int64(len(zeros)) {
		n := min(int64(len(zeros)), to-at)
		if device.ReadFull(dev, now[:n], at) == nil && bytes.Equal(now[:n], zeros[:n]) {
			continue // usually blank: nothing to write
		}
		if err := device.WriteFull(dev, zeros[:n], at); err != nil {
			return err
		}
	}
	return nil
}

// clearMirrors removes the mirrors of an earlier disk: with a higher checkpoint number they would
// seem newer than those of the next disk.
func clearMirrors(dev device.Device, s *super) error {
	for _, at := range s.mirrorPlaces() {
		if err := device.WriteFull(dev, make([]byte, pageBytes), at); err != nil {
			return err
		}
	}
	return nil
}

var tableMagic = []byte("EFI PART")

// clearBackupTable removes the header of a backup partition table from the last sector of a disk in
// use, because tools that find it write the table over the disk's head. No region reaches that
// sector. The table's entries may lie within a region and are left alone: without the header they
// have no effect.
func clearBackupTable(dev device.Device, s *super) error {
	for _, sector := range []int64{512, 4096} {
		at := dev.Size() - sector
		b := make([]byte, 512)
		if at < s.dataOffset(s.regions) || at%512 != 0 || device.ReadFull(dev, b, at) != nil ||
			!bytes.HasPrefix(b, tableMagic) {
			continue
		}
		if err := device.WriteFull(dev, make([]byte, len(b)), at); err != nil {
			return fmt.Errorf("store: backup partition table: %w", err)
		}
		if err := dev.Sync(); err != nil {
			return fmt.Errorf("store: backup partition table: sync: %w", err)
		}
	}
	return nil
}

// signature names what a device holds that is not a disk of Clade.
func signature(dev device.Device) (string, error) {
	b := make([]byte, blankBytes)
	if err := device.ReadFull(dev, b, 0); err != nil {
		return "", err
	}
	switch {
	case bytes.HasPrefix(b[512:], tableMagic), b[510] == 0x55 && b[511] == 0xAA: // first: it leaves what lies before it
		return "a partition table", nil
	case bytes.HasPrefix(b, []byte(superMagic)) || bytes.HasPrefix(b[pageBytes:], []byte(superMagic)):
		return "damaged superblocks", nil
	case binary.LittleEndian.Uint16(b[1024+56:]) == 0xEF53:
		return "an ext2/3/4 file system", nil
	case bytes.HasPrefix(b, []byte("XFSB")):
		return "an XFS file system", nil
	case bytes.Contains(b[:2048], []byte("LABELONE")):
		return "an LVM physical volume", nil
	case bytes.HasPrefix(b[65536+64:], []byte("_BHRfS_M")):
		return "a btrfs file system", nil
	case bytes.HasPrefix(b, []byte("LUKS\xba\xbe")):
		return "an encrypted volume (LUKS)", nil
	case bytes.HasPrefix(b, []byte(mdMagic)), bytes.HasPrefix(b[4096:], []byte(mdMagic)):
		return isLinuxMD, nil
	case bytes.HasPrefix(b[4096+24:], []byte("\xc6\x85\x73\xf6\x4e\x1a\x45\xca\x82\x65\xf5\x7f\x48\xba\x6d\x81")):
		return "a bcache device", nil
	case bytes.Count(b, []byte{0}) != len(b):
		return "unknown data", nil
	}
	return "", nil
}

// Some tools write nothing, or only a copy, to a device's beginning: RAID controllers and Linux'
// first RAID formats keep what they know at its end. Installers and people zero the first MiB. So a
// device whose first MiB is blank may still be in use.

// label is the signature of a format. from is its offset, counted from the end if it is negative.
type label struct {
	from  int64
	magic string
	what  string
}

// roundedTo returns the offset of the whole unit that ends at, or last before, the end of a device.
func roundedTo(size, unit int64) int64 { return size/unit*unit - unit }

const (
	mdMagic    = "\xfc\x4e\x2b\xa9" // Linux md, little endian
	mdSwapped  = "\xa9\x2b\x4e\xfc"
	ddfMagic   = "\xde\x11\xde\x11"
	isMember   = "a member of a RAID"
	isLinuxMD  = isMember + " (Linux md)"
	isZFS      = "a member of a ZFS pool"
	isDRBD     = "a DRBD device"
	isVMFS     = "a VMware datastore"
	isBackupPT = "the backup of a partition table"
)

// endLabels returns the labels that a device of that size may have beyond its first MiB.
func endLabels(size int64) []label {
	md0 := roundedTo(size, 64<<10)
	md1 := size/4096*4096 - 8192
	out := []label{
		{md0, mdMagic, isLinuxMD}, {md0, mdSwapped, isLinuxMD}, {md1, mdMagic, isLinuxMD},
		{-512, ddfMagic, isMember + " (DDF)"}, {-257 * 512, ddfMagic, isMember + " (DDF)"},
		{-512, "$XIDE$", isMember + " (LSI)"}, {-512, "\x37\xfc\x4d\x1e", isMember + " (Adaptec)"},
		{-512 + 0x60, "\x00\x00\x00\x2f", isMember + " (Silicon Image)"},
		{-2 * 512, "NVIDIA", isMember + " (NVIDIA)"}, {-11 * 512, "\xf3\x16\x78\x5a", isMember + " (HighPoint)"},
		{-512, "JM", isMember + " (JMicron)"}, {-512, "\x55\xaa", isMember + " (VIA)"},
		{-512, "GEOM::", "a FreeBSD GEOM provider"}, {roundedTo(size, 4096) + 6, "\x34\x34", "a NILFS2 file system"},
		{1 << 20, "\x0d\xd0\x01\xc0", isVMFS}, {2 << 20, "\x5e\xf1\xab\x2f", isVMFS},
	}
	for _, sector := range []int64{512, 4096} {
		out = append(out, label{-sector, string(tableMagic), isBackupPT},
			label{-2 * sector, "Intel Raid ISM Cfg Sig. ", isMember + " (Intel)"})
	}
	for _, sectors := range []int64{63, 255, 256, 16, 399, 591, 675, 735, 911, 974, 991, 951, 3087} {
		out = append(out, label{-sectors * 512, "Promise Technology, Inc.", isMember + " (Promise)"})
	}
	for _, magic := range []string{"\x83\x74\x02\x6b", "\x83\x74\x02\x6c", "\x83\x74\x02\x6d"} {
		out = append(out, label{roundedTo(size, 4096) + 60, magic, isDRBD})
	}
	for at := int64(blankBytes); at <= 4<<20; at *= 2 {
		// The second header of a volume lies behind the first, which may be large.
		out = append(out, label{at, "SKUL\xba\xbe", "an encrypted volume (LUKS)"})
	}
	return append(out, label{64<<20 + 64, "_BHRfS_M", "a btrfs file system"})
}

// endSignature names what a device holds according to labels beyond its first MiB; "": nothing that
// is known.
func endSignature(dev device.Device) (string, error) {
	size := dev.Size()
	for _, x := range endLabels(size) {
		if x.from < 0 {
			x.from += size
		}
		b := make([]byte, len(x.magic))
		if x.from < blankBytes || x.from+int64(len(b)) > size {
			continue
		}
		if err := device.ReadFull(dev, b, x.from); err != nil {
			return "", err
		}
		if string(b) == x.magic {
			return x.what, nil
		}
	}
	tail := make([]byte, min(tailBytes, size-blankBytes))
	if err := device.ReadFull(dev, tail, size-int64(len(tail))); err != nil {
		return "", fmt.Errorf("its end: %w", err)
	}
	if bytes.Contains(tail, []byte("\x20LVM2\x20x[5A%r0N*>")) { // the second copy of a volume group's description
		return "an LVM physical volume", nil
	}
	// ZFS writes two of its four labels to the last 512 KiB. In the second half of each there is a
	// list of blocks that begin with a number.
	for at := size/(256<<10)*(256<<10) - 512<<10; at+256<<10 <= size; at += 256 << 10 {
		for block := at + 128<<10; block < at+256<<10; block += 1 << 10 {
			i := block - (size - int64(len(tail)))
			if i < 0 {
				continue
			}
			if n := tail[i:]; binary.LittleEndian.Uint64(n) == zfsMagic || binary.BigEndian.Uint64(n) == zfsMagic {
				return isZFS, nil
			}
		}
	}
	return "", nil
}

const zfsMagic = 0x00bab10c
