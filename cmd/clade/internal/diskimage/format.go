package diskimage

import (
	"bytes"
	"encoding/binary"
	"io"
	"path/filepath"
	"strings"

	"clade/cluster/refusal"
)

// The formats that can be read.
const (
	Raw   = "raw"
	Qcow2 = "qcow2"
)

// probeBytes is how much of each end of a file identifies its format.
const probeBytes = 512

// Format is a kind of file whose bytes are not the contents of a disk.
type Format struct {
	Name   string
	magic  string
	offset int    // of the magic in the first sector, or inFooter
	unpack string // a shell command; empty: qemu-img converts the file
}

const (
	inFooter   = -1
	intoImport = " | clade volume import - NAME"
	rawAdvice  = "To copy the file's bytes unchanged, add --raw."
)

var formats = append(lzmaFormats(), []Format{
	{Name: "qcow", magic: "QFI\xfb\x00\x00\x00\x01"},
	{Name: Qcow2, magic: "QFI\xfb"},
	{Name: "qed", magic: "QED\x00"},
	{Name: "vmdk", magic: "KDMV"},
	{Name: "vmdk", magic: "COWD"},
	{Name: "vmdk", magic: "# Disk DescriptorFile"},
	{Name: "vdi", magic: "\x7f\x10\xda\xbe", offset: 64},
	{Name: "vhdx", magic: "vhdxfile"},
	{Name: "vhd", magic: "conectix"},
	{Name: "vhd", magic: "conectix", offset: inFooter},
	{Name: "dmg", magic: "koly\x00\x00\x00\x04", offset: inFooter},
	{Name: "parallels", magic: "WithoutFreeSpace"},
	{Name: "parallels", magic: "WithouFreSpacExt"},
	{Name: "gzip", magic: "\x1f\x8b\x08", unpack: "gzip -dc FILE" + intoImport},
	{Name: "xz", magic: "\xfd7zXZ\x00", unpack: "xz -dc FILE" + intoImport},
	{Name: "zstd", magic: "\x28\xb5\x2f\xfd", unpack: "zstd -dc FILE" + intoImport},
	// pzstd begins with a skippable frame, whose first byte may vary.
	{Name: "zstd", magic: "\x2a\x4d\x18", offset: 1, unpack: "zstd -dc FILE" + intoImport},
	{Name: "bzip2", magic: "1AY&SY", offset: 4, unpack: "bzip2 -dc FILE" + intoImport},
	{Name: "lz4", magic: "\x04\x22\x4d\x18", unpack: "lz4 -dc FILE" + intoImport},
	{Name: "lz4", magic: "\x02\x21\x4c\x18", unpack: "lz4 -dc FILE" + intoImport},
	{Name: "lzip", magic: "LZIP\x01", unpack: "lzip -dc FILE" + intoImport},
	{Name: "lzop", magic: "\x89LZO\x00", unpack: "lzop -dc FILE" + intoImport},
	{Name: "zip", magic: "PK\x03\x04", unpack: "unzip FILE"},
	{Name: "7z", magic: "7z\xbc\xaf\x27\x1c", unpack: "7z x FILE"},
	{Name: "tar", magic: "ustar", offset: 257, unpack: "tar -xf FILE"},
	{Name: "rar", magic: "Rar!\x1a\x07", unpack: "unrar x FILE"},
	{Name: "Proxmox VMA", magic: "VMA\x00", unpack: "vma extract FILE DIRECTORY"},
	{Name: "Partclone", magic: "partclone-image", unpack: "partclone.restore -W -s FILE -o disk.raw"},
	{Name: "sparse Android", magic: "\x3a\xff\x26\xed\x01\x00", unpack: "simg2img FILE disk.raw"},
	{Name: "Ceph RBD export", magic: "rbd image v2\n", unpack: "rbd import --export-format 2 FILE IMAGE"},
	{Name: "Ceph RBD diff", magic: "rbd diff v", unpack: "rbd import-diff FILE IMAGE"},
	{Name: "ZFS stream", magic: "\xac\xcb\xba\xf5\x02\x00\x00\x00", offset: 8, unpack: "zfs receive DATASET < FILE"},
	{Name: "snapshot stream", magic: "CLADESND", unpack: "clade snapshot receive VOLUME < FILE"},
}...)

// lzmaFormats has an entry for each compression level. Such a file has no magic number, but begins
// with the usual settings, and the size of its dictionary.
func lzmaFormats() (all []Format) {
	for size := uint32(256 << 10); size <= 64<<20; size *= 2 {
		settings := binary.LittleEndian.AppendUint32([]byte{0x5d}, size)
		all = append(all, Format{Name: "lzma", magic: string(settings), unpack: "xz -dc FILE" + intoImport})
	}
	return all
}

// Detect returns the format of a file, or nil if it seems to be a raw image.
func Detect(file io.ReaderAt, size int64) *Format {
	var head, foot [probeBytes]byte
	_, _ = file.ReadAt(head[:], 0) // the later read of the contents reports errors
	_, _ = file.ReadAt(foot[:], max(0, size-probeBytes))
	for i, f := range formats {
		probe := foot[:]
		if f.offset != inFooter {
			probe = head[f.offset:]
		}
		if bytes.HasPrefix(probe, []byte(f.magic)) {
			return &formats[i]
		}
	}
	return nil
}

// Command returns the shell command that converts or unpacks a file of this format.
func (f *Format) Command(path string) string {
	if f.unpack != "" {
		return strings.Replace(f.unpack, "FILE", refusal.Shell(path), 1)
	}
	driver := f.Name
	if driver == "vhd" {
		driver = "vpc"
	}
	return refusal.Shell("qemu-img", "convert", "-f", driver, "-O", "raw", path, filepath.Base(path)+".raw")
}

// refuse explains what to do with a file that cannot be imported as it is.
func (f *Format) refuse(path, why string) error {
	return refuseAsRaw("Convert it: "+f.Command(path), "%s", why)
}
