package owner

import "clade/raid"

// A strict volume does not rely on the lease alone (A.2 Strict lease, B: C18). If the clock has
// stood still, the lease may seem valid, but every later owner has fenced k disks of each extent.
// A fenced disk answers neither Read nor Verify. So the answer to any such request confirms the
// epoch for the reads that had arrived before the request was sent.

const (
	// confirmPatienceNs is how long a disk may owe an answer before others are asked as well.
	confirmPatienceNs = 20 * ms
	// confirmDistrustNs is how long that continues, so that a slow disk delays only a few reads.
	confirmDistrustNs = second
	// verifyAgainNs is when a disk is asked again, since it may have refused a Read. A late answer
	// still counts: disks that are slower than this would otherwise never confirm anything.
	verifyAgainNs = 100 * ms
	// longReadBlocks is the length from which a Read takes much longer than a Verify. A stream
	// whose reads waited for the Reads that they have triggered would lose its read-ahead.
	longReadBlocks = 64
)

// confirmation is what a read needs of the disks besides its data.
type confirmation struct {
	needed bool
	after  uint64 // requests with higher ids were sent after the read arrived
}

// witness is a disk's part in confirming the epoch.
type witness struct {
	asked       question // the latest
	timed       question // one at a time is timed, until it is answered
	heard       uint64   // the highest id that the disk has answered
	slowUntilNs int64
	neededNs    int64 // since when reads wait for an answer that no other disk can give; 0: none does
}

// question is a Read or Verify.
type question struct {
	id   uint64
	atNs int64
	long bool // no read should wait for its answer only to be confirmed
}

func (w *witness) ask(q question) {
	w.asked = q
	w.hear(0)
}

func (w *witness) hear(id uint64) {
	if w.heard = max(w.heard, id); w.timed.id <= w.heard {
		w.timed = w.asked
	}
}

// refused takes the refusal of a Read. The disk is not silent, and a read that needs it asks again.
func (w *witness) refused(id uint64) {
	w.neededNs = 0
	if id == w.asked.id {
		w.asked.atNs -= verifyAgainNs
	}
}

// slow reports whether reads must not count on the disk's next answer.
func (w *witness) slow(nowNs int64) bool {
	if w.timed.id > w.heard && nowNs-w.timed.atNs >= confirmPatienceNs {
		w.slowUntilNs = nowNs + confirmDistrustNs
	}
	return nowNs < w.slowUntilNs
}

// quietNs returns for how long the disk has left reads without a confirmation that they need.
func (w *witness) quietNs(t *clock) int64 {
	if w.neededNs == 0 {
		return 0
	}
	return t.now - max(w.neededNs, t.wokeNs)
}

// verified takes a disk's answer to a Read or Verify. A damaged disk confirms nothing (B: C18): it
// may have forgotten a later owner's fence, and an empty replacement disk never had that fence.
func (o *Owner) verified(x *disk, r *raid.DiskReply) {
	x.witness.neededNs = 0
	if x.damaged {
		return
	}
	if r.ID <= x.witness.asked.id {
		x.witness.hear(r.ID)
	}
}

// Confirm completes with DoneRead when the disks have confirmed the epoch after this call. No later
// owner was active before: what the caller knew of the volume when it asked was right.
func (o *Owner) Confirm(nowNs int64, token uint64) {
	o.tick(nowNs)
	io := raid.IO{Token: token}
	io.Era = o.queue.era // it relies on no write that has been dropped
	if r := o.queue.admit(o.now, &io, o.AdmittingReads()); r != nil {
		r.read.confirm = confirmation{true, o.lastID}
		o.queue.reads, o.queue.unverified = append(o.queue.reads, r), true
	}
}

// extents yields the extents whose disks must confirm a read. For a read without data any extent
// will do, since a later owner needs k disks of each.
func (r *request) extents(yield func(uint32) bool) {
	if len(r.spans) == 0 {
		yield(0)
	}
	for i, s := range r.spans {
		if (i == 0 || s.Key.Extent != r.spans[i-1].Key.Extent) && !yield(s.Key.Extent) {
			return
		}
	}
}

// excludeTakeover reports whether fewer than k of an extent's in-sync disks do not count. A later
// owner cannot have fenced only those.
func (o *Owner) excludeTakeover(extent uint32, counts func(*disk) bool) bool {
	others := 0
	for _, x := range o.shards.extent(extent) {
		if x.inW && !counts(x) {
			others++
		}
	}
	return others < o.v.Layout.K
}

// confirmed reports whether a read may be answered once its data is there.
func (o *Owner) confirmed(r *request) bool {
	if !r.read.confirm.needed {
		return true
	}
	for extent := range r.extents {
		if !o.excludeTakeover(extent, func(x *disk) bool { return x.witness.heard > r.read.confirm.after }) {
			return false
		}
	}
	return true
}

// verifyStep asks the disks that the waiting reads need, beside those that were sent a Read. The
// newest read comes first, because its questions serve all earlier ones.
func (o *Owner) verifyStep() {
	o.queue.unverified = false
	var last uint32
	covered := false // the extent last
	for i := len(o.queue.reads) - 1; i >= 0; i-- {
		r := o.queue.reads[i]
		if !r.read.confirm.needed {
			continue
		}
		for extent := range r.extents {
			if !covered || extent != last {
				o.verifyExtent(extent, r.read.confirm.after)
			}
			last, covered = extent, true
		}
	}
}

// verifyExtent asks disks, the nearest first, until enough will soon have answered a request whose
// id is above after.
func (o *Owner) verifyExtent(extent uint32, after uint64) {
	asked := func(x *disk) bool {
		w := &x.witness
		return w.heard > after || (w.asked.id > after && !w.asked.long && o.now-w.asked.atNs < verifyAgainNs)
	}
	expected := func(x *disk) bool { return x.witness.heard > after || (asked(x) && !x.witness.slow(o.now)) }
	better := func(x, than *disk) bool {
		if slow := x.witness.slow(o.now); slow != than.witness.slow(o.now) {
			return !slow
		}
		return x.distance < than.distance
	}
	for !o.excludeTakeover(extent, expected) {
		var next *disk
		for _, x := range o.shards.extent(extent) {
			if x.inW && x.link.started && !asked(x) && (next == nil || better(x, next)) {
				next = x
			}
		}
		if next == nil {
			o.demandAnswers(extent, expected)
			return
		}
		next.witness.ask(question{id: o.newID(), atNs: o.now})
		o.ask(next, next.witness.asked.id, &raid.ReqVerify{})
	}
}

// demandAnswers makes the disks overdue for which strict reads wait in vain. Without a write,
// nothing else would drop the silent disk of a mirror, whose every disk must confirm.
func (o *Owner) demandAnswers(extent uint32, expected func(*disk) bool) {
	for _, x := range o.shards.extent(extent) {
		if x.inW && x.link.started && !expected(x) && x.witness.neededNs == 0 {
			x.witness.neededNs = o.now
		}
	}
}
