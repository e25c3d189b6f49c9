package membership

import (
	"fmt"
	"slices"

	"clade/raid"
)

// FreeRuns lists the contiguous free runs of fragmented disks, in MiB and in allocation order. On
// such a disk, each shard needs a run that is large enough. A disk that is not listed is assumed to
// hold any shards that fit in its total free space.
//
// The runs are not in the replicated state, so the node that proposes to create or grow a volume
// collects them first.
type FreeRuns map[raid.DiskID][]uint64

// tooFragmented returns a disk whose runs cannot hold its shards of the extents, or 0.
func (p FreeRuns) tooFragmented(extents []raid.Extent) raid.DiskID {
	free := map[raid.DiskID][]uint64{}
	for i := range extents {
		for _, at := range extents[i].Shards {
			runs, seen := free[at.Disk]
			if !seen {
				runs = slices.Clone(p[at.Disk])
				free[at.Disk] = runs
			}
			if len(runs) == 0 {
				continue
			}
			n := uint64(extents[i].Regions)
			j := slices.IndexFunc(runs, func(run uint64) bool { return run >= n })
			if j < 0 {
				return at.Disk
			}
			runs[j] -= n
		}
	}
	return 0
}

// avoidFragmented narrows the disks of a new volume so that its shards fit in their free runs. If
// that fails, it returns a disk that is too fragmented. It returns 0 if the shards fit, or if
// placement fails for another reason.
func (c *Create) avoidFragmented(s *State, p FreeRuns) raid.DiskID {
	first := raid.DiskID(0)
	with := *c
	with.Domain = c.domain(s) // fewer disks must not weaken the default
	for range fitTries {
		extents, err := with.allocation(s).place(s)
		if err != nil {
			return first
		}
		d := p.tooFragmented(extents)
		if d == 0 {
			c.Disks, c.Domain = with.Disks, with.Domain
			return 0
		}
		if first == 0 {
			first = d
		}
		if len(with.Disks) == 0 {
			for i := range s.Disks {
				with.Disks = append(with.Disks, s.Disks[i].ID)
			}
		}
		if with.Disks = raid.NewDiskSet(with.Disks...).Without(d); len(with.Disks) == 0 {
			// an empty set would mean all disks
			return first
		}
	}
	return first
}

// Limits of the search. Placing a large volume is slow, and blocks the node.
const (
	fitTries      = 16
	fitExtentsMax = 1 << 12 // with more extents, no alternative sizes are tried
)

// FitFreeRuns returns an error if the free space is too fragmented for a new volume. The error
// names a volume size and an extent size that would fit.
func (c *Create) FitFreeRuns(s *State, p FreeRuns) error {
	if len(p) == 0 || c.validate(s) != nil {
		return nil // Apply returns the error
	}
	d := c.avoidFragmented(s, p)
	if d == 0 {
		return nil
	}
	k := uint64(c.Layout.K)
	n, each := c.allocation(s).extents()
	if n > fitExtentsMax {
		return fmt.Errorf("volume %q: %w; use a smaller --size or --extent", c.Name, errFragmented(p, d))
	}
	extent := largest(each-1, func(mib uint64) bool {
		with := *c
		with.ExtentMiB = uint32(mib * k)
		n, _ := with.allocation(s).extents()
		return n <= fitExtentsMax && with.avoidFragmented(s, p) == 0
	}) * k
	size := largest(c.SizeBytes>>20, func(mib uint64) bool {
		with := *c
		with.SizeBytes = mib << 20
		return with.avoidFragmented(s, p) == 0
	})
	return fmt.Errorf("volume %q: %w; %s", c.Name, errFragmented(p, d), choices(size, extent))
}

// FitFreeRuns returns an error if the free space is too fragmented for the new extents of a volume.
// The error names a size that would fit.
func (c *Grow) FitFreeRuns(s *State, p FreeRuns) error {
	v := s.Volume(c.Vol)
	if len(p) == 0 || v == nil || c.SizeBytes <= v.SizeBytes() || v.Enlarges() {
		return nil
	}
	short := func(bytes uint64) (raid.DiskID, error) {
		with := *c
		with.SizeBytes = bytes
		extents, err := with.place(s, v)
		return p.tooFragmented(extents), err
	}
	d, err := short(c.SizeBytes)
	if err != nil || d == 0 {
		return nil
	}
	if c.SizeBytes-v.SizeBytes() > fitExtentsMax*DefaultExtentMiB<<20 {
		return fmt.Errorf("volume %q: %w; use a smaller --size", v.Name, errFragmented(p, d))
	}
	has := v.SizeBytes() >> 20
	more := largest(c.SizeBytes>>20-has, func(mib uint64) bool {
		d, err := short((has + mib) << 20)
		return err == nil && d == 0
	})
	if more == 0 {
		return fmt.Errorf("volume %q cannot grow: %w; add a disk, or delete a volume", v.Name, errFragmented(p, d))
	}
	return fmt.Errorf("volume %q: %w; %s", v.Name, errFragmented(p, d), choices(has+more, 0))
}

func errFragmented(p FreeRuns, d raid.DiskID) error {
	return fmt.Errorf("the free space of disk %d is fragmented: the largest piece has %d MiB: %w",
		d, slices.Max(p[d]), ErrNoSpace)
}

func choices(sizeMiB, extentMiB uint64) string {
	switch {
	case extentMiB > 0 && sizeMiB > 0:
		return fmt.Sprintf("there is space for --extent %dMiB, or --size %dMiB", extentMiB, sizeMiB)
	case extentMiB > 0:
		return fmt.Sprintf("there is space for --extent %dMiB", extentMiB)
	case sizeMiB > 0:
		return fmt.Sprintf("there is space for --size %dMiB", sizeMiB)
	}
	return "add a disk, or delete a volume"
}

// largest searches for the largest n up to limit that fits, and returns 0 if it finds none. The
// result is approximate if fits is not monotonic.
func largest(limit uint64, fits func(n uint64) bool) uint64 {
	good := uint64(0)
	for step := limit; step > 0; step /= 2 {
		for good+step <= limit && fits(good+step) {
			good += step
		}
	}
	return good
}
