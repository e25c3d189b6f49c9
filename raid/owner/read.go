package owner

import (
	"slices"

	"clade/raid"
	"clade/raid/backoff"
)

// readReply takes the blocks of one reply, whose memory goes back to its pool.
func (o *Owner) readReply(x *disk, r *raid.DiskReply) {
	out := o.reads.inFlight.take(x, r.ID)
	x.drive.readAnswered(out, o.now-o.cfg.ReadTimeoutNs)
	x.drive.noteRead(out, r, o.now)
	if out == nil {
		x.readFailed = min(x.readFailed, o.now+second) // it was late, but does not hang
		return
	}
	x.why = r.Err
	if out.copy != nil {
		x.readFailed = 0
		o.copyRead(out, r)
		return
	}
	if !out.fits(r) { // the reply would be the same if it were asked immediately
		x.readFailed = o.now + second
		o.reads.replan(out)
		return
	}
	if o.now-out.sentNs < o.cfg.ReadTimeoutNs || !o.othersHaveCapacity(x) {
		x.readFailed = 0
	}
	x.latency.add(o.now, o.now-out.sentNs)
	o.reads.answered(out, r)
	if out.run != nil {
		changed := r.R // a run that has ended releases the reply, whose memory is then used again
		o.reads.runs.answered(out.run, r, o.commit)
		o.reads.sourceAnswered(out.run, changed, o.cfg.Lend)
	} else if r.Done != nil {
		r.Done()
	}
}

// fits reports whether a reply is about the requested blocks.
func (out *readOut) fits(r *raid.DiskReply) bool {
	return len(r.Blocks) == int(out.req.Count) && r.Extent == out.ext && r.First == out.first
}

// requeue reads from other disks what a Read should have brought, as it will not be answered.
func (o *Owner) requeue(out *readOut) {
	if out.copy != nil {
		o.copySourceLost(out)
		return
	}
	o.reads.replan(out)
}

// readsLost reads from other disks what was requested of x.
func (o *Owner) readsLost(x *disk) {
	for _, out := range o.reads.inFlight.all() {
		if out.x == x && o.reads.inFlight.take(x, out.id) != nil {
			o.requeue(out)
		}
	}
	o.reads.avoid(x)
}

// overdueReads looks for other sources for blocks with which a disk takes too long.
func (o *Owner) overdueReads() {
	if out := o.reads.inFlight.oldest(); out == nil || o.now-out.sentNs < min(o.cfg.ReadTimeoutNs, copyTimeoutNs) {
		return // no later one is overdue either
	}
	if o.now < o.reads.inFlight.checkNs {
		return
	}
	queued, silent := false, false
	for _, out := range o.reads.inFlight.all() {
		switch wait := o.now - out.sentNs; {
		case o.reads.inFlight.find(out.x, out.id) < 0: // it has ended meanwhile
			continue
		case out.copy != nil: // it holds a region's lock, which must not last forever
			if wait > o.copyPatienceNs(out.copy)*out.x.drive.patience() && !o.advances(out) {
				out.x.drive.abandonedNs = out.sentNs
				o.reads.inFlight.take(out.x, out.id)
				if c := out.copy; c.kind == jobResync {
					c.join.slow[c.key]++
					o.probe(out.x)
				} else if c.kind == jobScrub {
					o.probe(out.x)
				}
				o.copySourceLost(out)
			}
			continue
		case wait < o.cfg.ReadTimeoutNs*out.x.drive.readPatience(), wait < out.slackNs(o.v.Layout.M):
			continue
		case o.advances(out) && !o.delaysRead(out):
			queued = true
			if out.x.readFailed <= o.now && o.othersHaveCapacity(out.x) {
				out.x.readFailed = o.now + second
			}
			continue
		}
		silent = true
		if out.late { // while it owes this reply it is no source for the same block
			out.x.readFailed = max(out.x.readFailed, o.now+1)
		} else {
			out.x.readFailed = max(out.x.readFailed, o.now+second)
		}
		if !o.reads.otherSources(out) {
			out.late = true
			continue
		}
		o.noteReadTimeout(out)
		o.reads.inFlight.take(out.x, out.id)
		o.requeue(out)
		o.queue.dirty = true // the reads that waited for its run need another step
	}
	if queued && !silent { // a deep queue would otherwise be searched in every turn
		o.reads.inFlight.checkNs = o.now + queueGrainNs
	}
}

