package recovery

import (
	"errors"
	"fmt"
	"path/filepath"

	"clade/cluster/local/datadir"
	"clade/cluster/local/diskformat"
	"clade/cluster/refusal"
	"clade/membership"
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
		b, c, err := diskformat.ReadState(path)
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
