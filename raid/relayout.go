package raid

import (
	"cmp"
	"slices"
)

// A volume changes its layout while it is being served. Each extent gets a destination shard for
// every shard of the new layout, so the extent exists twice, with the same addresses. The cutover
// then replaces all shards and the layout atomically. Until then the destination shards are only
// written, never read: their contents are computed from the current shards
// (raid/owner/relayoutwrite.go, raid/owner/relayoutcopy.go). So the volume does not depend on them,
// however many of their disks fail.

// Recoding is the state of a layout change. Feature level 9.
type Recoding struct {
	// Layout is the new layout. Between the cutover and Activate, it is the previous layout.
	Layout    Layout `json:"layout"`
	Unrotated int    `json:"unrotated,omitempty"` // as in Volume, for that layout

	// A resync skips these destination shards. Instead, copying restarts when their disk is in sync
	// again, and skips the regions that the disk cannot have missed.
	Had    uint32 `json:"had,omitempty"`    // regions (as in Volume.Copied) that are full unless changed after AsOf
	AsOf   Seq    `json:"as_of,omitempty"`  // see Had
	Halted bool   `json:"halted,omitempty"` // such a disk returned in this epoch; copying resumes in the next epoch
}

// GroupSize returns how many consecutive destination shards are filled together: one, or in a
// layout change all those of an extent.
func (r *Recoding) GroupSize() int { return max(r.Layout.Width(), 1) }

// Recodes reports whether the volume's destination shards belong to a layout change.
func (v *Volume) Recodes() bool { return v.Recoding.Layout.K > 0 }

// MiB returns how much volume data the extent holds with layout l.
func (x *Extent) MiB(l Layout) uint64 { return uint64(x.Regions)*uint64(l.K) - uint64(x.Unused) }

// As converts x from one layout to another: the result holds the same data, and has no shards.
func (x *Extent) As(from, to Layout) Extent {
	mib := x.MiB(from)
	k := uint64(to.K)
	regions := (mib + k - 1) / k
	return Extent{Regions: uint32(regions), Unused: uint8(regions*k - mib)}
}

// Recoded returns how many extents have destination shards for the new layout. These extents come
// first; the others were added by growth since the layout change began.
func (v *Volume) Recoded() int {
	if !v.Recodes() {
		return 0
	}
	return len(v.Dests) / v.Recoding.Layout.Width()
}

// DestExtents returns the extents that the destination shards form.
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

// exchangeLayout is Volume.Exchange for a layout change. Every extent must have destination shards.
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

// DestDisks returns the disks that hold the destination shards.
func DestDisks(dests []DestShard) (s DiskSet) {
	for i := range dests {
		if d := dests[i].Disk; !s.Has(d) {
			s = s.With(d)
		}
	}
	return s
}

// DestsOf returns the destination shards of one extent. dests must be sorted by extent.
func DestsOf(dests []DestShard, extent uint32) []DestShard {
	byExtent := func(t DestShard, x uint32) int { return cmp.Compare(t.Extent, x) }
	from, _ := slices.BinarySearchFunc(dests, extent, byExtent)
	to, _ := slices.BinarySearchFunc(dests, extent+1, byExtent)
	return dests[from:to]
}

// MayRecode reports whether the destination shards may be filled now: their disks take part in
// every batch, and have done so throughout this epoch.
func (v *Volume) MayRecode() bool {
	return !v.Recoding.Halted && DestDisks(v.Dests).SubsetOf(v.InSync())
}

// rewind is called when disk d, which was complete up to s, is in sync again. Any destination
// shards of a layout change on that disk lack all later writes (T18).
func (v *Volume) rewind(d DiskID, s Seq) {
	if !v.Recodes() || !DestDisks(v.Dests).Has(d) {
		return
	}
	r := &v.Recoding
	if r.Had > v.Copied {
		s = min(s, r.AsOf)
	}
	r.Had, r.AsOf, r.Halted, v.Copied = max(r.Had, v.Copied), s, true, 0
}
