package store

import (
	"cmp"
	"fmt"
	"slices"

	"clade/raid"
	"clade/store/device"
)

// checksums has the pages of a disk's regions: some in memory, all on the device. It knows which of
// them cannot be read now.
type checksums struct {
	pageCache
	dev          device.Device
	super        *super // of the newest checkpoint
	vols         *volumes
	nowNs        int64             // the disk's clock
	unsynced     int               // bytes written in regions since the device's cache was last flushed
	cachedWrites int               // pages written since then
	replaying    bool              // Open has not yet checkpointed: pages may be torn
	skippedPage  bool              // Open had to do without a page that could not be read
	unread       map[uint64]Outage // by chunk: pages that could not be read; nil: all could
	// Chunks whose region was never written, so that their pages on the device say nothing; nil:
	// format 2.
	blank chunkSet
	zeros page // stands for the page of such a region

	recent    recentPages
	badBlocks map[pageID]*blockBits // that Open has found, and that were not written since
}

// cached is like page, but returns nil if the device would have to be read.
func (c *checksums) cached(chunk uint64, id pageID) *page {
	if p := c.get(chunk); p != nil && p.id == id {
		return p
	}
	return nil
}

// blankPage returns the page of a region if that was never written, otherwise nil. It is valid
// until the next call.
func (c *checksums) blankPage(chunk uint64, id pageID) *page {
	if !c.blank.has(chunk) {
		return nil
	}
	c.zeros = page{id: id, chunk: chunk}
	return &c.zeros
}

// page returns a region's checksums. Only changing returns a page that may be changed.
func (c *checksums) page(chunk uint64, id pageID) *page {
	if p := c.cached(chunk, id); p != nil {
		return p
	}
	if p := c.blankPage(chunk, id); p != nil {
		return p
	}
	p := readPage(c.dev, c.super, chunk, id, c.replaying)
	p.unread = p.unread && c.mayBeReadYet(chunk)
	if !p.unread {
		delete(c.unread, chunk)
		c.put(p)
	}
	return p
}

// changing returns a region's checksums in order to change them; the caller must touch them. If
// they cannot be read, it no longer waits for them. The first change of a region makes its page,
// which is written to both places: both may hold pages from a previous use of the chunk.
func (c *checksums) changing(chunk uint64, id pageID) *page {
	p := c.page(chunk, id)
	switch {
	case p == &c.zeros:
		p = &page{id: id, chunk: chunk, version: c.super.seq << versionShift, remade: true}
		p.fromScratch = true
		c.blank.remove(chunk)
		c.put(p)
	case p.unread:
		p.unread = false
		delete(c.unread, chunk)
		c.put(p)
	}
	return p
}

// note stores the checksums of sorted blocks that were written in place, and the last changes of
// their regions.
func (c *checksums) note(puts []put) {
	for i := range puts {
		q := &puts[i]
		c.unsynced += len(q.data)
		c.setSum(q.chunk, q.id, q.block, q.sum, q.data, q.rseq)
	}
}

// noteDead notes sorted blocks that were not written, as later ones replace them. Their regions
// have changed anyway, and the replacing blocks may not be in place yet (B: C16).
func (c *checksums) noteDead(puts []put) {
	for i := range puts {
		if !c.page(puts[i].chunk, puts[i].id).bad {
			p := c.changing(puts[i].chunk, puts[i].id)
			p.rseq = max(p.rseq, puts[i].rseq)
			c.touch(p)
		}
	}
}

func (c *checksums) setSum(chunk uint64, id pageID, block, sum uint32, data []byte, rseq raid.Seq) {
	p := c.changing(chunk, id)
	if p.bad {
		c.distrust(p)
	}
	if c.isBad(id, block) && sum == raid.ChecksumOf(data) {
		c.clearBad(id, block)
	}
	if !p.dirty {
		c.vols.pacing.replay.countPage(c.nowNs - p.changedNs)
	}
	c.store(p, block, sum, data)
	p.changedNs = c.nowNs
	p.rseq = max(p.rseq, rseq)
	c.touch(p)
}

// lose marks a block as lost, because its correct contents are unknown. The data in place stay,
// with the complement of their checksum: they may be all that is left.
func (c *checksums) lose(chunk uint64, block uint32, id pageID, rseq raid.Seq) {
	b, _ := c.super.readBlocks(c.dev, chunk, block, 1)
	c.clearBad(id, block)
	c.setSum(chunk, id, block, ^raid.ChecksumOf(b), b, rseq)
}

