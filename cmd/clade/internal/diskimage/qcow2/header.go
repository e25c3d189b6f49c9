// Package qcow2 reads QEMU's disk images. The format has no checksums, so a damaged table would
// silently return another cluster's data. Open therefore accepts only images whose metadata is
// consistent, as "qemu-img check" defines it.
//
// header.go opens an image, tables.go decodes the mapping from the disk to the file, check.go and
// refcounts.go verify all metadata, and read.go returns the contents.
package qcow2

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

// The reasons why an image is rejected.
var (
	ErrDamaged     = errors.New("the qcow2 image is damaged")
	ErrTruncated   = errors.New("the qcow2 image is truncated or damaged")
	ErrUnsupported = errors.New("the qcow2 image has an unsupported feature")
)

func damaged(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrDamaged, fmt.Sprintf(format, args...))
}

func truncated(what string) error {
	return fmt.Errorf("%w: %s extends past the end of the file", ErrTruncated, what)
}

func unsupported(feature string) error { return fmt.Errorf("%w: %s", ErrUnsupported, feature) }

const sectorBytes = 512

// QEMU's limits, which also bound what a damaged image can make this package allocate.
const (
	clusterBitsMin        = 9
	clusterBitsMax        = 21
	refcountOrderMax      = 6
	refcountTableBytesMax = 8 << 20
	tableBytesMax         = 32 << 20 // of an L1 table
	directoryBytesMax     = 64 << 20 // of the list of snapshots, and that of bitmaps
	snapshotsMax          = 1 << 16
	nameBytesMax          = 1023
)

// The bits of header.Incompatible.
const (
	featureDirty = 1 << iota // see Image.dirty
	featureCorrupt
	featureDataFile
	featureCompression
	featureExtendedL2
	featuresEnd
)

// The bits of header.Autoclear.
const (
	autoclearBitmaps = 1 << iota
	autoclearRawDataFile
)

const (
	compressionDeflate = iota
	compressionZstd
)

// The types of header extensions.
const (
	extensionEnd        = 0
	extensionBitmaps    = 0x23852875
	extensionEncryption = 0x0537be77
)

const (
	headerBytesV2 = 72
	headerBytesV3 = 104
)

// header is the start of the file.
type header struct {
	Magic, Version   uint32
	BackingOffset    uint64
	BackingBytes     uint32
	ClusterBits      uint32
	Size             uint64
	Encryption       uint32
	L1Entries        uint32
	L1Offset         uint64
	RefcountOffset   uint64
	RefcountClusters uint32
	Snapshots        uint32
	SnapshotsOffset  uint64

	// Version 2 lacks the rest.
	Incompatible, Compatible, Autoclear uint64
	RefcountOrder, Bytes                uint32
	Compression                         uint8 // only if Bytes includes it
}

// Image is an open image. It is not safe for concurrent use.
type Image struct {
	file      io.ReaderAt
	fileBytes uint64

	header       header
	clusterBytes uint64
	l1           table

	l2       table // the L2 table that was read last
	l2Offset uint64

	decompressor decompressor
}

// Open checks all metadata of a file that begins with qcow2's magic. It never opens a file that the
// image names: a downloaded image could name any local file.
func Open(file io.ReaderAt, fileBytes int64) (*Image, error) {
	m := &Image{file: file, fileBytes: uint64(fileBytes)}
	h := &m.header
	if err := m.decode("the header", 0, h); err != nil {
		return nil, err
	}
	if h.Version == 2 {
		h.Incompatible, h.Compatible, h.Autoclear = 0, 0, 0
		h.RefcountOrder = 4
		h.Bytes = headerBytesV2
	}
	if h.Bytes <= headerBytesV3 {
		h.Compression = compressionDeflate
	}
	m.clusterBytes = 1 << h.ClusterBits
	if err := m.checkHeader(); err != nil {
		return nil, err
	}
	if err := m.checkMetadata(); err != nil {
		return nil, err
	}
	return m, nil
}

// Size returns the size of the disk. Like QEMU, it ignores a partial last sector.
func (m *Image) Size() int64 { return int64(m.header.Size &^ (sectorBytes - 1)) }

