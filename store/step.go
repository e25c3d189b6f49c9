package store

import (
	"fmt"

	"clade/raid"
)

// Step executes requests in the order in which their owners sent them, and returns the replies that need no sync; the others come from EndSync. nowNs
// is for pacing only. The disk keeps references to what requests point to, which is immutable, except for Prepares, Commits, and Reads that it has
// answered. A holder in a hurry executes records for which there is room, commit points, and reads of what is in memory, and leaves all requests from
// the first other one on.
func (d *Disk) Step(nowNs int64, reqs []raid.DiskRequest) []raid.DiskReply {
	d.Tick(nowNs)
	d.mayRead = d.cfg.AtOnce
	d.runDeferred()
	if reqs = d.left.withLeft(reqs); len(reqs) > 0 {
		d.lastNs = nowNs
	}
	var out []raid.DiskReply
	if len(reqs) > 0 {
		if _, ok := reqs[0].(*raid.ReqRead); ok { // others are seldom answered at once
			out = d.out.free()
		}
	}
	copied := 0
	for i, r := range reqs {
		if d.left.hurried && (copied >= nowBlocksMax || d.failed != nil || !d.jrn.mayStepNow(r)) {
			d.left.reqs = append(d.left.reqs, reqs[i:]...)
			break
		}
		if i%prefetchRequests == 0 {
			d.reads.prefetch(&d.vols, reqs[i:min(i+prefetchRequests, len(reqs))])
		}
		if r, ok := r.(*raid.ReqPrepare); ok {
			copied += len(r.Rec.Blocks)
		}
		more := d.step(out, r)
		if d.left.waits {
			d.left.waits = false
			d.left.reqs = append(d.left.reqs, reqs[i:]...)
			break
		}
		out = more
	}
	d.reads.start()
	d.keepUp()
	return d.out.with(out)
}

// prefetchRequests is how many requests ahead the device is told what will be read.
const prefetchRequests = 64

// step executes one request, and calls its Done if nothing refers to it any more. A Fill ends later, and so does a Read that was left to the device.
func (d *Disk) step(out []raid.DiskReply, r raid.DiskRequest) []raid.DiskReply {
	more := d.admitted(out, r)
	if d.left.waits {
		return more
	}
	var done func()
	switch r := r.(type) {
	case *raid.ReqPrepare:
		done = r.Done
	case *raid.ReqCommit:
		done = r.Done
	case *raid.ReqRead:
		if len(more) > len(out) {
			done = r.Done
		}
	}
	if done != nil {
		done()
	}
	return more
}

// admitted executes one request if there is room for what it logs.
func (d *Disk) admitted(out []raid.DiskReply, r raid.DiskRequest) []raid.DiskReply {
	if d.failed != nil {
		return append(out, d.nack(r, raid.NackGone, d.failed.Error()))
	}
	if d.applier.mustSettle(r) && d.settleApply() != nil {
		return append(out, d.nack(r, raid.NackGone, d.failed.Error()))
	}
	ok, err := d.admit(r)
	switch {
	case err != nil:
		return append(out, d.nack(r, raid.NackGone, d.fail(err).Error()))
	case metaBytes(r) > metaBytesMax/2:
		return d.refuse(out, r, "volume %d: a request is too large for the journal", r.Env().Vol)
	case !ok && (brings(r) || !d.jrn.small(r)):
		return d.refuse(out, r, "volume %d: the journal is full", r.Env().Vol)
	}
	return d.request(out, r)
}

func (d *Disk) reply(r raid.DiskRequest, kind raid.ReplyKind) raid.DiskReply {
	e := r.Env()
	return raid.DiskReply{Kind: kind, Vol: e.Vol, Disk: d.super.Disk, Epoch: e.Epoch, Stream: e.Stream, ID: e.ID, To: e.From}
}

func (d *Disk) nack(r raid.DiskRequest, why raid.NackReason, text string) raid.DiskReply {
	rep := d.reply(r, raid.RepNack)
	rep.Nack, rep.Err = why, text
	return rep
}

func (d *Disk) refuse(out []raid.DiskReply, r raid.DiskRequest, f string, a ...any) []raid.DiskReply {
	return append(out, d.nack(r, raid.NackRefused, fmt.Sprintf(f, a...)))
}

