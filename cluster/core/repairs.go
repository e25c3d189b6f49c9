package core

import (
	"slices"

	"clade/membership"
	"clade/raid"
)

// repairs are the bad blocks that local owners have rebuilt, until the replicated state has counted
// them. So the count outlives restarts and takeovers, and a failing disk is detected whichever
// volumes it serves.
type repairs []repaired

type repaired struct {
	disk     raid.DiskID
	gen      uint64 // its attach generation: another disk may take its number
	places   uint64
	blocks   uint64
	proposed *membership.DiskRepaired // proposed, perhaps not applied
	atNs     int64
}

// repairsEveryNs is the least time between two proposals for a disk: scrubbing may find thousands
// of blocks.
const repairsEveryNs = 5 * second

// add counts a repair.
func (r *repairs) add(s *membership.State, d raid.DiskID, blocks int) {
	row := s.Disk(d)
	if row == nil {
		return
	}
	i := slices.IndexFunc(*r, func(x repaired) bool { return x.disk == d && x.gen == row.AttachGen })
	if i < 0 {
		i = len(*r)
		*r = append(*r, repaired{disk: d, gen: row.AttachGen})
	}
	x := &(*r)[i]
	x.places, x.blocks = x.places+1, x.blocks+uint64(blocks)
}

// due returns what to propose now.
func (r *repairs) due(s *membership.State, nowNs int64) (out []*membership.DiskRepaired) {
	if len(*r) == 0 {
		return nil
	}
	*r = slices.DeleteFunc(*r, func(x repaired) bool {
		row := s.Disk(x.disk)
		return row == nil || row.AttachGen != x.gen || (x.blocks == 0 && x.proposed == nil)
	})
	for i := range *r {
		x := &(*r)[i]
		known := s.Disk(x.disk).Repairs.Blocks
		if x.proposed != nil && known != x.proposed.Known { // it has applied, or another owner was faster
			if known != x.proposed.Known+x.proposed.Blocks && known != x.proposed.Blocks {
				// The latter if counting has begun again.
				x.places, x.blocks = x.places+x.proposed.Places, x.blocks+x.proposed.Blocks
			}
			x.proposed = nil
		}
		if (x.atNs != 0 && nowNs-x.atNs < repairsEveryNs) || (x.blocks == 0 && x.proposed == nil) {
			continue
		}
		if x.proposed == nil {
			x.proposed = &membership.DiskRepaired{Disk: x.disk, Gen: x.gen, Known: known, Places: x.places,
				Blocks: x.blocks}
			x.places, x.blocks = 0, 0
		}
		x.atNs = nowNs
		out = append(out, x.proposed)
	}
	return out
}
