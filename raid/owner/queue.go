package owner

import (
	"bytes"
	"slices"

	"clade/raid"
)

// request is an admitted read or write.
type request struct {
	token uint64
	order uint64 // admission number
	write bool
	// write, by span: a copy of a block that is overwritten whole, which becomes the new block;
	// otherwise nil.
	blocks   [][]byte
	data     []byte // write: a copy of all data, if some block is overwritten in part
	bytes    int
	spans    []raid.Span
	rows     []*row // the rows of the spans; refs keeps them in the cache; none if it bypasses that
	read     readHints
	req      raid.ReqHeader
	atNs     int64
	mute     bool     // execute, but do not answer
	settled  bool     // read: all earlier writes of its rows have a seq, so waitSeq is known
	waitSeq  raid.Seq // read: may run when commit has reached it
	heldPass uint64
	offset   uint64 // write: see raid.Geometry.StreamOffset
	deferred bool   // write: it has waited for the rest of its stripe, so it skips the group-commit delay
	base     bool   // write: if it is dropped, so are all others of its era
	mapped   bool   // write: its header does not give its location
	era      uint32
	host     bool // it is not a background request

	combined   []raid.ReqHeader // write: see raid.IO
	neighbours []neighbour      // write: see rewriter
	hints      writeHints
}

// readHints decide when a read is answered, and whether it bypasses the cache.
type readHints struct {
	confirm confirmation

	once      bool // its data is unlikely to be read again
	continues bool // it begins where the previous read in the queue ends
	scattered bool // a block map has located its blocks
}

// writeHints is what a block map says about a write, and the blocks that it has allocated for it.
type writeHints struct {
	protected []int // indexes of spans; see protectFresh
	uncached  int   // see raid.IO
	ordered   bool  // see raid.IO
}

// queue holds the admitted requests in order, and answers them: writes, which become batches, and
// reads until their data has arrived.
type queue struct {
	geo       *raid.Geometry
	cache     *cache
	scheduler *Scheduler
	claim     *claim // its part of the budget for hosts
	hosts     hostActivity
	fx        *Effects // where the answers go

	order     uint64
	writes    []*request // no seq yet
	batches   []*batch   // above the commit point, in order of their seqs
	reads     []*request
	open      []uint64 // admission numbers of writes that are not finished, ascending
	barriers  []barrier
	bytes     int
	wireBytes int        // of the whole blocks that disks exchange for them
	dirty     bool       // something has changed that may let writes proceed
	free      []*request // finished requests, for reuse
	era       uint32     // I/Os of earlier eras are dropped, as they may rely on a dropped write

	unverified bool // Confirm was called after the last Turn
}

// freeMax bounds the finished requests that are kept for reuse: a burst of a few initiators.
const freeMax = 1024

// take returns an empty request.
func (q *queue) take() *request {
	n := len(q.free)
	if n == 0 {
		return &request{}
	}
	r := q.free[n-1]
	q.free = q.free[:n-1]
	return r
}

// give keeps a finished request and its memory for reuse.
func (q *queue) give(r *request) {
	if len(q.free) >= freeMax {
		return
	}
	clear(r.rows)
	clear(r.blocks)
	*r = request{spans: r.spans[:0], rows: r.rows[:0], blocks: r.blocks[:0], data: r.data[:0]}
	q.free = append(q.free, r)
}

type barrier struct {
	token uint64
	order uint64
	mute  bool
}

// Admitting reports whether writes are admitted. If not, the caller drops frames silently, and the
// initiator sends them again.
func (o *Owner) Admitting() bool { return o.writable() && !o.queueUses(1) }

func (o *Owner) writable() bool {
	return o.state == raid.OwnerActive && !o.release.on && o.suspendedNs == 0 && o.disks.chained() && !o.salvaging()
}

// AdmittingReads reports whether reads are admitted: also while the volume is suspended, since k
// in-sync disks can serve some of them (A.4.4).
func (o *Owner) AdmittingReads() bool {
	return o.state == raid.OwnerActive && !o.release.on && !o.queueUses(1) && o.disks.chained() && !o.salvaging()
}

// Crowded reports whether half of the queue is used. The rest is for initiators with few requests
// in flight.
func (o *Owner) Crowded() bool { return o.queueUses(2) }

// queueUses reports whether the admitted requests have reached 1/n of the volume's limit, or of its
// share of the node's budget.
func (o *Owner) queueUses(n int) bool {
	return o.queue.bytes >= o.cfg.QueueBytesMax/n || o.queue.wireBytes >= o.cfg.Scheduler.budgets.hostShare()/n
}

