package owner

import (
	"math/rand/v2"
	"slices"
	"testing"

	"clade/raid"
)

func TestRowSetAgreesWithBitmaps(t *testing.T) {
	for seed := range uint64(16) {
		random := rand.New(rand.NewPCG(seed, 1))
		var sets [2]rowSet
		model := map[raid.RegionKey]blockSet{}
		spread := []uint32{600, 2 * sectionRows}[seed/4%2] // around a boundary of two sections
		for i := range sets {
			for range []int{200, 12000}[seed>>i&1] {
				key := raid.RowKey{Extent: random.Uint32N(2), Block: sectionRows - spread/2 + random.Uint32N(spread)}
				n := min(1+random.Uint32N(3), raid.BlocksPerRegion-key.Block%raid.BlocksPerRegion)
				sets[i].addRun(key, n)
				members := model[key.Region()]
				for row := range n {
					members.add(key.Block + row)
				}
				model[key.Region()] = members
			}
		}
		sets[0].addAll(&sets[1])
		listed := sets[0].regionsByExtent()
		if n := len(listed[0]) + len(listed[1]); n != len(model) {
			t.Fatalf("seed %d: %d regions are listed, want %d", seed, n, len(model))
		}
		for i := range uint32(6 * sectionRegions) {
			k := raid.RegionKey{Extent: i % 2, Region: i / 2}
			want, used := model[k]
			if sets[0].region(k) != want || slices.Contains(listed[k.Extent], k.Region) != used {
				t.Fatalf("seed %d: region %v differs", seed, k)
			}
		}
		if sets[0].bytes > 4*(sectionBytes+bitmapBytes) {
			t.Errorf("seed %d: four sections take %d bytes", seed, sets[0].bytes)
		}
	}
}

func TestMissedListHoldsTwoMillionScatteredBlocks(t *testing.T) {
	x := &disk{}
	x.trackMissed(2, nil, nil)
	for i := range uint32(2_000_000) {
		x.away.misses(raid.RowKey{Block: i * 1342}) // over 10 TiB
	}
	if !x.away.missed.covers(2) {
		t.Error("the list was discarded")
	}
}
