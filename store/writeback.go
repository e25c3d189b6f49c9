package store

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"sync/atomic"

	"clade/raid"
	"clade/raid/rule"
	"clade/store/device"
)

// A job writes records in place while the disk continues. Until it has ended, the records stay in
// log and overlay as if it had not begun: reads find them there, the journal keeps them (S4), and
// after a power cut they are applied again. Only one job runs at a time, so that the later of two
// versions of a block is written last. Requests that would change what the job writes, or free its
// places, wait for it: settleApply. That may take as long as the device takes for a piece, so other
// requests do not wait.

// applying holds the records that a job writes in place.
type applying struct {
	parts   []applyPart
	puts    []put // to be written
	dead    []put // not to be written, because a later record or a Fill overwrites them
	inPlace []put // in place already, as they bypassed the journal
	moves   []move
	stays   *targetChunk // of a region that cannot move
	loads   pageLoads
	ended   bool

	resyncFills []resyncFill // instead of records: Fills of resyncs
	job         SyncJob
	scratch     writeScratch
}

// applier decides what is written in place, and knows the job that does it.
type applier struct {
	dev           device.Device
	super         *super
	vols          *volumes
	space         *space       // records of volumes that it wipes have to wait
	late          int64        // Config.LateBytes
	journal       int64        // its size
	job           *SyncJob     // nil: none
	free          *applying    // for the next one, nil: none
	turn          int          // rotates among the volumes
	pauseNs       int64        // nothing is written in place before this time, because the last job failed to finish
	waiting       []resyncFill // to be written in place next
	lastWasResync bool         // the last job wrote Fills of a resync
	long          *longWriter
	pages         *checksums
	wrote         func(blocks int) // reports the progress of Open; nil afterwards
}

// start returns the job that writes the collected blocks in place.
func (p *applier) start(a *applying) *SyncJob {
	if err := p.check(a); err != nil {
		return &SyncJob{apply: a, err: err}
	}
	sortPuts(a.puts)
	a.scratch.hardDisk = p.vols.hardDisk
	a.scratch.wrote = p.wrote
	if !p.memory() {
		a.loads = p.pages.missing(a)
	}
	watch := &p.vols.pacing.job
	p.vols.load.count(watch.begin(a, p.pages.nowNs), int64(len(a.puts))*raid.BlockBytes)
	a.scratch.steps = &watch.stepsDone
	a.job = SyncJob{dev: p.dev, apply: a}
	p.job, p.lastWasResync = &a.job, len(a.resyncFills) > 0
	return p.job
}

// check returns the invariant that a job would violate. A write in place cannot be undone.
func (p *applier) check(a *applying) error {
	durable, inBounds := true, true
	for _, part := range a.parts {
		durable = durable && part.v.log[part.n-1].Seq <= part.v.durable
	}
	for i := range a.puts {
		inBounds = inBounds && a.puts[i].chunk < p.super.regions
	}
	return cmp.Or(
		rule.Check(p.job == nil, "one job at a time writes in place (S12)"),
		rule.Check(durable, "nothing above the durable commit point is written in place (S3)"),
		rule.Check(inBounds, "blocks are written only to the disk's data area"),
	)
}

// applyPart is a volume's oldest records.
type applyPart struct {
	v     *volume
	n     int // how many records from the beginning of its log; this is the oldest:
	first *record
}

// begin returns a job that writes about n blocks of the volumes' oldest records in place, except
// those that later records overwrite; nil if there is nothing to apply. Fills of resyncs go first,
// if there are any, unless recordsFirst.
func (p *applier) begin(n int, recordsFirst bool) (*SyncJob, error) {
	if len(p.waiting) > 0 && !recordsFirst {
		return p.beginResyncFills(), nil
	}
	p.vols.budget.batch = footprint{}
	a := p.free
	p.free = nil
	if a == nil {
		a = &applying{}
	}
	for range p.vols.active {
		if n <= 0 {
			break
		}
		p.turn++ // continue with the next volume, also in the next call
		v, k := p.vols.active[p.turn%len(p.vols.active)], 0
		for k < len(v.log) && n > 0 && p.mayApply(v, v.log[k]) && !p.resyncFillOlder(v, v.log[k]) {
			if err := p.collect(a, v, v.log[k]); err != nil {
				return nil, err
			}
			n -= len(v.log[k].Blocks)
			v.log[k].placing, v.log[k].touched = true, true
			k++
		}
		if k > 0 {
			a.parts = append(a.parts, applyPart{v, k, v.log[0]})
		}
	}
	if len(a.parts) == 0 {
		p.free = a
		if len(p.waiting) > 0 {
			return p.beginResyncFills(), nil
		}
		return nil, nil
	}
	return p.start(a), nil
}

