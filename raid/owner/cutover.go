package owner

import "clade/raid"

// The cutover of a migration deletes the source shards, while the copies may still be in a volatile
// cache (docs/dev/power-cuts.md). So the owner reports a copy as complete only when a power cut can
// no longer take it, unless the volume could do without it. Raft records which in-sync list first
// followed the copy, so that a salvage can tell which disks still have it.

// settling is the wait between the last copy of a migration and its report to Raft.
type settling struct {
	filled  raid.Watermark // see raid.Member
	untilNs int64          // 0: regions are missing
	waits   bool           // see needsSources
}

// RecordFills makes migrations wait for their copies to settle: the cluster has feature level 17.
func (o *Owner) RecordFills() { o.lists.fills = true }

// copiedCommand returns the report that n regions are full, or that fewer are while the copy
// settles. ok is false if Raft knows that already.
func (o *Owner) copiedCommand(n uint32) (c raid.VolumeCommand, ok bool) {
	c = raid.VolumeCommand{Kind: raid.CmdCopied, Copied: n}
	s := &o.migration.settling
	if !o.lists.fills || n < o.migration.ends[len(o.migration.ends)-1] {
		return c, true
	}
	if s.untilNs == 0 {
		o.lists.noteChange()
		s.filled, s.untilNs = raid.Watermark{Epoch: o.epoch, Steps: o.lists.current.Steps() + 1}, o.now+o.cfg.SettleNs
		s.waits = o.needsSources()
	}
	if s.waits && o.now < s.untilNs && !o.degraded() {
		c.Copied-- // so that another owner would copy only the last region again
		return c, c.Copied > o.v.Copied
	}
	c.Filled = s.filled
	return c, true
}

// needsSources reports whether old data would be lost if a power cut took the copies just after the
// cutover. The other shards can replace a copy only if k of them are settled, and only in regions
// without recent writes.
func (o *Owner) needsSources() bool {
	v := o.v
	if o.commit == 0 || !v.Exchangeable() { // it was never written, or more has to be copied first
		return false
	}
	settled := v.Disks().Minus(raid.DestDisks(v.Dests))
	for _, m := range v.Members {
		if m.Filled.Steps > 0 && m.Filled.Epoch >= o.fence.floor.Epoch { // a floor is older than 5 s
			settled = settled.Without(m.Disk)
		}
	}
	after := v.Clone()
	after.Exchange()
	// The members include the sources, which EveryExtentKeeps would count.
	after.Members = nil
	written := o.next > o.end+1 || len(o.queue.writes) > 0 // in this epoch
	return written || !after.EveryExtentKeeps(settled)
}

// degraded reports whether a disk is missing. The cutover may then restore the redundancy, or end a
// suspension, which is more urgent than a power cut that may never come.
func (o *Owner) degraded() bool { return o.suspendedNs != 0 || len(o.v.InSync()) < len(o.v.Members) }
