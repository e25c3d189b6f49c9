package store

import (
	"slices"

	"clade/raid"
	"clade/store/device"
)

// A shard has 8 KiB of pages per MiB, in which it says when each region changed last. Those of a small one are read at once, those of a
// large one, or of many, by Background, a piece at a time, so that the disk's other volumes do not wait. Nothing of it stays in memory but
// the answers under way: 8 bytes per MiB of the shards that are asked about.

// regionsPerRun is how many regions' pages are read or written at once.
const regionsPerRun = 128

// skipsPerRead is how many regions can be skipped in the time that it takes to decode one page.
const skipsPerRead = 128

// pagesFrom returns both copies of the pages of n neighbouring chunks, nil if they cannot be read at once.
func (s *super) pagesFrom(dev device.Device, chunk uint64, n uint32) []byte {
	b := make([]byte, 2*pageBytes*int(n))
	if device.ReadFull(dev, b, s.pageOffset(chunk, 0)) != nil {
		return nil
	}
	return b
}

// regionsJob is a Regions request under way.
type regionsJob struct {
	req  *raid.ReqRegions
	out  []raid.Seq // what the journal had for each region when it was asked; and what is in place, up to next
	next uint32
}

// doHeld answers what an interrupted resync has left of a shard, and begins a resync.
func (d *Disk) doHeld(out []raid.DiskReply, v *volume, r *raid.ReqHeld) []raid.DiskReply {
	sh := v.shard(r.Extent, r.Gen)
	if sh == nil {
		return d.refuse(out, r, "volume %d: no such shard", v.id)
	}
	if v.held.ended && v.held.wiped != (r.Stale == 0) { // it has been in-sync since
		v.held = held{}
	}
	if r.Stale > 0 && v.held.emptied() { // Raft has forgotten that: it names a time from before
		e := entry{kind: entryFence, vol: v.id, epoch: v.fence, damaged: true}
		v.redoFence(&e)
		d.jrn.log(e)
		rep := d.nack(r, raid.NackGap, "") // the next Start says so
		rep.EndSeq = v.endseq()
		return append(out, rep)
	}
	if v.held.given == nil || v.held.ended {
		v.held.begin()
		d.jrn.log(v.streamEntry())
	}
	rep := d.reply(r, raid.RepRegions)
	rep.Extent, rep.Regions = r.Extent, v.held.regions(sh, r.Stale)
	return append(out, rep)
}

// doRegions answers when each region of a shard changed last, as of s: at once, or when it has been read.
func (d *Disk) doRegions(out []raid.DiskReply, v *volume, r *raid.ReqRegions) []raid.DiskReply {
	sh := v.shard(r.Extent, r.Gen)
	if sh == nil || v.endseq() < r.Touch {
		return d.refuse(out, r, "volume %d: no such shard, or behind", v.id)
	}
	job := &regionsJob{req: r, out: make([]raid.Seq, sh.Regions)}
	// All that the answer covers is in the journal or in place now. Records may be applied before their region is read, so they are
	// looked at first.
	for _, rec := range v.log {
		for k := range rec.Blocks {
			if b := &rec.Blocks[k]; rec.Seq <= r.S && b.Extent == r.Extent && b.Gen == r.Gen {
				i := idOf(b).no / raid.BlocksPerRegion
				job.out[i] = max(job.out[i], rec.Seq)
			}
		}
	}
	if len(d.asked) > 0 || int(sh.Regions) > d.mayRead {
		d.asked = append(d.asked, job)
		return out
	}
	d.mayRead -= int(sh.Regions)
	d.pages.regionSeqs(v, sh, job, sh.Regions)
	return append(out, d.regionsReply(job))
}

func (d *Disk) regionsReply(job *regionsJob) raid.DiskReply {
	rep := d.reply(job.req, raid.RepRegions)
	rep.Extent, rep.Regions = job.req.Extent, job.out
	return rep
}

// regionsOn continues with the oldest request; more says whether one is left. It drops requests of former streams, as Step would, because their owner
// does not wait for them.
func (d *Disk) regionsOn(idle bool) (more bool) {
	if len(d.asked) == 0 {
		return false
	}
	job := d.asked[0]
	r := job.req
	v := d.vols.find(r.Vol)
	current := v != nil && v.stream != 0 && r.Epoch == v.start && r.Epoch == v.fence && r.Stream == v.stream
	var sh *shard
	if current {
		sh = v.shard(r.Extent, r.Gen)
	}
	switch {
	case !current:
	case sh == nil || int(sh.Regions) != len(job.out):
		d.out.ready = d.refuse(d.out.ready, r, "volume %d: the shard has gone", v.id)
	default:
		n := max(d.cfg.AtOnce/2, 1)
		if !idle {
			n = min(n, regionsPerRun)
		}
		d.pages.regionSeqs(v, sh, job, uint32(n))
		if job.next < sh.Regions {
			return true
		}
		d.out.ready = append(d.out.ready, d.regionsReply(job))
	}
	d.asked = slices.Delete(d.asked, 0, 1)
	return len(d.asked) > 0
}

// regionSeqs adds to an answer the last change in place of up to n regions more. A region whose page is damaged may have changed at any
// time, unless the page says that much, and one that has changed after s meanwhile at any time before: s is the safe bound (B: C16). What is not
// cached is read in long runs and not cached: there may be very many. What is cached is read as well: its page may have rotted meanwhile, and is then
// written anew. A damaged page never says that its region has not changed: scrubbing skips those, and its blocks would stay bad for good.
func (c *checksums) regionSeqs(v *volume, sh *shard, job *regionsJob, n uint32) {
	var b []byte
	var first, count uint32 // what is read at once
	for end := min(sh.Regions, job.next+min(n, sh.Regions)*skipsPerRead); job.next < end && n > 0; job.next++ {
		i := job.next
		chunk, near := sh.from(i)
		if c.blank.has(chunk) || !job.req.Wants(i) {
			continue
		}
		n--
		id := pageID{v.id, sh.Extent, sh.Gen, i}
		p := c.pages[chunk]
		if p == nil || p.id != id || !p.dirty {
			if i >= first+count {
				first, count = i, min(near, regionsPerRun)
				for c.blank.has(chunk+uint64(count-1)) || !job.req.Wants(i+count-1) {
					count--
				}
				b = c.super.pagesFrom(c.dev, chunk, count)
				c.vols.load.count(1, int64(len(b)))
			}
			var q *page
			if b != nil {
				q = decodePages(b[2*pageBytes*int(i-first):], chunk, id, 0)
			} else {
				q = readPage(c.dev, c.super, chunk, id, false)
			}
			if p == nil || p.id != id {
				p = q
			} else {
				c.renew(p, q)
			}
		}
		seq := min(p.rseq, job.req.S)
		if p.bad && (!p.dated || p.rseq == 0) {
			seq = job.req.S
		}
		job.out[i] = max(job.out[i], seq)
	}
}

// renew has the checkpoint write a cached page p again if the device's copies, read as q, are damaged. A copy that cannot be read may be whole, so
// only the other place is written then.
func (c *checksums) renew(p, q *page) {
	if p.bad || !q.bad ||
		(q.unread && c.super.eitherAnswers(c.dev) != nil) { // unread: it may be the whole disk, not these sectors
		return
	}
	p.remade = p.remade || !q.unread
	c.touch(p)
}
