package membership

import (
	"fmt"
	"slices"

	"clade/membership/placement"
	"clade/raid"
)

// A volume changes its layout in one migration, whose destinations are all the shards of the new
// layout (raid.Recoding). So the volume is stored twice until the cutover, and all its extents
// always have the same layout. If it grows meanwhile, a further migration adds the destination
// shards of the new extents.

// WantsLayout reports whether an operator has requested a layout other than the present one.
func (v *Volume) WantsLayout() bool {
	l := v.Choice.Layout
	return l.K > 0 && l != v.Data.Layout
}

// MaxParity returns the highest number of parity shards that the volume has or is about to have.
// That many disks may fail, together with their metadata backups.
func (v *Volume) MaxParity() int {
	if r := v.Planned; r != nil {
		return max(v.Data.Layout.M, r.Layout.M)
	}
	return v.Data.Layout.M
}

// inLayoutCutover reports whether the current epoch begins with a new layout, but may still fall
// back to the old one.
func (v *Volume) inLayoutCutover() bool { return v.Data.Swapped && v.Data.Recodes() }

// ChangingLayout reports whether the volume has shards of a new layout, planned or being copied.
func (v *Volume) ChangingLayout() bool {
	return v.Data.Recodes() || (v.Planned != nil && v.Planned.Layout.K > 0)
}

// KeepsNewLayout reports whether the volume has destination shards of the requested layout that are
// not being discarded.
func (v *Volume) KeepsNewLayout() bool {
	d := v.Data
	return d.Recodes() && !d.Swapped && !v.Dropped && d.Recoding.Layout == v.Choice.Layout
}

// layoutReady reports whether the cutover waits only for the destination shards. It must also wait
// for a growth, whose planned extents have the old layout (T19).
func (v *Volume) layoutReady() bool {
	return v.KeepsNewLayout() && v.Growth == nil
}

// Follows reports whether a planned layout migration matches the destination shards of d: it is the
// first one, or extends them.
func (r *Migration) Follows(d *raid.Volume) bool {
	if len(d.Dests) == 0 {
		return r.Shards[0].Extent == 0
	}
	return !d.Swapped && d.Recoding.Layout == r.Layout && int(r.Shards[0].Extent) == d.Recoded()
}

// begin adds the migration's destination shards to d, which must be a clone.
func (r *Migration) begin(d *raid.Volume) {
	if r.Shards[0].Extent == 0 || r.Layout.K == 0 {
		d.DropDests()
	}
	d.Dests, d.Recoding.Layout = slices.Concat(d.Dests, r.Shards), r.Layout
}

// validLayoutShards reports whether dests are all the shards of layout l for consecutive extents,
// starting at extent from.
func (v *Volume) validLayoutShards(dests []raid.DestShard, l raid.Layout, from int) bool {
	d := v.Data
	if l.Validate() != nil || len(dests) == 0 || len(dests)%l.Width() != 0 ||
		from+len(dests)/l.Width() > len(d.Extents) {
		return false
	}
	for i, t := range dests {
		x := from + i/l.Width()
		if int(t.Extent) != x || t.Position != i%l.Width() || t.Disk == 0 ||
			t.Regions != d.Extents[x].As(d.Layout, l).Regions {
			return false
		}
	}
	return true
}

// layoutChangeValid reports whether the layout change of a restored volume is consistent.
func (v *Volume) layoutChangeValid() bool {
	d, r := v.Data, v.Planned
	if l := v.Choice.Layout; l != (raid.Layout{}) && l.Validate() != nil {
		return false
	}
	if d.Recodes() && (!v.validLayoutShards(d.Dests, d.Recoding.Layout, 0) || (d.Swapped && !d.Exchangeable()) ||
		d.Recoding.Unrotated < 0 || d.Recoding.Unrotated > d.Recoding.Layout.M) {
		return false
	}
	if r == nil || (r.Layout.K == 0 && !d.Recodes()) {
		return true
	}
	return len(r.Shards) > 0 && v.validLayoutShards(r.Shards, r.Layout, int(r.Shards[0].Extent))
}

// MiBWith returns the space that the volume's extents would take with layout l.
func (v *Volume) MiBWith(l raid.Layout) (mib uint64) {
	d := v.Data
	for i := range d.Extents {
		mib += uint64(d.Extents[i].As(d.Layout, l).Regions) * uint64(l.Width())
	}
	return mib
}

// PlaceLayout chooses disks for the shards of the requested layout, starting at extent from, as for
// a new volume. free lists the candidates. The shards stay on the operator's chosen disks if they
// can, and must if the volume is migrating there. It returns nil if there is not enough space.
func (v *Volume) PlaceLayout(s *State, from int, free Space) []raid.DestShard {
	c := &v.Choice
	if len(c.Disks) > 0 {
		if dests := v.placeLayoutOn(s, from, free.Only(c.Within(s, c.Disks, Fallback))); dests != nil || c.Moves {
			return dests
		}
	}
	for _, disks := range c.Tiers(s, s.Eligible(0)) {
		if dests := v.placeLayoutOn(s, from, free.Only(disks)); dests != nil {
			return dests
		}
	}
	return nil
}

func (v *Volume) placeLayoutOn(s *State, from int, free Space) (out []raid.DestShard) {
	d, l := v.Data, v.Choice.Layout
	if from >= len(d.Extents) || len(d.Extents)*l.Width() > LayoutShardsMax(s.FeatureLevel) {
		return nil
	}
	var legacy []int // each limit below the node count of the largest machine
	for i := 0; v.Domain == DomainNode && i < len(s.Nodes); i++ {
		for len(legacy)+1 < min(len(Machines(s.Nodes).With(s.Nodes[i].ID)), l.Width()) {
			legacy = append(legacy, len(legacy)+1)
		}
	}
	sizes := make([]uint32, len(d.Extents))
	for i := range d.Extents {
		sizes[i] = d.Extents[i].As(d.Layout, l).Regions
	}
	placed, _ := placement.Extents(free, placement.Request{Domain: v.Domain.Kind(), Width: l.Width(),
		ShardMiB: sizes[from:], UnitMiB: uint64(slices.Max(sizes)),
		PerMachine: s.machineLimits(v.Domain, l.Width(), legacy),
		PerRack:    Racks(s.Nodes).rackLimits(v.Domain, l.Width())})
	for i, disks := range placed {
		no := from + i
		for pos := range disks {
			at := raid.Placement{Disk: disks[(pos+no)%len(disks)]}
			out = append(out, raid.DestShard{Extent: uint32(no), Position: pos, Placement: at, Regions: sizes[no]})
		}
	}
	return out
}

// layoutShards returns the shards of the next layout migration, or why none may be planned now.
func (v *Volume) layoutShards(s *State, avoid raid.DiskSet) ([]raid.DestShard, error) {
	migrating := len(v.Data.Dests) > 0 && (!v.KeepsNewLayout() || v.Data.Exchangeable())
	if !v.WantsLayout() || v.Planned != nil || migrating {
		return nil, fmt.Errorf("no layout change was requested, or a migration is already running: %w", ErrExists)
	}
	dests := v.PlaceLayout(s, v.Data.Recoded(), s.Space().Only(s.Eligible(BlocksMigration).Minus(avoid)))
	if dests == nil {
		return nil, fmt.Errorf("another layout: %w", ErrNoSpace)
	}
	return dests, nil
}
