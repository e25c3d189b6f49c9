package owner

import (
	"slices"

	"clade/raid"
)

// form turns queued writes into batches, as many as may be in flight. Queued writes are sent
// immediately, together with others of the same burst, unless waiting for more is faster or cheaper
// (worthwhile).
func (o *Owner) form() {
	q, f := &o.queue, &o.forming
	if f.groupCommit.expired(o.now) {
		q.dirty = true
	}
	if f.stream.wait.expired(o.now) {
		q.dirty = true
	}
	for q.dirty {
		q.dirty, f.waiting = false, false
		if len(q.writes) == 0 || o.suspendedNs != 0 || len(q.batches) >= o.cfg.InflightMax || !o.disks.chained() {
			return
		}
		rows, ok := batchCapacity(o.disks)
		if !ok {
			return
		}
		cand := q.first(f.rowsFor(rows), o.cfg.BatchBytesMax)
		take := f.choose(o.v, f.wholeStripes(cand, o.disks))
		for _, x := range f.lacks {
			o.reads.fetch(x, x.need) // if they are rebuilt from memory immediately, q is dirty again
		}
		if len(take) > 0 {
			o.makeBatch(take)
			f.stream.wait.untilNs = 0
			q.dirty = true
		}
		if f.shards.rewriter != nil {
			f.shards.rewriter.fetch(&o.reads)
		}
	}
}

const rowsPerBatchMax = 256

// batchCapacity returns the maximum number of rows in a batch, by the disks' quotas: a disk gets at
// most one block of each. ok reports whether all disks have credit for such a batch now.
func batchCapacity(disks []*disk) (rows int, ok bool) {
	rows = rowsPerBatchMax
	for _, x := range disks {
		if x.inW || x.inJ {
			rows = max(min(rows, x.credit.blocks()), 1)
		}
	}
	for _, x := range disks {
		if (x.inW || x.inJ) && !x.credit.covers(uint64(rows)*(raid.BlockBytes+64)) {
			return rows, false
		}
	}
	return rows, true
}

// BatchBlocks returns how many blocks a write may have to stay within the disks' quotas.
func (o *Owner) BatchBlocks() int {
	rows, _ := batchCapacity(o.disks)
	return o.forming.rowsFor(rows)
}

// rowsFor returns how many rows a batch may have if each disk may get at most the given number of
// blocks. With two layouts it may get one of each row of both.
func (f *forming) rowsFor(blocks int) int {
	if f.shards.rewriter != nil {
		return blocks / 2
	}
	return blocks
}

// first returns the first writes, as many as one batch may carry.
func (q *queue) first(rowsMax, bytesMax int) []*request {
	bytes, rows := 0, 0
	for i, r := range q.writes {
		bytes += r.bytes
		rows += len(r.rows)
		if i > 0 && (bytes > bytesMax || rows > rowsMax) {
			return q.writes[:i]
		}
	}
	return q.writes
}

// choose takes from the queue those of its first writes (cand) that can form a batch now, and lists
// in lacks the rows whose old blocks the other writes need. The result is valid until the next
// call. A write waits if one of its rows lacks old bytes, is in a locked region, or has an earlier
// write that waits: so each row keeps the order of admission. A write that waits no longer covers
// its other rows, which may then lack old bytes too; hence the loop.
func (f *forming) choose(v *raid.Volume, cand []*request) []*request {
	q := f.queue
	f.pass++
	turn := f.pass
	f.lacks = f.lacks[:0]
	for first := true; ; first = false {
		f.pass++
		for _, r := range cand {
			if r.heldPass != turn {
				r.cover(f.pass)
			}
		}
		changed, earlierWaits := false, false
		for _, r := range cand {
			overtakes := r.hints.ordered && earlierWaits
			if r.heldPass != turn && (f.mustWait(v, r, turn, first) || overtakes) {
				r.hold(turn)
				changed = true
			}
			earlierWaits = earlierWaits || r.heldPass == turn
		}
		if !changed {
			break
		}
	}
	ready, bytes := 0, 0
	for _, r := range cand {
		if r.heldPass != turn {
			ready += hostWrites(r)
			bytes += r.bytes
		}
	}
	if bytes < enoughBytes && !f.worthwhile(ready) {
		f.waiting = true
		return nil // their old bytes are being fetched
	}
	take := f.take[:0]
	rest := q.writes[:0]
	for i, r := range q.writes {
		if i < len(cand) && r.heldPass != turn {
			take = append(take, r)
		} else {
			rest = append(rest, r)
		}
	}
	clear(q.writes[len(rest):])
	q.writes, f.take = rest, take
	return take
}

// hold makes a write wait in this turn, and all later ones of its rows.
func (r *request) hold(turn uint64) {
	r.heldPass = turn
	for _, x := range r.rows {
		x.held = turn
	}
}

// enoughBytes is the size from which a batch's own overhead is small. Such a batch is sent whatever
// is in flight. Otherwise disks and network would take turns being idle.
const enoughBytes = 256 << 10

