package wire

import "clade/raid"

// All disk requests have one form on the wire: every field of every type has its place there, which
// is zero in requests of other types.

// The types of requests on the wire; part of the format.
const (
	wireFence = iota + 1
	wireStart
	wirePrepare
	wireCommit
	wireFill    // ReqFill and ReqInSyncList
	wireRegions // ReqRegions and ReqHeld
	wireWipe
	wireRead
	wireVerify
	wireOwn // one that a node sends only to its own disks: peers refuse it
)

// requestForm holds the fields in the order in which they are sent.
type requestForm struct {
	kind                         uint8
	env                          raid.Envelope // except From
	since                        raid.Epoch
	acked, end, commit, touch    raid.Seq
	s, r                         raid.Seq
	gen                          uint64
	extent, region, first, count uint32
	last                         bool
	// ReqStart: Forced; ReqPrepare: Late; ReqFill: Resync; wireRegions: it is a ReqHeld.
	flag       bool
	shards     []raid.ShardRef
	hist       []raid.HistRange
	blocks     []raid.Block
	rec        *raid.Record
	inSyncList *raid.InSyncList
	// They are sent as shards, which earlier releases ignore in a Prepare or Commit.
	peerAcks []raid.PeerAck
}

// heldTouch makes disks of the first release refuse a ReqHeld, which they take for a ReqRegions: no
// disk has a record that late.
const heldTouch = ^raid.Seq(0)

// take fills in the fields of a request.
func (f *requestForm) take(q raid.DiskRequest) {
	f.env = *q.Env()
	switch q := q.(type) {
	case *raid.ReqPrepare:
		f.kind, f.rec, f.commit, f.touch, f.flag = wirePrepare, q.Rec, q.Commit, q.Touch, q.Late
		f.peerAcks = q.PeerAcks
	case *raid.ReqCommit:
		f.kind, f.commit, f.touch, f.peerAcks = wireCommit, q.Commit, q.Touch, q.PeerAcks
	case *raid.ReqRead:
		f.kind, f.s, f.touch, f.extent, f.gen, f.first, f.count = wireRead, q.S, q.Touch, q.Extent, q.Gen, q.First,
			q.Count
	case *raid.ReqFill:
		f.kind, f.s, f.r, f.touch, f.extent, f.gen, f.region = wireFill, q.S, q.R, q.Touch, q.Extent, q.Gen, q.Region
		f.blocks, f.last, f.flag = q.Blocks, q.Last, q.Resync
	case *raid.ReqInSyncList:
		f.kind, f.s, f.inSyncList = wireFill, q.S, q.InSyncList
	case *raid.ReqFence:
		f.kind, f.since, f.shards = wireFence, q.Since, q.Shards
	case *raid.ReqStart:
		f.kind, f.since, f.shards, f.acked, f.hist, f.end = wireStart, q.Since, q.Shards, q.Acked, q.Hist, q.End
		f.flag, f.inSyncList = q.Forced, q.InSyncList
		f.s = q.Watermark.Seq
		f.r = raid.Seq(q.Watermark.Epoch)
		f.gen = q.Watermark.Steps
		f.commit = raid.Seq(q.ProtectedFrom)
	case *raid.ReqRegions:
		f.kind, f.s, f.touch, f.extent, f.gen = wireRegions, q.S, q.Touch, q.Extent, q.Gen
		for _, region := range q.Only { // earlier releases ignore this list, and answer for all regions
			f.shards = append(f.shards, raid.ShardRef{Regions: region})
		}
	case *raid.ReqHeld:
		f.kind, f.r, f.touch, f.extent, f.gen, f.flag = wireRegions, q.Stale, heldTouch, q.Extent, q.Gen, true
	case *raid.ReqWipe:
		f.kind, f.shards = wireWipe, q.Shards
	case *raid.ReqVerify:
		f.kind = wireVerify
	default:
		f.kind = wireOwn
	}
}

// request returns the request that the fields describe, in the memory of in if it is a frequent
// one; nil: no peer sends it.
func (f *requestForm) request(in *Incoming) raid.DiskRequest {
	switch f.kind {
	case wirePrepare:
		if f.rec == nil {
			return nil
		}
		in.reqs.prepare = raid.ReqPrepare{Envelope: f.env, Rec: f.rec, Commit: f.commit, Touch: f.touch, Late: f.flag,
			PeerAcks: f.peerAcks}
		return &in.reqs.prepare
	case wireCommit:
		in.reqs.commit = raid.ReqCommit{Envelope: f.env, Commit: f.commit, Touch: f.touch, PeerAcks: f.peerAcks}
		return &in.reqs.commit
	case wireRead:
		in.reqs.read = raid.ReqRead{Envelope: f.env, S: f.s, Touch: f.touch, Extent: f.extent, Gen: f.gen,
			First: f.first, Count: f.count}
		return &in.reqs.read
	case wireFill:
		if f.inSyncList != nil {
			return &raid.ReqInSyncList{Envelope: f.env, S: f.s, InSyncList: f.inSyncList}
		}
		in.reqs.fill = raid.ReqFill{Envelope: f.env, S: f.s, R: f.r, Touch: f.touch, Extent: f.extent, Gen: f.gen,
			Region: f.region,
			Blocks: f.blocks, Last: f.last, Resync: f.flag}
		return &in.reqs.fill
	case wireFence:
		return &raid.ReqFence{Envelope: f.env, Since: f.since, Shards: f.shards}
	case wireStart:
		return &raid.ReqStart{Envelope: f.env, Since: f.since, Shards: f.shards, Acked: f.acked, Hist: f.hist,
			End: f.end, Forced: f.flag, InSyncList: f.inSyncList, ProtectedFrom: raid.Epoch(f.commit),
			Watermark: raid.Watermark{Seq: f.s, Epoch: raid.Epoch(f.r), Steps: f.gen}}
	case wireRegions:
		if f.flag {
			return &raid.ReqHeld{Envelope: f.env, Stale: f.r, Extent: f.extent, Gen: f.gen}
		}
		q := &raid.ReqRegions{Envelope: f.env, S: f.s, Touch: f.touch, Extent: f.extent, Gen: f.gen}
		for _, s := range f.shards {
			q.Only = append(q.Only, s.Regions)
		}
		return q
	case wireWipe:
		return &raid.ReqWipe{Envelope: f.env, Shards: f.shards}
	case wireVerify:
		return &raid.ReqVerify{Envelope: f.env}
	}
	return nil
}