// request executes one request by the table of A.3. Some unacceptable requests get no reply.
func (d *Disk) request(out []raid.DiskReply, q raid.DiskRequest) []raid.DiskReply {
	switch r := q.(type) {
	case *raid.ReqShards:
		return d.doShards(out, r)
	case *raid.ReqDelete:
		return d.doDelete(out, r)
	case *raid.ReqMake:
		return d.doMake(out, r)
	}
	e := q.Env()
	v := d.vols.find(e.Vol)
	if v == nil {
		return out // unknown here: its node has yet to apply its Create, or has applied its Delete
	}
	if e.Epoch < v.fence {
		rep := d.nack(q, raid.NackFence, "")
		rep.Fence = v.fence
		return append(out, rep)
	}
	switch r := q.(type) {
	case *raid.ReqFence:
		return d.doFence(out, v, r)
	case *raid.ReqStart:
		return d.doStart(out, v, r)
	case *raid.ReqVerify:
	}
	if e.Epoch == v.start && e.Epoch == v.fence && v.stream == 0 {
		// The disk was opened again while the connection stayed. It accepts nothing before Start, and says so: otherwise the owner would wait for
		// ever for the answer to a Wipe, which may take any time.
		rep := d.nack(q, raid.NackGap, "")
		rep.EndSeq = v.durableEnd()
		return append(out, rep)
	}
	if e.Epoch != v.start || e.Epoch != v.fence || e.Stream != v.stream || v.stream == 0 {
		return out // from a former stream: a later one has begun, or will (B: C22)
	}
	switch r := q.(type) {
	case *raid.ReqVerify: // the Start of this stream has told whether the disk is damaged
		return append(out, d.reply(r, raid.RepVerified))
	case *raid.ReqPrepare:
		return d.doPrepare(out, v, r)
	case *raid.ReqCommit:
		d.jrn.logPeerAcks(v, r.PeerAcks)
		v.learn(r.Commit, r.Touch)
		d.jrn.logCommit(v)
		d.jrn.confirmed(v, r.ID)
	case *raid.ReqFill:
		return d.doFill(out, v, r)
	case *raid.ReqInSyncList:
		d.jrn.logInSyncList(v, r.InSyncList)
		d.jrn.hold(&out, func() []raid.DiskReply { return []raid.DiskReply{d.reply(r, raid.RepFilled)} })
	case *raid.ReqRegions:
		return d.doRegions(out, v, r)
	case *raid.ReqHeld:
		return d.doHeld(out, v, r)
	case *raid.ReqWipe:
		return d.doWipe(out, v, r)
	case *raid.ReqRead:
		return d.doRead(out, v, r)
	}
	return out
}

// doFence persists the promise to refuse older epochs, and the disk's judgement of itself, in one write (B: C26).
func (d *Disk) doFence(out []raid.DiskReply, v *volume, r *raid.ReqFence) []raid.DiskReply {
	if r.Epoch > v.fence {
		e := entry{kind: entryFence, vol: v.id, epoch: r.Epoch, damaged: v.liar(r.Since)}
		v.redoFence(&e)
		d.space.cancel(v.id, true)
		d.closing.reopen(v)
		v.stream, v.reported.end, v.reported.commit = 0, 0, 0
		d.jrn.log(e)
	}
	without := v.without(r.Shards)
	d.jrn.hold(&out, func() []raid.DiskReply {
		rep := d.reply(r, raid.RepReport)
		rep.First = d.vols.traits()
		rep.Report = v.report(d.lifeID())
		rep.Report.BadBlocks = len(d.pages.badRuns(v)) > 0
		rep.Report.Damaged = rep.Report.Damaged || without
		return []raid.DiskReply{rep}
	})
	return out
}

// without reports whether a live shard is missing: it never reads as zeros (B: C27). The owner of an epoch that is active knows which shards live.
// Before that, the list may be of a state that has forgotten how shards have moved, and must not damage the disk for good (T8).
func (v *volume) without(shards []raid.ShardRef) bool {
	return len(v.lacks(shards)) > 0
}

// liar reports whether the disk has lost a fence that it had promised when Raft last listed it as in sync (B: C26).
func (v *volume) liar(since raid.Epoch) bool { return v.fence < since }

