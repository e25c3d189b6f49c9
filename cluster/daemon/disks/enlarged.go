package disks

import (
	"io"
	"os"
	"sync/atomic"
	"time"
)

const (
	measureEveryNs = int64(5 * time.Second)
	// enlargedMinMiB is the smallest growth that is worth a notice.
	enlargedMinMiB = 16
)

// deviceSize tracks the current size of a disk's device, which an administrator may enlarge at any
// time. The disk cannot use the new space: its checksum pages precede the data, so the offset of
// every block depends on the size at which the disk was formatted.
type deviceSize struct {
	bytes     atomic.Uint64
	measuring atomic.Bool
	nextNs    int64
}

// unusedMiB returns how much larger the device at path is than formattedBytes, as last measured. It
// never blocks, because a device may hang and the caller is the core.
func (s *deviceSize) unusedMiB(nowNs int64, path string, formattedBytes uint64) uint64 {
	if nowNs >= s.nextNs && s.measuring.CompareAndSwap(false, true) {
		s.nextNs = nowNs + measureEveryNs
		go func() {
			defer s.measuring.Store(false)
			s.bytes.Store(sizeOf(path))
		}()
	}
	size := s.bytes.Load()
	if mib := (size - min(size, formattedBytes)) >> 20; mib >= enlargedMinMiB {
		return mib
	}
	return 0
}

// sizeOf returns the size of a file or block device, or 0.
func sizeOf(path string) uint64 {
	f, err := os.Open(path)
	if err != nil {
		return 0
	}
	defer f.Close()                  //nolint:errcheck // nothing was written
	size, _ := f.Seek(0, io.SeekEnd) // 0 after an error
	return uint64(size)
}
