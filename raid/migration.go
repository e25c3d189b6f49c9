package raid

import (
	"cmp"
	"slices"

	"clade/raid/rule"
)

// A shard moves to another disk while it is served. A twin is its future copy there: from the epoch that begins with it on, every batch brings it the
// blocks that the shard gets, and the owner copies the older ones. When all twins are full, the next epoch begins with each of them in its shard's place
// (Exchange). Until then nothing depends on a twin: it does not count as one of the extent's k+m shards.

// DestShard is the future copy of the shard at a position of an extent.
type DestShard struct {
	Extent   uint32 `json:"extent"`
	Position int    `json:"position"` // index in Extent.Shards
	Placement

	Regions uint32 `json:"regions,omitempty"` // of a twin with another layout (Recoding); 0: as many as its extent has
}

// MiB returns the size of a twin of volume v.
func (t *DestShard) MiB(v *Volume) uint32 { return cmp.Or(t.Regions, v.Extents[t.Extent].Regions) }

// NewestGen returns the generation of the newest twins of a volume, 0 if there are none.
func NewestGen(dests []DestShard) uint64 {
	if len(dests) == 0 {
		return 0
	}
	return dests[len(dests)-1].Gen
}

// DropDests forgets the twins. v must be a Clone.
func (v *Volume) DropDests() { v.Dests, v.Copied, v.Swapped, v.Recoding = nil, 0, false, Recoding{} }

// Exchangeable reports whether the volume has twins, and would be whole with these in place: with another layout every extent needs them.
func (v *Volume) Exchangeable() bool {
	return len(v.Dests) > 0 && (!v.Recodes() || v.Recoded() == len(v.Extents))
}

// DestRegions returns how many regions the twins have together. Volume.Copied counts them in this order: by twin, then by region. With another
// layout, the twins of an extent count as one.
func (v *Volume) DestRegions() (n uint32) {
	for i := 0; i < len(v.Dests); i += v.Recoding.GroupSize() {
		n += v.Dests[i].MiB(v)
	}
	return n
}

// Full reports whether the volume has twins that could take the places of their shards.
func (v *Volume) Full() bool {
	return v.Exchangeable() && !v.Swapped && (v.Copied == v.DestRegions() || rule.Off("T3"))
}

// EndsBy reports whether the exchange gives a volume that has too few disks enough of them; s are
// those that answer.
func (v *Volume) EndsBy(s DiskSet) bool {
	if !v.Full() {
		return false
	}
	n := v.Clone()
	n.Exchange()
	return n.CutoverDisks().SubsetOf(s) && n.EveryExtentKeeps(s)
}

// Exchange puts each twin in its shard's place, and the other way round. Done twice it changes nothing. v must be a Clone.
func (v *Volume) Exchange() {
	v.Swapped = !v.Swapped
	if v.Recodes() {
		v.exchangeLayout()
		return
	}
	extents, dests := slices.Clone(v.Extents), slices.Clone(v.Dests) // others share them
	for i := range dests {
		t := &dests[i]
		x := &extents[t.Extent]
		x.Shards = slices.Clone(x.Shards)
		t.Placement, x.Shards[t.Position] = x.Shards[t.Position], t.Placement
	}
	v.Extents, v.Dests = extents, dests
}

// DestsOn returns the twins that v places on disk d, or after an exchange the shards that twins have replaced there, in order of extent.
func (v *Volume) DestsOn(d DiskID) (out []ShardRef) {
	for _, t := range v.Dests {
		if t.Disk == d {
			out = append(out, ShardRef{Extent: t.Extent, Gen: t.Gen, Regions: t.MiB(v)})
		}
	}
	slices.SortFunc(out, func(a, b ShardRef) int { return cmp.Compare(a.Extent, b.Extent) })
	return out
}

// CutoverDisks returns the disks onto which shards move with this epoch. It begins only with all of
// them (T7): else the former places, which were complete until now, would be given up for a disk
// that has just failed.
func (v *Volume) CutoverDisks() (s DiskSet) {
	if !v.Swapped || rule.Off("T7") {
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

// Emptied returns the disks that have no shard any more once this epoch has begun with the
// exchange.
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

// moved ends the exchange when the epoch has begun: disks without a shard are the volume's no more. v must be a Clone.
func (v *Volume) moved() {
	left := v.Emptied()
	v.Members = slices.DeleteFunc(v.Members, func(m Member) bool { return left[m.Disk] })
	t := v.Dests[len(v.Dests)-1]
	if v.Recodes() {
		t.Position = 0 // all shards are new, and they may be fewer
	}
	v.Moved = v.Extents[t.Extent].Shards[t.Position].Gen
	v.DropDests()
}

// HadDiskIn reports whether disk d was the volume's when epoch e began. If it came later, it has
// none of that epoch's batches, though another round may have named it in them (T9).
func (v *Volume) HadDiskIn(d DiskID, e Epoch) bool {
	m := v.Member(d)
	return m == nil || e >= m.Came || rule.Off("T9")
}

// copied is the effect of Copied: so many regions of the twins are full. The number falls when one has to be copied again. With another
// layout it may stay, too: that makes an earlier proposal void.
func (v *Volume) copied(n uint32) (*Volume, error) {
	if len(v.Dests) == 0 || v.Swapped || n == v.Copied && !v.Recodes() || n > v.DestRegions() ||
		n > v.Copied && v.Recodes() && !v.MayRecode() {
		return nil, ErrSet
	}
	c := v.Clone()
	c.Copied = n
	c.Ver++
	return c, nil
}

// DestOnlyDisks returns the disks that have twins, and no shard. They count as in sync, but none of the volume's data can be read from them.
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
