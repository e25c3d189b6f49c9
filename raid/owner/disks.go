package owner

import (
	"fmt"
	"slices"

	"clade/raid"
	"clade/raid/backoff"
)

// disk is an owner's record of one disk of its volume: the stream to it, and its place in W and J.
type disk struct {
	id     raid.DiskID
	shards []raid.ShardRef // its shards of the volume
	link   diskLink
	chain  chain
	credit credit
	part   part
	list   listDelivery
	away   absence
	drive  drive
	lost   lostWrites

	resyncShards []raid.ShardRef // those of its shards that a resync fills

	inSync      bool // copy of Raft's list in the owner's volume
	inW, inJ    bool
	damaged     bool // it has reported that it is damaged
	clearDamage bool // the volume was forced with this disk (A.4): its first Start clears earlier damage

	readFailed int64  // reads avoid it until this time
	why        string // why its last reply to a Read lacked blocks; empty: it had all of them
	probedNs   int64  // since when it owes the answer to an empty Fill, see probe; 0: it does not
	probeID    uint64 // id of that Fill

	distance Distance
	latency  readLatency
	witness  witness

	outdated rowSet // see discardStale
}

// diskLink says whether a disk can be reached, and the state of its current stream.
type diskLink struct {
	up       bool        // a FIFO can be opened
	downNs   int64       // since when it cannot, in this epoch
	backNs   int64       // when the disk last returned from a long absence
	nodeDead bool        // the term of the disk's node is over
	stream   raid.Stream // σ of the present stream
	started  bool        // Started has come back on it
	owesNs   int64       // since when the disk owes a Started; short breaks of its connection do not reset that
	askedNs  int64       // last Fence or Start
	asks     int         // number of Starts without an answer
}

// chain is the sequence of records that a disk is sent, in which each names the one before, and how
// far the disk has confirmed it.
type chain struct {
	known         bool     // prev is known, as Started came at least once in this epoch
	from          raid.Seq // first batch of the disk's present stay in W or J
	prev          raid.Seq // the disk's newest seq: what the next record's Prev must be
	acked         raid.Seq // everything sent up to here is durable on the disk
	reported      raid.Seq // endseq that the disk reported when it was fenced; 0 once it is wiped
	oldStreamUpTo raid.Seq // records up to here may still be in flight on a previous stream
	// Highest endseq that the disk has confirmed in this epoch; unlike acked it is kept when the
	// disk leaves W and J (B: C15, C26).
	confirmed  raid.Seq
	touch      raid.Seq // last seq <= commit that was sent to the disk
	commitSent raid.Seq // commit point that the disk was last sent
	// commitOwed is the first commit in the disk's extents that it was not sent, and commitOwedNs
	// is its time. They are outdated once commitSent has caught up.
	commitOwed   raid.Seq
	commitOwedNs int64
	sent         []sentRecord
	ackedNs      int64 // when the disk last acknowledged a record
	wentBack     bool  // its last Started lacked confirmed records, although it is not blank
}

// part is what a disk gets of one batch.
type part struct {
	seq     raid.Seq // the newest batch in which the disk takes part, while that is being formed
	prepare *prepare // the disk's Prepare for that batch
	blocks  int
	done    bool // see findDone
}

// absence says why a disk has to leave W, what it misses from then on, and when it may join again.
type absence struct {
	drop       dropReason
	dropText   string
	missed     *missed // blocks that the disk lacks since it was dropped; nil: unknown
	rejoinNs   int64   // the disk is not taken back before
	unwantedNs int64   // nor before this time, if the volume has redundancy without it
	backoffNs  int64
	tooSlow    bool   // it last left because it held up writes
	inSyncNs   int64  // since when the disk is in-sync again
	inSyncVer  uint64 // version of the volume with which InSync was last proposed for it
}

// sentRecord is a record that the disk has yet to acknowledge. It is sent again on a new stream.
type sentRecord struct {
	*prepare
	sentNs int64
	live   bool // sent on the present stream
}

// disks are all disks of a volume, sorted.
type disks []*disk

// find returns the record of disk d, or nil.
func (l disks) find(d raid.DiskID) *disk {
	i, ok := slices.BinarySearchFunc(l, d, func(x *disk, d raid.DiskID) int { return int(x.id) - int(d) })
	if !ok {
		return nil
	}
	return l[i]
}

// where returns the disks for which ok is true.
func (l disks) where(ok func(*disk) bool) (out raid.DiskSet) {
	for _, x := range l {
		if ok(x) {
			out = append(out, x.id)
		}
	}
	return out
}

// chained reports whether every disk of W has told where its chain ends. Before that no record can
// be made for it.
func (l disks) chained() bool {
	return !slices.ContainsFunc(l, func(x *disk) bool { return x.inW && !x.chain.known })
}

