package owner

import (
	"math/rand/v2"
	"slices"
	"testing"

	"clade/raid"
)

func TestRegionListsMatchASliceAndAMap(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	var queue regionQueue
	var list []raid.RegionKey
	var k raid.RegionKey
	changes, want := newLastChanges(), map[raid.RegionKey]lastChange{}
	seqs := []raid.Seq{0, 3, 4, unknownChange}
	for range 5000 {
		k.Region++
		switch rng.IntN(8) {
		case 0:
			k.Extent = rng.Uint32N(2)
		case 1:
			k.Region = rng.Uint32N(3 * seqsPerPage)
		}
		if queue.contains(k) != slices.Contains(list, k) || queue.len != len(list) || changes.get(k) != want[k] {
			t.Fatalf("region %v: queue %v, want %v; change %v, want %v", k, queue, list, changes.get(k), want[k])
		}
		want[k] = lastChange{seqs[rng.IntN(4)], seqs[rng.IntN(4)]}
		changes.set(k, want[k])
		queue.push(k)
		for list = append(list, k); len(list) > 0 && rng.IntN(2) == 0; list = list[1:] {
			if got := queue.pop(); got != list[0] {
				t.Fatalf("pop returns %v, want %v", got, list[0])
			}
		}
	}
}
