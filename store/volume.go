package store

import (
	"cmp"
	"slices"

	"clade/raid"
)

// blockID identifies a block of a volume on this disk. It has no padding, so that maps can hash it in one piece.
type blockID struct {
	gen    uint64
	extent uint32
	no     uint32
}

func idOf(b *raid.Block) blockID { return blockID{b.Gen, b.Extent, b.No &^ raid.LostBlock} }

// page returns the id of the page with the block's checksum.
func (b blockID) page(vol raid.VolumeID) pageID {
	return pageID{vol, b.extent, b.gen, b.no / raid.BlocksPerRegion}
}

// volume is the state of (disk, volume) in A.3. Recovery replays the journal through the same methods (redo).
type volume struct {
	id         raid.VolumeID
	fence      raid.Epoch
	start      raid.Epoch
	damaged    bool
	wiping     bool // a Wipe has begun: blocks in place may be zeros that were never written, so not even a forced Start trusts them
	bootStart  raid.BootID
	commit     raid.Seq // as told by the owner
	logged     raid.Seq // written to a group, perhaps not durable yet
	durable    raid.Seq // durable: records may be applied up to here
	applied    raid.Seq
	base       raid.Seq
	based      raid.Seq // durable part of base
	shards     []shard  // sorted by extent, generation
	quota      volumeQuota
	coverage   coverage
	held       held
	inSyncList *raid.InSyncList // immutable; nil: none yet
	peerAcks   peerAcks
	filledTo   raid.Seq // seq of the newest Fill
	long       longWrites

	log       []*record // not applied, ascending seq
	logMemory []*record // the memory behind log
	overlay   overlay
	logBytes  int64 // bytes that log takes when it is copied forward

	stream raid.Stream // σ
	owner  raid.NodeID // sender of Start: gets unsolicited acknowledgements
	// reported has the last acknowledgement to the owner, with its durable commit point.
	reported struct{ end, commit raid.Seq }

	set *volumes // that contains the volume; nil: it has been deleted
}

// coverage says which checkpoints still have to cover a volume's resynced regions (resync.go).
type coverage struct {
	owed    int  // how many
	running bool // the present checkpoint is one of them
}

func newVolume(id raid.VolumeID) *volume {
	return &volume{id: id}
}

// endseq is the newest seq that the disk holds (A.3).
func (v *volume) endseq() raid.Seq {
	e := max(v.applied, v.base)
	if n := len(v.log); n > 0 {
		e = max(e, v.log[n-1].Seq)
	}
	return e
}

// durableEnd is endseq as far as it is durable.
func (v *volume) durableEnd() raid.Seq {
	n := len(v.log)
	for n > 0 && !v.log[n-1].durable { // groups become durable in the order in which records came: those that are not come last
		n--
	}
	e := max(v.applied, v.based)
	if n > 0 {
		e = max(e, v.log[n-1].Seq)
	}
	return e
}

// shard returns the shard, or nil.
func (v *volume) shard(extent uint32, gen uint64) *shard {
	from, to := 0, len(v.shards)
	for from < to {
		mid := (from + to) / 2
		switch s := &v.shards[mid]; {
		case s.Extent == extent && s.Gen == gen:
			return s
		case s.Extent < extent || s.Extent == extent && s.Gen < gen:
			from = mid + 1
		default:
			to = mid
		}
	}
	return nil
}

// chunkOf returns the chunk of a block, and its number there, if the shard exists.
func (v *volume) chunkOf(b blockID) (chunk uint64, block uint32, ok bool) {
	s := v.shard(b.extent, b.gen)
	if s == nil || b.no >= s.Regions*raid.BlocksPerRegion {
		return 0, 0, false
	}
	return s.at(b.no / raid.BlocksPerRegion), b.no % raid.BlocksPerRegion, true
}

// push appends a record. The caller has checked the chain.
func (v *volume) push(r *record) {
	if n := len(v.log); n == cap(v.log) && n <= len(v.logMemory)/2 { // reuse the memory of records that are gone
		copy(v.logMemory, v.log)
		clear(v.logMemory[n:])
		v.log = v.logMemory[:n]
	}
	if v.log = append(v.log, r); cap(v.log) > len(v.logMemory) {
		v.logMemory = v.log[:cap(v.log)]
	}
	v.pin(recordBytes(r.Record))
	v.activate()
	if n := len(v.log); n > 1 && v.log[n-2].Seq > r.Seq {
		slices.SortStableFunc(v.log, func(a, b *record) int { return cmp.Compare(a.Seq, b.Seq) })
	}
	for i := range r.Blocks {
		v.overlay.add(idOf(&r.Blocks[i]), image{r, i})
	}
}

// drop removes a record from log and overlay: it is applied, or a Start has declared it void.
func (v *volume) drop(r *record) {
	v.pin(-recordBytes(r.Record))
	for i := range r.Blocks {
		v.overlay.drop(idOf(&r.Blocks[i]), func(im image) bool { return im.rec == r })
	}
}