// doStart begins an active epoch, or a new stream in it. A disk that was away during the takeover gets no Fence, so Start judges it as well.
func (d *Disk) doStart(out []raid.DiskReply, v *volume, r *raid.ReqStart) []raid.DiskReply {
	if r.Epoch == v.start && r.Stream <= v.stream {
		return out
	}
	if d.protects(v, r.Protection()) {
		return d.refuseToDiscard(out, v, r)
	}
	// A salvaged disk may have lost the shards of a recent growth.
	if missing := v.lacks(r.Shards); r.Forced && len(missing) > 0 && d.pages.blank != nil {
		if err := d.makeShards(v.id, missing, false); err != nil {
			return d.refuse(out, r, "%v", err)
		}
	}
	d.closing.reopen(v)
	// It has lost something that it acknowledged in this epoch (B: C26), or knows an epoch that Raft has forgotten (A.4 Unsure).
	gone := r.Acked > v.endseq() || r.Acked > 0 && r.Epoch > v.start || v.inSyncList.Forgotten(d.super.Disk, r.Since)
	gone = gone || r.Watermark.Above(v.endseq(), v.inSyncList)
	gone = gone || raid.Discarded(r.Hist, v.start, v.commit)
	damaged := (v.damaged || gone || v.liar(r.Since) || v.strayed(r) || v.without(r.Shards)) && (!r.Forced || v.wiping)
	if damaged {
		v.held = held{}
	}
	if r.Epoch > v.start {
		for _, rec := range v.log {
			if _, unknown := v.beyond(rec, r.Hist); unknown {
				damaged = true
			}
		}
		e := entry{kind: entryStart, vol: v.id, epoch: r.Epoch, seq: r.End, damaged: damaged, forced: r.Forced,
			boot: d.lifeID(), hist: r.Hist}
		v.redoStart(&e)
		d.jrn.log(e)
		d.jrn.grant(v, true)
	} else {
		if gone && !v.damaged {
			e := entry{kind: entryFence, vol: v.id, epoch: r.Epoch, damaged: true}
			v.redoFence(&e)
			d.jrn.log(e)
		}
		e := v.streamEntry()
		if v.redoStart(&e); v.held.unfinished() {
			d.jrn.log(e)
		}
		d.jrn.grant(v, false)
		v.bootStart = d.lifeID() // r.Acked has shown whatever the previous life has lost
	}
	d.jrn.logInSyncList(v, r.InSyncList)
	d.space.cancel(v.id, true)
	v.stream, v.owner, v.reported.end, v.reported.commit = r.Stream, r.From, 0, 0
	v.activate()
	v.inheritBacklog()
	quota := d.jrn.ownersQuota(v, v.quota.extra)
	d.jrn.hold(&out, func() []raid.DiskReply {
		if v.stream != r.Stream {
			return nil
		}
		rep := d.reply(r, raid.RepStarted)
		rep.EndSeq, rep.Damaged, rep.Commit, rep.Quota = v.durableEnd(), v.damaged, v.durable, quota
		rep.First = d.vols.traits()
		for _, run := range d.pages.badRuns(v) {
			rep.AddBadRun(run)
		}
		v.reported.end, v.reported.commit = rep.EndSeq, rep.Commit
		return []raid.DiskReply{rep}
	})
	return out
}

// doPrepare appends a record if it continues the disk's chain.
func (d *Disk) doPrepare(out []raid.DiskReply, v *volume, r *raid.ReqPrepare) []raid.DiskReply {
	rec := r.Rec
	if rec.Epoch != r.Epoch || rec.Seq == 0 {
		return d.refuse(out, r, "volume %d: prepare of another epoch", v.id)
	}
	if len(rec.Blocks) == 0 {
		return d.refuse(out, r, "volume %d seq %d: a record without blocks", v.id, rec.Seq)
	}
	known := v.find(rec.Epoch, rec.Seq, rec.BID) != nil || rec.Seq <= max(v.applied, v.base)
	switch {
	case rec.Prev == v.endseq() && rec.Seq > v.endseq():
		if bad := d.jrn.misfit(v, rec.Blocks); bad != "" {
			return d.refuse(out, r, "volume %d seq %d: %s", v.id, rec.Seq, bad)
		}
		own := d.recordOf(r)
		if d.vols.parks() || len(v.from(releasing)) > 0 {
			own.parking = parked
		}
		v.push(own)
		d.jrn.log(entry{kind: entryRecord, vol: v.id, rec: own.Record})
		d.jrn.share(v, d.clockNs)
		d.jrn.fitQuota(v, own)
		d.stats.Records++
	case known:
		rep := d.reply(r, raid.RepAck)
		d.jrn.hold(&out, func() []raid.DiskReply { // the reply may have been lost: send it again
			rep.Seq, rep.Commit = v.durableEnd(), v.creditPoint()
			rep.First = d.vols.ackTraits(v)
			return []raid.DiskReply{rep}
		})
	default:
		rep := d.nack(r, raid.NackGap, "")
		rep.EndSeq = v.endseq()
		return append(out, rep)
	}
	d.jrn.logPeerAcks(v, r.PeerAcks)
	v.learn(r.Commit, r.Touch)
	d.jrn.logCommit(v)
	return out
}