// worthwhile reports whether this many writes should form a batch now. Each batch costs every
// participant a message, a record, and often a journal group, and batches commit in order. So
// writes that arrive while others are in flight wait until they are as many, or the others have
// committed. If none are in flight, they wait for a short group-commit delay (groupCommit).
func (f *forming) worthwhile(writes int) bool {
	inFlight := f.queue.writesInFlight()
	if inFlight == 0 && writes > 0 {
		return f.queue.writes[0].deferred || !f.groupCommit.shouldWait(f.now, writes+f.stream.wait.writes)
	}
	return writes >= inFlight || f.stream.wait.hard
}

// hostWrites counts each of the writes that a block map has combined. Otherwise a single write
// would seem as worthwhile as a long request in flight.
func hostWrites(requests ...*request) (n int) {
	for _, r := range requests {
		n += 1 + len(r.combined)
	}
	return n
}

// writesInFlight returns the number of writes in flight.
func (q *queue) writesInFlight() (n int) {
	for _, b := range q.batches {
		n += hostWrites(b.reqs...)
	}
	return n
}

// restNs is how long new frames may stay in the kernel if their writes would only wait here. Waking
// the core for every few frames of a burst would double its work.
const restNs = 300_000

// RestNs returns how long the driver may leave frames in the kernel because new writes could not be
// batched yet; 0: deliver them now. During a group-commit delay it is 0, because the delay ends
// when enough writes have arrived.
func (o *Owner) RestNs() int64 {
	if o.forming.waiting && !o.forming.groupCommit.waiting {
		return restNs
	}
	return 0
}

// FormNs returns the end of the group-commit delay, or of the wait for the rest of a stripe;
// 0: no writes are waiting for either.
func (o *Owner) FormNs() int64 {
	if o.state != raid.OwnerActive {
		return 0
	}
	if !o.forming.groupCommit.waiting {
		return o.forming.stream.wait.untilNs
	}
	return o.forming.groupCommit.untilNs
}

// cover notes in the rows what the write overwrites, together with the others of this pass.
func (r *request) cover(pass uint64) {
	for i, s := range r.spans {
		x := r.rows[i]
		if x.pass != pass {
			x.pass = pass
			x.protected = false
			clear(x.cover)
		}
		x.protected = x.protected || slices.Contains(r.hints.protected, i)
		x.cover[s.Role] |= uint8((1<<(s.Bytes/raid.SectorBytes) - 1) << (s.Off / raid.SectorBytes))
	}
}

// mustWait reports whether a write cannot be part of a batch now. With fetch, it lists the old
// blocks that the write needs.
func (f *forming) mustWait(v *raid.Volume, r *request, turn uint64, fetch bool) bool {
	wait := false
	for _, x := range r.rows {
		if x.held == turn || x.fetch != nil || f.locks.taken(x.key.Region()) || x.parityLostAt > f.commit {
			wait = true
			continue
		}
		if need := f.encoder.oldNeeded(v, x); need != 0 {
			wait = true
			if fetch {
				x.held, x.need = turn, need
				f.lacks = append(f.lacks, x)
			}
		}
	}
	return (f.shards.rewriter != nil && f.shards.rewriter.waits(r, f.pass, fetch)) || wait
}

// needsLost reports whether writes, taken together, need lost blocks of a row. Writes that
// overwrite all of them do not, and make the row good again.
func (f *forming) needsLost(v *raid.Volume, x *row, writes ...*request) bool {
	f.pass++
	for _, r := range writes {
		r.cover(f.pass)
	}
	return x.pass == f.pass && f.encoder.oldNeeded(v, x)&x.lost != 0
}

// firstConflict returns the first write that needs lost blocks of a row only in one batch with the
// earlier writes, or nil. For example, one write must keep the row's parities, and another must
// discard them.
func (f *forming) firstConflict(v *raid.Volume, x *row, writes []*request) *request {
	needsLostAlone := func(r *request) bool { return f.needsLost(v, x, r) }
	if slices.ContainsFunc(writes, needsLostAlone) {
		return nil
	}
	for i, r := range writes {
		if slices.Contains(r.rows, x) && f.needsLost(v, x, writes[:i+1]...) {
			return r
		}
	}
	return nil
}

// makeBatch gives writes their seq and sends them. From now on the seq is never reused in this
// epoch (A.4.2).
func (o *Owner) makeBatch(take []*request) {
	o.guard.Require(o.v.Active && o.v.Epoch == o.epoch, "only the owner of the active epoch writes")
	b := o.forming.build(o.v, take, o.next)
	o.next++
	o.forming.address(b, o.disks, o.epoch)
	for _, x := range b.disks {
		p := x.part.prepare
		x.part.prepare = nil
		o.guard.Require(x.chain.prev < b.seq, "a disk gets each record once, in order")
		o.prepare(x, p)
	}
	for _, br := range b.rows {
		x := br.row
		for role, block := range br.fresh {
			if isNoParity(block) {
				o.cache.drop(x, role)
				x.parityLostAt = b.seq
			} else if block != nil {
				x.pend[role] = block
			}
		}
		x.pendSeq, x.fresh = b.seq, nil
		o.locks.prepared(x.key.Region())
		o.scrub.unreadable.written(&br)
		o.joins.touched(&br, b.seq, &o.shards)
	}
	o.queue.batches = append(o.queue.batches, b)
}

