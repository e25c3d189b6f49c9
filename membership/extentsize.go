package membership

import (
	"cmp"
	"slices"

	"clade/membership/placement"
	"clade/raid"
)

// extentsGoal is the number of extents above which a volume gets larger ones. Takeovers, plans and
// metadata backups take time for each extent, so their number must not grow with the capacity. It
// is part of feature level capLargeExtents: all replicas must compute the same.
const extentsGoal = 1 << 12

// enlarge chooses the size of the new extents of a volume that will have allocated totalBytes.
func (a *allocation) enlarge(s *State, totalBytes uint64) {
	mib := cmp.Or(a.extentMiB, DefaultExtentMiB)
	for totalBytes>>20 > extentsGoal*mib && mib <= MaxExtentMiB/2 {
		mib *= 2
	}
	if s.Has(capLargeExtents) && totalBytes>>20 > extentsGoal*DefaultExtentMiB {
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
	if err := a.checkCapacity(s); err != nil {
		return nil, err
	}
	large := a.withExtents(a.largeMiB)
	n, _ := large.extents()
	n = min(n, large.capacity())
	extents, err := a.placeMixed(s, n)
	if err != nil { // the last few extents of a full cluster may only fit if all are equal
		return a.placeMixed(s, 0)
	}
	probe := a.withExtents(1)
	probe.bytes = 1
	crowding := a.crowding(extents)
	if best, err := probe.place(s); err != nil || crowding <= a.crowding(best) {
		return extents, nil
	}
	// A rack or machine is full. It may still have space for small shards on each of its disks.
	finer, err := a.placeMixed(s, n-min(n, uint64(len(a.disks))+1))
	if err == nil && a.crowding(finer) < crowding {
		return finer, nil
	}
	return extents, nil
}

// withExtents returns the allocation with extents of only one size.
func (a allocation) withExtents(mib uint64) allocation {
	a.extentMiB, a.largeMiB = mib, 0
	return a
}

// placeMixed places n large extents, and the rest in extents of the default size.
func (a allocation) placeMixed(s *State, n uint64) ([]raid.Extent, error) {
	large, small := a.withExtents(a.largeMiB), a.withExtents(a.extentMiB)
	if n == 0 {
		return small.place(s)
	}
	_, shardMiB := large.extents()
	large.bytes = min(a.bytes, n*shardMiB*uint64(a.layout.K)<<20)
	extents, err := large.place(s)
	if err != nil || large.bytes == a.bytes {
		return extents, err
	}
	small.bytes -= large.bytes
	small.disks = slices.Clone(a.disks)
	for i := range extents {
		for _, p := range extents[i].Shards {
			small.disks.Disk(p.Disk).FreeMiB -= int64(extents[i].Regions)
		}
	}
	if more, _ := small.extents(); n+more > MaxExtents {
		return nil, ErrInvalid
	}
	tail, err := small.place(s)
	return append(extents, tail...), err
}

// crowding ranks a placement by the most shards that an extent has in one rack, and then on one
// machine. Lower is better.
func (a allocation) crowding(extents []raid.Extent) int {
	inRack, onMachine := 0, 0
	var disks []*placement.Disk
	for i := range extents {
		disks = disks[:0]
		for _, p := range extents[i].Shards {
			d := a.disks.Disk(p.Disk)
			disks = append(disks, d)
			inRack = max(inRack, placement.InRack(disks, d.Rack))
			onMachine = max(onMachine, placement.OnMachine(disks, d.Machine))
		}
	}
	return inRack*(raid.ShardsMax+1) + onMachine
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
// cutover. From capLargeExtents on, it allows the widest layout for extentsGoal extents.
func LayoutShardsMax(featureLevel int) int {
	if capLargeExtents.At(featureLevel) {
		return extentsGoal * raid.ShardsMax
	}
	return 1 << 16
}
