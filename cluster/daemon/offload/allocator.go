package offload

import "clade/raid"

// batchBlocks lasts a busy loop for a few milliseconds, in which the next batch is allocated.
const batchBlocks = 512

// Allocator allocates blocks for a loop that offloads. While a cache grows, clearing new memory and
// its page faults would otherwise take up to 40 % of the loop's time. The zero value is ready.
type Allocator struct {
	batch chan [][]byte // nil unless a batch has been ordered
}

// Refill keeps the loop's free list from running empty. It never waits.
func (a *Allocator) Refill(free *raid.Blocks) {
	select {
	case batch := <-a.batch:
		a.batch = nil
		for _, block := range batch {
			free.Give(block)
		}
	default:
	}
	if a.batch == nil && free.Len() < batchBlocks {
		a.batch = make(chan [][]byte, 1)
		go allocate(a.batch)
	}
}

func allocate(result chan<- [][]byte) {
	batch := make([][]byte, batchBlocks)
	for i := range batch {
		batch[i] = make([]byte, raid.BlockBytes) // separately, so that no cached block retains others
		batch[i][0] = 1                          // causes the page fault
	}
	result <- batch
}