// piece returns how many blocks are written in place at a time: many on an idle disk; few on a disk
// in memory while requests come, as these wait for it; more if much has piled up. A hard disk
// takes all that was released, in one sweep.
func (p *applier) piece(idle, full bool) int {
	most := p.vols.pacing.writeBack.bytesIn(p.vols.pacing.writeBackNs(pieceNs)) / raid.BlockBytes
	most = min(max(most, 2*device.PlacesMax), applyBlocks)
	switch {
	case p.vols.hardDisk:
		return math.MaxInt
	case idle:
		return int(most)
	case p.memory() && !full:
		return applyBlocks / 32
	case p.memory():
		return applyBlocks / 16
	case !full && p.probesOnly():
		return probeBlocks
	}
	return int(min(max(p.applicable()/raid.BlockBytes/32, applyBlocks/8), most))
}

// backlogged reports whether more records can be applied than may wait. The sum of all records is
// checked first, as it is cheap.
func (p *applier) backlogged() bool {
	limit := p.delayBytes()
	if !p.memory() && p.vols.probeDue(p.pages.nowNs) {
		limit = min(limit, raid.RegionBytes+p.vols.streamBytes())
	}
	return p.vols.pinned > limit && p.applicable() > limit
}

// memory reports whether the disk is in memory. A test may make it slow while it is open.
func (p *applier) memory() bool { return device.InMemory(p.dev) }

// delayBytes returns how many bytes may wait in memory before they are written in place: blocks
// that are overwritten meanwhile are never written. On a disk in memory that saves little, and only
// delays checkpoints.
func (p *applier) delayBytes() int64 {
	if p.memory() {
		return min(p.late, p.journal/32)
	}
	return min(p.late, p.journal*3/16, p.vols.lazyBytes(p.pages.nowNs))
}

// applicable returns the bytes of records that can be applied.
func (p *applier) applicable() int64 {
	n := int64(0)
	for _, v := range p.vols.active {
		for _, r := range v.log {
			if !p.mayApply(v, r) {
				break
			}
			n += r.dataBytes()
		}
	}
	return n
}

// mayApply is rule S3: the record is durable, and at or below the durable commit point (I5). And
// it is not parked (S23).
func (p *applier) mayApply(v *volume, r *record) bool {
	limit := v.durable
	if p.space.find(v.id, true) != nil {
		return false // its shards are being wiped
	}
	return r.durable && r.Seq <= limit && r.parking == released
}

// superseded returns a later record that overwrites a block and can be applied as well (S3), nil if
// there is none. Then the block need not be written: that record is never undone, reads find it in
// the overlay until it is in place, and the journal keeps it until then (S4).
func (p *applier) superseded(v *volume, r *record, id blockID) *record {
	return v.overlay.last(id, func(im image) bool {
		return im.rec.Seq > r.Seq && im.alive() && p.mayApply(v, im.rec)
	})
}

// collect adds a record's blocks to those that are to be written.
func (p *applier) collect(a *applying, v *volume, r *record) error {
	for i := range r.Blocks {
		id := idOf(&r.Blocks[i])
		if p.moves(a, v, id) {
			continue
		}
		chunk, block, ok := v.chunkOf(id)
		seq := r.Seq
		if by := p.superseded(v, r, id); by != nil {
			seq = by.Seq // a Read as of this record would find something older in place, which r shows (B: C14)
		}
		if seq != r.Seq || !(image{r, i}).alive() {
			if ok {
				a.dead = append(a.dead, put{chunk: chunk, id: id.page(v.id), rseq: seq})
			}
			continue
		}
		if !ok {
			return fmt.Errorf("volume %d seq %d: extent %d block %d has no shard", v.id, r.Seq, id.extent, id.no)
		}
		q := p.putOf(v, chunk, block, &r.Blocks[i], r.Seq)
		if in, long := longIn(r.long, i); long && in == chunk && !r.Blocks[i].Lost() {
			a.inPlace = append(a.inPlace, q)
		} else {
			a.puts = append(a.puts, q)
		}
	}
	return nil
}

