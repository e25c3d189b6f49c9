package diskimage

import (
	"errors"
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// seekData returns the first offset from the given one on that is not in a hole.
func seekData(file *os.File, offset int64) int64 {
	next, err := file.Seek(offset, unix.SEEK_DATA)
	if errors.Is(err, unix.ENXIO) { // only a hole is left, unless the file has shrunk
		next, _ = file.Seek(0, io.SeekEnd) // after a failure, nothing is skipped
	}
	return max(offset, next) // block devices and some file systems do not report holes
}
