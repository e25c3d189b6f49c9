package front

import (
	"clade/cluster/core/hostio"
	"clade/raid"
)

// token is an admitted request that has not ended yet.
type token struct {
	Request // without its data

	v          *Volume  // nil: the row is free
	admittedNs int64    // when it first arrived, or left the limiter: latencies count from then
	seen       raid.Seq // of a read: what was committed when it was admitted
	next       int      // free list
	admission  admission

	// A token without an operation stands for one of these.
	ctl      *pendingControl // a change of settings, which waits for a barrier
	reply    []byte          // a frame to send when the disks have confirmed the epoch
	refusal  hostio.Status   // a result to return then
	reserves bool            // a step of the first command in the reservationQueue
}

// tokenTable holds the requests in progress. Its rows are reused.
type tokenTable struct {
	rows []token
	free int // index+1 of the first free row, 0: none
	tags tagTable
}

func (t *tokenTable) take() int {
	if t.free == 0 {
		t.rows = append(t.rows, token{})
		return len(t.rows) - 1
	}
	i := t.free - 1
	t.free = t.rows[i].next
	return i
}

func (t *tokenTable) give(i int) {
	t.rows[i] = token{next: t.free}
	t.free = i + 1
}

// abandon drops the requests of an owner that is gone.
func (fr *Front) abandon(v *Volume) {
	for i := range fr.tokens.rows {
		t := &fr.tokens.rows[i]
		if t.v == nil || (t.v != v && t.v.shown.of != v) {
			continue
		}
		if t.ctl == nil && !t.reserves {
			fr.drop(&t.Request, nil)
		}
		fr.tokens.give(i)
	}
	v.reservations.clear(fr)
	v.limiter.clear(fr)
	v.limiter.window = window{}
}

// drop ends a request without an outcome. counter may be nil. AoE has no answer for that, and its
// hosts retransmit.
func (fr *Front) drop(r *Request, counter *uint64) {
	if counter != nil {
		*counter++
	}
	if !r.framed() {
		fr.stageResult(&token{Request: Request{Handle: r.Handle}}, hostio.Dropped, nil)
	}
}

// submittedMax bounds one host's requests to a volume that came through Submit.
const submittedMax = 128

// overQuota reports whether a request's host, which has some in a queue, may not add another. A
// crowded queue takes only one window of frames from each host.
func (v *Volume) overQuota(r *Request, queued int, crowded bool) bool {
	if !r.framed() {
		return queued >= submittedMax
	}
	return queued >= v.framesMax() || (crowded && queued >= int(v.target.Identity.BufCount))
}

// accept takes a valid request of a permitted host. From here on, all protocols share one path.
func (fr *Front) accept(v *Volume, r *Request) {
	switch discarding := fr.Known.Discarding; {
	case r.framed() && discarding != nil && discarding(v.ID, r.Offset, r.Bytes):
		fr.drop(r, &fr.Stats.DropClosed) // the rest of the discard would erase a write
	case v.limiter.on():
		v.limiter.take(fr, v, r)
	default:
		fr.admit(v, r, r.rxNs)
	}
}

// admit passes a request to the volume's block map or owner. Its latency counts from sinceNs.
func (fr *Front) admit(v *Volume, r *Request, sinceNs int64) {
	switch {
	case !v.admitting(r.Op.reads()):
		fr.drop(r, &fr.Stats.DropClosed)
		return
	case r.framed() && fr.absorbs(v, r):
		return
	case v.overQuota(r, v.queued[r.Host], v.Owner.Crowded()):
		fr.drop(r, &fr.Stats.DropInitiator)
		return
	}
	v.queued[r.Host]++
	fr.cache.use(fr.now, v)
	i := fr.tokens.take()
	if r.framed() {
		*fr.tokens.tags.of(r) = i + 1
	}
	t := &fr.tokens.rows[i]
	t.Request = *r
	t.Data = nil
	t.v = v
	t.admittedNs = sinceNs
	t.admission = v.limiter.window.admit(fr.now)
	io := raid.IO{Token: uint64(i), Offset: r.Offset, Bytes: r.Bytes}
	switch r.Op {
	case OpFlush:
		fr.Stats.Flushes++
		v.Barrier(io.Token)
	case OpFind:
		v.find(io.Token, io.Offset)
	case OpWrite:
		fr.Stats.Writes++
		fr.Stats.WriteBytes += uint64(io.Bytes)
		v.counters(r.Op).Admit(io.Bytes)
		io.Data = r.Data
		io.Req = r.journalHeader(fr.now)
		v.Write(&io, r.Allocate)
	default:
		fr.Stats.Reads++
		fr.Stats.ReadBytes += uint64(io.Bytes)
		v.counters(r.Op).Admit(io.Bytes)
		t.seen = v.Owner.Committed()
		v.read(&io)
	}
}

// finish answers a request that the owner has completed, or drops it.
func (fr *Front) finish(v *Volume, c raid.Completion) {
	i, guard := int(c.Token), v.Owner.Guard()
	if i < len(fr.tokens.rows) && fr.tokens.rows[i].v != nil && fr.tokens.rows[i].v.shown.of == v {
		v = fr.tokens.rows[i].v
	}
	if !guard.Assert(i < len(fr.tokens.rows) && fr.tokens.rows[i].v == v, "a volume ends only its own requests") {
		return
	}
	t := &fr.tokens.rows[i]
	defer fr.tokens.give(i)
	v.limiter.ended(fr.now, t)
	if t.reserves {
		v.reservations.tokenEnded(fr, c.Kind)
		return
	}
	if t.ctl != nil {
		// an operator waits for the answer, and has no tags that could be reused
		fr.controlSettled(v, t.ctl, c.Kind == raid.DoneBarrier || (c.Kind == raid.DoneMuted && t.ctl.admin != nil))
		return
	}
	v.queued[t.Host]--
	if v.queued[t.Host] <= 0 {
		delete(v.queued, t.Host)
	}
	status := statusOf(c.Kind)
	if status == hostio.Dropped && t.Op != 0 && fr.now-t.admittedNs >= second {
		fr.Latencies.Expired++
	}
	failed := status != hostio.Done && status != hostio.Dropped
	if status == hostio.Done && t.refusal != 0 {
		status = t.refusal
	}
	switch {
	case failed && v.Conf.Strict && v.Serving():
		counted := answer{v: v, counted: t.Op, rxNs: t.admittedNs}
		counted.observe(fr.now, &fr.Latencies)
		fr.confirmFailure(v, &t.Request, status)
	case t.framed():
		fr.answerFrames(t, status, c.Data)
	default:
		fr.stageResult(t, status, c.Data)
	}
}
