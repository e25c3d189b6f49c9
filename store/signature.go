package store

import (
	"bytes"
	"encoding/binary"
	"fmt"
)

// What a device says of its contents lies at its ends: libblkid, and so mount, udev and installers, knows no signature that lies further from
// the beginning than headBytes, or further from the end than tailBytes.
const (
	headBytes = 8 << 20
	tailBytes = 2 << 20
)

// clearEnds removes all signatures. The backup of a partition table at the end of a device suffices for a tool or firmware to restore the table one
// day, over the data.
func clearEnds(dev Device) error {
	size := dev.Size()
	zeros, now := make([]byte, 1<<20), make([]byte, 1<<20)
	for _, r := range [][2]int64{{0, min(headBytes, size)}, {max(size-tailBytes, 0), size}} {
		for at := r[0]; at < r[1]; at += int64(len(zeros)) {
			n := min(int64(len(zeros)), r[1]-at)
			if readFull(dev, now[:n], at) == nil && bytes.Equal(now[:n], zeros[:n]) {
				continue // usually blank: nothing to write
			}
			if err := writeFull(dev, zeros[:n], at); err != nil {
				return err
			}
		}
	}
	return nil
}

// clearMirrors removes the mirrors of an earlier disk: with a higher checkpoint number they would seem newer than those of the next disk.
func clearMirrors(dev Device, s *super) error {
	for _, at := range s.mirrorPlaces() {
		if err := writeFull(dev, make([]byte, pageBytes), at); err != nil {
			return err
		}
	}
	return nil
}

// partitioned is a Device for which the kernel keeps a partition table. forgetPartitions makes it read the table again, which is gone now.
// Otherwise /dev/sdb1 would still overlap the disk's data.
type partitioned interface{ forgetPartitions() }

func forgetPartitions(dev Device) {
	if d, ok := dev.(partitioned); ok {
		d.forgetPartitions()
	}
}

var tableMagic = []byte("EFI PART")

// clearBackupTable removes the header of a backup partition table from the last sector of a disk in use, because tools that find it write the table
// over the disk's head. No region reaches that sector. The table's entries may lie within a region and are left alone: without the header they have
// no effect.
func clearBackupTable(dev Device, s *super) error {
	for _, sector := range []int64{512, 4096} {
		at, b := dev.Size()-sector, make([]byte, 512)
		if at < s.dataOffset(s.regions) || at%512 != 0 || readFull(dev, b, at) != nil || !bytes.HasPrefix(b, tableMagic) {
			continue
		}
		if err := writeFull(dev, make([]byte, len(b)), at); err != nil {
			return fmt.Errorf("store: backup partition table: %w", err)
		}
		if err := dev.Sync(); err != nil {
			return fmt.Errorf("store: backup partition table: sync: %w", err)
		}
	}
	return nil
}

// signature names what a device holds that is not a disk of Clade.
func signature(dev Device) (string, error) {
	b := make([]byte, blankBytes)
	if err := readFull(dev, b, 0); err != nil {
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
		return "a device of bcache", nil
	case bytes.Count(b, []byte{0}) != len(b):
		return "unknown data", nil
	}
	return "", nil
}
