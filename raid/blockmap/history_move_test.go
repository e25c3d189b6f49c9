package blockmap

import (
	"fmt"
	"maps"
	"slices"
)

// sweeper is the part of a history that moves blocks.
type sweeper struct {
	keep     int  // parts that the map is confined to; 0: all
	emptied  bool // the other parts were reported as empty
	sweeping bool // a step is in flight
	churnAt  uint64
	record   move                   // of the head that was last read from the disks
	differs  map[[2][16]byte]uint64 // for two snapshots, a bit for each block in which they differ
}

// limitMoves makes commits so small that most moves need a record.
func (r *run) limitMoves(s *shape) {
	s.sweepEntries, s.moveBlocks = pick(r.rnd, 1, 20, 1000), 1+r.rnd.IntN(6)
	s.relinkBlocks, s.commitBlocks = 1+r.rnd.IntN(2), pick(r.rnd, 5, 5, 5, 8, 30)
	s.leafRuns, s.spareBlocks = 1, 2
}

// note counts an event, and also whether it interrupts a recorded move.
func (r *run) note(event string) {
	r.count[event]++
	if len(r.committedHead().move.blocks) > 0 {
		r.count[event+" during a move"]++
	}
}

// sweep starts a step, and sometimes further ones after it.
func (r *run) sweep(step func(token uint64)) {
	if r.sweeping {
		return
	}
	r.sweeping = true
	moved := r.m.Snapshots.Sweep.Status().Moved
	step(r.op(&hostOp{result: func(x Result) {
		r.sweeping, r.emptied = false, r.emptied || x.Empty
		r.count["moved"] += int(r.m.Snapshots.Sweep.Status().Moved - moved)
		if x.Skipped != nil {
			r.count["skipped"]++
		}
		if x.More && r.rnd.IntN(2) > 0 {
			r.sweep(step)
		}
	}}))
}

// churn moves arbitrary blocks, which hosts may be overwriting in place.
func (r *run) churn() {
	m, k, chosen := r.m, &r.m.Snapshots, r.rnd.Uint64()&r.rnd.Uint64()
	evicts := func(place uint64) bool { return chosen>>(place%64)&1 != 0 }
	if !r.sweeping && r.rnd.IntN(4) == 0 {
		r.churnAt = 0 // where most writes go
	}
	r.sweep(func(token uint64) {
		k.Sweep.step(token, func() error {
			return k.Sweep.advance(token,
				&scan{m: m, cursor: &r.churnAt, roots: k.roots(), evicts: evicts, find: m.alloc.find})
		})
	})
}

// defragment does a step of a requested or automatic run, or starts or cancels one.
func (r *run) defragment() {
	s := &r.m.Snapshots.Sweep
	switch state := s.Defragmentation(); {
	case r.rnd.IntN(40) == 0:
		s.Request(r.op(&hostOp{}), true)
	case state.Running || state.Due:
		if state.Evacuating {
			r.count["evacuation steps"]++
		}
		r.count["defragment steps"]++
		r.sweep(func(token uint64) { s.Defragment(token, false) })
	case r.rnd.IntN(2) == 0:
		s.SetAutomatic(true)
		r.sweep(s.Measure)
	default:
		s.Request(r.op(&hostOp{}), false)
	}
}

// interruptMove advances the sweep until it is in the middle of a move.
func (r *run) interruptMove() {
	recorded := r.rnd.IntN(2) == 0
	for range 40 {
		if s := &r.m.Snapshots.Sweep; (recorded && s.Status().Recorded) || (!recorded && s.pending != nil) {
			return
		}
		r.churn()
		r.owner.form()
		r.owner.commit()
		r.owner.answer()
		r.turn()
	}
}

// addressIn returns a logical block that a move affects.
func (r *run) addressIn(mv *move) int {
	if mv.depth < small.levels {
		return int(mv.address)
	}
	return int(small.start(mv.depth-1, mv.address) + pick(r.rnd, mv.blocks...).index)
}

