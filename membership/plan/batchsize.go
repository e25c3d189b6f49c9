package plan

import (
	"maps"

	"clade/membership"
	"clade/raid"
)

// Each migration costs its volume two handoffs. Shards that were never written are migrated
// immediately, so a large volume would be handed off thousands of times in a row. Its migrations
// therefore double in size for as long as they end quickly.
const (
	migrationMiB     = 9 << 10 // roughly what is copied in 15 minutes under load
	quickMigrationNs = 30e9
	migrationsLeast  = 256 // a larger migration has at most this fraction of the volume's size
)

// batchSizes remembers the recent migration of each volume.
type batchSizes map[raid.VolumeID]batch

type batch struct {
	mib        uint64
	moved      uint64 // Volume.Moved before the migration
	proposedNs int64
}

// next returns the size at which the next migration of a volume takes no further shard.
func (b batchSizes) next(v *membership.Volume) uint64 {
	last := b[v.ID()]
	if last.moved != v.Data.Moved {
		last.mib *= 2
	}
	return max(migrationMiB, min(last.mib, v.Data.Size>>20/migrationsLeast))
}

// proposed notes that a migration begins.
func (b *batchSizes) proposed(v *membership.Volume, nowNs int64) {
	if *b == nil {
		*b = batchSizes{}
	}
	(*b)[v.ID()] = batch{mib: b.next(v), moved: v.Data.Moved, proposedNs: nowNs}
}

// expire forgets the migrations that have not ended quickly.
func (b batchSizes) expire(nowNs int64) {
	maps.DeleteFunc(b, func(_ raid.VolumeID, x batch) bool { return nowNs-x.proposedNs > quickMigrationNs })
}
