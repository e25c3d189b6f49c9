package raid

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// TestEveryExtentKeepsWhatACountOfAllShardsSays, though it hardly ever counts them.
func TestEveryExtentKeepsWhatACountOfAllShardsSays(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	seen := map[bool]int{}
	for range 2000 {
		v := &Volume{Layout: Layout{K: 1 + rng.IntN(3), M: rng.IntN(3), UnitBytes: BlockBytes}}
		var used DiskSet
		for range 1 + rng.IntN(4) {
			x := Extent{Regions: 1}
			for _, d := range rng.Perm(8)[:v.Layout.Width()] {
				x.Shards = append(x.Shards, Placement{Disk: DiskID(d + 1)})
				used = used.With(DiskID(d + 1))
			}
			v.Extents = append(v.Extents, x)
		}
		if rng.IntN(4) > 0 { // what a volume is to grow by has no members
			for _, d := range used {
				v.Members = append(v.Members, Member{Disk: d})
			}
		}
		s := DiskSet{}
		for d := range 10 {
			if rng.IntN(3) > 0 {
				s = s.With(DiskID(d + 1))
			}
		}
		want := !slices.ContainsFunc(v.Extents, func(x Extent) bool {
			n := 0
			for _, p := range x.Shards {
				if s.Has(p.Disk) {
					n++
				}
			}
			return n < v.Layout.K
		})
		if got := v.EveryExtentKeeps(s); got != want {
			t.Fatalf("%t for %v of %+v", got, s, v)
		}
		seen[want]++
	}
	if seen[true] < 200 || seen[false] < 200 {
		t.Errorf("seen %v", seen)
	}
}
