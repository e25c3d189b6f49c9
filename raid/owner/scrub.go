package owner

import (
	"fmt"
	"slices"

	"clade/raid"
)

// Scrub asks for a pass over the whole volume, now.
func (o *Owner) Scrub(nowNs int64) {
	o.tick(nowNs)
	o.scrub.request()
}

// scrubStep does what the scrubber wants.
func (o *Owner) scrubStep() {
	if o.scrub.broken() {
		o.passEnded(o.scrub.end(o.now, false, 0))
	}
	if !o.scrub.due(o.now) || !o.mayCopy() || !o.mayScrub() {
		return
	}
	do := o.scrub.choose(o.now)
	o.passEnded(do.ended)
	if do.ask { // all disks of an extent, when its regions last changed
		o.askRegions(&o.scrub.table, do.ext)
	}
	if do.read != nil {
		o.startCopy(do.read)
	}
}

// mayScrub reports whether all disks can be compared, and no more urgent work needs them.
func (o *Owner) mayScrub() bool {
	if o.suspendedNs != 0 || o.release.on || len(o.joins) > 0 || len(o.copies) > 0 || !o.cfg.Scheduler.mayScrub(o.now) {
		return false
	}
	for _, x := range o.disks {
		if !x.readable() || x.probedNs != 0 {
			return false
		}
	}
	return true
}

// passEnded tells the operator what a requested pass has found, if it has ended.
func (o *Owner) passEnded(ended bool) {
	if ended {
		s := &o.scrub.ScrubStatus
		o.forcedResync.whole = s.Lost+s.Kept+s.Skipped == 0
		o.parity.scrubbing = false
		o.event(raid.OwnerEvent{Kind: raid.EventScrubbed, Text: s.Found()})
	}
}

// compare checks a region that was read from all disks as of one commit point, and starts the
// repair of bad blocks.
func (o *Owner) compare(c *fillJob) {
	o.endCopy(c) // the repairs need the region's lock
	if slices.ContainsFunc(c.got, func(blocks [][]byte) bool { return blocks == nil }) {
		o.passEnded(o.scrub.end(o.now, false, 0)) // a disk did not answer
		return
	}
	cached := o.cache.rows
	if o.scrub.current.reported { // what one attempt has not restored is lost
		cached = nil
	}
	wrong, lostRows, found := c.check(o.code, cached)
	o.scrub.noteLost(c, lostRows)
	c.forgetRead()
	o.scrub.unreadable.add(c.key, lostRows, o.now)
	if o.scrub.current.forWrite {
		found.Lost = 0
	} else {
		o.scrub.unreadable.keepOnly(c.key, lostRows)
	}
	if o.scrub.count(found) {
		o.fx.Events = append(o.fx.Events, scrubEvents(&found, c.key, o.geo)...)
	}
	for role, w := range wrong {
		at := raid.RowKey{Extent: c.key.Extent, Block: c.first}
		if x := o.shards.disk(at, role); len(w.blocks) > 0 && x.readable() { // it may have gone since it answered
			o.startCopy(&fillJob{kind: jobRepair, x: x, key: c.key, first: c.first, count: c.count,
				only: w.blocks, damage: damage{why: x.why, blocks: w.bad}})
		}
		if t := o.shards.destination(at, role); t != nil && len(w.blocks) > 0 {
			o.migration.recopy(t.x, c.key) // it may have been copied with a parity that did not fit
		}
	}
	o.passEnded(o.scrub.end(o.now, true, found.Bad+found.Odd))
}

// wrongBlocks are the blocks of a disk that have to be rebuilt in a region. bad counts the
// unreadable ones; the others are parities that do not match the data.
type wrongBlocks struct {
	blocks []uint32
	bad    int
}

// check returns what is wrong in a region that was read from all disks, and by role the blocks to
// rebuild. Parities that do not fit are computed from the data: that is what initiators read now,
// and they would read something else after the loss of a disk. What the disks have lost is
// restored from the cache if possible. Otherwise reads would succeed until the next eviction.
func (c *fillJob) check(code *raid.Coder, cached map[raid.RowKey]*row) (
	wrong []wrongBlocks, lostRows blockSet, found raid.ScrubStatus) {
	width := code.K + code.M
	wrong = make([]wrongBlocks, width)
	row, buffer := make([][]byte, width), make([]byte, code.M*raid.BlockBytes)
	for i := range c.count {
		missing := 0
		for role := range row {
			row[role] = c.got[role][i]
			if len(row[role]) != raid.BlockBytes {
				row[role] = nil
				missing++
			}
		}
		known, lost := row, missing > code.M
		if lost {
			known = slices.Clone(row)
			lost = missing-addCached(known, cached[raid.RowKey{Extent: c.key.Extent, Block: c.first + i}]) > code.M
		}
		switch {
		case lost:
			found.Lost++
			lostRows.add(c.first + i)
		case missing == 0:
			found.Odd += code.TakeMisfits(row, buffer)
		default:
			found.Bad += uint64(missing)
		}
		for role, block := range row {
			if block == nil && (!lost || known[role] != nil) {
				w := &wrong[role]
				w.blocks = append(w.blocks, c.first+i)
				if missing > 0 {
					w.bad++
				}
			}
		}
	}
	return wrong, lostRows, found
}

// scrubEvents describes for the operator what was found in a region.
func scrubEvents(s *raid.ScrubStatus, k raid.RegionKey, g *raid.Geometry) (out []raid.OwnerEvent) {
	where := fmt.Sprintf("extent %d region %d (volume offset %d)", k.Extent, k.Region, g.Address(k.Row(0), 0))
	if s.Odd > 0 {
		out = append(out, raid.OwnerEvent{Kind: raid.EventOdd,
			Text: fmt.Sprintf("%d parity blocks of %s did not match the data", s.Odd, where)})
	}
	if s.Lost > 0 {
		out = append(out, raid.OwnerEvent{Kind: raid.EventUnreadable,
			Text: fmt.Sprintf("%d rows of %s have fewer than %d good blocks", s.Lost, where, g.Layout.K)})
	}
	return out
}
