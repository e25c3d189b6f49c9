package store

import (
	"slices"

	"clade/raid"
)

// Fills of a resync go straight to their places, not through the journal, which halves what the
// device has to write. They are answered when they are written, durable or not. After a power cut
// such a region may hold old data, new data, or bad blocks. The disk is not in sync, so the owner
// continues from the last checkpoint and fills those regions again. The last Fill promises that all
// Fills are durable, so checkpoints cover them before it is answered (B: C9).

// resyncFill is such a Fill in flight. Until it has ended, the images that it replaces count (S4).
type resyncFill struct {
	v   *volume
	e   entry
	req *raid.ReqFill
}

// closing has the last Fills of resyncs that wait for a checkpoint.
type closing []*raid.ReqFill

// resyncedRegionsMax is the number of resynced regions after which a checkpoint writes their
// checksums, even if the journal is not filling.
const resyncedRegionsMax = 1024

// resyncCheckpoints is the number of checkpoints that must cover resynced regions before the resync
// ends. If the newest superblock becomes corrupt, the one before it is used, and the journal does
// not contain these regions.
const resyncCheckpoints = 2

// recordsFirst reports whether Fills of resyncs must wait until Background has written records in
// place. If they followed each other without a pause the journal would fill, and then all writes
// would wait. While this is true Background must write records.
func (d *Disk) recordsFirst() bool {
	return len(d.applier.waiting) > 0 && d.applier.lastWasResync && d.clockNs >= d.applier.pauseNs &&
		(d.saved.late() || d.applier.backlogged() || d.vols.batchDue())
}

// resyncFillOlder reports whether a resync Fill that is not in place yet may be older than a
// record. It must not overwrite the record.
func (p *applier) resyncFillOlder(v *volume, r *record) bool {
	return slices.ContainsFunc(p.waiting, func(f resyncFill) bool { return f.v == v && f.e.seq < r.Seq })
}

// beginResyncFills returns a job that writes all waiting Fills of resyncs in place. No two of them
// are for the same region.
func (p *applier) beginResyncFills() *SyncJob {
	a := &applying{resyncFills: p.waiting}
	p.waiting = nil
	for i := range a.resyncFills {
		f := &a.resyncFills[i]
		a.puts = p.fillPuts(a.puts, f.v, &f.e)
	}
	return p.start(a)
}

// endResyncFills answers the Fills whose blocks have been written.
func (d *Disk) endResyncFills(list []resyncFill) {
	for i := range list {
		f := &list[i]
		f.v.kill(f.e.blocks, f.e.seq)
		f.v.coverage.owed, f.v.coverage.running = resyncCheckpoints, false
		f.v.held.note(f.v, f)
		d.pages.fillEnded(f.v, &f.e)
		rep := d.reply(f.req, raid.RepFilled)
		rep.Seq = f.req.S
		d.out.ready = append(d.out.ready, rep)
		if f.req.Done != nil {
			f.req.Done()
		}
	}
	d.saved.filled += len(list)
	if d.saved.filled >= resyncedRegionsMax && len(list) > 0 {
		d.saved.ask()
	}
}

// waitsForResync reports whether a request has to wait for resync Fills in flight: it brings a
// newer version of a region, or frees its place.
func (p *applier) waitsForResync(v *volume, r raid.DiskRequest) bool {
	var under []resyncFill
	if p.job != nil {
		under = p.job.apply.resyncFills
	}
	if len(under)+len(p.waiting) == 0 {
		return false
	}
	fill, _ := r.(*raid.ReqFill)
	for _, list := range [][]resyncFill{under, p.waiting} {
		for i := range list {
			f := &list[i]
			sameRegion := fill != nil && f.e.region == fill.Region && f.e.extent == fill.Extent && f.e.gen == fill.Gen
			endsResync := fill != nil && fill.Last
			if f.v == v && (sameRegion || endsResync || v.frees(r)) {
				return true
			}
		}
	}
	return false
}