// misfit returns what is wrong with the blocks of a record or Fill, or "".
func (j *journal) misfit(v *volume, blocks []raid.Block) string {
	for i := range blocks {
		b := &blocks[i]
		if _, _, ok := v.chunkOf(idOf(b)); !ok || len(b.Data) != raid.BlockBytes {
			return fmt.Sprintf("extent %d generation %d block %d of %d bytes does not fit", b.Extent, b.Gen, b.No, len(b.Data))
		}
	}
	if int64(len(blocks))*pageBytes > j.requestBytesMax() {
		return fmt.Sprintf("%d blocks are too many for a journal of %d bytes", len(blocks), j.size)
	}
	return ""
}

// learn accepts the owner's commit point if the disk holds everything that it covers (A.3 Commit).
func (v *volume) learn(c, touch raid.Seq) {
	if v.endseq() >= touch {
		v.commit = max(v.commit, c)
	}
}

// logCommit makes the commit point durable with the next group.
func (j *journal) logCommit(v *volume) {
	if v.commit > v.logged {
		v.logged = v.commit
		j.log(entry{kind: entryCommit, vol: v.id, seq: v.commit})
	}
}

// doFill accepts blocks as of s (A.3 Fill). Normally they are logged, and written in place when that is durable. Those of a resync go straight to
// their places (resync.go).
func (d *Disk) doFill(out []raid.DiskReply, v *volume, r *raid.ReqFill) []raid.DiskReply {
	if bad := d.jrn.misfit(v, r.Blocks); bad != "" {
		return d.refuse(out, r, "volume %d fill: %s", v.id, bad)
	}
	if len(r.Blocks) > 0 {
		if why := d.pages.fillGuard(v, r); why != "" {
			return d.refuse(out, r, "volume %d fill as of %d: %s", v.id, r.S, why)
		}
	}
	if r.Last {
		v.filled(r.S) // the next record follows it
	}
	if len(r.Blocks) > 0 {
		v.filledTo = max(v.filledTo, r.S)
	}
	switch {
	case r.Last && v.coverage.owed > 0 && len(r.Blocks) == 0:
		d.closing = append(d.closing, r)                              // the next group begins a checkpoint
		d.jrn.log(entry{kind: entryCommit, vol: v.id, seq: v.logged}) // the owner's credit depends on it
	case r.Resync && !r.Last:
		if err := d.jrn.prove(v, d.flush); err != nil {
			return append(out, d.nack(r, raid.NackGone, d.fail(err).Error()))
		}
		e := fillEntry(v, r)
		e.blocks = v.held.unlost(r)
		if v.held.first == 0 {
			v.held.first = r.S
		}
		d.applier.waiting = append(d.applier.waiting, resyncFill{v, e, r})
		v.fillOverlay(&e)
	default:
		d.logFill(&out, v, r)
	}
	return out
}

func fillEntry(v *volume, r *raid.ReqFill) entry {
	return entry{kind: entryFill, vol: v.id, seq: r.S, r: r.R, extent: r.Extent, gen: r.Gen, region: r.Region, last: r.Last, blocks: r.Blocks}
}

