package offload

import (
	"testing"
	"testing/synctest"

	"clade/raid"
)

func TestRefillSuppliesABoundedNumberOfDistinctBlocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var allocator Allocator
		var free raid.Blocks
		taken := map[*byte]bool{}
		for turn := range 50 {
			for range 3 {
				allocator.Refill(&free)
				synctest.Wait()
			}
			if n := free.Len(); n < batchBlocks || n >= 2*batchBlocks {
				t.Fatalf("turn %d: %d free blocks", turn, n)
			}
			for range 100 {
				taken[&free.Take()[0]] = true
			}
		}
		if len(taken) != 50*100 {
			t.Errorf("only %d blocks are distinct", len(taken))
		}
	})
}
