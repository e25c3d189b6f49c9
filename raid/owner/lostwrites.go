package owner

import (
	"fmt"
	"slices"

	"clade/raid"
)

// This file finds and repairs disks that have lost acknowledged writes, usually because a power cut
// has emptied a cache that ignores flushes. docs/dev/power-cuts.md explains the rules.

// lostWrites is what an owner knows about the writes that one disk has lost.
type lostWrites struct {
	reported bool          // the operator has been told
	bad      []raid.BadRun // blocks that have yet to be rebuilt
}

// peerAcks appends what the other disks have acknowledged since x was last sent a commit point.
// Whichever disk knows that a batch is committed therefore also knows which disks must hold it.
func (l disks) peerAcks(out []raid.PeerAck, x *disk) []raid.PeerAck {
	for _, y := range l {
		if seq := min(y.chain.touch, y.chain.confirmed); y != x && y.inW && seq > x.chain.commitSent {
			out = append(out, raid.PeerAck{Disk: y.id, Seq: seq})
		}
	}
	return out
}

// lacksAcked reports whether a disk lacks a batch that it has acknowledged, according to a witness.
// A disk that has lost the Start of the witness's epoch has lost all batches of that epoch too.
func lacksAcked(r, witness diskReport) bool {
	acked := witness.rep.AckOf(r.disk)
	if acked == 0 || witness.rep.Damaged || r.rep.Start > witness.rep.Start {
		return false
	}
	return r.rep.Start < witness.rep.Start || r.rep.EndSeq < acked
}

// reopened reports whether a disk may have lost its cache since an owner last checked its journal.
func (r diskReport) reopened() bool { return r.rep.BootStart != r.rep.BootNow }

// bootWaitNs is how long a takeover waits for machines that boot later than the others.
const bootWaitNs = 10 * second

// awaitedAfterBoot returns the absent disks that may hold the only copy of an acknowledged write.
// There are none if k chosen disks of every extent have stayed open, as in an ordinary failover:
// one of those takes part in each batch. Before feature level 16, a disk counted as reopened until
// the next epoch.
func (f *fencing) awaitedAfterBoot(v *raid.Volume, c *choice, absent raid.DiskSet) raid.DiskSet {
	if len(absent) == 0 || !f.salvages || v.LastActive == 0 || v.Unsure || v.Forced {
		return nil
	}
	mayHaveLost := func(r diskReport) bool { return r.reopened() && v.HadDiskIn(r.disk, v.LastActive) }
	if v.EveryExtentKeeps(c.f.Minus(disksWhere(f.reports, mayHaveLost))) {
		return nil
	}
	return absent.Minus(v.GoneForGood)
}

// keepNewest extends the previous epoch by batches that only some of their disks hold. Hosts are
// answered before any disk learns of the commit, so such a batch may have been answered, and then
// lost from a cache. The disks that lack it are left out, and get it in a short resync.
func (c *choice) keepNewest(v *raid.Volume, in []diskReport, insync raid.DiskSet) {
	flawed := disksWhere(in, diskReport.hasBadBlocks) // the resync must not depend on these
	for {
		id, ok := newestAt(v, in, c.f, c.end+1)
		if !ok {
			return
		}
		rest := c.f
		for _, r := range in {
			if r.reopened() && id.Parts.Has(r.disk) && !reportsCounted(v, r, id) {
				rest = rest.Without(r.disk)
			}
		}
		end := endOf(v, in, rest, c.c0, c.short)
		if end <= c.end || !v.SufficesOf(insync, rest.Minus(flawed)) {
			return
		}
		c.f, c.end = rest, end
	}
}

// reportLiars names the disks that a takeover has left out because they have lost writes.
func (o *Owner) reportLiars() {
	for _, r := range o.fence.reports {
		x := o.disks.find(r.disk)
		if x != nil && !r.gone && !r.blank() && o.fence.choice.lostWrites.Has(r.disk) {
			o.reportLostWrites(x, "its part of the volume must be rebuilt from the other disks")
		}
	}
}

// noteLostWrites takes what a Started reply says about lost writes.
func (o *Owner) noteLostWrites(x *disk, r *raid.DiskReply) {
	x.lost.bad = r.BadRuns()
	trusted := x.inSync || o.v.Member(x.id).Stale > 0
	switch {
	case x.damaged && trusted && r.EndSeq > 0:
		o.reportLostWrites(x, "its part of the volume must be rebuilt from the other disks")
	case !x.damaged && len(x.lost.bad) > 0:
		blocks := uint32(0)
		for _, run := range x.lost.bad {
			blocks += run.Count
		}
		o.reportLostWrites(x, fmt.Sprintf("%d blocks must be rebuilt from the other disks", blocks))
	}
}

// reportLostWrites names a disk once. One that has never been in sync is rebuilt anyway, and the
// evidence may be from an earlier time at which it belonged to the volume.
func (o *Owner) reportLostWrites(x *disk, remedy string) {
	if !x.lost.reported && o.v.Member(x.id).Since != 0 {
		x.lost.reported = true
		o.event(raid.OwnerEvent{Kind: raid.EventLostWrites, Disk: x.id, Text: remedy})
	}
}

// repairLostWrites rebuilds the bad blocks that disks have reported. It does not wait for a read or
// a scrub to find them, because their rows lack redundancy until then.
func (o *Owner) repairLostWrites() {
	for _, x := range o.disks {
		for len(x.lost.bad) > 0 && len(o.copies) < repairsMax && o.mayRepair(x, x.lost.bad[0].Extent) {
			run := x.lost.bad[0]
			x.lost.bad = x.lost.bad[1:]
			o.repairRun(x, run)
		}
	}
}

// mayRepair reports whether k other disks can supply the blocks of x in an extent.
func (o *Owner) mayRepair(x *disk, extent uint32) bool {
	if !x.readable() || o.release.on || !o.mayCopy() || o.salvaging() {
		return false
	}
	if int(extent) >= len(o.v.Extents) {
		return true // repairRun skips it
	}
	sources := 0
	for _, y := range o.shards.extent(extent) {
		if y != x && y.readable() {
			sources++
		}
	}
	return sources >= o.v.Layout.K
}

func (o *Owner) repairRun(x *disk, run raid.BadRun) {
	key := raid.RowKey{Extent: run.Extent, Block: run.First}.Region()
	if int(run.Extent) >= len(o.v.Extents) || key.Region >= o.v.Extents[run.Extent].Regions {
		return
	}
	if slices.Contains(o.v.Extents[run.Extent].Shards, raid.Placement{Disk: x.id, Gen: run.Gen}) {
		job := &fillJob{kind: jobRepair, x: x, key: key, first: run.First, count: run.Count}
		job.only, job.damage.reported = job.blocks(), true
		o.startCopy(job)
	} else if o.migration != nil && !o.v.Recodes() {
		o.migration.recopy(x, key)
	}
}
