package blockmap

import (
	"cmp"
	"slices"
	"sort"
)

// windowsMax bounds the parent's answers about allocated ranges that a clone keeps. Each flatten,
// send or scan by a host needs one at a time.
const windowsMax = 8

// inheritedSteps bounds the overwritten ranges that one Find skips; each costs up to 512 walks.
const inheritedSteps = 8

// window is an answer of the parent: within Range, only the allocated blocks may be nonzero.
type window struct {
	Range
	allocated []Range
}

func (c *Clone) remember(w window) {
	if len(c.windows) == windowsMax {
		c.windows = slices.Delete(c.windows, 0, 1)
	}
	c.windows = append(c.windows, w)
}

// parentRanges returns where the parent has data from l on. Its first and last range may reach
// beyond the window. If the answer is not known, it is fetched, and a says how that is going.
func (c *Clone) parentRanges(l uint64) (w window, a attempt, ok bool) {
	for _, w := range slices.Backward(c.windows) {
		if w.From <= l && l < w.To {
			i := sort.Search(len(w.allocated), func(i int) bool { return w.allocated[i].To > l })
			return window{Range{l, min(w.To, c.m.head.clone.blocks)}, w.allocated[i:]}, a, true
		}
	}
	return w, c.ask(Fetch{From: l, Ranges: true}, false), false
}

// clip returns the part of r that is within another range; it may be empty.
func (r Range) clip(within Range) Range {
	return Range{clamp(r.From, within.From, within.To), clamp(r.To, within.From, within.To)}
}

// withInherited adds what a tree inherits to the ranges that it stores itself, and narrows the
// window to where both are known. The result includes inherited blocks that the tree has replaced
// with zeros. If ok is false, the job is to return done.
func (c *Clone) withInherited(j *job, beganNs int64, own window) (all window, ok, done bool) {
	m, h := c.m, &c.m.head.clone
	var w window
	if own.From < h.cursor {
		d := difference{m: m, from: own.From}
		w.allocated = d.ranges(h.base, 0, false)
		if d.lost || d.missing {
			return all, false, d.lost && j.fail(ErrLost)
		}
		w.Range = Range{own.From, min(d.to, h.cursor)}
	} else {
		var a attempt
		if w, a, ok = c.parentRanges(own.From); !ok {
			return all, false, c.stall(j, beganNs, a.lost)
		}
	}
	return own.union(w), true, false
}

// union returns the allocated blocks of two windows, as far as both reach.
func (w window) union(other window) (all window) {
	all.Range = w.clip(other.Range)
	list := slices.Concat(w.allocated, other.allocated)
	slices.SortFunc(list, func(a, b Range) int { return cmp.Compare(a.From, b.From) })
	for _, r := range list {
		if r = r.clip(all.Range); r.From == r.To {
			continue
		}
		if all.allocated = appendRange(all.allocated, r); len(all.allocated) > rangesMax {
			all.To, all.allocated = r.From, all.allocated[:rangesMax]
			break
		}
	}
	return all
}

// nextInherited is Map.nextData for the blocks that the live volume inherits.
func (c *Clone) nextInherited(within Range) Range {
	m := c.m
	rest := Range{within.From, min(within.To, m.head.clone.blocks)}
	for step := 0; rest.From < rest.To; step++ {
		r := c.nextInOrigin(rest)
		if (r.From == r.To && r.To < rest.To) || step == inheritedSteps {
			return r
		}
		rest.From = r.To
		for r.From < r.To && c.overwritten(r.From) {
			r.From++
		}
		if r.From < r.To {
			return r
		}
	}
	return Range{within.To, within.To}
}

// overwritten reports whether the live volume is known to have an entry of its own for l.
func (c *Clone) overwritten(l uint64) bool {
	p, _ := c.m.walk(c.m.head.root, l)
	return p[c.m.shape.levels] != 0
}

// nextInOrigin returns the first range, within one leaf, in which the base tree or the parent may
// have data. While the parent has not answered, that is everywhere.
func (c *Clone) nextInOrigin(within Range) Range {
	m, h := c.m, &c.m.head.clone
	if within.From < h.cursor {
		return m.nextData(h.base, Range{within.From, min(within.To, h.cursor)})
	}
	r := within
	if w, _, ok := c.parentRanges(within.From); ok {
		r = (Range{w.To, w.To})
		if len(w.allocated) > 0 {
			r = w.allocated[0].clip(w.Range)
		}
		r = r.clip(within)
	}
	r.To = min(r.To, m.shape.end(m.shape.levels-1, r.From))
	return r
}

// Inherited returns, from a block on, the next ranges that a flatten has yet to copy, and where to
// continue. These are the blocks in which the parent has data, and that the clone had not
// overwritten before its oldest snapshot.
func (c *Clone) Inherited(token, from uint64) {
	k, h, beganNs := &c.m.Snapshots, &c.m.head.clone, c.m.now
	k.do(token, func(j *job) bool {
		if !k.snapshots() {
			return false
		}
		from = max(from, h.cursor)
		if from >= h.blocks {
			k.result(Result{Token: token, Next: from})
			return true
		}
		w, a, ok := c.parentRanges(from)
		if !ok {
			return c.stall(j, beganNs, a.lost)
		}
		d := difference{m: c.m, from: from}
		own := d.ranges(c.oldestRoot(), 0, true)
		if d.lost || d.missing {
			return d.lost && j.fail(ErrLost)
		}
		w.To = min(w.To, d.to)
		k.result(Result{Token: token, Ranges: w.without(own), Next: w.To})
		return true
	})
}

// without returns the window's allocated blocks that are not in other, which is sorted.
func (w window) without(other []Range) (out []Range) {
	for _, r := range w.allocated {
		for r = r.clip(w.Range); r.From < r.To; {
			for len(other) > 0 && other[0].To <= r.From {
				other = other[1:]
			}
			gap := Range{r.To, r.To}
			if len(other) > 0 {
				gap = other[0].clip(r)
			}
			if gap.From > r.From {
				out = append(out, Range{r.From, gap.From})
			}
			r.From = gap.To
		}
	}
	return out
}
