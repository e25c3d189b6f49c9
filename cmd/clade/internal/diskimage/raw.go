package diskimage

import (
	"bytes"
	"encoding/binary"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"clade/cluster/refusal"
)

// Any bytes can be a raw disk, which need not have a partition table or a known file system. So a
// file is refused only if its name or its contents contradict that.

const (
	sectorBytes      = 512
	largeSectorBytes = 4096
	mbr              = "MBR partition table"
	headBytes        = 64 << 10 // how much of the start of a raw image is examined
)

// otherExtensions are those of formats that Detect would have recognized by their contents.
var otherExtensions = strings.Fields(`.qcow2 .qcow .qed .vmdk .vdi .vhd .vhdx .vma .ova
	.gz .tgz .xz .zst .zstd .bz2 .lz4 .lzo .lz .lzma .zip .7z .rar .tar`)

func refuseAsRaw(advice, format string, args ...any) error {
	return refusal.Fail(refusal.Refused, advice+"\n"+rawAdvice, format, args...)
}

// checkRaw examines the name and the first headBytes of a file that has no known format.
func checkRaw(path string, head []byte) error {
	advice := "Download or copy it again, or see what it is: " + refusal.Shell("file", path)
	if kind := documentKind(head); kind != "" {
		return refuseAsRaw(advice, "it is %s, not a disk image", kind)
	}
	name := strings.ToLower(path)
	extension := filepath.Ext(name)
	if slices.Contains(otherExtensions, extension) && !strings.HasSuffix(name, "-flat.vmdk") { // ESXi's raw disks
		return refuseAsRaw(advice, "its name ends in %s, but its contents are not in that format", extension)
	}
	return nil
}

// documentKind recognizes what a failed download leaves: an error page, or a short message.
func documentKind(head []byte) string {
	if bytes.ContainsFunc(head, func(r rune) bool { return r < ' ' && !unicode.IsSpace(r) }) {
		return ""
	}
	mediaType, _, _ := strings.Cut(http.DetectContentType(bytes.TrimPrefix(head, []byte("\ufeff"))), ";")
	switch {
	case mediaType == "text/html":
		return "an HTML page"
	case mediaType == "text/xml":
		return "an XML document"
	case len(head)%sectorBytes != 0 && utf8.Valid(head):
		return "a text file"
	}
	return ""
}

// checkComplete compares the size of a raw image with the size that its first bytes describe.
func (m *Image) checkComplete() error {
	if structure, described := describedSize(m.wholeHead()); described > uint64(m.Size) && m.opt.Format != Raw {
		return refuseAsRaw("Download or copy it again, unless it was trimmed on purpose.",
			"%w: it has %d bytes, but its %s describes %d", errTruncated, m.Size, structure, described)
	}
	return nil
}

// checkSectors refuses a disk whose partition table counts in sectors of 4 KiB. Volumes have
// sectors of 512 bytes, so hosts would find no partitions, or find them in the wrong places.
func (m *Image) checkSectors() error {
	head := m.wholeHead()
	if m.opt.Format == Raw || string(head[510:512]) != "\x55\xaa" {
		return nil
	}
	large := gptSectorBytes(head) == largeSectorBytes
	if structure, _ := partitionedSize(head); structure == mbr { // it does not say, so see where its partitions are
		first := int64(binary.LittleEndian.Uint32(head[446+8:]))
		large = !m.hasContentsAt(first*sectorBytes) && m.hasContentsAt(first*largeSectorBytes)
	}
	if !large {
		return nil
	}
	return refuseAsRaw("Import its partitions one by one. This shows them as devices, once the image is raw: "+
		refusal.Shell("losetup", "--show", "--find", "--read-only", "--partscan", "--sector-size", 4096, m.opt.Path),
		"its partition table is for 4 KiB sectors, but volumes have 512-byte sectors, "+
			"so hosts would find no partitions")
}

// hasContentsAt reports whether a known file system begins at an offset.
func (m *Image) hasContentsAt(offset int64) bool {
	start := offset - offset%chunkBytes
	if m.read == nil || offset >= m.Size {
		return false
	}
	data := make([]byte, chunkBytes+headBytes)
	if m.read(data[:min(chunkBytes, m.Size-start)], start) != nil { // Walk reports that
		return false
	}
	structure, _ := describedSize(data[offset-start:])
	return structure != ""
}

func (m *Image) wholeHead() []byte {
	whole := make([]byte, headBytes)
	copy(whole, m.head)
	return whole
}

// Described reports whether the image has a partition table or file system that confirms that it is
// complete. The size of a pipe is known after Walk.
func (m *Image) Described() bool {
	_, size := describedSize(m.wholeHead())
	return size > 0 && size <= uint64(m.Size)
}

// HasGPT reports whether the image has a GPT partition table, whose backup is in the last sector.
func (m *Image) HasGPT() bool { return gptSectorBytes(m.wholeHead()) == sectorBytes }

// describedSize returns 0 if it knows no structure in head. A partition table takes precedence,
// because partitioning can leave the superblock of a previous file system behind.
func describedSize(head []byte) (structure string, size uint64) {
	le, be := binary.LittleEndian, binary.BigEndian
	has := func(offset int, magic string) bool { return bytes.HasPrefix(head[offset:], []byte(magic)) }
	switch ext, iso := head[1024:], head[32768:]; {
	case has(510, "\x55\xaa"):
		return partitionedSize(head)
	case has(0, "XFSB\x00"):
		blockBytes, blocks := be.Uint32(head[4:]), be.Uint64(head[8:])
		return "XFS file system", blocks * uint64(blockBytes)
	case has(1024+56, "\x53\xef") && le.Uint32(ext[24:]) <= 6:
		blockBytes, blocks := uint64(1024)<<le.Uint32(ext[24:]), le.Uint32(ext[4:])
		return "ext2/3/4 file system", uint64(blocks) * blockBytes
	case has(32768, "\x01CD001"):
		blockBytes, blocks := le.Uint16(iso[128:]), le.Uint32(iso[80:])
		return "ISO 9660 file system", uint64(blocks) * uint64(blockBytes)
	}
	return "", 0
}

func partitionedSize(head []byte) (structure string, size uint64) {
	const bootable, typeUnused, typeGPT = 0x80, 0, 0xee
	for entry := range slices.Chunk(head[446:510], 16) {
		status, kind := entry[0], entry[4]
		first, sectors := binary.LittleEndian.Uint32(entry[8:]), binary.LittleEndian.Uint32(entry[12:])
		switch {
		case status&^bootable != 0: // this is the code or text of a boot sector
			return "", 0
		case kind == typeGPT:
			return "GPT partition table", gptSize(head)
		case kind != typeUnused:
			size = max(size, (uint64(first)+uint64(sectors))*sectorBytes)
		}
	}
	return mbr, size
}

// gptSize returns the end of the backup header, which is the last sector of a disk.
func gptSize(head []byte) uint64 {
	sector := gptSectorBytes(head)
	if sector == 0 {
		return 0
	}
	return (binary.LittleEndian.Uint64(head[sector+32:]) + 1) * sector
}

// gptSectorBytes returns the offset of the GPT header, which is the second sector, or 0.
func gptSectorBytes(head []byte) uint64 {
	for _, sector := range []uint64{sectorBytes, largeSectorBytes} {
		if bytes.HasPrefix(head[sector:], []byte("EFI PART")) {
			return sector
		}
	}
	return 0
}
