package blockmap

import (
	"fmt"
	"slices"
)

// committed returns head and table as the next owner would read them.
func (r *run) committed() (h head, table []Snapshot) {
	get := func(place uint64) []byte {
		if b := r.owner.disk[place]; b != nil {
			return b
		}
		return zeroBlock[:]
	}
	h, blocks := r.committedHead(), uint64(tableBlocks)
	if spare := get(r.cfg.sparePlace()); isHead(spare) {
		want, essential := make([]byte, len(spare)), h.withoutCounters()
		if essential.encode(want, &r.cfg); !slices.Equal(spare[:atChecksum], want[:atChecksum]) {
			panic("the spare head is outdated")
		}
		blocks--
	}
	if spare := get(r.cfg.Home + 1 + spareTable); h.mend.sealedFrom != 0 && h.tables <= spareTable && !isZero(spare) {
		var got, want [perTable]Snapshot
		decodeTable(got[:], spare)
		if decodeTable(want[:], get(r.cfg.Home+1)); got != want {
			panic("the spare of the table is outdated")
		}
		blocks = spareTable
	}
	for i := range blocks {
		for n := range perTable {
			var s Snapshot
			if s.decode(get(r.cfg.Home + 1 + i)[n*snapshotBytes:]); s.Gen != 0 {
				table = append(table, s)
			}
		}
	}
	return h, table
}

func (r *run) committedHead() (h head) {
	if err := h.decode(r.owner.disk[r.cfg.Home], &r.cfg); err != nil {
		panic(err)
	}
	r.record = h.move.move
	return h
}

// mapBlock returns a committed map block, as it will be when the recorded move has finished.
func (r *run) mapBlock(place uint64) *block {
	b := r.owner.disk[place]
	if b == nil {
		panic(fmt.Sprintf("block %d is no part of the map: it was never written", place))
	}
	out := &block{data: b}
	for _, x := range r.record.blocks {
		if out.stored(x.index) == x.from {
			out.data = slices.Clone(out.data[:8<<small.fanBits])
			out.setEntry(x.index, x.to)
		}
	}
	return out
}

// entryOf returns the committed entry of a logical block in a tree.
func (r *run) entryOf(e entry, l uint64) entry {
	for d := range small.levels {
		if place, mapped := e.place(); mapped {
			e = r.mapBlock(place).entry(small.index(d, l))
		}
	}
	return e
}

// values returns a tree's contents, one value per half block.
func (r *run) values(root entry) (out []int64) {
	for l := range uint64(logical) {
		e := r.entryOf(root, l)
		if e == 0 && l < r.cfg.Origin.Blocks {
			out = append(out, r.inherited(l)...)
			continue
		}
		place, has := e.place()
		if e == 0 {
			place, has = l, l < r.cfg.Home
		}
		if b := r.owner.disk[place]; has && b != nil {
			out = append(out, halves([][]byte{b})...)
		} else {
			out = append(out, 0, 0)
		}
	}
	return out
}

// seen returns the index of a value in the history of a half block. Zeros match any write of zeros,
// so the oldest possible one is assumed.
func (r *run) seen(reg int, v int64, least int) int {
	w := r.writes[reg]
	for i := range w {
		if x := w[i]; !x.was && ((x.v == v && v != 0 && i >= least) || (v == 0 && x.v <= 0 && i >= least)) {
			return i
		}
	}
	panic(fmt.Sprintf("half %d reads as %d, and at least write %d is due of %v", reg, v, least, w[max(0, len(w)-12):]))
}

