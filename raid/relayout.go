package raid

import (
	"cmp"
	"slices"

	"clade/raid/rule"
)

// A volume gets another layout while it is served. Each extent gets a twin for every shard of the
// new layout, so that it is there twice, and holds the same addresses both times. The exchange then
// replaces all shards and the layout at once. Until then these twins are only written, never read:
// all that they get is computed from the present shards (raid/owner/relayoutwrite.go,
// raid/owner/relayoutcopy.go). So the volume does not depend on them, however many of their disks
// fail.

// Recoding is a volume's way to another layout. Feature level 9.
type Recoding struct {
	Layout    Layout `json:"layout"`              // of the twins; after the exchange, and until Activate, the former one
	Unrotated int    `json:"unrotated,omitempty"` // as in Volume, for that layout

	// A resync leaves these twins out. Instead the copying begins anew when their disk is in sync again, and skips what that disk cannot have missed.
	Had    uint32 `json:"had,omitempty"`    // regions, counted as in Volume.Copied, that are full unless they have changed after AsOf
	AsOf   Seq    `json:"as_of,omitempty"`  // with it
	Halted bool   `json:"halted,omitempty"` // such a disk has returned in this epoch: the copying goes on in the next one
}

// GroupSize returns how many twins that follow each other are filled together: one, or all of an
// extent if they have another layout.
func (r *Recoding) GroupSize() int { return max(r.Layout.Width(), 1) }

// Recodes reports whether the volume's twins are the shards of another layout.
func (v *Volume) Recodes() bool { return v.Recoding.Layout.K > 0 }

// MiB returns how much of a volume with layout l the extent holds.
func (x *Extent) MiB(l Layout) uint64 { return uint64(x.Regions)*uint64(l.K) - uint64(x.Unused) }

// As returns an extent without shards that holds with layout to what x holds with layout from.
func (x *Extent) As(from, to Layout) Extent {
	mib, k := x.MiB(from), uint64(to.K)
	regions := (mib + k - 1) / k
	return Extent{Regions: uint32(regions), Unused: uint8(regions*k - mib)}
}

// Recoded returns how many extents have twins with another layout. They are the first ones: the others are those by which the volume has grown since.
func (v *Volume) Recoded() int {
	if !v.Recodes() {
		return 0
	}
	return len(v.Dests) / v.Recoding.Layout.Width()
}

// DestExtents returns the extents that the twins make up.
func (v *Volume) DestExtents() []Extent {
	l := v.Recoding.Layout
	extents, shards := make([]Extent, v.Recoded()), make([]Placement, len(v.Dests))
	for i := range v.Dests {
		shards[i] = v.Dests[i].Placement
	}
	for i := range extents {
		extents[i] = v.Extents[i].As(v.Layout, l)
		extents[i].Shards = shards[i*l.Width() : (i+1)*l.Width() : (i+1)*l.Width()]
	}
	return extents
}

// exchangeLayout is Volume.Exchange for these twins, which all extents must have.
func (v *Volume) exchangeLayout() {
	dests := make([]DestShard, 0, len(v.Extents)*v.Layout.Width())
	for i, x := range v.Extents {
		for pos, p := range x.Shards {
			dests = append(dests, DestShard{Extent: uint32(i), Position: pos, Placement: p, Regions: x.Regions})
		}
	}
	r := &v.Recoding
	v.Extents, v.Dests = v.DestExtents(), dests
	v.Layout, r.Layout = r.Layout, v.Layout
	v.Unrotated, r.Unrotated = r.Unrotated, v.Unrotated
}

// DestDisks returns the disks that have twins.
func DestDisks(dests []DestShard) (s DiskSet) {
	for i := range dests {
		if d := dests[i].Disk; !s.Has(d) {
			s = s.With(d)
		}
	}
	return s
}

// DestsOf returns those of some twins, which are sorted by extent, that belong to one extent.
func DestsOf(dests []DestShard, extent uint32) []DestShard {
	byExtent := func(t DestShard, x uint32) int { return cmp.Compare(t.Extent, x) }
	from, _ := slices.BinarySearchFunc(dests, extent, byExtent)
	to, _ := slices.BinarySearchFunc(dests, extent+1, byExtent)
	return dests[from:to]
}

// MayRecode reports whether the twins may be filled now: their disks take part in every batch, and
// have done so throughout this epoch.
func (v *Volume) MayRecode() bool {
	return !v.Recoding.Halted && DestDisks(v.Dests).SubsetOf(v.InSync())
}

// rewind is called when disk d is in sync again, and was complete up to s. If it has such twins, these lack all that came later (T18).
func (v *Volume) rewind(d DiskID, s Seq) {
	if !v.Recodes() || !DestDisks(v.Dests).Has(d) || rule.Off("T18") {
		return
	}
	r := &v.Recoding
	if r.Had > v.Copied {
		s = min(s, r.AsOf)
	}
	r.Had, r.AsOf, r.Halted, v.Copied = max(r.Had, v.Copied), s, true, 0
}
