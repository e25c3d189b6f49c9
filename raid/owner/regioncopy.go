package owner

import (
	"fmt"
	"slices"

	"clade/raid"
)

// startCopy locks the region, so that everything is read as of one commit point with no batch in
// flight.
func (o *Owner) startCopy(c *fillJob) {
	c.got = make([][][]byte, o.v.Layout.Width())
	o.copies = append(o.copies, c)
	o.cfg.Scheduler.budgets.copies.add(&o.claims.copies, c.cost()*raid.BlockBytes, o.now)
	if c.kind == jobResync {
		c.join.inFlight += c.cost()
	}
	o.locks.lock(c.key, func() {
		c.locked = true
		if c.ended {
			o.releaseCopy(c)
			return
		}
		o.readCopy(c)
	})
}

// readCopy reads the blocks from k disks, or from all to compare them.
func (o *Owner) readCopy(c *fillJob) {
	c.s, c.wait, c.src = o.commit, 0, 0
	clear(c.got)
	sourceless := c.kind == jobResync && o.forcedResync.short && o.shards.sourceless(c.key.Extent, c.x)
	if sourceless && c.keepsOld(o.v, o.geo) {
		o.keepOld(c)
		return
	}
	if sourceless || c.kind == jobMarkLost {
		o.sendFill(c)
		return
	}
	n := o.v.Layout.K
	switch {
	case c.kind == jobScrub:
		n = o.v.Layout.Width()
	case c.kind == jobSalvage:
		n = 0
		for _, x := range o.shards.extent(c.key.Extent) {
			if x.inSync {
				n++
			}
		}
	case c.kind == jobMigrate:
		role, _ := o.geo.Held(c.x.id, c.key)
		c.sourceRole = raid.Roles(0).With(role)
		if o.shards.disk(raid.RowKey{Extent: c.key.Extent, Block: c.first},
			role).readable() {
			n = 1 // the shard itself, instead of k others
		}
	}
	switch {
	case o.moreSources(c, n):
	case c.kind != jobRepair:
		o.copyFailed(c)
	case c.wait == 0: // the cache may have the blocks
		o.sourcesReplied(c)
	}
}

// moreSources reads from n further disks. It reports whether that many were available.
func (o *Owner) moreSources(c *fillJob, n int) bool {
	for range n {
		role, ok := c.source(&o.shards)
		if !ok {
			return false
		}
		for _, r := range c.toRead() {
			c.wait++
			x := o.shards.disk(c.key.Row(0), role)
			out := &readOut{x: x, ext: c.key.Extent, first: r.first, copy: c, role: role, req: &raid.ReqRead{}}
			o.sendRead(out, r.count, c.s)
		}
	}
	return true
}

func (o *Owner) copyRead(out *readOut, r *raid.DiskReply) {
	c := out.copy
	if c.ended {
		return
	}
	c.wait--
	if !out.fits(r) || r.R > c.s {
		c.lose(out.role, &o.reads.inFlight)
	} else {
		c.take(out, r)
	}
	if c.wait == 0 {
		o.sourcesReplied(c)
	}
}

// copySourceLost looks for another source after a disk has gone.
func (o *Owner) copySourceLost(out *readOut) {
	c := out.copy
	if c.ended {
		return
	}
	c.wait--
	c.lose(out.role, &o.reads.inFlight)
	if !o.moreSources(c, 1) && c.wait == 0 {
		o.copyFailed(c)
	}
}

// sourcesReplied continues when all sources have replied.
func (o *Owner) sourcesReplied(c *fillJob) {
	if c.kind == jobScrub {
		o.compare(c)
		return
	}
	if c.kind == jobSalvage {
		o.repairParity(c)
		return
	}
	n := c.shortBy(o.v.Layout.K)
	switch {
	case n > 0 && (o.moreSources(c, n) || c.wait > 0):
	case n > 0 && c.kind == jobResync && c.join.missedNothing(c.key):
		o.copied(c)
	case n > 0 && !c.lostPermanently(&o.shards, o.now) && !c.repairsFromCache(&o.shards, o.code, o.cache):
		o.copyFailed(c)
	default:
		o.sendFill(c)
	}
}

// copied ends the copy of a region that a joining disk has now.
func (o *Owner) copied(c *fillJob) {
	o.endCopy(c)
	c.join.copied(c.key)
}

