package store

import (
	"math/bits"

	"clade/raid/rule"
)

// reusableChunks tracks the chunks that a long write may overwrite: those to which recovery after a
// power cut cannot refer. That holds once both checkpoints on the disk were begun after the chunk's
// last use (S18). On disks before format 4 the sets are nil, and no chunk is reusable.
type reusableChunks struct {
	named   [2]chunkSet // by image slot: the chunks that its checkpoint names, or that were used since
	pending chunkSet    // likewise for the checkpoint in progress; nil: there is none
	// Chunks that long writes have used or regions have vacated; no new shard gets them while a
	// checkpoint may still name them.
	quarantined chunkSet

	// The words at which the searches for a free chunk and a free run continue. The node's core may
	// take a chunk for every MiB, and must not pass over all allocated space each time.
	freeFrom, runFrom uint64
}

// newReusableChunks is for a disk that was just opened: its checkpoints and its journal may name
// any chunk.
func newReusableChunks(chunks uint64) reusableChunks {
	g := reusableChunks{quarantined: newChunkSet(chunks)}
	for i := range g.named {
		g.named[i] = newChunkSet(chunks)
		g.named[i].addRun(run{0, chunks})
	}
	return g
}

// use notes that chunks are in use.
func (g *reusableChunks) use(r run) {
	for _, s := range [...]chunkSet{g.named[0], g.named[1], g.pending} {
		if s != nil {
			s.addRun(r)
		}
	}
}

// take returns a chunk for a long write: `near` if that is free, otherwise the first one. The same
// chunks are thus reused, and a sparse file grows no more than it must. A sequential stream,
// however, continues in a free run: two streams that took the first chunk in turns would split
// their shards at every region. ok is false if there is none.
func (g *reusableChunks) take(near, chunks uint64, stream bool) (chunk uint64, ok bool) {
	if g.quarantined == nil {
		return 0, false
	}
	if stream && (near >= chunks || !g.free(near)) {
		near = g.freeRun(chunks)
	}
	if near >= chunks || !g.free(near) {
		near = g.firstFree()
	}
	if near >= chunks {
		return 0, false
	}
	if !rule.Assert(g.free(near), "no checkpoint names the chunk of a long write (S18)") {
		return 0, false // the write goes to the journal instead
	}
	g.use(run{near, 1})
	g.quarantined.add(near)
	return near, true
}

// freeRun returns the first of 64 neighbouring chunks that are free; `chunks` if there are none.
func (g *reusableChunks) freeRun(chunks uint64) uint64 {
	for ; g.runFrom < chunks/64; g.runFrom++ {
		if g.word(g.runFrom) == 0 {
			return g.runFrom * 64
		}
	}
	return chunks
}

// firstFree returns the first free chunk, or a number beyond the last chunk.
func (g *reusableChunks) firstFree() uint64 {
	for ; g.freeFrom < uint64(len(g.quarantined)); g.freeFrom++ {
		if w := ^g.word(g.freeFrom); w != 0 {
			return g.freeFrom*64 + uint64(bits.TrailingZeros64(w))
		}
	}
	return g.freeFrom * 64
}

// word returns the bitmap of 64 chunks, with a bit set for each that is not reusable.
func (g *reusableChunks) word(i uint64) uint64 {
	w := g.named[0][i] | g.named[1][i]
	if g.pending != nil {
		w |= g.pending[i]
	}
	return w
}

func (g *reusableChunks) free(chunk uint64) bool { return g.word(chunk/64)&(1<<(chunk%64)) == 0 }

// vacated notes that a region has moved out of a chunk.
func (g *reusableChunks) vacated(chunk uint64) { g.quarantined.add(chunk) }

// begin notes the chunks that a new checkpoint names.
func (g *reusableChunks) begin(names chunkSet) { g.pending = names }

// drop forgets the checkpoint in progress, which was aborted.
func (g *reusableChunks) drop() {
	g.pending = nil
	g.freeFrom, g.runFrom = 0, 0
}

// end notes that the checkpoint in progress is complete, with its image in the given slot.
func (g *reusableChunks) end(image uint32) {
	if g.pending == nil {
		return
	}
	g.named[image], g.pending = g.pending, nil
	for i := range g.quarantined {
		g.quarantined[i] &= g.named[0][i] | g.named[1][i]
	}
	g.freeFrom = 0
	g.runFrom = g.firstFree() / 64
}

// allocatable returns the parts of free runs that are not quarantined.
func (g *reusableChunks) allocatable(free []run) (out []run) {
	if g.quarantined == nil {
		return free
	}
	for _, r := range free {
		for at, end := r.at, r.at+r.n; at < end; {
			from := g.quarantined.next(at, end, false)
			to := g.quarantined.next(from, end, true)
			if from < to {
				out = append(out, run{from, to - from})
			}
			at = to
		}
	}
	return out
}
