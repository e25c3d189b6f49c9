package blockmap

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"clade/raid"
)

// abortedCopy receives part of a snapshot through crashes and deletions, and then discards it while
// writes are still in flight. Hosts read nothing of it, and the volume ends up as it was before.
func (r *run) abortedCopy() {
	r.finish()
	r.create()
	r.finish()
	before, table := r.committed()
	i := slices.IndexFunc(table, func(s Snapshot) bool { return s.root == before.root && s.Flags&Deleted == 0 })
	if i < 0 || r.fixed[table[i].Gen] == nil {
		return
	}
	base, id := table[i], [16]byte{15: 1}
	r.m.Snapshots.BeginCopy(r.op(&hostOp{}), id, base.ID, func(*Result) (bool, error) { return true, nil })
	r.finish()
	for n := 0; r.copying(); n++ {
		if n == 100 {
			panic("an unfinished copy cannot be discarded")
		}
		for range r.rnd.IntN(40) {
			r.duringCopy(id, before.gen)
		}
		if t := r.op(&hostOp{}); r.rnd.IntN(2) == 0 {
			r.m.Snapshots.Discard(t, id)
		} else {
			r.m.Snapshots.Rollback(t, base.Gen, Snapshot{Name: "torn", ID: [16]byte{15: 2}})
		}
		r.turn()
		if r.owner.form(); r.rnd.IntN(3) == 0 {
			r.crash()
		}
		r.finish()
		r.note("discards")
	}
	after, table := r.committed()
	if !slices.Equal(r.values(after.root), r.fixed[base.Gen]) {
		panic("the volume has not returned to the base of a discarded copy")
	}
	if slices.ContainsFunc(table, func(s Snapshot) bool { return s.Gen >= before.gen && s.Flags&Deleted == 0 }) {
		panic("a discarded copy is listed as a snapshot")
	}
}

// copying reports whether the next owner would find an unfinished copy.
func (r *run) copying() bool {
	h, _ := r.committed()
	return h.copying.Unfinished()
}

// duringCopy does one random thing while a copy that began in generation gen is unfinished.
func (r *run) duringCopy(id [16]byte, gen uint32) {
	io := raid.IO{Offset: uint64(r.rnd.IntN(logical)) * raid.BlockBytes, Bytes: raid.BlockBytes}
	switch x := r.rnd.IntN(40); {
	case x < 12:
		r.last++
		io.Token, io.Data = r.op(&hostOp{copies: true}), make([]byte, raid.BlockBytes)
		binary.LittleEndian.PutUint64(io.Data, uint64(r.last)*uint64(r.rnd.IntN(2)))
		r.m.Receive(r.clockNs, &io, id, gen)
	case x < 14:
		io.Token = r.op(&hostOp{copies: true, read: func([][]byte) {
			if r.copying() {
				panic("a host reads an unfinished copy")
			}
		}})
		r.m.Read(&io, 0)
	case x < 15:
		r.delete()
		r.finish() // the base is pinned only until the copy is discarded
	case x < 16:
		r.crash()
	case x < 20:
		r.m.Snapshots.Step(true)
	case x < 24 && r.parent != nil:
		pick(r.rnd, r.flatten, r.replyOne, r.replyOne)()
	case x < 27:
		r.churn()
	default:
		pick(r.rnd, r.owner.form, r.owner.commit, r.owner.answer)()
	}
	r.turn()
}

// drain lets all deletions end.
func (r *run) drain() {
	r.finish()
	for n := 0; r.m.Snapshots.Deleting(); n++ {
		if n > 2000 {
			panic("the snapshots cannot be deleted")
		}
		r.m.Snapshots.Step(true)
		r.finish()
	}
}

// predictedDeletion deletes some snapshots, and compares the blocks that become free with a Tally.
func (r *run) predictedDeletion() {
	r.drain()
	gens := slices.DeleteFunc(slices.Sorted(maps.Keys(r.fixed)), func(g uint32) bool {
		return r.deleted[g] || r.rnd.IntN(2) == 0
	})
	tally := NewTally(gens...)
	for !tally.Done() {
		r.m.Snapshots.Count(r.op(&hostOp{}), tally)
		r.finish()
	}
	before, table := r.committed()
	branches := slices.ContainsFunc(table, func(s Snapshot) bool { return r.m.Snapshots.successors(&s) > 1 })
	for _, g := range gens {
		for r.remove(g); ; r.remove(g) { // the owner may drop the request
			if r.finish(); r.deleted[g] {
				break
			}
		}
	}
	r.drain()
	after, _ := r.committed()
	if freed := uint64(before.taken - after.taken); tally.Blocks > freed || (tally.Blocks < freed && !branches) {
		panic(fmt.Sprintf("deleting %v frees %d blocks, and the tally said %d", gens, freed, tally.Blocks))
	}
	r.count["blocks tallied"] += int(tally.Blocks)
}