// dirty reports whether the stored refcounts are stale. With lazy refcounts, QEMU updates them only
// when it closes the image, and rebuilds them after a crash.
func (m *Image) dirty() bool { return m.header.Incompatible&featureDirty != 0 }

func (m *Image) checkHeader() error {
	switch h := &m.header; {
	case h.Version != 2 && h.Version != 3:
		return unsupported(fmt.Sprint("version ", h.Version))
	case h.BackingOffset != 0:
		return unsupported("it depends on a backing file")
	case h.Encryption != 0:
		return unsupported("encryption")
	case h.Incompatible&featureDataFile != 0, h.Autoclear&autoclearRawDataFile != 0:
		return unsupported("an external data file")
	case h.Incompatible >= featuresEnd:
		return unsupported(fmt.Sprintf("feature bits %#x", h.Incompatible))
	case h.Compression > compressionZstd:
		return unsupported(fmt.Sprint("compression type ", h.Compression))
	case h.Incompatible&featureCorrupt != 0:
		return damaged("QEMU has marked it as corrupt")
	case h.ClusterBits < clusterBitsMin, h.ClusterBits > clusterBitsMax,
		m.extendedL2() && m.clusterBytes < subclusters*sectorBytes:
		return damaged("its cluster size is invalid")
	case h.Version == 3 && h.Bytes < headerBytesV3, uint64(h.Bytes) > m.clusterBytes,
		(h.Compression == compressionDeflate) != (h.Incompatible&featureCompression == 0),
		h.RefcountOrder > refcountOrderMax, uint64(h.RefcountClusters)*m.clusterBytes > refcountTableBytesMax,
		h.Snapshots > snapshotsMax, h.L1Entries > tableBytesMax/8:
		return damaged("its header is invalid")
	case h.Size > uint64(h.L1Entries)*m.l2Span():
		return damaged("its L1 table is too small for a disk of %d bytes", h.Size)
	}
	return nil
}

// bitmapsExtension locates the dirty bitmaps, which backup programs store in an image.
type bitmapsExtension struct {
	Count, Reserved uint32
	Bytes, Offset   uint64
}

// readExtensions checks the header extensions. Only that for bitmaps matters; it may be nil.
func (m *Image) readExtensions() (bitmaps *bitmapsExtension, _ error) {
	const what = "a header extension"
	for at := uint64(m.header.Bytes); at < m.clusterBytes; {
		var x struct{ Type, Bytes uint32 }
		if err := m.decode(what, at, &x); err != nil {
			return nil, err
		}
		at += uint64(binary.Size(x))
		switch {
		case at+uint64(x.Bytes) > m.clusterBytes, x.Type == extensionEncryption,
			x.Type == extensionBitmaps && int(x.Bytes) != binary.Size(bitmapsExtension{}):
			return nil, damaged("%s is invalid", what)
		case x.Type == extensionEnd:
			return bitmaps, nil
		case x.Type == extensionBitmaps && m.header.Autoclear&autoclearBitmaps != 0:
			bitmaps = &bitmapsExtension{}
			if err := m.decode(what, at, bitmaps); err != nil {
				return nil, err
			}
		}
		at += align8(uint64(x.Bytes))
	}
	return bitmaps, nil
}

func align8(n uint64) uint64 { return (n + 7) &^ 7 }

// readFile fills a buffer from the file. what names the structure in errors.
func (m *Image) readFile(what string, offset uint64, into []byte) error {
	if offset > m.fileBytes {
		return truncated(what)
	}
	switch n, err := m.file.ReadAt(into, int64(offset)); {
	case n == len(into):
		return nil
	case errors.Is(err, io.EOF):
		return truncated(what)
	default:
		return err
	}
}

// decode reads a structure of a fixed size.
func (m *Image) decode(what string, offset uint64, into any) error {
	stored := make([]byte, binary.Size(into))
	if err := m.readFile(what, offset, stored); err != nil {
		return err
	}
	_, err := binary.Decode(stored, binary.BigEndian, into)
	return err
}