// endApply ends a job that writes in place, unless settleApply has done so. If the checksums of a
// region cannot be read now, and it may wait or nothing at all can be read, the records are applied
// again later.
func (d *Disk) endApply(job *SyncJob, err error, mayWait bool) {
	a := job.apply
	if a.ended {
		return
	}
	a.ended, d.applier.job = true, nil
	d.measureWriteBack(true)
	if err != nil {
		_ = d.fail(err)
	}
	if d.failed != nil {
		return
	}
	d.pages.adoptLoads(&a.loads)
	for _, m := range a.moves { // its pages are from a previous use
		d.pages.forget(m.to)
		d.pages.blank.add(m.to)
	}
	if len(a.resyncFills) == 0 && !(d.pages.readable(a.puts) && d.pages.readable(a.inPlace)) &&
		(mayWait || d.checkDevice() != nil) {
		for _, part := range a.parts {
			for _, r := range part.v.log[:part.n] {
				r.placing = false
			}
		}
		d.applier.pauseNs = d.clockNs + applyAgainNs
		d.vols.budget.stalled = true
		return
	}
	d.vols.budget.stalled = false
	d.reads.pass(a.puts)
	d.pages.note(a.puts)
	d.pages.note(a.inPlace)
	d.endResyncFills(a.resyncFills)
	d.pages.noteDead(a.dead)
	for _, m := range a.moves {
		d.long.vacated(m.v.shard(m.id.extent, m.id.gen).move(m.id.region, m.to))
		d.stats.Moved++
	}
	for _, part := range a.parts {
		v := part.v
		kept := len(v.log) >= part.n && v.log[0] == part.first
		if err := rule.Check(kept, "records stay in the log while they are written in place"); err != nil {
			_ = d.fail(err)
			return
		}
		for i, r := range v.log[:part.n] {
			v.drop(r)
			v.held.bring(r)
			v.applied = max(v.applied, r.Seq)
			v.log[i] = nil
			d.records.give(r)
		}
		d.vols.budget.wrote = true
		v.log = v.log[part.n:]
		d.stats.Applied += uint64(part.n)
	}
}

// giveBack keeps a job's memory for the next one, once the job has ended.
func (p *applier) giveBack(a *applying) {
	clear(a.parts)
	clear(a.puts)
	clear(a.dead)
	clear(a.inPlace)
	a.resyncFills, a.moves, a.stays = nil, nil, nil
	if cap(a.puts) <= 2*applyBlocks && cap(a.dead) <= 2*applyBlocks && cap(a.inPlace) <= 2*applyBlocks {
		*a = applying{parts: a.parts[:0], puts: a.puts[:0], dead: a.dead[:0], inPlace: a.inPlace[:0]}
		p.free = a
	}
}

// settleApply waits for a job that writes in place, if there is one, and for all Fills of resyncs,
// and ends them.
func (d *Disk) settleApply() error {
	for d.failed == nil && (d.applier.job != nil || len(d.applier.waiting) > 0) {
		job := d.applier.job
		if job == nil {
			job = d.applier.beginResyncFills()
		}
		d.endApply(job, job.Run(), true)
	}
	return d.failed
}

// mustSettle reports whether a request has to wait for the present job: it deletes or wipes shards,
// drops records, or brings blocks that replace those of the job.
func (p *applier) mustSettle(q raid.DiskRequest) bool {
	v := p.vols.find(q.Env().Vol)
	if v != nil && p.waitsForResync(v, q) {
		return true
	}
	if p.job == nil || v == nil || len(v.log) == 0 || !v.log[0].placing {
		return false // a job has a volume's oldest records
	}
	switch r := q.(type) {
	case *raid.ReqStart:
		for _, rec := range v.log {
			if void, _ := v.beyond(rec, r.Hist); void && (rec.placing || len(p.job.apply.moves) > 0) {
				return true // a committed record is void: the volume was forced
			}
		}
	case *raid.ReqFill:
		placing := slices.ContainsFunc(p.job.apply.moves, func(m move) bool {
			return m.v == v && m.id == regionID{shardID{r.Extent, r.Gen}, r.Region}
		})
		for i := range r.Blocks {
			v.overlay.each(idOf(&r.Blocks[i]), func(im image) { placing = placing || im.rec.placing })
		}
		return placing
	}
	return v.frees(q)
}

