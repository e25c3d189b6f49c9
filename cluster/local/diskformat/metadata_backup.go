package diskformat

import (
	"errors"
	"io"
	"os"

	"clade/membership"
	"clade/store"
)

// ReadState returns the newest metadata backup on a disk that may be in use.
func ReadState(path string) ([]byte, *membership.Backup, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, nil, err
	}
	defer func() { go f.Close() }() //nolint:errcheck // the last one to close a block device waits until all that is in its cache is written
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return nil, nil, err
	}
	copies, err := store.ReadCopies(readOnly{f, size})
	if err != nil {
		return nil, nil, err
	}
	for _, b := range copies {
		if c, err := membership.DecodeBackup(b); err == nil {
			return b, c, nil
		}
	}
	return nil, nil, membership.ErrBackup
}

// readOnly is a device that another process may have open.
type readOnly struct {
	*os.File
	size int64
}

var errReadOnly = errors.New("open for reading only")

func (d readOnly) Size() int64                             { return d.size }
func (d readOnly) WriteAt([]byte, int64) (int, error)      { return 0, errReadOnly }
func (d readOnly) WriteThrough([]byte, int64) (int, error) { return 0, errReadOnly }