// Write admits a write. This fixes its place in the order of all requests for the same sectors
// (A.4.1).
func (o *Owner) Write(nowNs int64, io *raid.IO) {
	defer o.guard.Contain()
	o.tick(nowNs)
	fits := !o.queueUses(1) || io.Admitted
	if r := o.queue.admit(o.now, io, fits && o.writable()); r != nil {
		o.queue.addWrite(r, io)
		r.hints.uncached, r.hints.ordered = io.Uncached, io.Ordered
		o.protectFresh(r, io.Fresh)
		o.reads.runs.overwritten(r.spans)
		o.written.mark(o.now, r.spans)
		if m := o.shards.rewriter; m != nil {
			m.admit(r)
		}
		if offset, ok := o.geo.StreamOffset(io); ok {
			r.offset = offset
			o.forming.stream.follow(offset, io.Bytes)
		}
	}
}

// Repeats reports whether a waiting write has this data at the same place and will be answered:
// then one execution serves both frames. If a later write has overwritten some bytes meanwhile,
// those are compared as they are now; both become visible together. at is where the data begins in
// the request, which may combine several writes.
func (o *Owner) Repeats(token uint64, at int, data []byte) bool {
	for _, r := range o.queue.writes {
		if r.token == token {
			return r.has(at, data)
		}
	}
	for _, b := range o.queue.batches {
		for _, r := range b.reqs {
			if r.token == token {
				return !r.mute && r.has(at, data)
			}
		}
	}
	return false
}

// has reports whether a write has this data from an offset on.
func (r *request) has(at int, data []byte) bool {
	for i, s := range r.spans {
		from, to := max(s.At, at), min(s.At+s.Bytes, at+len(data))
		if from >= to {
			continue
		}
		kept := r.blocks[i]
		if kept == nil {
			kept = r.data[s.At : s.At+s.Bytes]
		}
		if !bytes.Equal(kept[from-s.At:to-s.At], data[from-at:to-at]) {
			return false
		}
	}
	return true
}

// in returns 1 + the offset of the first block that a write has in a row. It prefers a protected
// block, because the write may succeed without that one.
func (r *request) in(x *row, g *raid.Geometry) uint64 {
	i := slices.Index(r.rows, x)
	if j := slices.IndexFunc(r.hints.protected, func(span int) bool { return r.rows[span] == x }); j >= 0 {
		i = r.hints.protected[j]
	}
	return g.Address(x.key, r.spans[i].Role) + 1
}

// keep copies a write's data. Whole blocks are copied only once.
func (r *request) keep(memory *raid.Blocks, data []byte) {
	partly := false
	for _, s := range r.spans {
		if s.Bytes == raid.BlockBytes {
			r.blocks = append(r.blocks, memory.Copy(data[s.At:s.At+s.Bytes]))
			continue
		}
		r.blocks, partly = append(r.blocks, nil), true
	}
	if partly {
		r.data = append(r.data, data...)
	}
}

// Read admits a read. It sees every write admitted before it, and nothing that is not committed.
func (o *Owner) Read(nowNs int64, io *raid.IO) {
	defer o.guard.Contain()
	o.tick(nowNs)
	if r := o.queue.admitUnpinned(o.now, io, o.AdmittingReads()); r != nil {
		r.read = readHints{once: io.Background, scattered: io.Logical.Map != nil}
		if read := hostRange(io); read.Bytes > 0 {
			s, earlier := o.reads.ahead.follow(read, r.order), o.queue.reads
			s.last = r.spans[len(r.spans)-1]
			s.countWait(earlier)
			r.read.once = r.read.once || o.cache.isStream(s.length)
			r.read.continues = len(earlier) > 0 && earlier[len(earlier)-1].order == s.previous
		}
		r.read.confirm = confirmation{o.cfg.Strict, o.lastID}
		o.queue.reads = append(o.queue.reads, r)
	}
}

// admit returns the request for io with its rows, or drops it unless open.
func (q *queue) admit(nowNs int64, io *raid.IO, open bool) *request {
	r := q.admitUnpinned(nowNs, io, open)
	if r != nil {
		q.pin(r)
	}
	return r
}

func (q *queue) admitUnpinned(nowNs int64, io *raid.IO, open bool) *request {
	if !open || io.Era < q.era {
		if io.Base {
			q.era = max(q.era, io.Era+1)
		}
		q.fx.done(io.Token, raid.DoneDropped, nil)
		return nil
	}
	if !io.Background {
		q.hosts.admitted(nowNs, q.scheduler)
	}
	q.order++
	r := q.take()
	r.token, r.order, r.bytes, r.req, r.atNs, r.base, r.era = io.Token, q.order, io.Bytes, io.Req, nowNs, io.Base,
		io.Era
	r.host, r.spans = !io.Background, q.geo.SpansOf(r.spans, io)
	q.bytes += io.Bytes
	q.wireBytes += len(r.spans) * raid.BlockBytes
	q.scheduler.budgets.hosts.set(q.claim, q.wireBytes, nowNs)
	return r
}

// pin gives a request its rows.
func (q *queue) pin(r *request) {
	for _, s := range r.spans {
		x := q.cache.get(s.Key)
		x.refs++
		r.rows = append(r.rows, x)
	}
}

