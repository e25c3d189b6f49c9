package plan

import (
	"slices"

	"clade/membership"
	"clade/raid"
)

// The shards of a new layout hold much space for days. Pools take priority: as soon as one cannot
// grow, writes fail, or snapshots have to give way. So the layout change yields earlier, while
// the pool can still get parts. Each part takes a quarter of the remaining space, which gives the
// leader time to act.

// starvedShare says when a layout change is to blame for a pool's lack of space: without it, the
// pool would have more than starvedShare times as much.
const starvedShare = 8

// starvedPool returns why v must not have the destination shards dests, if so. They must not leave
// a pool both less space than its next part needs and a small share of what it would have
// otherwise. free is the free space without dests.
func starvedPool(v *membership.Volume, s *membership.State, free membership.Space, dests []raid.DestShard) Obstacle {
	left := slices.Clone(free)
	for _, t := range dests {
		left.Disk(t.Disk).FreeMiB -= int64(t.Regions)
	}
	open := s.Eligible(membership.BlocksMigration &^ membership.DiskOrphaned)
	for _, o := range s.Volumes {
		if o.Pool == nil {
			continue
		}
		// as for a new part of the pool
		disks := o.Choice.Within(s, open, membership.Fallback).Union(o.Data.Disks())
		usable := func(free membership.Space) uint64 { return free.Only(disks).UsableMiB(o.Data.Layout, o.Domain) }
		if mib := usable(left); mib < o.Pool.StepMiB() && mib*starvedShare < usable(free) {
			l := v.Choice.Layout
			return lacksSpace("%s as %d+%d would use the space that %s needs to grow, "+
				"because that volume is thin or has had snapshots",
				s.Address(v.Slot), l.K, l.M, s.Address(o.Slot))
		}
	}
	return Obstacle{}
}

// starvedPoolWith is starvedPool for the shards in kept, which are already deducted from free, and
// those in more. It modifies free.
func starvedPoolWith(
	v *membership.Volume, s *membership.State, free membership.Space, kept, more []raid.DestShard,
) Obstacle {
	for i := range free {
		free[i].FreeMiB = max(free[i].FreeMiB, 0)
	}
	for _, t := range kept {
		free.Disk(t.Disk).FreeMiB += int64(t.Regions)
	}
	return starvedPool(v, s, free, slices.Concat(kept, more))
}
