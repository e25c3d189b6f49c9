package store

import (
	"fmt"
	"slices"

	"clade/raid"
	"clade/store/device"
)

// Fresh pages say that no block was ever written. A shard has 8 KiB of pages per MiB. Those of a small shard are written at once, those of a large
// one by Background in pieces, so that the disk's other volumes do not wait. The log entry and the reply come after the last of them.

const (
	// freshAtOnce is the number of regions that a Step may make. A call of Background makes half as many.
	freshAtOnce = 1024
	// versionShift leaves room between the versions of pages that are made after one checkpoint and after the next. A page's version grows once per
	// attempted checkpoint, so fresh pages are always newer.
	versionShift = 16
)

// freshJob makes the pages of shards in pieces.
type freshJob struct {
	vol    raid.VolumeID
	shards []shard
	shard  int    // the next
	region uint32 // of it
	wipe   bool
	finish func(d *Disk)
	asked  []raid.DiskRequest // Shards requests that wait for it
}

// quick reports whether the pages of shards may be made at once.
func (c *checksums) quick(shards []shard, atOnce int) bool {
	return c.blank != nil || regionsOf(shards) <= uint64(atOnce)
}

func regionsOf(shards []shard) (n uint64) {
	for _, s := range shards {
		n += uint64(s.Regions)
	}
	return n
}

// freshPages writes fresh pages for shards, or notes that they are blank. That is durable with the next checkpoint; until then the journal can do it again.
func (c *checksums) freshPages(v *volume, shards []shard) error {
	c.forgetBad(v.id, shards)
	if c.blank != nil {
		c.forgetShards(shards)
		for i := range shards {
			for _, r := range shards[i].runs(nil) {
				c.blank.addRun(r)
			}
		}
		return nil
	}
	job := freshJob{vol: v.id, shards: shards}
	for {
		if done, err := c.freshStep(&job, regionsPerRun); done || err != nil {
			return err
		}
	}
}

// freshStep makes up to n regions' pages.
func (c *checksums) freshStep(job *freshJob, n uint32) (done bool, err error) {
	c.written++
	c.dropped = c.written
	for n > 0 && job.shard < len(job.shards) {
		s := &job.shards[job.shard]
		_, near := s.from(job.region)
		count := min(regionsPerRun, n, near)
		b := make([]byte, 2*pageBytes*int(count))
		for i := range count {
			region := job.region + i
			chunk := s.at(region)
			c.forget(chunk)
			p := page{id: pageID{job.vol, s.Extent, s.Gen, region}, chunk: chunk, version: c.super.seq << versionShift, stamp: c.super.seq + 1}
			at := 2 * pageBytes * int(i)
			p.encode(b[at : at+pageBytes])
			p.version++
			p.encode(b[at+pageBytes : at+2*pageBytes])
		}
		if err := device.WriteFull(c.dev, b, c.super.pageOffset(s.at(job.region), 0)); err != nil {
			return false, fmt.Errorf("volume %d: make shard of extent %d: %w", job.vol, s.Extent, err)
		}
		c.unsynced += len(b)
		n -= count
		if job.region += count; job.region == s.Regions {
			job.shard, job.region = job.shard+1, 0
		}
	}
	return job.shard == len(job.shards), nil
}

// freshOn continues the oldest job. more says whether one is left.
func (d *Disk) freshOn() (more bool, err error) {
	if len(d.space.jobs) == 0 {
		return false, nil
	}
	job := d.space.jobs[0]
	// Records of the volume may still be on their way to their places.
	if d.applier.mustSettle(&raid.ReqWipe{Envelope: raid.Envelope{Vol: job.vol}}) && d.settleApply() != nil {
		return false, d.failed
	}
	done, err := d.pages.freshStep(job, uint32(max(d.cfg.AtOnce/2, 1)))
	if err != nil {
		return false, err
	}
	if !done {
		return true, nil
	}
	n := int64(256 + shardsBytes(job.shards))
	if ok, err := d.admitBytes(n, n, 0); err != nil || !ok {
		return false, err // it is finished when the journal has room
	}
	d.space.jobs = d.space.jobs[1:]
	job.finish(d)
	return true, d.failed
}

// doWipe empties all shards of the volume. Pages are overwritten in place, so a power cut may leave a part of them. Therefore the volume is durably
// marked as damaged before the first page, and only the Wipe's own entry ends that. Otherwise a half-wiped shard would read as zeros with good
// checksums (B: C27). Shards that the disk has lost are made again, as it may have come back blank.
func (d *Disk) doWipe(out []raid.DiskReply, v *volume, r *raid.ReqWipe) []raid.DiskReply {
	d.space.cancel(v.id, true)
	d.closing.reopen(v)
	if !v.wiping {
		e := entry{kind: entryFence, vol: v.id, damaged: true, wiping: true}
		v.redoFence(&e)
		d.jrn.log(e)
	}
	if missing := v.lacks(r.Shards); len(missing) > 0 {
		if err := d.makeShards(v.id, missing, true); err != nil {
			return d.refuse(out, r, "%v", err)
		}
	}
	v.reported.end, v.reported.commit = 1<<62, 1<<62 // acknowledges nothing that is being wiped
	job := &freshJob{vol: v.id, wipe: true}
	job.finish = func(d *Disk) {
		v.redoWipe()
		d.jrn.log(entry{kind: entryWipe, vol: v.id})
		d.jrn.hold(&d.out.ready, func() []raid.DiskReply { return []raid.DiskReply{d.reply(r, raid.RepWiped)} })
	}
	if !d.pages.quick(v.shards, d.cfg.AtOnce) {
		d.jrn.hold(&out, func() []raid.DiskReply { // the mark is durable, and Fills in flight have been written
			if d.vols.find(v.id) == v && v.start == r.Epoch && v.stream == r.Stream {
				job.shards = slices.Clone(v.shards) // some may have been deleted since
				d.space.jobs = append(d.space.jobs, job)
			}
			return nil
		})
		return out
	}
	err := d.flush()
	if err == nil {
		err = d.pages.freshPages(v, v.shards)
	}
	if err != nil {
		return append(out, d.nack(r, raid.NackGone, d.fail(err).Error()))
	}
	job.finish(d)
	return out
}
