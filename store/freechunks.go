package store

import "clade/raid/rule"

// ground knows the chunks that a long write may overwrite: those that nothing names which counts after a power cut. That is so once both checkpoints on the
// disk were begun after the last use of the chunk (S18). Without sets, of disks before format 4, it knows none.
type ground struct {
	named   [2]chunkSet // by place of the image: what that checkpoint names, and what was put to use since it was begun
	cut     chunkSet    // likewise for the checkpoint in progress; nil: there is none
	resting chunkSet    // chunks that were given to long writes, or that regions have left, and that a checkpoint may still name: no new shard gets them
}

// newGround is for a disk that was just opened: its checkpoints and its journal may name any chunk.
func newGround(chunks uint64) ground {
	g := ground{resting: newChunkSet(chunks)}
	for i := range g.named {
		g.named[i] = newChunkSet(chunks)
		g.named[i].addRun(run{0, chunks})
	}
	return g
}

// use notes that chunks are put to use.
func (g *ground) use(r run) {
	for _, s := range [...]chunkSet{g.named[0], g.named[1], g.cut} {
		if s != nil {
			s.addRun(r)
		}
	}
}

// take returns a chunk for a long write: `near` if that is free, otherwise the first one. So the same ones are used again and again, and a disk in a sparse
// file grows no more than it must. But a stream goes on where it has room: two that took the first chunk by turns would make a piece of each
// region. ok is false if there is none.
func (g *ground) take(near, chunks uint64, stream bool) (chunk uint64, ok bool) {
	if g.resting == nil {
		return 0, false
	}
	if stream && (near >= chunks || !g.free(near)) {
		near = g.wide(chunks)
	}
	if near >= chunks || !g.free(near) {
		for near = 0; near < chunks && !g.free(near); {
			if near%64 == 0 && g.word(near/64) == ^uint64(0) {
				near += 64
			} else {
				near++
			}
		}
	}
	if near >= chunks {
		return 0, false
	}
	g.use(run{near, 1})
	g.resting.add(near)
	return near, true
}

// wide returns the first of 64 neighbouring chunks that are free; `chunks` if there are none.
func (g *ground) wide(chunks uint64) uint64 {
	for i := range chunks / 64 {
		if g.word(i) == 0 {
			return i * 64
		}
	}
	return chunks
}

// word returns which of 64 chunks something names.
func (g *ground) word(i uint64) uint64 {
	w := g.named[0][i] | g.named[1][i]
	if rule.Off("LONG_REUSED") {
		w = g.named[0][i] & g.named[1][i]
	}
	if g.cut != nil {
		w |= g.cut[i]
	}
	return w
}

func (g *ground) free(chunk uint64) bool { return g.word(chunk/64)&(1<<(chunk%64)) == 0 }

// left notes that a region has left a chunk.
func (g *ground) left(chunk uint64) { g.resting.add(chunk) }

// begin notes what the checkpoint names that begins now.
func (g *ground) begin(names chunkSet) { g.cut = names }

// drop forgets the checkpoint in progress: it never counted.
func (g *ground) drop() { g.cut = nil }

// end notes that the checkpoint in progress counts, with its image in that place.
func (g *ground) end(image uint32) {
	if g.cut == nil {
		return
	}
	g.named[image], g.cut = g.cut, nil
	for i := range g.resting {
		g.resting[i] &= g.named[0][i] | g.named[1][i]
	}
}

// apart returns the parts of free runs that are not resting.
func (g *ground) apart(free []run) (out []run) {
	if g.resting == nil || rule.Off("LONG_RESTING") {
		return free
	}
	for _, r := range free {
		for at, end := r.at, r.at+r.n; at < end; {
			from := min(g.resting.next(at, false), end)
			to := min(g.resting.next(from, true), end)
			if from < to {
				out = append(out, run{from, to - from})
			}
			at = to
		}
	}
	return out
}
