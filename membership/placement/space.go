package placement

import (
	"cmp"
	"slices"

	"clade/raid"
)

// space is a heap of failure domains, each a heap of its disks, with the most free space on top.
// 100 TiB is 100,000 extents on up to thousands of disks, placed while the node waits: sorting for
// each extent would take seconds.
type space struct {
	domains []domainSpace
	unitMiB uint64 // see Request.UnitMiB
	popped  int    // domains that pick has moved to the end of the heap
}

type domainSpace struct {
	disks []*Disk
	fits  uint64 // shards of unitMiB
}

func newSpace(disks []Disk, domain Domain, unitMiB uint64) *space {
	disks = slices.Clone(disks)
	slices.SortFunc(disks, func(a, b Disk) int { return cmp.Compare(domain.of(&a), domain.of(&b)) })
	s := &space{unitMiB: unitMiB}
	for i := range disks {
		d := &disks[i]
		d.FreeMiB = max(d.FreeMiB, 0)
		if i == 0 || !domain.Same(d, &disks[i-1]) {
			s.domains = append(s.domains, domainSpace{})
		}
		x := &s.domains[len(s.domains)-1]
		x.disks, x.fits = append(x.disks, d), x.fits+s.fit(d)
	}
	for i := range s.domains {
		slices.SortFunc(s.domains[i].disks, byFree) // a sorted slice is a heap
	}
	slices.SortFunc(s.domains, byFit)
	return s
}

// mayHold reports whether the free space is enough in total for the limits. It saves attempts that
// would fail only after most extents.
func (s *space) mayHold(r Request, l limits) bool {
	var column, usable int64 // column: one shard of every extent
	for _, mib := range r.ShardMiB {
		column += int64(mib)
	}
	perMachine, perRack := int64(cmp.Or(l.machine, r.Width)), int64(cmp.Or(l.rack, r.Width))
	machines, racks := map[raid.NodeID]int64{}, map[raid.NodeID]int64{}
	for _, x := range s.domains {
		free := int64(0)
		for _, d := range x.disks {
			free += d.FreeMiB
		}
		machine, rack := x.disks[0].Machine, x.disks[0].Rack
		more := min(free, column, perMachine*column-machines[machine], perRack*column-racks[rack])
		machines[machine] += more
		racks[rack] += more
		usable += more
	}
	return usable >= int64(r.Width)*column
}

// allocate places the extents within the limits.
func (s *space) allocate(r Request, l limits) ([][]raid.DiskID, error) {
	extents, ids := make([][]raid.DiskID, len(r.ShardMiB)), make([]raid.DiskID, 0, len(r.ShardMiB)*r.Width)
	picked, placedMiB := make([]*Disk, r.Width), uint64(0)
	for i, mib := range r.ShardMiB {
		if !s.pick(picked, l) {
			return nil, &FewDomainsError{len(s.domains)}
		}
		if fullest := picked[r.Width-1]; fullest.FreeMiB < int64(mib) {
			return nil, &FullError{fullest.ID, placedMiB + uint64(fullest.FreeMiB)}
		}
		s.take(picked, int64(mib))
		placedMiB += uint64(mib)
		for _, d := range picked {
			ids = append(ids, d.ID)
		}
		extents[i] = ids[i*r.Width:]
		slices.Sort(extents[i])
	}
	return extents, nil
}

func (s *space) fit(d *Disk) uint64 {
	if s.unitMiB == 0 {
		return 0
	}
	return uint64(d.FreeMiB) / s.unitMiB
}

// byFree sorts the emptiest disk first; the id makes the order total.
func byFree(a, b *Disk) int {
	if a.FreeMiB != b.FreeMiB {
		return cmp.Compare(b.FreeMiB, a.FreeMiB)
	}
	return cmp.Compare(a.ID, b.ID)
}

func byFit(a, b domainSpace) int {
	if a.fits != b.fits {
		return cmp.Compare(b.fits, a.fits)
	}
	return byFree(a.disks[0], b.disks[0])
}

// pick fills out with the emptiest disk of each of len(out) domains, and reports whether there were
// enough. It moves the domains that it has visited to the end of the heap; take puts them back.
func (s *space) pick(out []*Disk, l limits) bool {
	h, found := s.domains, 0
	for s.popped = 0; found < len(out) && s.popped < len(h); s.popped++ {
		n := len(h) - 1 - s.popped
		if d := h[0].disks[0]; l.admit(out[:found], d) {
			out[found] = d
			found++
		}
		h[0], h[n] = h[n], h[0]
		siftDown(h[:n], domainBefore)
	}
	return found == len(out)
}

// take allocates mib on each of the disks that pick has just returned.
func (s *space) take(picked []*Disk, mib int64) {
	h := s.domains
	for n := len(h) - s.popped; n < len(h); n++ {
		if last := len(picked) - 1; last >= 0 && picked[last] == h[n].disks[0] {
			h[n].fits -= s.fit(picked[last])
			picked[last].FreeMiB -= mib
			h[n].fits += s.fit(picked[last])
			siftDown(h[n].disks, diskBefore)
			picked = picked[:last]
		}
		siftUp(h[:n+1], domainBefore)
	}
}

func diskBefore(a, b *Disk) bool         { return byFree(a, b) < 0 }
func domainBefore(a, b domainSpace) bool { return byFit(a, b) < 0 }

// siftDown restores a heap whose first element may be too far up.
func siftDown[T any](h []T, before func(a, b T) bool) {
	for i := 0; ; {
		child := 2*i + 1
		if child >= len(h) {
			return
		}
		if child+1 < len(h) && before(h[child+1], h[child]) {
			child++
		}
		if !before(h[child], h[i]) {
			return
		}
		h[i], h[child] = h[child], h[i]
		i = child
	}
}

// siftUp restores a heap whose last element may be too far down.
func siftUp[T any](h []T, before func(a, b T) bool) {
	for i := len(h) - 1; i > 0; {
		parent := (i - 1) / 2
		if !before(h[i], h[parent]) {
			return
		}
		h[i], h[parent] = h[parent], h[i]
		i = parent
	}
}
