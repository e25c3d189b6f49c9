package owner

import "clade/raid"

// The cutover of a migration deletes the source shards, while the copies may still be in a volatile
// cache (docs/dev/power-cuts.md). So the owner reports a copy as complete only when a power cut can
// no longer take it. Raft records which in-sync list first followed the copy, so that a salvage can
// tell which disks still have it.

// settling is the wait between the last copy of a migration and its report to Raft.
type settling struct {
	filled  raid.Watermark // see raid.Member
	untilNs int64          // 0: regions are missing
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
	}
	// An idle volume waits too: hosts may write just after the cutover, and the other shards cannot
	// replace a lost copy in a region with lost writes.
	needsSources := o.migration.hasData && o.commit > 0 && o.v.Exchangeable()
	if needsSources && o.now < s.untilNs && !o.degraded() {
		c.Copied-- // so that another owner would copy only the last region again
		return c, c.Copied > o.v.Copied
	}
	c.Filled = s.filled
	return c, true
}

// degraded reports whether a disk is missing. The cutover may then restore the redundancy, or end a
// suspension, which is more urgent than a power cut that may never come.
func (o *Owner) degraded() bool { return o.suspendedNs != 0 || len(o.v.InSync()) < len(o.v.Members) }
