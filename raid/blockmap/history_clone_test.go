package blockmap

import (
	"encoding/binary"
	"fmt"
	"slices"

	"clade/raid"
)

// firstClone is the seed of the first history of a clone.
const firstClone = 1_000_000

// modelParent is the origin snapshot of a clone. Its replies are late, reordered, duplicated,
// missing or failures, and they outlive the clone's owner.
type modelParent struct {
	values  []int64 // by half block
	thick   bool    // it reports all its blocks as allocated
	fetches []Fetch
	faults  float64 // how often a reply is a failure, and how often it is missing
	failed  bool    // a reply was a failure since all requests last ended
	deleted bool    // the clone has reported that it is independent
}

// makeClone turns a new history into that of a clone.
func (r *run) makeClone() {
	blocks := pick[uint64](r.rnd, logical, logical, logical-5, 9)
	r.cfg.Origin = Origin{Blocks: blocks, Strict: r.rnd.IntN(2) == 0}
	p := &modelParent{thick: r.rnd.IntN(4) == 0, faults: pick(r.rnd, 0, 0.05, 0.3)}
	holes := pick(r.rnd, 0, 0.3, 0.8)
	for reg := range 2 * int64(blocks) {
		v := 1e9 + reg
		if r.rnd.Float64() < holes {
			v = 0
		}
		p.values = append(p.values, v)
		r.writes[reg][0].v, r.times[v] = v, [2]int{}
	}
	r.parent = p
}

func (r *run) cloneActions() []action {
	return []action{
		{25, r.replyOne}, {6, r.flatten}, {0.5, r.cancelFlatten}, {0.3, r.checkRanges},
		{3, func() { r.clockNs += pick[int64](r.rnd, 10e6, 100e6, 300e6) }},
		{0.2, func() { r.m.Clone.Resend() }}, {0.2, func() { r.m.Clone.DropWaiting() }},
	}
}

func (p *modelParent) reply(r *run, f Fetch) Reply {
	out, blocks := Reply{Fetch: f, Lost: p.deleted}, uint64(len(p.values)/2)
	if f.From >= blocks || (!f.Ranges && (f.To > blocks || f.To <= f.From || f.To-f.From > FetchBlocksMax)) {
		panic(fmt.Sprintf("a fetch of %+v from %d blocks", f, blocks))
	}
	if !f.Ranges {
		out.Data = make([]byte, (f.To-f.From)*raid.BlockBytes)
		for i, v := range p.values[2*f.From : 2*f.To] {
			binary.LittleEndian.PutUint64(out.Data[i*half:], uint64(v))
		}
		return out
	}
	out.Next = f.From + pick[uint64](r.rnd, 3, 20, 1000)
	for l := f.From; l < min(out.Next, blocks); l++ {
		if p.thick || p.values[2*l]|p.values[2*l+1] != 0 {
			out.Allocated = appendRange(out.Allocated, Range{l, l + 1})
		}
	}
	return out
}

// replyOne deals with one fetch, in any order.
func (r *run) replyOne() {
	p := r.parent
	if len(p.fetches) == 0 {
		return
	}
	i := r.rnd.IntN(len(p.fetches))
	f := p.fetches[i]
	if r.rnd.IntN(10) > 0 {
		p.fetches = slices.Delete(p.fetches, i, i+1)
	}
	switch x := r.rnd.Float64(); {
	case x < p.faults:
		p.failed = p.failed || !p.deleted
		r.m.Clone.Fetched(Reply{Fetch: f, Lost: true})
		r.count["failed fetches"]++
	case x >= 2*p.faults:
		r.m.Clone.Fetched(p.reply(r, f))
		r.count["fetches"]++
	}
}

// replyAll answers all fetches truthfully.
func (r *run) replyAll() {
	if p := r.parent; p != nil {
		for _, f := range p.fetches {
			r.m.Clone.Fetched(p.reply(r, f))
		}
		p.fetches = nil
	}
}

func (r *run) flatten() {
	r.note("flatten steps")
	r.m.Clone.Flatten(r.op(&hostOp{result: r.flattened}))
}

func (r *run) cancelFlatten() {
	r.m.Clone.CancelFlatten(r.op(&hostOp{result: func(x Result) {
		if r.flattened(x); x.More {
			r.count["cancellations"]++
		}
	}}))
}

// flattened deletes the parent as soon as the clone says that it is independent.
func (r *run) flattened(x Result) {
	if x.Err != nil || x.More || r.parent.deleted {
		return
	}
	r.parent.deleted = true
	r.count["flattened"]++
	r.inherited(0)
}

// inherited returns what entry 0 means for the next owner, by half block.
func (r *run) inherited(l uint64) []int64 {
	h := r.committedHead()
	if h.clone.dependent() && r.parent.deleted {
		panic(fmt.Sprintf("the parent is deleted, and the cursor is at %d of %d", h.clone.cursor, h.clone.blocks))
	}
	if l >= h.clone.cursor {
		return r.parent.values[2*l : 2*l+2]
	}
	if place, has := r.entryOf(h.clone.base, l).place(); has {
		return halves([][]byte{r.owner.disk[place]})
	}
	return []int64{0, 0}
}

// checkBase: the base tree holds only blocks that some tree inherits.
func (r *run) checkBase(h *head, table []Snapshot) {
	for l := range h.clone.cursor {
		inherits := func(s Snapshot) bool {
			return (s.Gen != h.deleting || l >= h.cursor) && r.entryOf(s.root, l) == 0
		}
		if r.entryOf(h.clone.base, l) != 0 && r.entryOf(h.root, l) != 0 && !slices.ContainsFunc(table, inherits) {
			panic(fmt.Sprintf("no tree inherits block %d of the base tree", l))
		}
	}
}

// checkRanges: Find and a full Changes leave out no block with data.
func (r *run) checkRanges() {
	r.finish()
	covers := func(what string, values []int64, ranges []Range) {
		for reg, v := range values {
			l := uint64(reg / 2)
			if v != 0 && !slices.ContainsFunc(ranges, func(x Range) bool { return x.From <= l && l < x.To }) {
				panic(fmt.Sprintf("%s leaves out block %d: %v", what, l, ranges))
			}
		}
		r.count["ranges checked"]++
	}
	var ranges []Range
	for l := uint64(0); l < logical; {
		r.m.Find(r.op(&hostOp{read: func([][]byte) {}}), Range{l, logical}, func(x Range) []byte {
			if x.To <= l {
				panic("Find makes no progress")
			}
			ranges, l = append(ranges, x), x.To
			return []byte{0}
		})
		r.finish()
	}
	covers("Find", r.values(r.committedHead().root), ranges)
	gen := r.anySnapshot()
	ranges = nil
	for l, n := uint64(0), 0; l < logical && gen != 0; n++ {
		if n == 200 {
			panic("Changes makes no progress")
		}
		r.m.Snapshots.Changes(r.op(&hostOp{result: func(x Result) {
			ranges, l = append(ranges, x.Ranges...), max(l, x.Next)
		}}), 0, gen, l)
		r.finish()
	}
	covers("Changes", r.fixed[gen], ranges)
}
