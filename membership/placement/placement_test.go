package placement

import (
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"clade/raid"
)

func randomDisks(r *rand.Rand, maxFreeMiB int64) (disks []Disk) {
	for i := range 3 + r.IntN(40) {
		node := raid.NodeID(1 + r.IntN(8))
		disks = append(disks,
			Disk{ID: raid.DiskID(i + 1), Node: node, Machine: node / 3, FreeMiB: r.Int64N(maxFreeMiB)})
	}
	return disks
}

// The heaps pick what a sort of all disks would.
func TestSpacePicksTheEmptiestDisks(t *testing.T) {
	for seed := range uint64(100) {
		r := rand.New(rand.NewPCG(seed, 8))
		domain := []Domain{ByMachine, ByNode, ByDisk}[seed%3]
		s := newSpace(randomDisks(r, 5000), domain, 0)
		var all []*Disk
		for _, x := range s.domains {
			all = append(all, x.disks...)
		}
		picked := make([]*Disk, 1+r.IntN(len(s.domains)))
		for i := range 50 {
			var want []*Disk
			slices.SortFunc(all, byFree)
			for _, d := range all {
				if len(want) < len(picked) && !slices.ContainsFunc(want, func(o *Disk) bool {
					return domain.Same(o, d)
				}) {
					want = append(want, d)
				}
			}
			if !s.pick(picked, limits{}) || !slices.Equal(picked, want) {
				t.Fatalf("seed %d, extent %d: other disks than a sort picks", seed, i)
			}
			s.take(picked, min(r.Int64N(100), picked[len(picked)-1].FreeMiB))
		}
	}
}

func TestExactlyTheCapacityCanBeAllocated(t *testing.T) {
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 9))
		disks, domain := randomDisks(r, 40), []Domain{ByMachine, ByNode, ByDisk}[seed%3]
		width := 1 + r.IntN(domain.Count(disks))
		n := int(Capacity(disks, domain, width, 3))
		req := Request{Domain: domain, Width: width, ShardMiB: slices.Repeat([]uint32{3}, n), UnitMiB: 3,
			PerMachine: []int{1, 2}}
		if _, err := Extents(disks, req); err != nil {
			t.Fatalf("seed %d: %d extents should fit: %v", seed, n, err)
		}
		req.ShardMiB = append(req.ShardMiB, 3)
		_, err := Extents(disks, req)
		if full, ok := errors.AsType[*FullError](err); !ok || full.ShardMiB/3 != uint64(n) {
			t.Fatalf("seed %d: one more than %d extents: %#v", seed, n, err)
		}
	}
}