// copyTimeoutNs is how long a copy waits for a source before it looks for another, or fails for
// now.
const copyTimeoutNs = 2 * second

var copyTimeouts = backoff.New(copyTimeoutNs, 16*copyTimeoutNs)

// copyPatienceNs returns how long a copy waits for a source. A drive may retry a bad sector for
// seconds, each time it is read. So a resync doubles the time after each failure, or it would never
// learn which blocks can be read. Such a drive holds up writes anyway.
func (o *Owner) copyPatienceNs(c *fillJob) int64 {
	switch c.kind {
	case jobMigrate:
		return copyTimeouts.After(c.move.fails)
	case jobResync:
		return copyTimeouts.After(c.join.slow[c.key])
	}
	return o.scrub.timeoutNs(c.key, o.queue.writes)
}

// sendReads sends the planned reads.
func (o *Owner) sendReads() {
	if len(o.reads.want) == 0 {
		return
	}
	for _, out := range o.reads.merge() {
		o.sendRead(out, uint32(len(out.fetches)), out.fetches[0].f.asOf)
	}
}

// sendRead sends a Read. All its blocks have one role in one region.
func (o *Owner) sendRead(out *readOut, count uint32, asOf raid.Seq) {
	out.id, out.sentNs = o.newID(), o.now
	out.x.witness.ask(question{id: out.id, atNs: o.now, long: count >= longReadBlocks})
	o.reads.inFlight.add(out)
	*out.req = raid.ReqRead{Envelope: raid.Envelope{ID: out.id}, S: asOf, Touch: out.x.chain.touch, Extent: out.ext,
		Gen: o.geo.Placement(raid.RowKey{Extent: out.ext, Block: out.first}, out.role).Gen, First: out.first,
		Count: count}
	o.send(out.x, out.req)
}

// endFailed ends the requests that need a row with fewer than k good blocks: the only case of ATA
// UNC, unless an absent disk may have them.
func (o *Owner) endFailed() {
	l := &o.reads
	if len(l.failed) == 0 {
		return
	}
	for len(l.failed) > 0 {
		f := l.failed[0]
		l.failed = l.failed[1:]
		o.fetchFailed(f)
	}
	o.form() // writes that waited behind them, or need no old bytes, can go now
	o.sendReads()
}

