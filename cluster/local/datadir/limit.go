package datadir

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"github.com/dustin/go-humanize"
)

// Limits for ReadFile.
const (
	// SmallFileBytes is for configuration files, keys, certificates and tokens.
	SmallFileBytes = 1 << 20
	jsonFileBytes  = 64 << 20
)

// ErrTooLarge is wrapped by ReadFile's error for a file that exceeds the limit.
var ErrTooLarge = errors.New("the file is too large")

// ReadFile is os.ReadFile for a path that a user has chosen. Such a path may name a disk or
// /dev/zero by mistake, so ReadFile reads at most limit bytes and rejects a longer file.
func ReadFile(path string, limit int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // nothing was written
	raw, err := io.ReadAll(io.LimitReader(f, limit+1))
	if err == nil && int64(len(raw)) > limit {
		err = fmt.Errorf("%w: the limit is %s", ErrTooLarge, humanize.IBytes(uint64(limit)))
		return nil, &fs.PathError{Op: "read", Path: path, Err: err}
	}
	return raw, err
}
