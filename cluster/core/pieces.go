package core

import (
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/membership"
)

// roomy is a command that makes shards.
type roomy interface {
	FitFreeRuns(s *membership.State, p membership.FreeRuns) error
}

// roomPatienceNs is how long a new volume waits until all disks have told what room they have since the last change.
const roomPatienceNs = 4 * second

// piecesOf returns the free room of the disks that need a run of it for each shard. settled is false if one has yet to make or delete shards, or to
// tell that it has.
func piecesOf(w *report.View) (out membership.FreeRuns, settled bool) {
	out, settled = membership.FreeRuns{}, true
	used := w.State.UsedByDisk()
	for i := range w.State.Disks {
		d := &w.State.Disks[i]
		x := w.Note(d)
		if x == nil || len(x.Pieces) == 0 || len(x.Pieces) == wire.PiecesMax {
			continue
		}
		sum := used[d.ID] + d.OrphanedMiB
		for _, mib := range x.Pieces {
			sum += mib
		}
		if sum == d.CapacityMiB {
			out[d.ID] = x.Pieces
		} else {
			settled = false
		}
	}
	return out, settled
}
