// Package register decides whether the reads and writes of one register, such as a sector of a disk, could have taken effect one after the other,
// each at one instant between its start and its end: whether the history is linearizable.
//
// Operations may be optional. A retransmitted AoE request is a second request to the target, so a write may take effect again, late or never, and a
// history has thousands of such copies. General checkers search orders of all operations and give up on them; this one goes through the history in
// time, keeps the states that are possible, and leaves out those that another one dominates. Its limits are numbers of states, not seconds, so that a
// busy machine changes no answer.
package register

import (
	"cmp"
	"math/bits"
	"slices"
)

// Forever ends what never ended.
const Forever = int64(1) << 62

// Op is one operation. It took effect at one instant of [Start, End].
type Op struct {
	Start, End int64
	Optional   bool // may also never take effect
	Write      bool
	Value      uint64                    // written, or returned by a read
	Edit       func(state uint64) uint64 // a write that depends on what it finds; then Value does not count
	Pre        func(state uint64) bool   // what must hold where it takes effect; a read with Pre asserts nothing else
	Client     int                       // for reports, like Label
	Label      string

	unread bool // a write whose value no later read returns: prepare
}

// Violation is an operation that no order explains.
type Violation struct {
	Undecided bool     // the search was given up: neither a violation nor a pass
	Op        Op       // that no order explains
	Possible  []uint64 // what the register may have held before it
	Near      []Op     // what happened around it, by start; if undecided, all that was open at once
}

// apply returns the state after o takes effect, and whether it can take effect there.
func (o *Op) apply(state uint64) (uint64, bool) {
	switch {
	case o.Pre != nil && !o.Pre(state):
		return state, false
	case o.Edit != nil:
		return o.Edit(state), true
	case o.Write:
		return o.Value, true
	case o.Pre == nil && o.Value != state:
		return state, false
	}
	return state, true
}

// config is a possible state: the register's value and which of the open operations have taken effect. Open operations
// sit in slots that are used again.
type config struct {
	value uint64
	done  slots
}

// slots is a set of slots.
type slots [openMax / 64]uint64

func (c *slots) has(slot int) bool { return c[slot/64]>>(slot%64)&1 != 0 }
func (c *slots) set(slot int)      { c[slot/64] |= 1 << (slot % 64) }
func (c *slots) clear(slot int)    { c[slot/64] &^= 1 << (slot % 64) }

func (c *slots) minus(d *slots) slots {
	var out slots
	for i := range c {
		out[i] = c[i] &^ d[i]
	}
	return out
}

// within reports c ⊆ d.
func (c *slots) within(d *slots) bool {
	for i := range c {
		if c[i]&^d[i] != 0 {
			return false
		}
	}
	return true
}

func (c *slots) count() int {
	n := 0
	for _, w := range c {
		n += bits.OnesCount64(w)
	}
	return n
}

// sortedConfigs returns each once, those that have used the least first: they dominate.
func sortedConfigs(out []config) []config {
	slices.SortFunc(out, func(a, b config) int {
		return cmp.Or(cmp.Compare(a.done.count(), b.done.count()), cmp.Compare(a.value, b.value), slices.Compare(a.done[:], b.done[:]))
	})
	return slices.Compact(out)
}

// openMax bounds the operations open at once on one register.
const openMax = 512

// statesMax bounds the search.
const statesMax = 1 << 18