// logFill logs a Fill, and answers it when it is in place.
func (d *Disk) logFill(out *[]raid.DiskReply, v *volume, r *raid.ReqFill) {
	e := fillEntry(v, r)
	v.held.ended = v.held.ended || e.last
	v.kill(e.blocks, e.seq)
	v.fillOverlay(&e)
	if d.vols.hardDisk {
		d.vols.budget.charge(v, e.blocks)
	}
	d.jrn.log(e)
	d.jrn.hold(out, func() []raid.DiskReply {
		if err := d.fillInPlace(v, &e); err != nil {
			_ = d.fail(err)
			return []raid.DiskReply{d.nack(r, raid.NackGone, d.failed.Error())}
		}
		rep := d.reply(r, raid.RepFilled)
		rep.Seq = r.S
		return []raid.DiskReply{rep}
	})
}

// fillGuard returns why a Fill is refused, for instance because its region has newer changes (B: C13).
func (c *checksums) fillGuard(v *volume, r *raid.ReqFill) string {
	chunk := uint64(0)
	for i := range r.Blocks {
		b := &r.Blocks[i]
		if b.Extent != r.Extent || b.Gen != r.Gen || idOf(b).no/raid.BlocksPerRegion != r.Region {
			return "blocks of more than one region"
		}
		chunk, _, _ = v.chunkOf(idOf(b))
	}
	for i := len(v.log) - 1; i >= 0 && v.log[i].Seq > r.S; i-- {
		for k := range v.log[i].Blocks {
			if b := &v.log[i].Blocks[k]; b.Extent == r.Extent && b.Gen == r.Gen && idOf(b).no/raid.BlocksPerRegion == r.Region {
				return fmt.Sprintf("the region has record %d", v.log[i].Seq)
			}
		}
	}
	id := pageID{v.id, r.Extent, r.Gen, r.Region}
	if c.vols.hardDisk && len(r.Blocks) == raid.BlocksPerRegion {
		c.readAhead(v.shard(r.Extent, r.Gen), id)
	}
	p := c.page(chunk, id)
	switch n := len(r.Blocks); {
	case p.unread && n < raid.BlocksPerRegion: // a whole region needs none of them
		return "the region's checksums cannot be read now"
	case (p.bad || p.lost != [len(p.lost)]byte{}) && r.Resync && n <= raid.MissedBlocksMax:
		return "the region's checksums are lost" // its other blocks are bad too, so a resync has to copy all
	}
	if !p.bad && p.rseq > r.S {
		return fmt.Sprintf("the region has changed at %d", p.rseq)
	}
	return ""
}

// doRead returns blocks as of s. A block that cannot be trusted is nil.
func (d *Disk) doRead(out []raid.DiskReply, v *volume, r *raid.ReqRead) []raid.DiskReply {
	s := v.shard(r.Extent, r.Gen)
	if s == nil || v.endseq() < r.Touch || r.Count == 0 || r.Count > raid.BlocksPerRegion ||
		uint64(r.First)+uint64(r.Count) > uint64(s.Regions)*raid.BlocksPerRegion || (r.First+r.Count-1)/raid.BlocksPerRegion != r.First/raid.BlocksPerRegion {
		return d.refuse(out, r, "volume %d: read of extent %d blocks %d+%d", v.id, r.Extent, r.First, r.Count)
	}
	if d.reads.queue.len() >= queuedReadsMax && !d.reads.late {
		return d.refuse(out, r, "volume %d: too many reads are queued", v.id)
	}
	if v.held.ended { // only disks in sync are read, so the resync is over
		v.held = held{}
	}
	region := r.First / raid.BlocksPerRegion
	id := pageID{v.id, s.Extent, s.Gen, region}
	if d.applier.overwriting(v, r) && (d.left.hurried || d.settleApply() != nil) {
		if d.left.waits = d.left.hurried; d.left.hurried {
			return out
		}
		return append(out, d.nack(r, raid.NackGone, d.failed.Error()))
	}
	p := d.reads.page(r, s, id)
	if p == nil {
		return out
	}
	rep := d.reply(r, raid.RepRead)
	if !d.reads.answer(&rep, r, v, p) {
		return out
	}
	if d.reads.blind.suspected && d.checkDevice() != nil {
		if rep.Done != nil {
			rep.Done()
		}
		return d.refuse(out, r, "volume %d: nothing can be read from the disk now", v.id)
	}
	return append(out, rep)
}
