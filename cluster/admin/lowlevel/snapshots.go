package lowlevel

import (
	"time"

	"clade/cluster/core/wire"
	"clade/raid"
)

const (
	// AllVolumes in place of a volume's id makes PathSnapshots answer a list of VolumeSnapshots.
	AllVolumes = "all"
	// AllSnapshotsTimeout is how long a node waits for the owners before it answers that request.
	AllSnapshotsTimeout = 3 * time.Second
)

// VolumeSnapshots has the snapshots of one volume, or says why they are unknown.
type VolumeSnapshots struct {
	ID        raid.VolumeID   `json:"id"`
	Address   string          `json:"address"`
	Name      string          `json:"name"`
	Snapshots []wire.Snapshot `json:"snapshots,omitempty"`
	Error     string          `json:"error,omitempty"`
}
