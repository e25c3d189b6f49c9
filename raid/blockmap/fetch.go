package blockmap

import (
	"errors"
	"iter"
	"maps"
	"slices"

	"clade/raid"
)

// ErrParent means that a job needs data that the clone's parent cannot provide.
var ErrParent = errors.New("the clone's parent snapshot cannot be read; see clade status")

// FetchBlocksMax is the most blocks that one Fetch asks for.
const FetchBlocksMax = 16

const (
	resendNs    = 250e6 // see fetchTable.intervalNs
	resendMaxNs = 2e9
	stuckNs     = 30e9  // a request or job waits this long for a parent that answers only other fetches
	silenceNs   = 120e9 // after this, requests fail: Linux gives up a device that is silent for 3 min
	idleNs      = 30e9  // after this long without a fetch, earlier silence no longer counts
)

// Fetch asks the owner of a clone's parent for blocks of the origin snapshot. The snapshot never
// changes, so a fetch needs no identity besides its range, and replies may be late or duplicated.
// The map repeats a fetch for as long as it needs the answer.
type Fetch struct {
	From, To uint64 // logical blocks
	Ranges   bool   // ask where the snapshot has data, from From on, instead of for the data

	Background bool // no host waits for it; not part of its identity
}

// Reply is the parent's answer to a Fetch. A parent that is busy or away gives none.
type Reply struct {
	Fetch
	Lost bool   // the snapshot no longer exists, or a block of it cannot be read
	Data []byte // all the blocks

	Allocated []Range // Ranges: in ascending order; the other blocks before Next are zeros
	Next      uint64
}

// attempt is the state of a fetch.
type attempt struct {
	firstNs int64 // when it was first sent
	atNs    int64 // when it was last sent, or has failed
	lost    bool
	flatten bool // a flatten step wants the data
	alone   bool // it must not be joined, because it was part of a fetch that failed
}

// fetchTable merges equal fetches, and measures the parent's silence.
type fetchTable struct {
	recent   map[Fetch]attempt
	tidiedNs int64
	joinable bool // the last fetch that was queued may be extended

	unanswered      bool // a fetch was sent since the last reply
	firstNs, lastNs int64
	replyNs         int64 // how long the slower of the recent replies have taken
}

// intervalNs returns when an unanswered fetch is repeated, and how long a failure is remembered.
// Repeating fetches faster than a busy parent answers them would only add to its load.
func (t *fetchTable) intervalNs() int64 { return min(max(t.replyNs, resendNs), resendMaxNs) }

// patienceNs returns how long requests and jobs wait for a silent parent.
func (t *fetchTable) patienceNs() int64 { return 4 * t.intervalNs() }

// answered ends a fetch that has succeeded.
func (t *fetchTable) answered(nowNs int64, f Fetch) {
	t.replyNs = max(min(nowNs-t.recent[f].firstNs, resendMaxNs), t.replyNs-t.replyNs/8)
	delete(t.recent, f)
}

// overdue reports whether a request or job that began at a time should stop waiting.
func (t *fetchTable) overdue(nowNs, beganNs int64) bool {
	silent := t.unanswered && nowNs-t.firstNs >= t.patienceNs()
	return (silent && nowNs-beganNs >= t.patienceNs()) || nowNs-beganNs >= stuckNs
}

// tidy forgets the fetches that nobody has repeated.
func (t *fetchTable) tidy(nowNs int64) {
	if nowNs-t.tidiedNs >= t.patienceNs() {
		t.tidiedNs = nowNs
		maps.DeleteFunc(t.recent, func(_ Fetch, a attempt) bool { return nowNs-a.atNs >= t.patienceNs() })
		t.unanswered = t.unanswered && nowNs-t.lastNs < idleNs
	}
}

// queue adds a fetch to those that are about to be sent. A long read arrives as many frames, so
// adjacent fetches are joined if both are joinable.
func (t *fetchTable) queue(out []Fetch, f Fetch, joinable bool) []Fetch {
	n := len(out)
	if joinable && t.joinable && n > 0 && out[n-1].To == f.From && f.To-out[n-1].From <= FetchBlocksMax {
		out[n-1].To, out[n-1].Background = f.To, out[n-1].Background && f.Background
		return out
	}
	t.joinable = joinable
	return append(out, f)
}

// within yields the fetches whose blocks are all in r.
func (t *fetchTable) within(r Fetch) iter.Seq2[Fetch, attempt] {
	return func(yield func(Fetch, attempt) bool) {
		for from := r.From; from < r.To; from++ {
			for f := (Fetch{From: from, To: from + 1}); f.To <= r.To; f.To++ {
				if a, ok := t.recent[f]; ok && !yield(f, a) {
					return
				}
			}
		}
	}
}

