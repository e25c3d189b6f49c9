package backup

import (
	"iter"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
)

// blockSet is a compressed set of block numbers. It needs at most about 32 MiB per TiB, and far
// less if it is sparse or has long extents.
type blockSet = roaring64.Bitmap

// Span is a range of a volume, in bytes.
type Span struct {
	Offset uint64 `json:"offset"`
	Bytes  uint64 `json:"bytes"`
}

func blocksIn(bytes uint64) uint64 { return (bytes + BlockBytes - 1) / BlockBytes }

// appendBlock adds a block of a volume of the given size to rising spans.
func appendBlock(spans []Span, block, size uint64) []Span {
	offset := block * BlockBytes
	bytes := min(BlockBytes, size-offset)
	if last := len(spans) - 1; last >= 0 && spans[last].Offset+spans[last].Bytes == offset {
		spans[last].Bytes += bytes
		return spans
	}
	return append(spans, Span{offset, bytes})
}

func spanBytes(spans []Span) (sum uint64) {
	for _, s := range spans {
		sum += s.Bytes
	}
	return sum
}

// ranges yields the first block and the length of each extent of a set.
func ranges(set *blockSet) iter.Seq2[uint64, uint64] {
	return func(yield func(first, count uint64) bool) {
		var first, count uint64
		for block := range roaring64.Values(set) {
			if block != first+count {
				if count > 0 && !yield(first, count) {
					return
				}
				first, count = block, 0
			}
			count++
		}
		if count > 0 {
			yield(first, count)
		}
	}
}

// extents is the stored form of a part's blocks: pairs of blocks to skip and blocks to include.
type extents []uint64

func extentsOf(set *blockSet) (e extents) {
	var end uint64
	for first, count := range ranges(set) {
		e = append(e, first-end, count)
		end = first + count
	}
	return e
}

func (e extents) valid() bool {
	var total uint64
	for i := 0; i+1 < len(e); i += 2 {
		if e[i] > volumeBytesMax/BlockBytes || e[i+1] == 0 || e[i+1] > partBlocksMax {
			return false
		}
		total += e[i+1]
	}
	return len(e)%2 == 0 && total <= partBlocksMax
}

func (e extents) set() *blockSet {
	set := roaring64.New()
	var end uint64
	for i := 0; i < len(e); i += 2 {
		first := end + e[i]
		end = first + e[i+1]
		addRange(set, first, end)
	}
	return set
}

// addRange adds the blocks from first up to end. Add is much faster than AddRange for a few blocks.
func addRange(set *blockSet, first, end uint64) {
	if end > first+16 {
		set.AddRange(first, end)
		return
	}
	for block := first; block < end; block++ {
		set.Add(block)
	}
}

// blocksOf returns all blocks of a layer's parts, and those with data. An insertion into a volume's
// set copies much of that set, so inserting part by part would take minutes for a large volume.
func blocksOf(layer []part) (all, data *blockSet) {
	all, data = roaring64.New(), roaring64.New()
	for _, p := range layer {
		all.Or(p.Zeros.set())
		data.Or(p.Data.set())
	}
	all.Or(data)
	return all, data
}