// overwriting reports whether a Read wants an old version of a block that is being overwritten in
// place now. Neither the block's checksum nor r would fit then (B: C14).
func (p *applier) overwriting(v *volume, r *raid.ReqRead) bool {
	if p.job == nil {
		return false
	}
	for no := r.First; no < r.First+r.Count; no++ {
		id, placing := blockID{r.Gen, r.Extent, no}, false
		v.overlay.each(id, func(im image) { placing = placing || im.rec.placing })
		if placing && v.newest(id, r.S) == nil {
			return true
		}
	}
	return false
}

// apply writes up to n blocks of the oldest records in place and waits for that. It returns whether
// there were any.
func (d *Disk) apply(n int) (bool, error) {
	if err := d.settleApply(); err != nil {
		return false, err
	}
	job, err := d.applier.begin(n, d.recordsFirst())
	if job == nil {
		return false, err
	}
	d.endApply(job, job.Run(), false)
	d.applier.giveBack(job.apply)
	return !d.vols.budget.stalled, d.failed
}

// put is one block to be written in place.
type put struct {
	off   int64 // of its place on the device
	chunk uint64
	block uint32 // within it
	id    pageID
	rseq  raid.Seq
	sum   uint32 // of data
	data  []byte
}

// putOf returns a block as it goes in place. One that is lost gets a checksum that it does not
// have: it is bad until it is written.
func (p *applier) putOf(v *volume, chunk uint64, block uint32, b *raid.Block, rseq raid.Seq) put {
	sum := b.Checksum()
	if b.Lost() {
		sum = ^sum
	}
	return put{p.super.blockOffset(chunk, block), chunk, block, idOf(b).page(v.id), rseq, sum, b.Data}
}

// sortPuts sorts blocks by place, but keeps the order of versions of one block.
func sortPuts(puts []put) {
	slices.SortStableFunc(puts, func(a, b put) int { return cmp.Compare(a.off, b.off) })
}

// writeScratch is the options and the reusable memory of one call of writePuts.
type writeScratch struct {
	hardDisk bool
	wrote    func(blocks int) // may be nil
	steps    *atomic.Int64    // see jobWatch; may be nil

	spans  [device.PlacesMax]device.Span
	blocks [device.PlacesBlocksMax][]byte
}

// writePuts writes sorted blocks in place. Any goroutine may call it.
func writePuts(dev device.Device, puts []put, scratch *writeScratch) error {
	blocksMax, write := device.PlacesBlocksMax, device.WritePlaces
	if scratch.hardDisk { // each call loses a rotation
		blocksMax, write = hardDiskDepth*device.PlacesBlocksMax, device.WritePlacesNow
	}
	for len(puts) > 0 {
		first, spans, blocks := &puts[0], scratch.spans[:0], scratch.blocks[:0]
		for len(puts) > 0 && len(spans) < device.PlacesMax && len(blocks) < blocksMax {
			n := neighbours(puts[:min(len(puts), device.PlacesBlocksMax, blocksMax-len(blocks))])
			for i := range puts[:n] {
				blocks = append(blocks, puts[i].data)
			}
			spans = append(spans, device.Span{Off: puts[0].off, Blocks: blocks[len(blocks)-n:]})
			puts = puts[n:]
		}
		if err := write(dev, spans); err != nil {
			return fmt.Errorf("volume %d extent %d: %w", first.id.vol, first.id.extent, err)
		}
		if scratch.steps != nil {
			scratch.steps.Add(int64(len(blocks)))
		}
		if scratch.wrote != nil {
			scratch.wrote(len(blocks))
		}
	}
	return nil
}

// neighbours returns how many of the first puts are adjacent.
func neighbours(puts []put) int {
	n := 1
	for n < len(puts) && puts[n].off == puts[n-1].off+raid.BlockBytes {
		n++
	}
	return n
}
