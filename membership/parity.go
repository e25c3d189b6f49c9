package membership

import (
	"fmt"
	"slices"

	"clade/membership/placement"
	"clade/raid"
)

// Parity can be added to a volume online. The first parity shards of a row do not depend on how
// many follow, so the existing shards stay as they are, and each extent gets more shards outside
// the rotation (raid.Volume.Unrotated).
//
// A disk is in sync for a whole volume or not at all. So the new shards go to disks that hold
// nothing else of the volume, and these join it as stale disks: they are resynced like
// replacements, and give no redundancy until then. If there are no such disks, the volume's shards
// first migrate off some disks. Then a Migration allocates the new shards, and the owner hands the
// volume off to itself.

// parityShardsMax limits the new shards, because the state lists each until the volume has them.
const parityShardsMax = 1 << 15

// MissingParity returns the number of parity shards that remain to be added to each extent.
func (v *Volume) MissingParity() int {
	return max(v.Choice.Parity-v.Data.Layout.M, 0)
}

// parityComplete reports whether the requested parity has been added and is in sync.
func (v *Volume) parityComplete() bool {
	return v.MissingParity() == 0 && v.Choice.For.And(v.Data.Disks()).SubsetOf(v.Data.InSync())
}

// awayFromParity returns the subset of disks on which new extents do not obstruct the requested
// parity: outside the reserved failure domains, if that leaves enough. It returns nil if nothing is
// reserved, or no disk is left.
func (v *Volume) awayFromParity(s *State, disks raid.DiskSet) raid.DiskSet {
	if v.MissingParity() == 0 {
		return nil
	}
	disks = disks.Minus(v.Choice.For)
	aside := nodesWith(s.Disks, v.Choice.For)
	apart := slices.DeleteFunc(slices.Clone(disks), func(d raid.DiskID) bool {
		return slices.ContainsFunc(aside, func(n raid.NodeID) bool { return v.Domain.Joins(s, n, s.Disk(d).Node) })
	})
	if len(apart) > 0 && v.Domain.Count(s, nodesWith(s.Disks, apart)) >= v.Data.Layout.Width() {
		return apart
	}
	return normalise(disks)
}

// SourceDisk returns the disk of the shard that t replaces, or 0 if t is added parity or belongs to
// a new layout.
func (v *Volume) SourceDisk(t raid.DestShard) raid.DiskID {
	if shards := v.Data.Extents[t.Extent].Shards; t.Position < len(shards) && t.Regions == 0 {
		return shards[t.Position].Disk
	}
	return 0
}

// shardsAfter returns the shards that t's extent will have after the cutover.
func (v *Volume) shardsAfter(t raid.DestShard) []raid.Placement {
	shards := slices.Clone(v.Data.Extents[t.Extent].Shards)
	if t.Regions > 0 { // a new layout keeps none of them
		shards = nil
	} else if t.Position < len(shards) {
		shards[t.Position] = t.Placement
		return shards
	}
	all := raid.DestsOf(v.Data.Dests, t.Extent) // the extent may get several
	if len(all) == 0 {
		all = raid.DestsOf(v.Planned.Shards, t.Extent)
	}
	for i := range all {
		shards = append(shards, all[i].Placement)
	}
	return shards
}

// PlaceParity chooses a disk for each missing parity shard among candidates, or returns nil if a
// shard does not fit. all locates the existing shards, and at returns the disks of an extent.
func (v *Volume) PlaceParity(
	s *State, all, candidates Space, at func(extent int,
	) []raid.DiskID) (out []raid.DestShard) {
	for no, x := range v.Data.Extents {
		var siblings []*placement.Disk
		for _, d := range at(no) {
			siblings = append(siblings, all.Disk(d))
		}
		for range v.MissingParity() {
			d := placement.Shard(candidates, v.Domain.Kind(), siblings, int64(x.Regions), s.Has(capMachineSpread))
			if d == nil {
				return nil
			}
			at := raid.Placement{Disk: d.ID}
			out = append(out, raid.DestShard{Extent: uint32(no), Position: len(siblings), Placement: at})
			siblings = append(siblings, d)
		}
	}
	return out
}

// parityShards returns the shards of a migration that adds parity, or why none may be planned now.
func (v *Volume) parityShards(s *State) ([]raid.DestShard, error) {
	for _, id := range v.Choice.For {
		if v.Uses(id) {
			return nil, fmt.Errorf("disk %d has shards of the volume: %w", id, ErrInUse)
		}
	}
	if v.MissingParity() == 0 || v.Growth != nil || len(v.Data.Extents)*v.MissingParity() > parityShardsMax {
		return nil, fmt.Errorf("no more parity was requested, or the volume is growing: %w", ErrInUse)
	}
	all := s.Space()
	candidates := all.Only(v.Choice.Within(s, v.Choice.For, Fallback).And(s.Eligible(BlocksMigration)))
	dests := v.PlaceParity(s, all, candidates, func(no int) []raid.DiskID {
		return ShardDisks(v.Data.Extents[no].Shards)
	})
	if dests == nil {
		return nil, fmt.Errorf("more parity: %w", ErrNoSpace)
	}
	return dests, nil
}

// hasParity reports whether t may be one of the migration's new parity shards. r may be nil.
func (r *Migration) hasParity(d *raid.Volume, t raid.DestShard) bool {
	return r != nil && len(d.Dests) == 0 && t.Position-d.Layout.K < r.Parity && r.Parity <= raid.ShardsMax-d.Layout.K
}

// ParityPlanHolds reports whether the volume and the request are unchanged since the migration that
// adds parity was planned.
func (v *Volume) ParityPlanHolds() bool {
	r := v.Planned
	return r.Parity == v.Choice.Parity && v.Growth == nil &&
		len(r.Shards) == len(v.Data.Extents)*(r.Parity-v.Data.Layout.M) &&
		len(r.Disks().And(v.Data.Disks())) == 0
}

// addParity adds the migration's parity shards to d, which must be a clone. Their disks hold no
// data yet.
func (r *Migration) addParity(d *raid.Volume, came raid.Epoch) {
	extents := slices.Clone(d.Extents)
	for _, t := range r.Shards {
		x := &extents[t.Extent]
		x.Shards = append(slices.Clip(x.Shards), t.Placement)
	}
	for _, disk := range r.Disks() {
		d.Members = append(d.Members, raid.Member{Disk: disk, Came: came})
	}
	slices.SortFunc(d.Members, byDisk)
	d.Extents, d.Unrotated, d.Layout.M = extents, d.Unrotated+r.Parity-d.Layout.M, r.Parity
	d.Moved = r.Gen // as after a cutover: an older state must not serve the volume
}
