package raid

import (
	"cmp"
	"slices"
)

// A shard migrates to another disk while it is being served. Its future copy there is the
// destination shard. From the first epoch that has the destination shard, every batch writes the
// same blocks to both shards, and the owner copies the older blocks. When all destination shards
// are full, the next epoch begins with the cutover, in which each replaces its source (Exchange).
// Until then nothing depends on a destination shard: it is not one of the extent's k+m shards.

// DestShard is a destination shard: the future copy of the shard at one position of an extent.
type DestShard struct {
	Extent   uint32 `json:"extent"`
	Position int    `json:"position"` // index in Extent.Shards
	Placement

	Regions uint32 `json:"regions,omitempty"` // set in a layout change (Recoding); 0: the same as its extent
}

// MiB returns the size of a destination shard of volume v.
func (t *DestShard) MiB(v *Volume) uint32 { return cmp.Or(t.Regions, v.Extents[t.Extent].Regions) }

// NewestGen returns the generation of the newest destination shards, or 0 if there are none.
func NewestGen(dests []DestShard) uint64 {
	if len(dests) == 0 {
		return 0
	}
	return dests[len(dests)-1].Gen
}

// DropDests discards the destination shards. v must be a Clone.
func (v *Volume) DropDests() { v.Dests, v.Copied, v.Swapped, v.Recoding = nil, 0, false, Recoding{} }

// Exchangeable reports whether the volume has destination shards and would be complete after a
// cutover. In a layout change, every extent needs destination shards.
func (v *Volume) Exchangeable() bool {
	return len(v.Dests) > 0 && (!v.Recodes() || v.Recoded() == len(v.Extents))
}

// DestRegions returns the total number of regions in the destination shards. Volume.Copied counts
// them by shard, then by region. In a layout change, the destination shards of an extent count as a
// single shard.
func (v *Volume) DestRegions() (n uint32) {
	for i := 0; i < len(v.Dests); i += v.Recoding.GroupSize() {
		n += v.Dests[i].MiB(v)
	}
	return n
}

// Full reports whether the volume has destination shards that are ready for the cutover.
func (v *Volume) Full() bool {
	return v.Exchangeable() && !v.Swapped && v.Copied == v.DestRegions()
}

// EndsBy reports whether the cutover gives enough disks to a volume that has too few. s is the set
// of disks that respond.
func (v *Volume) EndsBy(s DiskSet) bool {
	if !v.Full() {
		return false
	}
	n := v.Clone()
	n.Exchange()
	return n.CutoverDisks().SubsetOf(s) && n.EveryExtentKeeps(s)
}

// Exchange performs the cutover: it swaps each destination shard with its source. A second call
// undoes the first. v must be a Clone.
func (v *Volume) Exchange() {
	v.Swapped = !v.Swapped
	if v.Recodes() {
		v.exchangeLayout()
		return
	}
	extents, dests := slices.Clone(v.Extents), slices.Clone(v.Dests) // shared with other versions of the volume
	for i := range dests {
		t := &dests[i]
		x := &extents[t.Extent]
		x.Shards = slices.Clone(x.Shards)
		t.Placement, x.Shards[t.Position] = x.Shards[t.Position], t.Placement
	}
	v.Extents, v.Dests = extents, dests
}

// DestsOn returns the destination shards on disk d, in order of extent. After a cutover, it returns
// the replaced shards on that disk.
func (v *Volume) DestsOn(d DiskID) (out []ShardRef) {
	for _, t := range v.Dests {
		if t.Disk == d {
			out = append(out, ShardRef{Extent: t.Extent, Gen: t.Gen, Regions: t.MiB(v)})
		}
	}
	slices.SortFunc(out, func(a, b ShardRef) int { return cmp.Compare(a.Extent, b.Extent) })
	return out
}