// closeResyncs answers the last Fills of resyncs whose other Fills are durable, and requests the
// next checkpoint for the others. That is done in steps. The disk's other volumes do not wait for
// it, nor does it wait for what is being written in place for them, which may take hours.
func (d *Disk) closeResyncs() {
	if len(d.closing) == 0 {
		return
	}
	reqs := d.closing
	d.closing = nil
	for _, r := range reqs {
		switch v := d.vols.find(r.Vol); {
		case v == nil:
		case v.coverage.owed > 0 || !d.jrn.joins(closingBytes, closingBytes) || !d.jrn.fits(closingBytes, 0):
			d.closing = append(d.closing, r)
		default:
			d.logFill(&d.out.ready, v, r)
		}
	}
	if len(d.closing) > 0 {
		d.saved.ask()
	}
}

// closingBytes is more than a last Fill takes in the journal.
const closingBytes = 256

// continueClosing continues the end of resyncs if no job does. more says that there is some left.
func (d *Disk) continueClosing() (more bool, err error) {
	if len(d.closing) == 0 {
		return false, nil
	}
	switch reserve := d.jrn.reserve(); {
	case d.saved.writing():
		_, err = d.saved.next(phaseCut, d.clockNs)
	case d.saved.cp == nil && !d.jrn.fits(0, reserve):
		_, err = d.admitBytes(closingBytes, closingBytes, reserve) // writes wait for space now, too
	}
	if err != nil {
		return false, d.fail(err)
	}
	d.closeResyncs()
	return d.saved.writing() && !d.saved.cp.stepped, nil // otherwise each sync brings the next step
}

// reopen takes back a last Fill that is not durable yet, because its stream has ended. It was not
// answered, and what was filled stays.
func (c *closing) reopen(v *volume) {
	i := slices.IndexFunc(*c, func(r *raid.ReqFill) bool { return r.Vol == v.id })
	if i >= 0 {
		*c = slices.Delete(*c, i, i+1)
		v.base = v.based
	}
}

// fillOverlay makes a Fill's blocks visible to reads until they are in place.
func (v *volume) fillOverlay(e *entry) {
	rec := &record{Record: &raid.Record{Seq: e.seq, Blocks: e.blocks}}
	for i := range e.blocks {
		if !e.blocks[i].Lost() {
			v.overlay.add(idOf(&e.blocks[i]), image{rec, i})
		}
	}
}

// fillInPlace writes a durable Fill.
func (d *Disk) fillInPlace(v *volume, e *entry) error {
	puts := d.applier.fillPuts(nil, v, e)
	sortPuts(puts)
	err := writePuts(d.dev, puts, &writeScratch{hardDisk: d.vols.hardDisk})
	d.vols.load.count(1, int64(len(puts))*raid.BlockBytes)
	d.vols.budget.wrote = true
	if err == nil {
		d.reads.pass(puts)
		d.pages.note(puts)
	}
	d.pages.fillEnded(v, e)
	return err
}

// fillPuts appends the blocks of a Fill that have a place. The shard of others was deleted
// meanwhile.
func (p *applier) fillPuts(puts []put, v *volume, e *entry) []put {
	for i := range e.blocks {
		b := &e.blocks[i]
		if chunk, block, ok := v.chunkOf(idOf(b)); ok && !b.Lost() {
			puts = append(puts, p.putOf(v, chunk, block, b, e.r))
		}
	}
	return puts
}

// fillEnded makes reads use a Fill's blocks in place, and treat those as bad that it calls lost.
func (c *checksums) fillEnded(v *volume, e *entry) {
	for i := range e.blocks {
		b := &e.blocks[i]
		id := idOf(b)
		if chunk, block, ok := v.chunkOf(id); ok && b.Lost() {
			c.lose(chunk, block, id.page(v.id), e.r)
		}
		v.overlay.drop(id, func(im image) bool { return &im.rec.Blocks[im.at] == b })
	}
}