// carriesBlocks reports whether a request brings blocks.
func carriesBlocks(q raid.DiskRequest) bool {
	switch q := q.(type) {
	case *raid.ReqPrepare:
		return true
	case *raid.ReqFill:
		return len(q.Blocks) > 0
	}
	return false
}

func (w *writer) request(q raid.DiskRequest) {
	var f requestForm
	f.take(q)
	w.u8(f.kind)
	w.u64(uint64(f.env.Vol))
	w.u32(uint32(f.env.Disk))
	w.u64(uint64(f.env.Epoch))
	w.u64(uint64(f.env.Stream))
	w.u64(f.env.ID)
	w.u64(uint64(f.since))
	w.u64(uint64(f.acked))
	w.u64(uint64(f.end))
	w.u64(uint64(f.commit))
	w.u64(uint64(f.touch))
	w.u64(uint64(f.s))
	w.u64(uint64(f.r))
	w.u64(f.gen)
	w.u32(f.extent)
	w.u32(f.region)
	w.u32(f.first)
	w.u32(f.count)
	w.flags(f.last, f.inSyncList != nil)
	w.flag(f.flag)
	w.u32(uint32(len(f.peerAcks) + len(f.shards)))
	for _, ack := range f.peerAcks {
		w.u32(uint32(ack.Disk))
		w.u64(uint64(ack.Seq))
		w.u32(0)
	}
	for _, s := range f.shards {
		w.u32(s.Extent)
		w.u64(s.Gen)
		w.u32(s.Regions)
	}
	w.u32(uint32(len(f.hist)))
	for _, h := range f.hist {
		w.u64(uint64(h.From))
		w.u64(uint64(h.To))
		w.u64(uint64(h.End))
	}
	w.blocks(f.blocks)
	w.flag(f.rec != nil)
	if f.rec != nil {
		w.u64(uint64(f.rec.Epoch))
		w.u64(uint64(f.rec.Seq))
		w.u64(uint64(f.rec.Prev))
		w.u64(f.rec.BID)
		w.u64(uint64(f.rec.Commit))
		w.disks(f.rec.Parts)
		w.reqs(f.rec.Reqs)
		w.blocks(f.rec.Blocks)
	}
	w.inSyncList(f.inSyncList)
}

func (r *reader) request() raid.DiskRequest {
	f := requestForm{kind: r.u8(),
		env: raid.Envelope{Vol: raid.VolumeID(r.u64()), Disk: raid.DiskID(r.u32()), Epoch: raid.Epoch(r.u64()),
			Stream: raid.Stream(r.u64()), ID: r.u64()}, since: raid.Epoch(r.u64()), acked: raid.Seq(r.u64()),
		end:    raid.Seq(r.u64()),
		commit: raid.Seq(r.u64()), touch: raid.Seq(r.u64()), s: raid.Seq(r.u64()), r: raid.Seq(r.u64()), gen: r.u64(),
		extent: r.u32(),
		region: r.u32(), first: r.u32(), count: r.u32()}
	last, hasList := r.flags()
	f.last, f.flag = last, r.flag()
	for range r.count(16) {
		s := raid.ShardRef{Extent: r.u32(), Gen: r.u64(), Regions: r.u32()}
		if f.kind != wirePrepare && f.kind != wireCommit {
			f.shards = append(f.shards, s)
			continue
		}
		ack := raid.PeerAck{Disk: raid.DiskID(s.Extent), Seq: raid.Seq(s.Gen)}
		r.in.peerAcks = append(r.in.peerAcks[:len(f.peerAcks)], ack)
		f.peerAcks = r.in.peerAcks
	}
	for range r.count(24) {
		f.hist = append(f.hist,
			raid.HistRange{From: raid.Epoch(r.u64()), To: raid.Epoch(r.u64()), End: raid.Seq(r.u64())})
	}
	f.blocks = r.blocks(nil)
	if r.flag() {
		f.rec = &r.in.rec
		parts, reqs, blocks := f.rec.Parts[:0], f.rec.Reqs[:0], f.rec.Blocks[:0]
		*f.rec = raid.Record{Epoch: raid.Epoch(r.u64()), Seq: raid.Seq(r.u64()), Prev: raid.Seq(r.u64()), BID: r.u64(),
			Commit: raid.Seq(r.u64()),
			Parts:  r.disks(parts), Reqs: r.reqs(reqs), Blocks: r.blocks(blocks)}
	}
	if hasList {
		f.inSyncList = r.inSyncList()
	}
	r.data(f.blocks)
	if f.rec != nil {
		r.data(f.rec.Blocks)
	}
	q := f.request(r.in)
	r.failed = r.failed || q == nil || f.count > raid.BlocksPerRegion
	return q
}
