package recovery

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"clade/cluster/local/datadir"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/store"
)

// Exported describes what ExportState has written.
type Exported struct {
	File    string `json:"file"`
	Name    string `json:"name"`    // of the cluster
	Volumes int    `json:"volumes"` // number of volumes in it
	WallMs  int64  `json:"wall_ms"` // Unix time at which the state was current
}

// ExportState writes the newest control state on a node's disks to a file, for `clade recover --state`. The node may be running, or gone.
func ExportState(dir string, disks []string, file string) (*Exported, error) {
	raw, out, err := NewestState(dir, disks)
	if err == nil {
		out.File = file
		err = datadir.WriteDurably(file, raw)
	}
	if err != nil {
		return nil, err
	}
	return out, nil
}

// NewestState returns what ExportState writes.
func NewestState(dir string, disks []string) ([]byte, *Exported, error) {
	if len(disks) == 0 {
		if err := datadir.ReadJSON(filepath.Join(dir, datadir.DisksFile), &disks); err != nil {
			return nil, nil, refusal.New("name the node's data directory with --dir, or its disks with --disk",
				"%s is not the data directory of a node: %v", dir, err)
		}
	}
	var newest *membership.Backup
	var raw []byte
	var why error
	for _, path := range disks {
		b, c, err := ReadState(path)
		if err != nil {
			why = errors.Join(why, fmt.Errorf("disk %s: %w", path, err))
		} else if newest == nil || c.Newer(newest) {
			newest, raw = c, b
		}
	}
	if newest == nil {
		return nil, nil, refusal.New("export it on a node that has disks",
			"no disk here has a metadata backup: %v", why)
	}
	return raw, &Exported{Name: newest.State.Name, Volumes: len(newest.State.Volumes), WallMs: newest.WallMs}, nil
}

// ReadState returns the newest control state on a disk that may be in use.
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