// distrust makes a page for a region whose page is lost. Each block gets a checksum that does not
// fit its data, so that all are bad until they are written (S6). The version is far above that of a
// copy that cannot be read now, should that come back.
func (c *checksums) distrust(p *page) {
	p.bad, p.remade, p.fromScratch = false, true, true
	p.version += 1 << (versionShift - 1)
	if v := c.vols.find(p.id.vol); v != nil && !p.dated {
		// The time of its last change is lost as well: it may be the newest (B: C16).
		p.rseq = max(p.rseq, v.applied, v.base)
	}
	for at := range uint32(raid.BlocksPerRegion) {
		b, _ := c.super.readBlocks(c.dev, p.chunk, at, 1)
		if c.replaying {
			c.markBad(p.id, at)
		}
		c.store(p, at, ^raid.ChecksumOf(b), b)
	}
	for i := range p.lost {
		p.lost[i] = 0xFF
	}
}

// forgetShards drops the pages of shards.
func (c *checksums) forgetShards(shards []shard) {
	var all []run
	for i := range shards {
		all = shards[i].runs(all)
	}
	if regionsOf(shards) <= uint64(len(c.pages)) {
		for _, r := range all {
			for i := range r.n {
				c.forget(r.at + i)
			}
		}
		return
	}
	slices.SortFunc(all, func(a, b run) int { return cmp.Compare(a.at, b.at) })
	for chunk := range c.pages {
		i, found := slices.BinarySearchFunc(all, chunk,
			func(r run, chunk uint64) int { return cmp.Compare(r.at, chunk) })
		if found || (i > 0 && chunk < all[i-1].at+all[i-1].n) {
			c.forget(chunk)
		}
	}
}

// write writes up to n of the pages of a checkpoint to their older copies (S5). Pages that were
// made because the old one was lost are written to both.
func (c *checksums) write(n int) error {
	b := c.room[:]
	c.written++
	for _, p := range c.writing[:min(n, len(c.writing))] {
		if c.blank != nil { // format 2 also writes pages outside of checkpoints
			c.recent.add(p, c.nowNs)
		}
		for copies := 0; copies == 0 || (p.remade && copies < 2); copies++ {
			c.cachedWrites++
			p.version++
			p.stamp = c.super.seq + 1
			p.which = 1 - p.which
			p.encode(b)
			if err := device.WriteFull(c.dev, b, c.super.pageOffset(p.chunk, p.which)); err != nil {
				return fmt.Errorf("checkpoint: %w", err)
			}
		}
		p.remade = false
		c.vols.load.count(1, pageBytes)
	}
	c.clean(n)
	return nil
}

// outageMaxNs is how long unreadable data is waited for before it counts as lost: a cable, a
// controller or a path may recover.
const outageMaxNs = 30_000_000_000

// Outage notes when something could not be read for the first and for the last time. The zero value
// means never.
type Outage struct{ FirstNs, LastNs int64 }

// Note notes a failed read.
func (o *Outage) Note(nowNs int64) {
	if !o.lasts(nowNs) {
		o.FirstNs = nowNs
	}
	o.LastNs = nowNs
}

// Patient reports whether to keep waiting instead of counting the data as lost.
func (o *Outage) Patient(nowNs int64) bool { return !o.lasts(nowNs) || nowNs-o.FirstNs < outageMaxNs }

// lasts reports whether a further failure would belong to the same outage. If there was no attempt
// for long, it is another one.
func (o *Outage) lasts(nowNs int64) bool { return o.FirstNs != 0 && nowNs-o.LastNs <= outageMaxNs }

// mayBeReadYet reports whether to wait for a page that cannot be read. Writing in its region would
// mean recreating the page, and losing all other blocks of the region.
func (c *checksums) mayBeReadYet(chunk uint64) bool {
	if c.replaying {
		c.skippedPage = true
		return false // nothing can be postponed
	}
	if c.unread == nil {
		c.unread = map[uint64]Outage{}
	}
	o := c.unread[chunk]
	o.Note(c.nowNs)
	c.unread[chunk] = o
	return o.Patient(c.nowNs)
}

// readable reports whether the pages of all regions of sorted puts can be read, or count as lost.
func (c *checksums) readable(puts []put) bool {
	for i := range puts {
		if i > 0 && puts[i].chunk == puts[i-1].chunk {
			continue
		}
		if c.page(puts[i].chunk, puts[i].id).unread {
			return false
		}
	}
	return true
}
