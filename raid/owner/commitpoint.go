package owner

import (
	"math"

	"clade/raid"
)

// commitIdleNs is the time after which a commit point is sent alone.
const commitIdleNs = 20 * ms

// A disk learns the commit point with each Prepare. One that gets no Prepare is sent the commit
// point alone, at the cost of a journal write. It needs it to free journal space (L4), and to
// reveal that another disk has lost a committed batch (C15). Telling every disk would make the cost
// of a write grow with their number, so the disks of the written extents come first.

type commitTimers struct {
	movedNs int64 // when the commit point last moved
	nextNs  int64 // the earliest commitDueNs, as of the last turn
}

// oweCommit notes that a batch has committed in an extent with a shard on the disk.
func (c *chain) oweCommit(seq raid.Seq, nowNs int64) {
	if c.commitSent >= c.commitOwed {
		c.commitOwed, c.commitOwedNs = seq, nowNs
	}
}

// extentsSuffice reports whether the disks of an extent reveal the loss of its batches. If m of
// them lose a batch and m others miss the takeover, one remains only if k > m.
func (o *Owner) extentsSuffice() bool { return o.v.Layout.K > o.v.Layout.M }

// commitDueNs returns when a disk is sent the commit point alone, or math.MaxInt64. Later commits
// do not postpone that for the disks of a written extent, or steady writes would do so forever.
func (o *Owner) commitDueNs(x *disk) int64 {
	switch c := &x.chain; {
	case c.commitSent >= o.commit || !x.takesPart():
		return math.MaxInt64
	case c.commitSent < c.commitOwed:
		return c.commitOwedNs + commitIdleNs
	case c.commitSent < c.touch || !x.inW || !x.inSync || !o.extentsSuffice():
		return o.commitTimers.movedNs + commitIdleNs
	}
	return math.MaxInt64
}

// tellCommit sends the commit point where that is due. A disk whose quota is half used gets it
// immediately, because it must apply records to free space.
func (o *Owner) tellCommit() {
	o.commitTimers.nextNs = math.MaxInt64
	for _, x := range o.disks {
		switch dueNs := o.commitDueNs(x); {
		case dueNs == math.MaxInt64:
		case o.now >= dueNs || x.credit.low():
			o.sendCommit(x)
		default:
			o.commitTimers.nextNs = min(o.commitTimers.nextNs, dueNs)
		}
	}
}

// tellCommitWithStep follows a step of the in-sync list, whose journal write it shares. After the
// last step all disks have the commit point, because a rewind needs idle disks to agree on it.
func (o *Owner) tellCommitWithStep() {
	if o.lists.needsStep(o.commit) && o.extentsSuffice() {
		return
	}
	for _, x := range o.disks {
		if x.chain.commitSent < o.commit && x.takesPart() {
			o.sendCommit(x)
		}
	}
}