// ask sends a fetch, unless it was sent or has failed a moment ago.
func (c *Clone) ask(f Fetch, flatten bool) attempt {
	t, now, sent := &c.fetches, c.m.now, f
	f.Background, sent.Background = false, f.Background || flatten
	a, known := t.recent[f]
	if !known || a.lost {
		a.firstNs = now
	}
	if !known || now-a.atNs >= t.intervalNs() {
		a.atNs, a.lost = now, false
		c.m.fx.Fetches = t.queue(c.m.fx.Fetches, sent, !f.Ranges && !flatten && !a.alone)
		t.lastNs = now
		if !t.unanswered {
			t.unanswered, t.firstNs = true, now
		}
	}
	if t.recent == nil {
		t.recent = map[Fetch]attempt{}
	}
	a.flatten = a.flatten || flatten
	t.recent[f] = a
	return a
}

// Fetched takes a reply of the parent. The map keeps r.Data and r.Allocated, and does not modify
// them. Waiting requests are not answered from the reply: they walk the map again at the next Take.
func (c *Clone) Fetched(r Reply) {
	t := &c.fetches
	r.Background = false
	_, wanted := t.recent[r.Fetch]
	switch {
	case !r.Ranges && (r.Lost || uint64(len(r.Data)) == (r.To-r.From)*raid.BlockBytes):
		if !c.settle(r) {
			return
		}
	case !r.Ranges || !wanted:
		return
	case r.Lost:
		t.recent[r.Fetch] = attempt{atNs: c.m.now, lost: true}
	case r.Next > r.From:
		t.answered(c.m.now, r.Fetch)
		c.remember(window{Range{r.From, r.Next}, r.Allocated})
	default:
		return
	}
	t.unanswered, c.flatten.retryNs = false, 0
	if !r.Ranges {
		c.deliver(&r)
	}
}

// settle applies a reply about blocks to the fetches within it, and reports whether there are any.
// If a joined fetch has failed, its parts are repeated immediately and one by one, so that a lost
// block fails only the requests that need it.
func (c *Clone) settle(r Reply) (wanted bool) {
	t := &c.fetches
	for f, a := range t.within(r.Fetch) {
		switch wanted = true; {
		case !r.Lost:
			t.answered(c.m.now, f)
			if a.flatten {
				c.flatten.stage(r)
			}
		case f == r.Fetch:
			t.recent[f] = attempt{atNs: c.m.now, lost: true, alone: true}
		case !a.alone:
			t.recent[f] = attempt{firstNs: c.m.now, atNs: c.m.now - t.intervalNs(), flatten: a.flatten, alone: true}
		}
	}
	return wanted
}

// deliver wakes the requests that overlap a reply, including those that are queued behind another:
// at an MTU of 1500, one block serves four requests.
func (c *Clone) deliver(r *Reply) {
	c.m.waiting = slices.DeleteFunc(c.m.waiting, func(o *op) bool {
		switch {
		case o.kind == Barrier || o.last < r.From || o.first >= r.To:
			return false
		case !r.Lost:
			o.receive(Range{r.From, r.To}, r.Data)
		}
		o.inherit.retryNs = 0
		return false
	})
}

// Resend makes the next Take repeat all fetches that are still needed. The caller uses it when the
// parent has a new owner.
func (c *Clone) Resend() {
	for f, a := range c.fetches.recent {
		a.firstNs, a.atNs = c.m.now, min(a.atNs, c.m.now-c.fetches.intervalNs())
		c.fetches.recent[f] = a
	}
	for _, o := range c.m.waiting {
		o.inherit.retryNs = 0
	}
	c.flatten.retryNs = 0
}

// NeverNs is the result of NextNs if no timer is running.
const NeverNs = 1 << 62

// NextNs returns the latest time for the next Take, which repeats fetches and ends overdue
// requests.
func (c *Clone) NextNs() int64 {
	if len(c.fetches.recent) == 0 || !c.m.head.clone.dependent() {
		return NeverNs
	}
	return c.m.now + resendNs/5
}

// SilentNs returns for how long fetches have been sent without any reply.
func (c *Clone) SilentNs() int64 {
	if t := &c.fetches; t.unanswered && c.m.head.clone.dependent() {
		return t.lastNs - t.firstNs
	}
	return 0
}

// stall is the end of a job's attempt that lacks an answer of the parent. It returns false while
// the job may keep waiting.
func (c *Clone) stall(j *job, beganNs int64, lost bool) bool {
	switch {
	case !lost && !c.fetches.overdue(c.m.now, beganNs):
		return false
	case lost || c.SilentNs() >= silenceNs:
		return j.fail(ErrParent)
	}
	return j.fail(ErrBusy)
}
