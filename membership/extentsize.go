package membership

import (
	"cmp"
	"slices"

	"clade/membership/placement"
	"clade/raid"
)

// extentsGoal is the number of extents above which a volume gets larger ones. Takeovers, plans and
// metadata backups take time for each extent, so their number must not grow with the capacity. It
// is part of feature level CapLargeExtents: all replicas must compute the same.
const extentsGoal = 1 << 12

// enlarge chooses the size of the new extents of a volume that will have allocated totalBytes.
func (a *allocation) enlarge(s *State, totalBytes uint64) {
	mib := cmp.Or(a.extentMiB, DefaultExtentMiB)
	for totalBytes>>20 > extentsGoal*mib && mib <= MaxExtentMiB/2 {
		mib *= 2
	}
	if s.Has(CapLargeExtents) && totalBytes>>20 > extentsGoal*DefaultExtentMiB {
		a.extentMiB, a.largeMiB = DefaultExtentMiB, mib
	}
}

// capacity returns how many whole extents fit on the disks.
func (a allocation) capacity() uint64 {
	_, shardMiB := a.extents()
	return placement.Capacity(a.disks, a.domain.Kind(), a.layout.Width(), shardMiB)
}

// placeLarge places as many large extents as fit. Extents of the default size fill the space that
// remains, so large extents cost no capacity.
func (a allocation) placeLarge(s *State) ([]raid.Extent, error) {
	large, rest := a, a
	large.extentMiB, large.largeMiB, rest.largeMiB = a.largeMiB, 0, 0
	if err := rest.checkCapacity(s); err != nil {
		return nil, err
	}
	n, shardMiB := large.extents()
	large.bytes = min(a.bytes, min(n, large.capacity())*shardMiB*uint64(a.layout.K)<<20)
	if large.bytes == 0 {
		return rest.place(s)
	}
	extents, err := large.place(s)
	if err != nil || large.bytes == a.bytes {
		return extents, err
	}
	small := rest
	small.bytes, small.disks = a.bytes-large.bytes, slices.Clone(a.disks)
	for i := range extents {
		for _, p := range extents[i].Shards {
			small.disks.Disk(p.Disk).FreeMiB -= int64(extents[i].Regions)
		}
	}
	tail, err := small.place(s)
	if err != nil || len(extents)+len(tail) > MaxExtents {
		// The last few extents of a full cluster may only fit if all are equal.
		return rest.place(s)
	}
	return append(extents, tail...), nil
}

// checkCapacity refuses what cannot fit without placing it, which would block all nodes for long.
func (a allocation) checkCapacity(s *State) error {
	n, shardMiB := a.extents()
	switch fit := a.capacity(); {
	case a.domain.Kind().Count(a.disks) < a.layout.Width():
		return a.explain(s, &placement.FewDomainsError{})
	case n > fit+1: // the last extent may be smaller
		fullest := slices.MinFunc(a.disks, func(x, y placement.Disk) int { return cmp.Compare(x.FreeMiB, y.FreeMiB) })
		return &noSpaceError{fit * shardMiB * uint64(a.layout.K), fullest}
	}
	return nil
}

// LayoutShardsMax limits the shards of a new layout, because the state lists each of them until the
// cutover. From CapLargeExtents on, it allows the widest layout for extentsGoal extents.
func LayoutShardsMax(featureLevel int) int {
	if CapLargeExtents.At(featureLevel) {
		return extentsGoal * raid.ShardsMax
	}
	return 1 << 16
}
