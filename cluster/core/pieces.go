package core

import (
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// shardAllocator is a command that makes shards.
type shardAllocator interface {
	FitFreeRuns(s *membership.State, p membership.FreeRuns) error
}

// freeSpaceWaitNs is how long a new volume waits until all disks have reported their free space
// since the last change.
const freeSpaceWaitNs = 4 * second

// freeRunsOf returns the free space of the disks that need a contiguous run for each shard. settled
// is false if one has yet to make or delete shards, or to report that it has.
func freeRunsOf(w *report.View) (out membership.FreeRuns, settled bool) {
	out, settled = membership.FreeRuns{}, true
	var used map[raid.DiskID]uint64 // only disks of an old format need it
	for i := range w.State.Disks {
		d := &w.State.Disks[i]
		x := w.Note(d)
		if x == nil || len(x.Pieces) == 0 || len(x.Pieces) == wire.PiecesMax {
			continue
		}
		if used == nil {
			used = w.State.UsedByDisk()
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