// sendFill rebuilds the disk's blocks and sends them on the stream of its Prepares: later records
// follow it (B: C13).
func (o *Owner) sendFill(c *fillJob) {
	req, lost := c.fill(&o.shards, o.code, o.cache, o.cfg.Lend)
	// The source shard of a migration may have the missing blocks, now or later (T14).
	if len(lost) > 0 && c.kind == jobResync && o.migration != nil && o.migration.recopy(c.x, c.key) {
		c.forgetRead()
		o.copied(c)
		return
	}
	if !c.kind.bulk() {
		role, _ := o.geo.Held(c.x.id, c.key)
		o.cache.correct(req, role)
		o.reads.runs.endAll() // they may hold what is being corrected
	}
	if len(lost) > 0 && c.kind == jobResync {
		o.scrub.Lost += o.forcedResync.lose(c.join, len(lost))
		c.join.lost.add(c.key, lost)
	}
	if len(lost) > 0 && c.kind == jobMigrate { // so that status counts them
		o.scrub.suspect(c.key)
	}
	if len(lost) > 0 && !o.forcedResync.short && !c.damage.reported { // otherwise one event reports all lost rows
		o.event(raid.OwnerEvent{Kind: raid.EventUnreadable, Disk: c.x.id, Text: fmt.Sprintf(
			"%d blocks of extent %d are lost, the first is %d (volume offset %d): "+
				"the copy to disk %d continues without the blocks that it lacks",
			len(lost), c.key.Extent, lost[0], o.geo.Address(raid.RowKey{Extent: c.key.Extent, Block: lost[0]}, 0),
			c.x.id)})
	}
	if c.kind.bulk() && len(lost) == 0 {
		o.reportBadSources(c)
	}
	c.sent = sentFill{o.newID(), o.now}
	o.ask(c.x, c.sent.id, req)
	c.forgetRead()
	o.releaseCopy(c)
}

// reportBadSources makes the bad blocks that a copy has read around count against their disks. A
// shard that migrates is repaired by the copy itself. The others are left to the scrubber.
func (o *Owner) reportBadSources(c *fillJob) {
	for role, got := range c.got {
		if got == nil {
			continue
		}
		bad := 0
		for _, no := range c.blocks() {
			if len(got[no-c.first]) != raid.BlockBytes {
				bad++
			}
		}
		switch {
		case bad == 0:
		case c.sourceRole.Has(role):
			o.event(raid.OwnerEvent{Kind: raid.EventRepaired, Disk: o.shards.disk(c.key.Row(0), role).id, Blocks: bad,
				Text: fmt.Sprintf("extent %d, %d blocks of region %d, during their migration to disk %d",
					c.key.Extent, bad, c.key.Region, c.x.id)})
		default:
			o.scrub.suspect(c.key)
		}
	}
}

func (o *Owner) releaseCopy(c *fillJob) {
	if c.locked {
		c.locked = false
		o.queue.dirty = o.locks.unlock(c.key) || o.queue.dirty
	}
}

// endCopy ends a job and removes it from the list.
func (o *Owner) endCopy(c *fillJob) {
	if c.ended {
		return
	}
	if c.kind == jobMarkLost {
		c.join.parities.marking--
		c.join.parities.markFailed = c.join.parities.markFailed || !c.filled
	}
	c.ended = true
	o.releaseCopy(c)
	o.copies = slices.DeleteFunc(o.copies, func(x *fillJob) bool { return x == c })
	switch c.kind {
	case jobResync:
		c.join.inFlight -= c.cost()
		o.cfg.Scheduler.end(o.now, c.ticket, c.filled)
	case jobRelayout:
		o.migration.recoder.filled(o, c)
	case jobMigrate:
		o.migration.ended(c.move, c.filled, o.now)
		o.cfg.Scheduler.end(o.now, c.ticket, c.filled)
	}
}