// Check returns nil if some order of the operations explains what was read from a register that held initial at first. Whenever an operation ends,
// Check lets it and what must come before it take effect ("just in time" linearization).
func Check(initial uint64, ops []Op) *Violation {
	ops = prepare(ops)
	type edge struct {
		at    int64
		end   bool
		index int
	}
	edges := make([]edge, 0, 2*len(ops))
	for i, o := range ops {
		if o.End < o.Start {
			return &Violation{Op: o, Possible: []uint64{initial}}
		}
		edges = append(edges, edge{o.Start, false, i}, edge{o.End, true, i})
	}
	// At one instant starts come before ends: intervals are closed, operations that touch may be in any order.
	slices.SortStableFunc(edges, func(a, b edge) int {
		if a.at != b.at || a.end == b.end {
			return cmp.Compare(a.at, b.at)
		}
		if b.end {
			return -1
		}
		return 1
	})
	slotOf := make([]int, len(ops))
	var open [openMax]int
	for i := range open {
		open[i] = -1
	}
	configs, top := []config{{value: initial}}, 0 // all slots from top on are free
	var room search
	for _, e := range edges {
		if !e.end {
			slot := slices.Index(open[:], -1)
			if slot < 0 {
				return undecided(ops, &open)
			}
			open[slot], slotOf[e.index], top = e.index, slot, max(top, slot+1)
			continue
		}
		slot := slotOf[e.index]
		next, ok := room.closeOp(configs, ops, open[:top], slot)
		if !ok {
			return undecided(ops, &open)
		}
		if len(next) == 0 {
			return unexplained(ops, e.index, configs)
		}
		open[slot] = -1
		for top > 0 && open[top-1] < 0 {
			top--
		}
		configs, room.next = next, configs
	}
	return nil
}

func undecided(ops []Op, open *[openMax]int) *Violation {
	v := &Violation{Undecided: true}
	for _, i := range open {
		if i >= 0 {
			v.Near = append(v.Near, ops[i])
		}
	}
	return v
}

func unexplained(ops []Op, bad int, configs []config) *Violation {
	const around = int64(5e9)
	v := &Violation{Op: ops[bad]}
	for _, c := range configs {
		v.Possible = append(v.Possible, c.value)
	}
	slices.Sort(v.Possible)
	v.Possible = slices.Compact(v.Possible)
	for _, o := range ops {
		if o.Start <= v.Op.End && o.End >= v.Op.Start-around {
			v.Near = append(v.Near, o)
		}
	}
	slices.SortStableFunc(v.Near, func(a, b Op) int { return cmp.Compare(a.Start, b.Start) })
	v.Near = v.Near[max(0, len(v.Near)-40):]
	return v
}

// search is the memory that closeOp uses again.
type search struct {
	work, next []config
	// What differs only in the optional operations that have taken effect is dominated by what has used fewer of them.
	seen map[config][]slots // by the state without them; nil while work is short enough to be searched
}

// shortWork is the number of states up to which a list is faster than a map. Most operations overlap with few others.
const shortWork = 16

// add appends a state to the work, unless one that is there dominates it.
func (r *search) add(c config, optional *slots) {
	split := func(c *config) (config, slots) {
		key := config{c.value, c.done.minus(optional)}
		return key, c.done.minus(&key.done)
	}
	key, used := split(&c)
	if r.seen == nil && len(r.work) >= shortWork {
		r.seen = map[config][]slots{}
		for i := range r.work {
			k, u := split(&r.work[i])
			r.seen[k] = append(r.seen[k], u)
		}
	}
	if r.seen != nil {
		if slices.ContainsFunc(r.seen[key], func(u slots) bool { return u.within(&used) }) {
			return
		}
		r.seen[key] = append(r.seen[key], used)
	}
	for i := 0; r.seen == nil && i < len(r.work); i++ {
		if r.work[i].value != c.value {
			continue
		}
		if k, u := split(&r.work[i]); k == key && u.within(&used) {
			return
		}
	}
	r.work = append(r.work, c)
}

// closeOp returns the states possible after the operation in slot has ended.
func (r *search) closeOp(configs []config, ops []Op, open []int, slot int) ([]config, bool) {
	op := &ops[open[slot]]
	var optional slots // slots of optional operations
	for s, i := range open {
		if i >= 0 && ops[i].Optional {
			optional.set(s)
		}
	}
	r.work, r.next, r.seen = r.work[:0], r.next[:0], nil
	push := func(c config) {
		// A read changes nothing, so it takes effect as soon as it can: only the order of writes is searched.
		for s, i := range open {
			if i >= 0 && !ops[i].Write && !c.done.has(s) {
				if _, ok := ops[i].apply(c.value); ok {
					c.done.set(s)
				}
			}
		}
		r.add(c, &optional)
	}
	for _, c := range configs {
		push(c)
	}
	for at := 0; at < len(r.work); at++ {
		c := r.work[at]
		if c.done.has(slot) {
			c.done.clear(slot)
			r.next = append(r.next, c)
			continue
		}
		if op.Optional { // it may end without ever having taken effect
			r.next = append(r.next, c)
		}
		for s, i := range open {
			if i < 0 || c.done.has(s) || !ops[i].Write || (ops[i].unread && s != slot) ||
				(!ops[i].unread && idle(&c, ops, open, s)) {
				continue
			}
			if value, ok := ops[i].apply(c.value); ok {
				n := c
				n.value = value
				n.done.set(s)
				for t, j := range open { // a write that no read sees comes right before it
					if j >= 0 && ops[j].unread {
						n.done.set(t)
					}
				}
				push(n)
			}
		}
		if len(r.work) > statesMax {
			return nil, false
		}
	}
	return sortedConfigs(r.next), true
}

