package blockmap

import "slices"

// Range is a part of a volume, in blocks.
type Range struct{ From, To uint64 }

// rangesMax is the most ranges that one answer has.
const rangesMax = 4096

// Changes returns where two snapshots may differ, from a logical block on, and where to go on. older may be 0: then it returns all that newer has.
func (k *Keeper) Changes(token uint64, older, newer uint32, from uint64) {
	k.do(token, func(j *job) bool {
		b, ok := k.snapshot(newer)
		if !ok {
			return false
		}
		a, _ := k.snapshot(older)
		if b == nil || older != 0 && a == nil {
			return j.fail(ErrNone)
		}
		r := Result{Token: token}
		add := func(from, to uint64) {
			if n := len(r.Ranges); n > 0 && r.Ranges[n-1].To == from {
				r.Ranges[n-1].To = to
			} else {
				r.Ranges = append(r.Ranges, Range{from, to})
			}
		}
		if older == 0 && from < k.m.cfg.Home { // blocks that were never mapped are there, too
			add(from, k.m.cfg.Home)
			r.Next = k.m.cfg.Home
			k.result(r)
			return true
		}
		theirs := entry(0)
		if a != nil {
			theirs = a.root
		}
		d := difference{m: k.m, from: from, maps: k.m.shape.stepMaps, full: func() bool { return len(r.Ranges) >= rangesMax }}
		d.visit = func(depth int, l uint64, mine, _ entry) {
			if _, hasData := mine.place(); depth == k.m.shape.levels && (hasData || older != 0) {
				add(l, l+1)
			}
		}
		d.run(b.root, theirs)
		switch {
		case d.lost:
			return j.fail(ErrLost)
		case d.missing:
			return false
		}
		r.Ranges = slices.Clip(r.Ranges)
		r.Next = d.to
		k.result(r)
		return true
	})
}
