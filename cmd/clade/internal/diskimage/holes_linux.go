package diskimage

import (
	"errors"
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// seekData returns the first offset from the given one on that is not in a hole.
func seekData(file *os.File, offset int64) (int64, error) {
	next, err := file.Seek(offset, unix.SEEK_DATA)
	if errors.Is(err, unix.ENXIO) { // only a hole is left, unless the file has shrunk
		next, err = file.Seek(0, io.SeekEnd)
		return max(offset, next), err
	}
	return max(offset, next), nil // block devices and some file systems do not report holes
}
