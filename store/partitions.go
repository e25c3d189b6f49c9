package store

import (
	"bytes"
	"encoding/binary"
	"errors"

	"clade/store/device"
)

// Nested is a disk of Clade in a partition of a device.
type Nested struct {
	Identity
	Partition int           // from 1
	Used      bool          // it has shards of volumes, as far as can be told
	Dev       device.Device // the partition
}

// section is a part of a device, for reading and wiping.
type section struct {
	device.Device
	from, bytes int64
}

func (s *section) Size() int64 { return s.bytes }

func (s *section) ReadAt(b []byte, off int64) (int, error) { return s.Device.ReadAt(b, s.from+off) }

func (s *section) WriteAt(b []byte, off int64) (int, error) { return s.Device.WriteAt(b, s.from+off) }

// ReadPast is the device's own.
func (s *section) ReadPast(b []byte, off int64) error {
	return device.ReadPast(s.Device, b, s.from+off)
}

// FindNested looks for disks of Clade in the partitions of a device. Formatting the device would
// destroy them, although its beginning shows only a partition table.
func FindNested(dev device.Device) (out []Nested) {
	for _, sector := range []int64{512, 4096} {
		for i, p := range partitions(dev, sector) {
			if p.from <= 0 || p.bytes <= 0 || p.from > dev.Size() || p.bytes > dev.Size()-p.from {
				continue
			}
			p.Device = dev
			x := Nested{Partition: i + 1, Used: true, Dev: &p}
			var err error
			if x.Identity, err = ReadIdentity(&p); errors.Is(err, ErrNotFormatted) || errors.Is(err, ErrSuperblock) {
				left := FindRemains(&p)
				if left == nil {
					continue
				}
				x.Identity = left.Identity
			} else if err != nil {
				continue
			} else if n, err := VolumesOn(&p); err == nil {
				x.Used = n > 0
			}
			out = append(out, x)
		}
	}
	return out
}

// partitionsMax is how many entries a partition table usually has.
const partitionsMax = 128

// partitions reads a device's partition table, for sectors of that many bytes. Entries that are not
// in use have no bytes.
func partitions(dev device.Device, sector int64) (out []section) {
	le := binary.LittleEndian
	head := make([]byte, 2*sector)
	if device.ReadFull(dev, head, 0) != nil {
		return nil
	}
	if gpt := head[sector:]; bytes.HasPrefix(gpt, tableMagic) {
		at := int64(le.Uint64(gpt[72:]))
		count := int(min(le.Uint32(gpt[80:]), partitionsMax))
		length := int(le.Uint32(gpt[84:]))
		if at <= 0 || at > dev.Size()/sector || length < 128 || length > 4096 {
			return nil
		}
		table := make([]byte, count*length)
		if device.ReadFull(dev, table, at*sector) != nil {
			return nil
		}
		for ; len(table) >= length; table = table[length:] {
			first, last := le.Uint64(table[32:]), le.Uint64(table[40:])
			if most := uint64(dev.Size() / sector); first == 0 || first > last || last >= most {
				first, last = 1, 0
			}
			out = append(out, section{from: int64(first) * sector, bytes: int64(last-first+1) * sector})
		}
		return out
	}
	if head[510] != 0x55 || head[511] != 0xAA {
		return nil
	}
	for e := head[446:510]; len(e) > 0; e = e[16:] {
		out = append(out, section{from: int64(le.Uint32(e[8:])) * sector, bytes: int64(le.Uint32(e[12:])) * sector})
	}
	return out
}
