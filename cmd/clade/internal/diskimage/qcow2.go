package diskimage

import (
	"compress/flate"
	"encoding/binary"
	"errors"
	"io"
	"sync"

	"github.com/klauspost/compress/zstd"
	"github.com/lima-vm/go-qcow2reader/image/qcow2"
	"github.com/lima-vm/go-qcow2reader/log"
)

// QEMU's limits. The library allocates whatever a header asks for, so they are checked first.
const (
	clusterBitsMin = 9
	clusterBitsMax = 21
	l1EntriesMax   = 4 << 20
	snapshotsMax   = 1 << 16
)

var errDamaged = errors.New("the qcow2 image is damaged; see qemu-img check")

// fullReader fills each buffer. After a short read, the library would decompress the cluster again.
type fullReader struct{ io.ReadCloser }

func (r fullReader) Read(p []byte) (int, error) { return io.ReadFull(r.ReadCloser, p) }

var configureLibrary = sync.OnceFunc(func() {
	log.SetWarnFunc(func(string) {}) // what affects the contents is also an error
	qcow2.SetDecompressor(qcow2.CompressionTypeZlib, func(r io.Reader) (io.ReadCloser, error) {
		return fullReader{flate.NewReader(r)}, nil
	})
	qcow2.SetDecompressor(qcow2.CompressionTypeZstd, func(r io.Reader) (io.ReadCloser, error) {
		decoder, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(4*chunkBytes))
		if err != nil {
			return nil, err
		}
		return fullReader{decoder.IOReadCloser()}, nil
	})
})

// openQcow2 never opens a file that the image names: a downloaded image could name any local file.
func (m *Image) openQcow2(file io.ReaderAt, fileBytes int64, unsupported func(why string) error) error {
	var h qcow2.HeaderFieldsV2
	switch err := binary.Read(io.NewSectionReader(file, 0, fileBytes), binary.BigEndian, &h); {
	case err != nil:
		return explain(err)
	case h.BackingFileOffset != 0:
		return unsupported("the qcow2 image depends on a backing file")
	case h.Size == 0:
		return errEmpty
	case h.ClusterBits < clusterBitsMin, h.ClusterBits > clusterBitsMax, h.L1Size > l1EntriesMax,
		h.NbSnapshots > snapshotsMax, h.Size > uint64(h.L1Size)<<(2*h.ClusterBits-3):
		return errDamaged
	}
	configureLibrary()
	image, err := qcow2.Open(file, nil)
	switch {
	case err != nil:
		return explain(err)
	case image.Readable() != nil:
		return unsupported("the qcow2 image has an " + image.Readable().Error())
	case image.HeaderFieldsV3 != nil && image.IncompatibleFeatures&(1<<qcow2.IncompatibleFeaturesCorruptBit) != 0:
		return errDamaged
	}
	m.Size, m.contents = image.Size(), image
	m.nextData = func(offset int64) (int64, error) {
		for ; offset < m.Size; offset += chunkBytes {
			length := min(chunkBytes, m.Size-offset)
			if extent, err := image.Extent(offset, length); err != nil || !extent.Zero || extent.Length < length {
				return offset, err
			}
		}
		return offset, nil
	}
	return nil
}
