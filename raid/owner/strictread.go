package owner

import (
	"slices"

	"clade/raid"
)

// verifier holds the reads that wait until the disks have confirmed the epoch, for volumes whose
// reads must not rely on the lease alone (A.2 Strict lease, B: C18). If the clock has stood still
// the lease may seem valid, but every later owner has fenced one of the disks that answered. The
// disks are asked in rounds: each is for all reads that have come since the one before.
type verifier struct {
	round   uint64 // id of the latest round; 0: none yet
	startNs int64
	heard   map[raid.DiskID]uint64 // the latest round that a disk has answered
	reads   []verifyRead           // wait for answers to their round or a later one
	next    []*request             // wait for the next round
}

type verifyRead struct {
	r     *request
	round uint64 // a round that began after the read arrived
}

// verifyAgainNs is when a round is repeated, as its answers may have been lost with a stream. Late
// answers count as well: disks that are slower than this would otherwise never confirm anything.
const verifyAgainNs = 100 * ms

// add takes a read whose data is there.
func (v *verifier) add(r *request) { v.next = append(v.next, r) }

// due reports whether a round has to begin.
func (v *verifier) due(nowNs int64) bool {
	return (len(v.reads) > 0 && nowNs-v.startNs >= verifyAgainNs) || (len(v.reads) == 0 && len(v.next) > 0)
}

// begin starts a round, in which all disks are asked with this id.
func (v *verifier) begin(nowNs int64, id uint64) {
	v.round, v.startNs = id, nowNs
	for _, r := range v.next {
		v.reads = append(v.reads, verifyRead{r, id})
	}
	clear(v.next)
	v.next = v.next[:0]
}

// answered notes a disk's answer, and reports whether it may confirm anything.
func (v *verifier) answered(d raid.DiskID, id uint64) bool {
	if id > v.round || id <= v.heard[d] {
		return false
	}
	if v.heard == nil {
		v.heard = map[raid.DiskID]uint64{}
	}
	v.heard[d] = id
	return true
}

// end removes the reads that are confirmed in all their extents, and calls done for each. For a
// read without data any extent will do, since a later owner needs k disks of each.
func (v *verifier) end(shards *shardMap, done func(*request)) {
	v.reads = slices.DeleteFunc(v.reads, func(w verifyRead) bool {
		if len(w.r.spans) == 0 && !v.confirmed(shards.extent(0), shards.geo.Layout.K, w.round) {
			return false
		}
		for _, s := range w.r.spans {
			if !v.confirmed(shards.extent(s.Key.Extent), shards.geo.Layout.K, w.round) {
				return false
			}
		}
		done(w.r)
		return true
	})
}

// drop removes the reads that match.
func (v *verifier) drop(matches func(*request) bool) {
	v.next = slices.DeleteFunc(v.next, matches)
	v.reads = slices.DeleteFunc(v.reads, func(w verifyRead) bool { return matches(w.r) })
}

// confirmed reports whether enough disks of an extent have answered this or a later round. Fewer
// than k others must be left, so that no later owner can have fenced only those.
func (v *verifier) confirmed(disks []*disk, k int, round uint64) bool {
	inW, heard := 0, 0
	for _, x := range disks {
		if x.inW {
			inW++
			if v.heard[x.id] >= round {
				heard++
			}
		}
	}
	return heard >= inW-k+1
}

// Confirm completes with DoneRead when the disks have confirmed the epoch in a round that begins
// after this call. No later owner was active before: what the caller knew of the volume when it
// asked was right.
func (o *Owner) Confirm(nowNs int64, token uint64) {
	o.tick(nowNs)
	io := raid.IO{Token: token}
	io.Era = o.queue.era // it relies on no write that has been dropped
	if r := o.queue.admit(o.now, &io, o.AdmittingReads()); r != nil {
		o.queue.verifying.add(r)
	}
}

// verifyStep asks the disks if reads wait for that.
func (o *Owner) verifyStep() {
	v := &o.queue.verifying
	if !v.due(o.now) {
		return
	}
	id := o.newID()
	v.begin(o.now, id)
	for _, x := range o.disks {
		if x.inW && x.link.started {
			o.ask(x, id, &raid.ReqVerify{})
		}
	}
}

// verified takes a disk's confirmation. A damaged disk confirms nothing (B: C18): it may have
// forgotten a later owner's fence, and an empty replacement disk never had that fence.
func (o *Owner) verified(x *disk, r *raid.DiskReply) {
	if x.damaged {
		return
	}
	if v := &o.queue.verifying; v.answered(x.id, r.ID) {
		v.end(&o.shards, func(r *request) { o.queue.finish(r, raid.DoneRead, o.fx.gather(r)) })
	}
}
