package plan

import (
	"fmt"
	"slices"

	"clade/membership"
	"clade/raid"
)

// The twins of another layout hold much room for days. Pools come first: writes fail, and scheduled snapshots are deleted, as soon as one cannot
// grow. So the twins give way earlier, while the pool still gets parts. Each of these takes a quarter of what is left, so the leader has time to act.

// starvedShare says when twins are to blame for a pool's lack of room: it would have more than so many times as much without them.
const starvedShare = 8

// starvedPool returns why a volume must not have these twins, or "": they leave a pool less room than its next part would take, and little of what it
// would have otherwise. free is the room of the disks without the twins.
func starvedPool(v *membership.Volume, s *membership.State, free membership.Space, dests []raid.Twin) string {
	left := slices.Clone(free)
	for _, t := range dests {
		left.Disk(t.Disk).FreeMiB -= int64(t.Regions)
	}
	open := s.Eligible(membership.BlocksMigration &^ membership.DiskOrphaned)
	for _, o := range s.Volumes {
		if o.Pool == nil || mutated("POOL_FIRST") {
			continue
		}
		disks := open.Union(o.Data.Disks()) // see poolChoices
		usable := func(free membership.Space) uint64 { return free.Only(disks).UsableMiB(o.Data.Layout, o.Domain) }
		if mib := usable(left); mib < o.Pool.StepMiB() && mib*starvedShare < usable(free) {
			l := v.Choice.Layout
			return fmt.Sprintf("e%d.%d as %d+%d would take the room that e%d.%d needs to grow, as it is thin or has had snapshots: add a disk first",
				s.Shelf, v.Slot, l.K, l.M, s.Shelf, o.Slot)
		}
	}
	return ""
}

// starvedPoolWith is cramps for the twins in kept, which free has allocated already, and further ones.
func starvedPoolWith(v *membership.Volume, s *membership.State, free membership.Space, kept, more []raid.Twin) string {
	for i := range free {
		free[i].FreeMiB = max(free[i].FreeMiB, 0)
	}
	for _, t := range kept {
		free.Disk(t.Disk).FreeMiB += int64(t.Regions)
	}
	return starvedPool(v, s, free, slices.Concat(kept, more))
}