func (r *run) check(answered uint32, crash bool) {
	h, table := r.committed()
	if crash && !h.copying.Unfinished() {
		for reg, v := range r.values(h.root) {
			i := r.seen(reg, v, r.least[reg])
			r.writes[reg] = r.writes[reg][:i+1] // what was not committed is gone
			r.least[reg] = i
		}
	}
	r.checkDifferences(table)
	there := map[uint32]bool{}
	for _, s := range table {
		if there[s.Gen] = true; s.Flags&Deleted != 0 {
			if crash {
				delete(r.fixed, s.Gen)
			}
			continue
		}
		got := r.values(s.root)
		if want := r.fixed[s.Gen]; want != nil {
			if !slices.Equal(got, want) {
				panic(fmt.Sprintf("snapshot %d has changed", s.Gen))
			}
		} else if answered == s.Gen || crash {
			if !crash {
				r.moment(s.Gen, got)
			}
			r.fixed[s.Gen] = got
		}
	}
	if answered != 0 && !there[answered] {
		panic(fmt.Sprintf("snapshot %d was reported, and is not there", answered))
	}
	if crash {
		for g := range r.fixed {
			if !there[g] {
				delete(r.fixed, g)
			}
		}
		r.checkAllocation(&h, table)
	}
}

// moment checks that a snapshot is crash-consistent: if it contains a write, it contains all writes
// acknowledged before that write was sent.
func (r *run) moment(gen uint32, got []int64) {
	m, known := r.moments[gen]
	if !known {
		panic(fmt.Sprintf("snapshot %d did not begin a generation", gen))
	}
	last := 0
	for reg, v := range got {
		if last = max(last, r.times[v][0]); v != 0 {
			if i := r.seen(reg, v, 0); i < m.low[reg] || i >= m.high[reg] {
				panic(fmt.Sprintf("snapshot %d has write %d of half %d, not one of %d to %d", gen, i, reg, m.low[reg], m.high[reg]-1))
			}
		}
	}
	for reg, v := range got {
		due := 0
		for i, x := range r.writes[reg] {
			if !x.was && r.times[x.v][1] < last {
				due = i
			}
		}
		r.seen(reg, v, due)
	}
}

// checkAllocation checks that exactly the blocks that a tree references are allocated.
func (r *run) checkAllocation(h *head, table []Snapshot) {
	named := map[uint64][2]uint64{}
	name := func(place uint64, depth int, l uint64) {
		as := [2]uint64{uint64(depth), l}
		if old, ok := named[place]; ok && old != as {
			panic(fmt.Sprintf("block %d is named for %v and %v", place, old, as))
		}
		named[place] = as
	}
	for _, x := range h.move.blocks {
		name(x.source(), small.levels+1, 0) // in use, but by no tree
	}
	var walk func(e entry, depth int, l, gone uint64)
	walk = func(e entry, depth int, l, gone uint64) {
		if small.end(depth, l) <= gone {
			return
		}
		if depth == small.levels {
			if place, has := e.place(); has {
				name(place, depth, l)
			} else if e == 0 && l < r.cfg.Home {
				name(l, depth, l)
			}
			return
		}
		place, mapped := e.place()
		if mapped {
			name(place, depth, l)
		}
		for i := range uint64(1) << small.fanBits {
			below := entry(0)
			if mapped {
				below = r.mapBlock(place).entry(i)
			}
			walk(below, depth+1, l+i<<small.bits(depth+1), gone)
		}
	}
	walk(h.root, 0, 0, 0)
	if h.clone.base != 0 {
		walk(h.clone.base, 0, 0, 0)
	}
	r.checkBase(h, table)
	for _, s := range table {
		gone := uint64(0)
		if s.Gen == h.deleting {
			gone = h.cursor
		}
		walk(s.root, 0, 0, gone)
	}
	m, taken := newMap(r.cfg, small), int64(0)
	for place := range r.cfg.Parts[len(r.cfg.Parts)-1] {
		if p := m.space.of(place); place >= p.meta && place < p.start {
			continue
		}
		_, bitmap, bit := m.space.page(place)
		b := r.owner.disk[bitmap]
		used := (b != nil && (&block{data: b}).bit(bit)) == (place >= r.cfg.Home)
		if _, ok := named[place]; used != ok {
			panic(fmt.Sprintf("block %d: used %v, named %v", place, used, ok))
		}
		if used {
			taken++
		}
	}
	if taken -= int64(r.cfg.Home); taken != h.taken {
		panic(fmt.Sprintf("%d blocks are taken, and the head says %d", taken, h.taken))
	}
}