// finishMove returns the space that an unfinished move holds.
func (r *run) finishMove() {
	for n := 0; len(r.committedHead().move.blocks) > 0 || r.m.Snapshots.Sweep.waits(); n++ {
		if n == 1000 {
			panic("a move cannot be finished")
		}
		r.sweep(r.m.Snapshots.Sweep.Finish)
		r.finish()
	}
}

// shrink begins to vacate the last parts of the pool, or continues with that, or sometimes aborts
// it.
func (r *run) shrink() {
	switch {
	case r.sweeping || len(r.cfg.Parts) == 1 || len(r.owner.bad) > 0:
	case r.emptied:
		r.cfg.Parts, r.keep, r.emptied = r.cfg.Parts[:r.keep], 0, false
		r.crash()
		end := r.cfg.Parts[len(r.cfg.Parts)-1] // a part that is added later gets new, empty shards
		maps.DeleteFunc(r.owner.disk, func(place uint64, _ []byte) bool { return place >= end })
		r.count["shrunk"]++
	case r.keep == 0 && r.rnd.IntN(3) > 0: // so that the last part gets blocks
		r.m.head.next = uint64(r.m.space.parts[len(r.cfg.Parts)-1].page) << 32
	case r.keep == 0 || r.rnd.IntN(20) == 0:
		r.keep = r.rnd.IntN(len(r.cfg.Parts))
		r.m.Confine(r.keep)
	default:
		r.count["vacate steps"]++
		r.sweep(r.m.Snapshots.Sweep.Vacate)
	}
}

// loseRows makes some data and map blocks unreadable for a while. Moves, writes and snapshots
// continue meanwhile.
func (r *run) loseRows() {
	r.finish()
	r.note("lost rows")
	r.owner.lost = map[uint64]bool{}
	for _, p := range r.m.space.parts {
		for place := p.start; place < p.end; place++ {
			r.owner.lost[place] = r.rnd.IntN(12) == 0
		}
	}
	for range 12 {
		r.now++
		pick(r.rnd, r.churn, r.churn, r.evict, func() { r.write() }, r.create)()
		r.finish()
	}
	r.owner.lost = nil
}

// checkDifferences: the blocks in which two snapshots differ stay the same for life.
func (r *run) checkDifferences(table []Snapshot) {
	table = slices.DeleteFunc(slices.Clone(table), func(s Snapshot) bool { return s.Flags&Deleted != 0 })
	entries := make([][logical]entry, len(table))
	for i, a := range table {
		for l := range entries[i] {
			entries[i][l] = r.entryOf(a.root, uint64(l))
		}
		for j, b := range table[:i] {
			differs := uint64(0)
			for l := range logical {
				if entries[i][l] != entries[j][l] {
					differs |= 1 << l
				}
			}
			pair := [2][16]byte{a.ID, b.ID}
			if before, known := r.differs[pair]; known && differs != before {
				panic(fmt.Sprintf("snapshots %d and %d differed in %#x, and now in %#x", a.Gen, b.Gen, before, differs))
			}
			r.differs[pair] = differs
		}
	}
}

// incremental compares the result of Changes with what the checker knows.
func (r *run) incremental() {
	r.interruptMove()
	r.finish()
	_, table := r.committed()
	r.checkDifferences(table)
	table = slices.DeleteFunc(table, func(s Snapshot) bool { return s.Flags&Deleted != 0 })
	if len(table) < 2 {
		return
	}
	r.note("incrementals")
	i := 1 + r.rnd.IntN(len(table)-1)
	a, b, got := table[i], table[r.rnd.IntN(i)], uint64(0)
	for next := uint64(0); next < logical; {
		r.m.Snapshots.Changes(r.op(&hostOp{result: func(x Result) {
			next = max(next, x.Next)
			for _, changed := range x.Ranges {
				got |= 1<<changed.To - 1<<changed.From
			}
		}}), a.Gen, b.Gen, next)
		r.finish()
	}
	if want := r.differs[[2][16]byte{a.ID, b.ID}]; got != want {
		panic(fmt.Sprintf("the incremental from %d to %d has blocks %#x, not %#x", a.Gen, b.Gen, got, want))
	}
}
