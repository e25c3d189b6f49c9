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
	sectorBytes = 512
	headBytes   = 64 << 10 // how much of the start of a raw image is examined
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
	whole := make([]byte, headBytes)
	copy(whole, m.head)
	if structure, described := describedSize(whole); described > uint64(m.Size) && m.opt.Format != Raw {
		return refuseAsRaw("Download or copy it again, unless it was trimmed on purpose.",
			"%w: it has %d bytes, but its %s describes %d", errTruncated, m.Size, structure, described)
	}
	return nil
}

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
	return "MBR partition table", size
}

// gptSize returns the end of the backup header, which is the last sector of a disk.
func gptSize(head []byte) uint64 {
	for _, sector := range []uint64{sectorBytes, 4096} {
		if header := head[sector:]; bytes.HasPrefix(header, []byte("EFI PART")) {
			return (binary.LittleEndian.Uint64(header[32:]) + 1) * sector
		}
	}
	return 0
}