// CutoverDisks returns the disks to which shards move in this epoch. The epoch begins only if all
// of them are available (T7). Otherwise the source shards, which were complete until now, would be
// abandoned for a disk that has just failed.
func (v *Volume) CutoverDisks() (s DiskSet) {
	if !v.Swapped {
		return nil
	}
	for _, t := range v.Dests {
		shards := v.Extents[t.Extent].Shards
		if !v.Recodes() {
			shards = shards[t.Position:][:1]
		} else if t.Position > 0 {
			continue
		}
		for _, p := range shards {
			if !s.Has(p.Disk) {
				s = s.With(p.Disk)
			}
		}
	}
	return s
}

// Emptied returns the disks that hold no shard once this epoch has begun with the cutover.
func (v *Volume) Emptied() map[DiskID]bool {
	if !v.Swapped {
		return nil
	}
	left := map[DiskID]bool{}
	for _, t := range v.Dests {
		left[t.Disk] = true
	}
	for i := range v.Extents {
		for _, p := range v.Extents[i].Shards {
			delete(left, p.Disk)
		}
	}
	return left
}

// moved completes the cutover once the epoch has begun: disks without a shard leave the volume. v
// must be a Clone.
func (v *Volume) moved() {
	left := v.Emptied()
	v.Members = slices.DeleteFunc(v.Members, func(m Member) bool { return left[m.Disk] })
	t := v.Dests[len(v.Dests)-1]
	if v.Recodes() {
		t.Position = 0 // all shards are new, and there may be fewer
	}
	v.Moved = v.Extents[t.Extent].Shards[t.Position].Gen
	v.DropDests()
}

// HadDiskIn reports whether disk d belonged to the volume when epoch e began. A disk that was added
// later holds none of that epoch's batches, even if they name it because of an earlier migration
// (T9).
func (v *Volume) HadDiskIn(d DiskID, e Epoch) bool {
	m := v.Member(d)
	return m == nil || e >= m.Came
}

// copied applies the Copied command: n regions of the destination shards are full. The count falls
// when a region has to be copied again. In a layout change it may also stay the same, which
// invalidates an earlier proposal.
func (v *Volume) copied(n uint32, filled Watermark) (*Volume, error) {
	if len(v.Dests) == 0 || v.Swapped || n > v.DestRegions() {
		return nil, ErrSet
	}
	unchanged := n == v.Copied && !v.Recodes()
	mustPause := n > v.Copied && v.Recodes() && !v.MayRecode()
	if unchanged || mustPause {
		return nil, ErrSet
	}
	c := v.Clone()
	c.Copied = n
	c.Ver++
	if filled != (Watermark{}) {
		c.FilledFrom = cmp.Or(v.FilledFrom, v.Moved+1)
		dests := DestDisks(v.Dests)
		for i := range c.Members {
			if dests.Has(c.Members[i].Disk) {
				c.Members[i].Filled = filled
			}
		}
	}
	return c, nil
}

// UndatedMoves returns the generation of the last cutover that Member.Filled does not cover.
func (v *Volume) UndatedMoves() uint64 {
	if v.FilledFrom == 0 {
		return v.Moved
	}
	return v.FilledFrom - 1
}

// HasMigrated reports whether disk d had received all its migrated shards when it stored a list.
// The disk may have missed cutovers that brought it nothing, or whose copy it had completed.
func (v *Volume) HasMigrated(d DiskID, list *InSyncList) bool {
	moved := list.Places.Moved
	return moved == v.Moved || (moved >= v.UndatedMoves() && moved < v.Moved && !v.Member(d).Filled.Above(0, list))
}

// DestOnlyDisks returns the disks that hold only destination shards. They count as in sync, but
// none of the volume's data can be read from them.
func DestOnlyDisks(dests []DestShard, extents []Extent) DiskSet {
	only := DestDisks(dests)
	for i := 0; i < len(extents) && len(only) > 0; i++ {
		for _, p := range extents[i].Shards {
			if only.Has(p.Disk) {
				only = only.Without(p.Disk)
			}
		}
	}
	return only
}