func (o *Owner) fetchFailed(f *fetch) {
	x := f.row
	f.more = 0
	o.reads.done(f)
	kind, lostVer := raid.DoneUnreadable, o.v.Ver
	if from := o.reads.elsewhere(f, o.v, o.joins); len(from) > 0 {
		lostVer = 0 // writes must not treat the blocks of an absent disk as lost: see oldNeeded
		first, long := o.reads.away.add(f, from, o.now)
		if long {
			o.event(raid.OwnerEvent{Kind: raid.EventUnreadable, Text: o.geo.RowText(x.key) +
				": requests for it have waited too long for " + from.Text()})
		} else {
			kind = raid.DoneDropped
		}
		if first {
			o.event(raid.OwnerEvent{Kind: raid.EventUnreadable, Text: o.geo.RowText(x.key) +
				": requests for it wait for " + from.Text()})
		}
	} else {
		o.event(raid.OwnerEvent{Kind: raid.EventUnreadable, Text: o.geo.RowText(x.key)})
		if o.scrub.Lost == 0 && !o.v.Holes { // status knows only what a scrub has counted
			o.scrub.suspect(x.key.Region())
		}
	}
	o.queue.reads = slices.DeleteFunc(o.queue.reads, func(r *request) bool {
		for i, s := range r.spans[:len(r.rows)] {
			if r.rows[i] == x && f.want.Has(s.Role) && x.comm[s.Role] == nil {
				o.queue.finish(r, kind, nil)
				return true
			}
		}
		return false
	})
	unconfirmed := !o.v.Holes && !o.scrub.unreadable.confirms(x.key, o.now)
	if unconfirmed {
		lostVer = 0
	}
	x.lost, x.lostVer = 0, lostVer
	for role := range o.v.Layout.Width() {
		unavailable := f.bad.Has(role) || !o.shards.disk(x.key, role).inSync // a late disk still has its block
		if x.comm[role] == nil && unavailable {
			x.lost = x.lost.With(role)
		}
	}
	rows, _ := batchCapacity(o.disks)
	cand := o.queue.first(o.forming.rowsFor(rows), o.cfg.BatchBytesMax)
	if !o.forming.needsLost(o.v, x, cand...) {
		return
	}
	conflicting := o.forming.firstConflict(o.v, x, cand)
	era := o.queue.era
	o.queue.writes = slices.DeleteFunc(o.queue.writes, func(r *request) bool {
		if r != conflicting && (!slices.Contains(r.rows, x) || !o.forming.needsLost(o.v, x, r)) {
			return false
		}
		stuck := r.in(x, o.geo)
		r.leave()
		result := kind
		if r == conflicting {
			result = raid.DoneDropped // the host repeats the write after the earlier ones
		}
		if unconfirmed && o.forming.encoder.writesBesideHoles(o.v) && x.torn()&x.lost == 0 {
			o.scrub.doubt(x.key, o.now)
			result = raid.DoneDropped // the host repeats the write, which reads the row again
		}
		if stale := o.forming.encoder.staleTargets(x); o.v.Holes && len(stale) > 0 && x.torn()&x.lost == 0 {
			if _, long := o.reads.away.add(f, stale, o.now); !long {
				result = raid.DoneDropped // the write can succeed after the resync
			}
		}
		o.queue.finish(r, result, nil)
		o.fx.Done[len(o.fx.Done)-1].Stuck = stuck
		return true
	})
	if o.queue.era != era {
		o.queue.drop()
	}
}

// startReads completes the reads whose blocks are in the committed view, and starts fetching for
// the others.
func (o *Owner) startReads() {
	if len(o.queue.reads) == 0 {
		return
	}
	o.reads.bypassNewReads(o.queue.reads)
	o.queue.reads = slices.DeleteFunc(o.queue.reads, func(r *request) bool {
		if len(r.rows) == 0 {
			if answered, waiting := o.fromRuns(r); answered || waiting {
				return answered
			}
			o.queue.pin(r)
		}
		if (!r.settled && !r.settle()) || o.commit < r.waitSeq {
			return false
		}
		ready := true
		for i, s := range r.spans {
			if x := r.rows[i]; x.visible(s.Role) == nil {
				if x.fetch == nil || !x.fetch.want.Has(s.Role) {
					o.reads.fetchForRead(x, s.Role)
				}
				ready = ready && x.visible(s.Role) != nil // it may have been rebuilt from cached blocks
			}
		}
		if !ready || !o.confirmed(r) {
			return false
		}
		o.queue.finish(r, raid.DoneRead, o.fx.gather(r))
		return true
	})
}

// visible returns a block's committed version, or nil.
func (r *row) visible(role int) []byte {
	return r.comm[role]
}

// settle finds out for which seq a read has to wait: that of the last write to its rows that was
// admitted before it. It returns false while such a write has no seq.
func (r *request) settle() bool {
	for _, x := range r.rows {
		if len(x.queued) > 0 && x.queued[0] < r.order {
			return false
		}
	}
	for i, s := range r.spans {
		if x := r.rows[i]; x.pend[s.Role] != nil {
			r.waitSeq = max(r.waitSeq, x.pendSeq)
		}
	}
	r.settled = true
	return true
}

// gather returns the data of a read, valid as long as the effects.
func (e *Effects) gather(r *request) [][]byte {
	at := len(e.parts)
	for i, s := range r.spans {
		e.parts = append(e.parts, r.rows[i].visible(s.Role)[s.Off:s.Off+s.Bytes])
	}
	return e.parts[at:len(e.parts):len(e.parts)]
}