// addWrite puts an admitted write behind all others.
func (q *queue) addWrite(r *request, io *raid.IO) {
	r.write, r.offset, r.mapped = true, io.Offset, io.Mapped
	r.combined = slices.Clone(io.Combined)
	r.keep(q.cache.memory, io.Data)
	q.writes = append(q.writes, r)
	q.open = append(q.open, r.order)
	for i, x := range r.rows {
		if i == 0 || r.rows[i-1] != x {
			x.queued = append(x.queued, r.order)
		}
	}
	q.dirty = true
}

// Barrier completes when every write admitted before it has committed or was dropped (A.4.8;
// FLUSH).
func (o *Owner) Barrier(nowNs int64, token uint64) {
	o.tick(nowNs)
	if o.state != raid.OwnerActive {
		o.fx.done(token, raid.DoneDropped, nil)
		return
	}
	o.queue.barriers = append(o.queue.barriers, barrier{token: token, order: o.queue.order})
}

// passBarriers answers the barriers that no unfinished write precedes.
func (q *queue) passBarriers() {
	for len(q.barriers) > 0 && (len(q.open) == 0 || q.open[0] > q.barriers[0].order) {
		kind := raid.DoneBarrier
		if q.barriers[0].mute {
			kind = raid.DoneMuted
		}
		q.fx.done(q.barriers[0].token, kind, nil)
		q.barriers = q.barriers[1:]
	}
}

// finish ends a request and releases its rows. The request must not be used afterwards: its memory
// is reused.
func (q *queue) finish(r *request, kind raid.DoneKind, data [][]byte) {
	for _, x := range r.rows {
		x.refs--
	}
	for _, n := range r.neighbours {
		n.row.refs--
	}
	if kind == raid.DoneRead {
		q.cache.demoteRead(r)
	}
	q.bytes -= r.bytes
	q.wireBytes -= len(r.spans) * raid.BlockBytes
	q.scheduler.budgets.hosts.resize(q.claim, min(q.claim.bytes, q.wireBytes))
	if r.write {
		i, ok := slices.BinarySearch(q.open, r.order)
		if !q.cache.guard.Assert(ok, "a write finishes once") {
			return
		}
		q.open = slices.Delete(q.open, i, i+1)
	}
	if r.base && kind != raid.DoneWrite && kind != raid.DoneMuted {
		q.era = max(q.era, r.era+1)
	}
	if r.mute && kind == raid.DoneWrite {
		kind = raid.DoneMuted
	}
	if r.host && (kind == raid.DoneRead || kind == raid.DoneWrite) {
		for range 1 + len(r.combined) {
			q.hosts.served(r.atNs, q.scheduler)
		}
	}
	q.fx.done(r.token, kind, data)
	q.give(r)
}

// leave removes a write from its rows' lists: it now has a seq, or never will.
func (r *request) leave() {
	for i, x := range r.rows {
		if i > 0 && r.rows[i-1] == x {
			continue
		}
		if j, ok := slices.BinarySearch(x.queued, r.order); ok {
			x.queued = slices.Delete(x.queued, j, j+1)
		}
	}
}

// DropQueued drops every request that has no seq yet, for instance because the lease is not valid
// (A.4.10).
func (o *Owner) DropQueued(nowNs int64) {
	defer o.guard.Contain()
	o.tick(nowNs)
	o.queue.drop()
}

// drop drops every request that has no seq yet.
func (q *queue) drop() {
	q.dropWrites()
	q.dropReads(func(*request) bool { return true })
	q.unverified = false
}

// dropReads drops the reads that match.
func (q *queue) dropReads(matches func(*request) bool) {
	q.reads = slices.DeleteFunc(q.reads, func(r *request) bool {
		if !matches(r) {
			return false
		}
		q.finish(r, raid.DoneDropped, nil)
		return true
	})
}

func (q *queue) dropWrites() {
	for _, r := range q.writes {
		r.leave()
		q.finish(r, raid.DoneDropped, nil)
	}
	clear(q.writes)
	q.writes = q.writes[:0]
	q.dropOldEra()
}

// dropOldEra drops the reads that may rely on a dropped write.
func (q *queue) dropOldEra() { q.dropReads(func(r *request) bool { return r.era < q.era }) }

// end ends all requests when the owner dies. The next owner may still commit batches in flight, but
// this one does not answer them.
func (q *queue) end() {
	q.drop()
	for _, b := range q.batches {
		for _, r := range b.reqs {
			q.finish(r, raid.DoneMuted, nil)
		}
	}
	for _, b := range q.barriers {
		q.fx.done(b.token, raid.DoneDropped, nil)
	}
	q.batches, q.barriers = nil, nil
}

// Mute says that batches in flight and barriers are not to be answered when they commit: the lease
// was invalid for so long that initiators have repeated the requests, or reused their tags (A.4.1).
func (o *Owner) Mute(nowNs int64) {
	o.tick(nowNs)
	o.queue.mute()
}

// mute marks all requests with a seq, and all barriers, as not to be answered.
func (q *queue) mute() {
	for _, b := range q.batches {
		for _, r := range b.reqs {
			r.mute = true
		}
	}
	for i := range q.barriers {
		q.barriers[i].mute = true
	}
}