func (o *Owner) copyFilled(x *disk, r *raid.DiskReply) {
	c := o.copies.sent(x, r.ID)
	if c == nil {
		return
	}
	c.filled = true
	x.drive.queue.answered(c.sent.atNs, o.now)
	if c.loan != nil {
		c.loan.Done()
	}
	if c.kind == jobResync {
		o.copied(c)
		return
	}
	o.endCopy(c)
	if c.kind == jobRepair && !c.damage.reported {
		text := fmt.Sprintf("extent %d, %d of the blocks %d to %d", c.key.Extent, len(c.only), c.only[0],
			c.only[len(c.only)-1])
		if c.damage.why != "" {
			text += ": " + c.damage.why
		}
		if o.parity.scrubbing { // the drive's media is not to blame
			c.damage.blocks = 0
		}
		o.event(raid.OwnerEvent{Kind: raid.EventRepaired, Disk: x.id, Blocks: c.damage.blocks, Text: text})
	}
}

// copyFailed abandons a job for now: a repair until the block is read again, a region for a joining
// disk for a moment.
func (o *Owner) copyFailed(c *fillJob) {
	o.endCopy(c)
	heard := c.allReplied(&o.shards)
	if c.damage.reported && !heard && !o.salvaging() { // hosts may never read these blocks
		o.scrub.suspect(c.key)
	}
	if (c.kind == jobResync && c.join.failed(c.key, heard, o.now)) || (c.kind == jobMigrate && c.move.fails == 1) {
		o.event(raid.OwnerEvent{Kind: raid.EventUnreadable, Disk: c.x.id, Text: fmt.Sprintf(
			"too few disks, or good blocks, to rebuild extent %d region %d (volume offset %d) for disk %d now",
			c.key.Extent, c.key.Region, o.geo.Address(raid.RowKey{Extent: c.key.Extent, Block: c.first}, 0), c.x.id)})
	}
}

// copiesLost ends the copies to x: its stream has broken, and with it the order of Fills and
// Prepares.
func (o *Owner) copiesLost(x *disk) {
	for _, c := range o.copies.to(x) {
		o.endCopy(c)
	}
	if o.joins.of(x) != nil && !x.inW {
		// A disk in W has acknowledged its last Fill: it continues like other disks of W, where its
		// chain ends.
		limit := backoffOtherMaxNs
		if len(x.chain.sent) > 0 && o.now-x.chain.sent[0].sentNs > o.cfg.HangNs/4*x.drive.patience() {
			limit = backoffSlowMaxNs // writes may have waited for its credit: wait longer each time
		}
		x.away.backOff(o.now, o.cfg.RejoinBaseNs, limit)
		x.reset()
		o.queue.dirty = true // writes may have waited for its credit
		o.endJoin(x)
	}
	o.joins.restartAsking()
	o.eachTable(func(t *regionTable) { t.streamLost(x.id) })
}

// refused takes a Nack of Fill, Read, Wipe or Prepare.
func (o *Owner) refused(x *disk, r *raid.DiskReply) {
	if r.ID == x.probeID {
		x.probedNs = 0 // it may have no space in its journal, but it answers
	}
	if out := o.reads.inFlight.take(x, r.ID); out != nil {
		x.readFailed = o.now + second
		x.witness.refused(r.ID)
		o.requeue(out)
		return
	}
	if j := o.joins.asking(x, r.ID); j != nil && j.step == joinResuming {
		j.answered(r, o.now)
		o.continueAsking(j)
		return
	} else if j != nil {
		o.leave(j.x, fmt.Sprintf("disk %d does not report its changes: %s", x.id, r.Err))
		return
	}
	j := o.joins.of(x)
	c := o.copies.sent(x, r.ID)
	switch {
	case j != nil && !x.inW && (c == nil || !j.refused(c, o.now)):
		o.leave(x, "it refused: "+r.Err)
		return
	case x.inW && (r.ID == 0 || r.ID == x.list.id):
		// A Prepare or an in-sync list; other requests with an id were repeated elsewhere
		// meanwhile, or are Fills.
		o.dropDisk(x, dropGap, "it refused: "+r.Err)
	}
	if c != nil {
		o.endCopy(c)
	}
}

// repair rebuilds a bad block of a disk in W from the others (A.4.7).
func (o *Owner) repair(k raid.RowKey, role int) {
	if x := o.shards.disk(k, role); x.readable() && !o.copies.repairs(x, k) {
		o.startCopy(&fillJob{kind: jobRepair, x: x, key: k.Region(), first: k.Block, count: 1,
			only: []uint32{k.Block}, damage: damage{why: x.why, blocks: 1}})
		o.scrub.suspect(k.Region())
	}
}
