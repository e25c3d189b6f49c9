package owner

import (
	"slices"

	"clade/raid"
)

// readOut is one Read request in flight.
type readOut struct {
	id      uint64
	x       *disk
	sentNs  int64
	late    bool // no other source is available, so it keeps waiting
	ext     uint32
	first   uint32
	fetches []readWant // by block; none for a copy or a run
	run     *run
	copy    *fillJob
	role    int
	req     *raid.ReqRead // reused once it is answered

	overtakenNs int64 // when it was found that the device had answered a later Read; 0: not yet
}

func (out *readOut) blocks() int {
	if out.run != nil {
		return int(out.run.count)
	}
	return len(out.fetches)
}

// readWant is one block that a fetch wants from a disk.
type readWant struct {
	f    *fetch // nil: no longer wanted
	x    *disk
	key  raid.RowKey
	role int
}

// outs are the Reads in flight, sorted by id. Later ones have larger ids.
type outs struct {
	list   []outRef
	live   int
	blocks int // of the live Reads, except those of copies

	checkNs int64 // overdueReads has nothing to do before
}

type outRef struct {
	id  uint64
	out *readOut // nil: taken out
}

// add adds a Read that was sent just now.
func (l *outs) add(out *readOut) {
	if len(l.list) == cap(l.list) && 2*l.live <= len(l.list) {
		l.list = slices.DeleteFunc(l.list, func(r outRef) bool { return r.out == nil })
	}
	l.list = append(l.list, outRef{out.id, out})
	l.live++
	l.blocks += out.blocks()
}

// find returns the place of the Read with an id that was sent to x, -1 if there is none.
func (l *outs) find(x *disk, id uint64) int {
	from, to := 0, len(l.list)
	for from < to {
		if mid := (from + to) / 2; l.list[mid].id < id {
			from = mid + 1
		} else {
			to = mid
		}
	}
	if from == len(l.list) || l.list[from].id != id || l.list[from].out == nil || l.list[from].out.x != x {
		return -1
	}
	return from
}

// take removes a Read and returns it; nil if none with that id was sent to x.
func (l *outs) take(x *disk, id uint64) *readOut {
	i := l.find(x, id)
	if i < 0 {
		return nil
	}
	out := l.list[i].out
	l.list[i].out = nil
	l.blocks -= out.blocks()
	if l.live--; l.live == 0 {
		l.list = l.list[:0]
	}
	return out
}

// forget removes all Reads of a copy from one source, and returns their number.
func (l *outs) forget(c *fillJob, role int) (n int) {
	for i := 0; i < len(l.list); i++ { // take empties the list with the last one
		if out := l.list[i].out; out != nil && out.copy == c && out.role == role {
			l.take(out.x, out.id)
			n++
		}
	}
	return n
}

// oldest returns the Read that was sent first; nil if there is none.
func (l *outs) oldest() *readOut {
	for i := range l.list {
		if out := l.list[i].out; out != nil {
			return out
		}
	}
	return nil
}

// all returns the Reads in order of id, in a new slice.
func (l *outs) all() []*readOut {
	all := make([]*readOut, 0, l.live)
	for _, r := range l.list {
		if r.out != nil {
			all = append(all, r.out)
		}
	}
	return all
}

// readFree holds memory for reads that is reused. What has ended stays unchanged until the next turn, because a loop may still go through it.
type readFree struct {
	outs, endedOuts       []*readOut
	fetches, endedFetches []*fetch
	merged                []*readOut // the result of merge
}

// readFreeMax bounds the Reads, and the fetches, that are kept.
const readFreeMax = 1024

// turn makes everything that has ended available again.
func (l *readFree) turn() {
	for i, out := range l.endedOuts {
		l.endedOuts[i] = nil
		if len(l.outs) < readFreeMax {
			clear(out.fetches)
			*out = readOut{fetches: out.fetches[:0], req: out.req}
			l.outs = append(l.outs, out)
		}
	}
	for i, f := range l.endedFetches {
		l.endedFetches[i] = nil
		if len(l.fetches) < readFreeMax {
			clear(f.got)
			*f = fetch{got: f.got}
			l.fetches = append(l.fetches, f)
		}
	}
	l.endedOuts, l.endedFetches = l.endedOuts[:0], l.endedFetches[:0]
}

// out returns an empty Read.
func (l *readFree) out() *readOut {
	n := len(l.outs)
	if n == 0 {
		return &readOut{req: &raid.ReqRead{}}
	}
	out := l.outs[n-1]
	l.outs = l.outs[:n-1]
	return out
}

// fetch returns an empty fetch for a row of this width.
func (l *readFree) fetch(width int) *fetch {
	n := len(l.fetches)
	if n == 0 {
		return &fetch{got: make([][]byte, width)}
	}
	f := l.fetches[n-1]
	l.fetches = l.fetches[:n-1]
	return f
}
