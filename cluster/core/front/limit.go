package front

import (
	"bytes"
	"slices"

	"clade/cluster/core/wire"
	"clade/membership"
)

// A volume's limit holds requests back before they are admitted. To the owner they have not arrived
// yet: no barrier and no takeover waits for them, and whether their host may still write is checked
// again when their turn comes. They leave in the order of their arrival, and no later read or write
// overtakes them, so a late copy of a write can undo no newer one. The requests of an owner that
// ends are dropped, and their hosts repeat them. limit_order.go has the exceptions to the order.

const (
	// limitCreditNs is how much unused time a volume may save up. It makes up for turns that come
	// late, and is the only way in which a rate can exceed its limit.
	limitCreditNs = 40 * ms
	// limitPauseNs is the shortest wait. Requests then leave in groups, and writes share a batch as
	// they would without a limit. One by one, they would cost the disks and the other volumes
	// several times as much.
	limitPauseNs = 10 * ms

	heldBytesMax   = 16 << 20 // of one volume
	heldBytesLeast = 1 << 10  // that a request counts as

	requestBytesMax = 256 << 10 // of consecutive frames or commands that count as one request
)

// budget is a pair of token buckets, each kept as the time up to which it is spent.
type budget struct {
	limit          membership.Limit
	opsNs, bytesNs int64
	runs           [8]run // the requests that were seen last
	oldest         int    // index into runs
}

// run is a host's request that may continue in the next frame or command.
type run struct {
	host  Host
	op    Op
	next  uint64 // offset
	bytes int
}

// dueNs returns from when on the next request may pass.
func (b *budget) dueNs() int64 { return max(b.opsNs, b.bytesNs) }

// spend pays for a request that passes now.
func (b *budget) spend(nowNs int64, v *Volume, r *Request) {
	c := costOf(r, v.Conf.Thin())
	if c == (cost{}) {
		return
	}
	if b.limit.MBps > 0 {
		b.bytesNs = max(b.bytesNs, nowNs-limitCreditNs) + int64(float64(c.bytes)*1000/b.limit.MBps)
	}
	if b.limit.IOPS == 0 {
		return
	}
	now := run{r.Host, r.Op, r.Offset, 0}
	i := slices.IndexFunc(b.runs[:], func(x run) bool { return x.host == r.Host && x.op == r.Op && x.next == r.Offset })
	if i >= 0 {
		now, b.runs[i] = b.runs[i], run{}
	} else {
		b.opsNs = max(b.opsNs, nowNs-limitCreditNs) + c.shares*second/requestShares/int64(b.limit.IOPS)
	}
	now.next += uint64(r.Bytes)
	now.bytes += c.bytes
	if c.bytes > 0 && r.mayContinue() && now.bytes < requestBytesMax {
		if i < 0 {
			i, b.oldest = b.oldest, (b.oldest+1)%len(b.runs)
		}
		b.runs[i] = now
	}
}

// heldRequest is a request that waits for the limit, with a copy of its data.
type heldRequest struct {
	Request

	firstNs int64
	rankNs  int64 // see claimRank
	size    int   // that it counts as
	limited bool  // the volume had a limit then; otherwise it waits for the window
}

// limiter is a volume's limit, and the requests that wait for it.
type limiter struct {
	budget
	window   window
	held     []*heldRequest // in the order of their arrival
	reserved []reservation  // oldest first
	newest   map[repeatKey]*heldRequest
	each     map[Host]int
	bytes    int
	pausedNs int64 // when the present wait began

	delayed, delayedNs uint64 // requests that have waited, and for how long together
}

// on reports whether requests have to go through the limiter. After a limit has ended they do until
// none waits.
func (l *limiter) on() bool {
	return l.limited() || l.window.size > 0 || len(l.held)+len(l.window.orphans) > 0
}

func (b *budget) limited() bool { return b.limit != membership.Limit{} }

// follow takes the volume's limit. What was spent under another one is forgotten.
func (l *limiter) follow(limit membership.Limit) {
	if limit != l.limit {
		l.budget = budget{limit: limit}
	}
}

// nextNs returns when the next requests may leave; 0: none waits.
func (l *limiter) nextNs() int64 {
	if len(l.held) == 0 {
		return 0
	}
	return max(l.dueNs(), l.pausedNs+limitPauseNs, l.window.retryNs)
}

// drop forgets the waiting requests that match.
func (l *limiter) drop(fr *Front, matches func(*Request) bool) {
	l.held = slices.DeleteFunc(l.held, func(h *heldRequest) bool {
		if !matches(&h.Request) {
			return false
		}
		l.forget(h)
		l.reserve(fr.now, h)
		fr.drop(&h.Request, nil)
		return true
	})
}

