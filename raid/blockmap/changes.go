package blockmap

import (
	"slices"

	"clade/raid"
)

// Range is a part of a volume, in blocks.
type Range struct{ From, To uint64 }

// rangesMax is the maximum number of ranges in one answer.
const rangesMax = 4096

// Changes returns the ranges in which two snapshots may differ, starting at a logical block, and
// the block at which to resume. If older is 0, it returns all data of newer. For a clone, that
// includes inherited data. A suspended volume answers too, so that its clones can still be
// flattened and sent.
func (k *Keeper) Changes(token uint64, older, newer uint32, from uint64) {
	beganNs := k.m.now
	k.jobs = append(k.jobs, &job{token: token, readOnly: true, run: func(j *job) bool {
		b, ok := k.snapshot(newer)
		if !ok {
			return false
		}
		a, _ := k.snapshot(older)
		if b == nil || (older != 0 && a == nil) {
			return j.fail(ErrNone)
		}
		var home window
		if older == 0 && from < k.m.cfg.Home { // unmapped home blocks hold data too
			if home, ok = k.m.writtenHome(from); !ok {
				return false
			}
		}
		theirs := entry(0)
		if a != nil {
			theirs = a.root
		}
		d := difference{m: k.m, from: from}
		w := window{allocated: d.ranges(b.root, theirs, older != 0)}
		switch w.Range = (Range{from, d.to}); {
		case d.lost:
			return j.fail(ErrLost)
		case d.missing:
			return false
		}
		if home.To > from {
			w = w.union(home)
		}
		if older == 0 && from < k.m.head.clone.blocks {
			var done bool
			if w, ok, done = k.m.Clone.withInherited(j, beganNs, w); !ok {
				return done
			}
		}
		k.result(Result{Token: token, Ranges: slices.Clip(w.allocated), Next: w.To})
		return true
	}})
}

// writtenHome returns the next home blocks that have ever been written. ok is false while the owner
// is finding that out.
func (m *Map) writtenHome(from uint64) (w window, ok bool) {
	w.Range = Range{from, m.cfg.Home}
	if m.cfg.Written == nil {
		return window{w.Range, []Range{w.Range}}, true
	}
	pieces, end, ok := m.cfg.Written(m.now, from*raid.BlockBytes)
	w.To = min(w.To, end/raid.BlockBytes)
	for _, p := range pieces {
		first := p.Offset / raid.BlockBytes
		w.allocated = appendRange(w.allocated, Range{first, first + uint64(p.Bytes)/raid.BlockBytes})
	}
	return w, ok
}

// ranges returns the next logical blocks in which two trees differ. Blocks that have no data in
// mine count only if holes is true.
func (d *difference) ranges(mine, theirs entry, holes bool) (out []Range) {
	d.maps, d.full = d.m.shape.stepMaps, func() bool { return len(out) >= rangesMax }
	d.visit = func(depth int, l uint64, mine, _ entry) {
		if depth == d.m.shape.levels && (mine.placed() || mine.lost() || holes) {
			out = appendRange(out, Range{l, l + 1})
		}
	}
	d.run(mine, theirs)
	return out
}

// appendRange adds a range that begins no earlier than the last one, and merges the two if they
// meet.
func appendRange(list []Range, r Range) []Range {
	if n := len(list); n > 0 && list[n-1].To >= r.From {
		list[n-1].To = max(list[n-1].To, r.To)
		return list
	}
	return append(list, r)
}