// readable reports whether d may be asked for old bytes: in-sync by Raft and in W, on a started
// stream, not damaged (A.4.2).
func (x *disk) readable() bool {
	return x.inW && x.inSync && x.link.up && x.link.started && !x.damaged && x.away.drop == dropNone
}

// takesPart reports whether new records are sent to the disk now.
func (x *disk) takesPart() bool { return x.link.started && (x.inW || x.inJ) }

// stop ends the disk's stream: all that is in flight on it is lost.
func (x *disk) stop(nowNs int64) {
	if x.link.started {
		x.link.owesNs = nowNs
	}
	x.link.started, x.link.stream = false, 0
	x.witness = witness{heard: x.witness.heard, slowUntilNs: x.witness.slowUntilNs} // answers are lost with the stream
	for i := range x.chain.sent {
		x.chain.sent[i].live = false
	}
}

// restart begins a stream. Records up to last may still be in flight on a previous stream.
func (x *disk) restart(stream raid.Stream, last raid.Seq, nowNs int64) {
	if x.link.started || x.link.stream == 0 { // the first attempt
		x.link.asks = 0
	}
	x.stop(nowNs)
	x.link.asks++
	x.link.stream, x.chain.oldStreamUpTo, x.link.askedNs, x.probedNs = stream, last, nowNs, 0
}

var streamRetries = backoff.New(retryNs, 16*retryNs)

// silent reports whether the disk has to be asked for a stream once more, less and less often: a
// new stream invalidates the answer that a slow disk was about to give.
func (l *diskLink) silent(nowNs int64) bool {
	return l.up && !l.started && (l.stream == 0 || nowNs-l.askedNs >= streamRetries.After(l.asks-1))
}

// answered processes the reply to a Start; resume handles the end of the disk's chain. No record
// was made from next on.
func (x *disk) answered(r *raid.DiskReply, next raid.Seq) {
	x.link.started, x.clearDamage = true, false
	x.credit.start(r.Quota)
	hasUnknownRecord, lostConfirmed := r.EndSeq >= next, r.EndSeq < x.chain.reported
	x.damaged = r.Damaged || hasUnknownRecord || lostConfirmed
	restoreUndone := x.chain.wentBack && !x.damaged
	x.chain.wentBack = x.damaged && r.EndSeq > 0 && r.EndSeq < x.chain.confirmed
	x.chain.confirmed = max(x.chain.confirmed, r.EndSeq)
	x.chain.commitSent, x.readFailed = r.Commit, 0
	if x.away.drop != dropDamaged || restoreUndone {
		x.away.drop = dropNone
	}
}

// resume continues where the disk says that its chain ends, and returns the records to send again.
// The chain must end where one of them begins: otherwise fits is false.
func (x *disk) resume(endseq raid.Seq, nowNs int64, memory *forming) (again []sentRecord, fits bool) {
	switch {
	case !x.inW && !x.inJ:
		x.chain.prev, x.chain.acked = endseq, 0
		return nil, true
	case !x.chain.known:
		x.chain.known, x.chain.prev, x.chain.acked = true, endseq, endseq
		return nil, true
	}
	x.chain.acknowledge(endseq, nowNs, memory)
	if len(x.chain.sent) == 0 || x.chain.sent[0].rec.Prev != endseq {
		return nil, len(x.chain.sent) == 0 && x.chain.prev == endseq
	}
	for i := range x.chain.sent {
		// A short break does not reset the time: connections that pass small messages only break
		// again and again.
		x.chain.sent[i].live, x.chain.sent[i].sentNs = true, max(x.chain.sent[i].sentNs, x.link.backNs)
	}
	return x.chain.sent, true
}

// extend adds the disk's part of a batch to its chain. It has to be sent now if the disk's stream
// has started, otherwise when it does.
func (x *disk) extend(p *prepare, nowNs int64) {
	p.rec.Prev = x.chain.prev
	x.chain.prev = p.rec.Seq
	x.credit.spend(&p.rec)
	x.chain.sent = append(x.chain.sent, sentRecord{prepare: p, sentNs: nowNs, live: x.link.started})
}

// record returns the message with a record, which also tells the disk the commit point. late: it is
// sent again or late.
func (c *chain) record(rec *raid.Record, r *raid.ReqPrepare, commit raid.Seq, late bool) *raid.ReqPrepare {
	*r = raid.ReqPrepare{Rec: rec, Commit: commit, Touch: c.touch, Late: late}
	c.commitSent = commit
	return r
}

// committed returns the message that tells the disk the commit point alone.
func (c *chain) committed(commit raid.Seq) *raid.ReqCommit {
	c.commitSent = commit
	return &raid.ReqCommit{Commit: commit, Touch: c.touch}
}

// done reports whether the disk has copied its part of batch n and no previous stream refers to it,
// so that its memory can be reused.
func (c *chain) done(n raid.Seq) bool {
	return c.acked >= n && n > c.oldStreamUpTo
}