// clear drops all waiting requests.
func (l *limiter) clear(fr *Front) {
	for _, h := range l.held {
		fr.drop(&h.Request, nil)
	}
	l.held, l.newest, l.each, l.bytes = nil, nil, nil, 0
}

// forget takes a request that leaves the queue out of the indexes.
func (l *limiter) forget(h *heldRequest) {
	if k := h.repeatKey(); l.newest[k] == h {
		delete(l.newest, k)
	}
	l.each[h.Host]--
	if l.each[h.Host] == 0 {
		delete(l.each, h.Host)
	}
	l.bytes -= h.size
}

// overwritten reports whether a write that overlaps r waits behind h, or anywhere if h is nil.
func (l *limiter) overwritten(r *Request, h *heldRequest) bool {
	for _, x := range slices.Backward(l.held) {
		if x == h {
			break
		}
		if x.Op == OpWrite && r.overlaps(&x.Request) {
			return true
		}
	}
	return false
}

// hold puts a request into the queue.
func (l *limiter) hold(nowNs int64, r *Request) {
	if l.newest == nil {
		l.newest, l.each = map[repeatKey]*heldRequest{}, map[Host]int{}
	}
	if len(l.held) == 0 {
		l.pausedNs = nowNs
	}
	h := &heldRequest{Request: *r, firstNs: nowNs, size: max(r.frame.bytes, heldBytesLeast), limited: l.limited()}
	if !r.Zeros { // zeros are in a constant buffer
		h.Data = bytes.Clone(r.Data)
		h.size = max(h.size, len(h.Data))
	}
	if r.framed() {
		l.newest[r.repeatKey()] = h
	}
	h.rankNs = l.claimRank(nowNs, r)
	l.held = slices.Insert(l.held, l.position(h), h)
	l.each[h.Host]++
	l.bytes += h.size
}

// take admits a request of a volume with a limit, or queues it.
func (l *limiter) take(fr *Front, v *Volume, r *Request) {
	switch {
	case r.framed() && fr.repeatsUnderLimit(v, r), fr.adopts(v, r):
	case len(l.held) == 0 && l.dueNs() <= fr.now && l.window.free(0):
		l.spend(fr.now, v, r)
		fr.admit(v, r, r.rxNs)
	case l.bytes >= heldBytesMax || v.overQuota(r, l.each[r.Host], l.bytes >= heldBytesMax/2):
		fr.drop(r, &fr.Stats.DropInitiator)
	default:
		l.hold(fr.now, r)
	}
}

// release passes the waiting requests whose time has come to the owner, or all of them. It reports
// whether there were any.
func (l *limiter) release(fr *Front, v *Volume, all bool) (some bool) {
	switch {
	case len(l.held) == 0 || fr.InDoubt():
		return false
	case !v.Serving() || !fr.lease.Valid(fr.now): // as with the owner's queue (A.4.1)
		l.clear(fr)
		return false
	case fr.now < l.nextNs() && !all:
		return false
	}
	l.window.review(fr.now, v)
	retries := 0
	for l.pausedNs = fr.now; len(l.held) > 0 && (all || (l.dueNs() <= fr.now && l.window.free(retries))); some = true {
		h := l.held[0]
		l.held[0], l.held = nil, l.held[1:]
		l.forget(h)
		switch {
		case l.window.tooLate(fr.now, h):
			retries++
			l.window.retryNs = fr.now + retryWaitNs
			l.reserve(fr.now, h)
			fr.drop(&h.Request, nil)
		case h.limited:
			l.delayed++
			l.delayedNs += uint64(fr.now - h.firstNs) //nolint:gosec // time does not go back
			// Latencies tell how well the cluster works, so they leave out the wait for a limit.
			l.admit(fr, v, &h.Request, fr.now)
		default:
			l.admit(fr, v, &h.Request, h.firstNs)
		}
	}
	return some
}

// admit admits a request that has waited, if its host may still use the volume.
func (l *limiter) admit(fr *Front, v *Volume, r *Request, sinceNs int64) {
	switch {
	case r.rxNs < fr.doubt.notBefore:
		fr.drop(r, &fr.Stats.DropOld)
	case !v.attached(r.Host) || !v.unmasked(r.Host): // the host hears why when it repeats the request
		fr.drop(r, &fr.Stats.DropOther)
	default:
		l.spend(fr.now, v, r)
		fr.admit(v, r, sinceNs)
	}
}

// Throttle says how much the volume's limit has held back in this process.
func (v *Volume) Throttle(nowNs int64) wire.Throttle {
	l := &v.limiter
	if !l.limited() && l.window.size > 0 {
		return wire.Throttle{Delayed: l.delayed, DelayedNs: l.delayedNs}
	}
	return wire.Throttle{Waiting: len(l.held), Delayed: l.delayed, DelayedNs: l.delayedNs,
		Lately: len(l.held) > 0 || (l.delayed > 0 && nowNs-l.pausedNs < second)}
}