// newest returns the newest live version of a block at or below s, or nil.
func (v *volume) newest(id blockID, s raid.Seq) []byte {
	var best image
	v.overlay.each(id, func(im image) {
		if im.rec.Seq <= s && im.alive() && (best.rec == nil || im.rec.Seq > best.rec.Seq) {
			best = im
		}
	})
	if best.rec == nil {
		return nil
	}
	return best.data()
}

// find returns the record with this identity, or nil.
func (v *volume) find(e raid.Epoch, n raid.Seq, bid uint64) *record {
	i, _ := slices.BinarySearchFunc(v.log, n, func(r *record, n raid.Seq) int { return cmp.Compare(r.Seq, n) })
	for ; i < len(v.log) && v.log[i].Seq == n; i++ {
		if r := v.log[i]; r.Epoch == e && r.BID == bid {
			return r
		}
	}
	return nil
}

// redoFence is the effect of a Fence.
func (v *volume) redoFence(e *entry) {
	v.fence = max(v.fence, e.epoch)
	v.damaged = v.damaged || e.damaged
	v.wiping = v.wiping || e.wiping
	if e.damaged {
		v.held = held{}
	}
}

// beyond reports whether the history in a Start declares a record void, and whether the history does not know its epoch.
func (v *volume) beyond(r *record, hist []raid.HistRange) (void, unknown bool) {
	if r.Epoch < v.start {
		return false, false
	}
	end, closed := raid.EndOf(hist, r.Epoch)
	return closed && r.Seq > end, !closed
}

// redoStart is the effect of a Start. With a larger epoch, records that later epochs have declared void are dropped durably (B: C10).
func (v *volume) redoStart(e *entry) {
	upto := v.commit
	if e.damaged || e.forced || e.epoch > v.start && v.givenUp(e) {
		v.held = held{}
	}
	if e.epoch > v.start {
		keep := v.log[:0]
		for _, r := range v.log {
			if void, _ := v.beyond(r, e.hist); void {
				v.drop(r)
				v.long.targets = nil // it may still be on its way to one of them
				continue
			}
			keep = append(keep, r)
		}
		clear(v.log[len(keep):])
		v.log = keep
		upto = max(upto, v.endseq()) // all remaining records are committed
		v.start, v.fence, v.bootStart = e.epoch, max(v.fence, e.epoch), e.boot
		v.peerAcks = peerAcks{} // the takeover has judged the disks by them
		v.raiseCommit(e.seq)
	}
	v.held.streamEnds(v, upto)
	v.damaged = e.damaged
}

// filled is the effect of the last Fill of a resync: everything up to s that the disk was given is committed (B: C9).
func (v *volume) filled(s raid.Seq) {
	v.base = max(v.base, s)
	v.raiseCommit(s)
}

// raiseCommit notes a commit point that is in the journal.
func (v *volume) raiseCommit(c raid.Seq) {
	v.commit, v.logged = max(v.commit, c), max(v.logged, c)
}

// kill marks the versions at or below s of exactly these blocks as dead, because a Fill replaces them. The records stay in log, endseq and report
// until they are applied (B: C21).
func (v *volume) kill(blocks []raid.Block, s raid.Seq) {
	for i := range blocks {
		v.overlay.each(idOf(&blocks[i]), func(im image) {
			if im.rec.Seq <= s {
				if im.rec.dead == nil {
					im.rec.dead = make([]bool, len(im.rec.Blocks))
				}
				im.rec.dead[im.at] = true
			}
		})
	}
}

// redoWipe is the effect of a Wipe; the caller makes the pages again.
func (v *volume) redoWipe() {
	for _, r := range v.log {
		v.drop(r)
	}
	v.log, v.long.targets = nil, nil
	v.commit, v.logged, v.durable, v.applied, v.base, v.based = 0, 0, 0, 0, 0, 0
	v.damaged, v.wiping = false, false
	v.reported.end, v.reported.commit = 0, 0
	v.quota.backlog.credited = 0
	v.held = held{wiped: true, given: map[regionID]*given{}}
}

// report returns the disk's reply to a Fence.
func (v *volume) report(now raid.BootID) *raid.Report {
	out := &raid.Report{InSyncList: v.inSyncList, Start: v.start, Commit: v.durable, Applied: v.applied,
		EndSeq: v.endseq(), Base: v.base, Damaged: v.damaged || v.held.emptied(),
		BootStart: v.bootStart, BootNow: now, PeerAcks: slices.Clone(v.peerAcks.list)}
	for _, r := range v.log {
		if r.Seq <= v.applied {
			continue
		}
		id := raid.RecordID{Epoch: r.Epoch, Seq: r.Seq, BID: r.BID, Parts: slices.Clone(r.Parts)}
		if r.Seq > v.durable { // there may be a million writes below, which would not fit into a message
			id.Reqs = slices.Clone(r.Reqs)
		}
		out.Records = append(out.Records, id)
	}
	return out
}