// build returns the batch of these writes.
func (f *forming) build(v *raid.Volume, take []*request, n raid.Seq) *batch {
	b := f.batch()
	b.seq, b.atNs, b.reqs = n, f.now, append(b.reqs, take...)
	for _, r := range take {
		b.bytes += r.bytes
		r.leave()
		f.encoder.overlay(b, r)
	}
	clear(take)
	for i := range b.rows {
		f.encoder.encode(&b.rows[i], f.encoder.writesBesideHoles(v))
		b.rows[i].checksum()
	}
	return b
}

// partsOf returns the participants that are in W or J, and notes them in the batch: the disks of
// the changed data blocks and of all m parities of each row. A parity that does not change takes
// part too: otherwise the loss of the data disk would hide the batch (B: C24).
func (f *forming) partsOf(b *batch, disks []*disk) raid.DiskSet {
	for i := range b.rows {
		br := &b.rows[i]
		for role, block := range br.fresh {
			if block == nil {
				continue
			}
			f.shards.disk(br.row.key, role).getsBlock(br.row.key, b.seq)
			if t := f.shards.destination(br.row.key, role); t != nil {
				// Every batch goes to the destination shards, too (T1).
				t.x.getsBlock(br.row.key, b.seq)
			}
		}
	}
	if f.shards.rewriter != nil {
		f.shards.rewriter.encode(b)
	}
	f.parts = f.parts[:0]
	for _, x := range disks {
		if x.part.seq == b.seq {
			f.parts = append(f.parts, x.id)
			b.disks = append(b.disks, x)
		}
	}
	return f.set(f.parts)
}

// getsBlock notes that a batch changes the disk's block of a row.
func (x *disk) getsBlock(key raid.RowKey, n raid.Seq) {
	x.away.misses(key)
	x.takesBlock(n)
}

// takesBlock reports whether the disk takes part in batches, and then notes that batch n has a
// block for it.
func (x *disk) takesBlock(n raid.Seq) bool {
	if !x.inW && !x.inJ {
		return false
	}
	if x.part.seq != n {
		x.part.seq, x.part.blocks = n, 0
	}
	x.part.blocks++
	return true
}

// address makes a record of the batch for each participant, which is its disk's part. The batch id
// is the same in all.
func (f *forming) address(b *batch, disks []*disk, epoch raid.Epoch) {
	b.parts = f.partsOf(b, disks)
	bid := f.newBID()
	for _, r := range b.reqs {
		from := len(b.headers)
		b.headers = append(append(b.headers, r.req), r.combined...)
		for i := from; i < len(b.headers); i++ {
			b.headers[i].AgeUs += uint32(min((f.now-r.atNs)/1000, 1<<30))
		}
	}
	f.locate(b)
	for _, x := range b.disks {
		p := f.prepare(x.part.blocks)
		p.rec = raid.Record{Epoch: epoch, Seq: b.seq, BID: bid, Commit: f.commit, Parts: b.parts, Reqs: b.headers,
			Blocks: p.rec.Blocks}
		x.part.prepare = p
	}
	for i := range b.rows {
		br := &b.rows[i]
		for role, block := range br.fresh {
			if block == nil {
				continue
			}
			at := raid.Block{Extent: br.row.key.Extent, Gen: f.shards.geo.Placement(br.row.key, role).Gen,
				No: br.row.key.Block, Data: block, Sum: br.sums[role]}
			if isNoParity(block) {
				at.No |= raid.LostBlock
			}
			if x := f.shards.disk(br.row.key, role); x.part.prepare != nil {
				x.part.prepare.rec.Blocks = append(x.part.prepare.rec.Blocks, at)
			}
			if t := f.shards.destination(br.row.key, role); t != nil && t.x.part.prepare != nil {
				at.Gen = t.gen
				t.x.part.prepare.rec.Blocks = append(t.x.part.prepare.rec.Blocks, at)
			}
		}
	}
	if f.shards.rewriter != nil {
		f.shards.rewriter.address()
	}
}

// newBID returns a random id for a batch (splitmix64), so that two owners never give two batches
// the same name (B: C24).
func (f *forming) newBID() uint64 {
	f.bids += 0x9E3779B97F4A7C15
	z := f.bids
	z = (z ^ z>>30) * 0xBF58476D1CE4E5B9
	z = (z ^ z>>27) * 0x94D049BB133111EB
	return z ^ z>>31
}
