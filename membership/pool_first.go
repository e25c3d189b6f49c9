package membership

import (
	"fmt"
	"maps"
	"slices"

	"clade/raid"
)

// The twins of another layout hold much room for days. Pools come first: writes fail, and scheduled snapshots are deleted, as soon as one cannot
// grow. So the twins give way earlier, while the pool still gets parts. Each of these takes a quarter of what is left, so the leader has time to act.

// crampedShare says when twins are to blame for a pool's lack of room: it would have more than so many times as much without them.
const crampedShare = 8

// cramps returns why a volume must not have these twins, or "": they leave a pool less room than its next part would take, and little of what it
// would have otherwise. free is the room of the disks without the twins.
func (of Relayout) cramps(s *State, free map[raid.DiskID]uint64, twins []raid.Twin) string {
	left := maps.Clone(free)
	for _, t := range twins {
		left[t.Disk] -= min(left[t.Disk], uint64(t.Regions))
	}
	var open raid.DiskSet
	for i := range s.Disks {
		if d := &s.Disks[i]; d.takesShards(s) {
			open = append(open, d.ID)
		}
	}
	for _, v := range s.Volumes {
		if v.Pool == nil || mutated("POOL_FIRST") {
			continue
		}
		disks := open.Union(v.Data.Disks()) // see poolChoices
		room := func(free map[raid.DiskID]uint64) uint64 {
			return v.Pooling().fitMiB(v.Relayout().room(s, free, disks, 1))
		}
		if mib := room(left); mib < v.Pool.stepMiB() && mib*crampedShare < room(free) {
			l := of.v.Choice.Layout
			return fmt.Sprintf("e%d.%d as %d+%d would take the room that e%d.%d needs to grow, as it is thin or has had snapshots: add a disk first",
				s.Shelf, of.v.Slot, l.K, l.M, s.Shelf, v.Slot)
		}
	}
	return ""
}

// crampsWith is cramps for the twins that the volume has, and further ones.
func (of Relayout) crampsWith(s *State, more []raid.Twin) string {
	free, twins := Moves{s}.freeRoom(), of.v.moving()
	for _, t := range twins {
		free[t.Disk] += uint64(t.Regions)
	}
	return of.cramps(s, free, slices.Concat(twins, more))
}

// cramps is Relayout.cramps for a plan that has the twins in kept, and is to get further ones.
func (p *mover) cramps(v *Volume, kept, more []raid.Twin) string {
	free := map[raid.DiskID]uint64{}
	for _, x := range p.disks {
		if x != nil {
			free[x.id] = uint64(max(x.free, 0))
		}
	}
	for _, t := range kept {
		free[t.Disk] += uint64(t.Regions)
	}
	return v.Relayout().cramps(p.s, free, slices.Concat(kept, more))
}