// idle reports whether letting the write in slot s take effect now can be left out: it may as well never do so and would change
// nothing, or another copy of the same write does the same now and is worth less later: it ends sooner, or as soon and must take effect
// anyway.
func idle(c *config, ops []Op, open []int, s int) bool {
	o := &ops[open[s]]
	hides := false // a write that no read sees, which can come right before it
	for t, i := range open {
		hides = hides || (i >= 0 && ops[i].unread && !c.done.has(t))
	}
	if value, _ := o.apply(c.value); o.Optional && value == c.value && !hides {
		return true
	}
	if o.Edit != nil || o.Pre != nil {
		return false
	}
	for t, i := range open {
		if i < 0 || t == s || c.done.has(t) {
			continue
		}
		p := &ops[i]
		if !p.Write || p.unread || p.Value != o.Value || p.Edit != nil || p.Pre != nil {
			continue
		}
		switch {
		case p.End > o.End || (p.Optional && !o.Optional):
		case o.Optional && !p.Optional, p.End < o.End || t < s:
			return true
		}
	}
	return false
}

// prepare leaves out what cannot matter, without changing the answer. In a history of plain reads and writes an optional write counts
// only while some read that ends later may still return it. A write that must take effect and that no read returns can be thought to
// happen right before another write, if one takes effect while it is open: it need not be tried in all other places.
func prepare(ops []Op) []Op {
	last := make(map[uint64]int64, len(ops)) // by value: end of the last read that returns it
	for i := range ops {
		o := &ops[i]
		if o.Pre != nil || o.Edit != nil {
			return ops
		}
		if !o.Write {
			if end, ok := last[o.Value]; !ok || o.End > end {
				last[o.Value] = o.End
			}
		}
	}
	out := make([]Op, 0, len(ops))
	for _, o := range ops {
		if o.Write {
			end, read := last[o.Value]
			read = read && end >= o.Start
			switch {
			case o.Optional && !read:
				continue
			case o.Optional:
				o.End = min(o.End, end)
			default:
				o.unread = !read
			}
		}
		out = append(out, o)
	}
	if len(out) <= openMax {
		return out
	}
	return withoutSpareCopies(out)
}

// withoutSpareCopies thins out optional writes that have the same value and the same end. One that
// takes effect matters only if a read sees it, and only the last one can be seen after that end. So
// one for each concurrent read of the value suffices, and one more. The earliest can do the most.
func withoutSpareCopies(ops []Op) []Op {
	type group struct {
		value uint64
		end   int64
	}
	reads, usable := map[uint64][]Op{}, map[group]int{}
	for _, o := range ops {
		if !o.Write {
			reads[o.Value] = append(reads[o.Value], o)
		}
	}
	slices.SortStableFunc(ops, func(a, b Op) int { return cmp.Compare(a.Start, b.Start) })
	return slices.DeleteFunc(ops, func(o Op) bool {
		if !o.Write || !o.Optional {
			return false
		}
		g := group{o.Value, o.End}
		if _, known := usable[g]; !known {
			usable[g] = 1 + concurrent(reads[o.Value], &o)
		}
		usable[g]--
		return usable[g] < 0
	})
}

// concurrent counts the operations that overlap with o in time.
func concurrent(ops []Op, o *Op) (n int) {
	for i := range ops {
		if ops[i].Start <= o.End && ops[i].End >= o.Start {
			n++
		}
	}
	return n
}