// acknowledge notes that the disk has all records up to n. Their memory can be reused.
func (c *chain) acknowledge(n raid.Seq, nowNs int64, memory *forming) {
	c.confirmed = max(c.confirmed, n)
	i := 0
	for i < len(c.sent) && c.sent[i].rec.Seq <= n {
		c.acked = max(c.acked, c.sent[i].rec.Seq)
		if c.done(c.acked) {
			memory.givePrepare(c.sent[i].prepare)
		}
		i++
	}
	c.sent = slices.Delete(c.sent, 0, i)
	if i > 0 {
		c.ackedNs = nowNs
	}
}

func (o *Owner) send(x *disk, r raid.DiskRequest) {
	e := r.Env()
	e.Vol, e.Disk, e.Epoch, e.Stream, e.From = o.v.ID, x.id, o.epoch, x.link.stream, o.cfg.Node
	o.fx.Requests = append(o.fx.Requests, r)
}

// ask sends a request whose reply will have this id.
func (o *Owner) ask(x *disk, id uint64, r raid.DiskRequest) {
	r.Env().ID = id
	o.send(x, r)
}

// openStream begins a new stream. Start is its first message, and nothing else is sent before
// Started (A.4 ACTIVE).
func (o *Owner) openStream(x *disk) {
	if stale := o.v.Member(x.id).Stale; stale > 0 && o.cannotResync(x) {
		x.stop(o.now) // a Start would rule the disk out for a rewind, and achieve nothing
		return
	}
	o.stream++
	x.restart(o.stream, o.next-1, o.now)
	m := o.v.Member(x.id)
	start := &raid.ReqStart{Acked: x.chain.confirmed, Hist: o.historyFor(x.id), End: o.end, Forced: x.clearDamage,
		Since: m.Since, Shards: x.shards, InSyncList: o.lists.sendTo(x, 0, o.now)}
	start.ProtectedFrom = o.v.Protection(x.id).From
	if m.Stale > 0 && !o.v.KeepsOldCopies() {
		start.Watermark = m.Watermark
	}
	o.ask(x, o.newID(), start)
}

// streamBroken abandons everything in flight on x's stream: reads go elsewhere, a resync or repair
// starts again (A.4.2).
func (o *Owner) streamBroken(x *disk) {
	x.stop(o.now)
	o.readsLost(x)
	o.copiesLost(x)
}

func (o *Owner) startedReply(x *disk, r *raid.DiskReply) {
	if x.link.started {
		return
	}
	x.answered(r, o.next)
	o.noteLostWrites(x, r)
	x.list.stored()
	o.sendInSyncList() // the in-sync list may have changed since its Start, and must be sent before anything else
	o.queue.dirty = true
	x.credit.repay(r.Commit) // it can apply records up to there, and free their space
	if x.damaged && (x.inW || x.inSync) {
		o.dropDisk(x, dropDamaged, raid.ReportsDamage)
		return
	}
	again, fits := x.resume(r.EndSeq, o.now, &o.forming)
	for i := range again {
		o.sendRecord(x, &again[i].rec, &raid.ReqPrepare{}, true)
	}
	if !fits {
		o.dropDisk(x, dropGap, fmt.Sprintf("its journal ends at batch %d, which does not match what was sent",
			r.EndSeq))
	}
}

// prepare sends a disk its part of a batch, now or when its stream has started again.
func (o *Owner) prepare(x *disk, p *prepare) {
	x.extend(p, o.now)
	if x.link.started {
		o.sendRecord(x, &p.rec, &p.req, false)
	}
}

// sendRecord sends a record in the memory of req.
func (o *Owner) sendRecord(x *disk, rec *raid.Record, req *raid.ReqPrepare, late bool) {
	acks := o.disks.peerAcks(req.PeerAcks[:0], x)
	x.chain.record(rec, req, o.commit, late).PeerAcks = acks
	o.send(x, req)
}

// sendCommit sends the commit point alone.
func (o *Owner) sendCommit(x *disk) {
	acks := o.disks.peerAcks(nil, x)
	req := x.chain.committed(o.commit)
	req.PeerAcks = acks
	o.send(x, req)
}

func (o *Owner) nackReply(x *disk, r *raid.DiskReply) {
	switch r.Nack {
	case raid.NackGone:
		if !x.inW && !x.inJ && o.joins.of(x) == nil { // it was opened again, and does not know this stream
			x.link.started, x.link.askedNs = false, o.now
			return
		}
		o.dropDisk(x, dropGone, "its node cannot use it: "+r.Err)
	case raid.NackGap:
		if x.link.started {
			o.streamBroken(x) // requests in flight on it will not be answered
			o.openStream(x)
		}
	case raid.NackRefused:
		o.refused(x, r)
	}
}
