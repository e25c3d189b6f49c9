package owner

import (
	"slices"

	"clade/raid"
)

// A disk's own node decides whether the disk is working, slow or hung (package health). Each volume
// acts on that verdict according to its own redundancy.

const (
	// verdictLifeNs is how long a verdict counts if no heartbeat repeats it.
	verdictLifeNs = 2 * second
	// slowWaitNs is how long a slow disk may delay a write. A thin volume may need two in a row.
	slowWaitNs = 1500 * ms
	// probationLookNs is how often an owner checks whether a disk's probation has ended.
	probationLookNs = 250 * ms
)

// health returns the latest verdict on the disk. Without one, it is working and has no grace.
func (x *disk) health(nowNs int64) raid.DiskHealth {
	if q := x.drive.queue; nowNs < q.healthUntilNs {
		return q.health
	}
	return raid.DiskHealth{}
}

// graceNs returns how long load may delay an answer of x. If its node reports no unexplained delay,
// a request that is in transit, or its reply, is queued in a link.
func (o *Owner) graceNs(x *disk, inTransit bool) int64 {
	h := x.health(o.now)
	graceNs := h.GraceNs
	prompt := h.Disk == x.id && h.Verdict == raid.DiskWorking && h.WriteNs <= max(o.cfg.HangNs/2, graceNs)
	if prompt && inTransit {
		graceNs += o.cfg.Scheduler.cluster.linkDelayNs(o.now)
	}
	return min(graceNs, slackMaxNs)
}

// withinGrace reports whether load explains why x is overdue. Nothing is in transit that was sent
// before the connection last broke.
func (o *Owner) withinGrace(x *disk) bool {
	overdueNs := x.overdueNs(&o.clock)
	inTransit := (len(x.chain.sent) > 0 || x.list.sentNo > x.list.storedNo) && overdueNs <= o.now-x.link.askedNs
	// A Start is repeated every second, which renews askedNs.
	starting := x.link.up && !x.link.started && len(x.chain.sent) == 0 && overdueNs <= o.now-x.link.downNs
	return overdueNs <= o.graceNs(x, inTransit || starting)
}

// fenceWaitNs returns how long a takeover waits for the reports that it lacks.
func (o *Owner) fenceWaitNs() int64 {
	waitNs := max(o.cfg.FenceWaitNs, o.fence.slackNs)
	for _, x := range o.disks {
		graceNs := o.graceNs(x, x.link.downNs <= o.fence.startNs)
		// The search for the report comes last, because a volume may have hundreds of disks.
		if graceNs > waitNs && x.inSync && x.link.up && o.fence.of(x.id) == nil {
			waitNs = graceNs
		}
	}
	return waitNs
}

// writeWaitNs returns how long the oldest uncommitted write has waited.
func (q *queue) writeWaitNs(t *clock) int64 {
	sinceNs := t.now
	if len(q.writes) > 0 {
		sinceNs = q.writes[0].atNs
	}
	if len(q.batches) > 0 && len(q.batches[0].reqs) > 0 {
		sinceNs = min(sinceNs, q.batches[0].reqs[0].atNs)
	}
	return t.now - max(sinceNs, t.wokeNs)
}

// workingDisks returns the in-sync disks, other than x, that the volume can rely on.
func (o *Owner) workingDisks(x *disk) raid.DiskSet {
	return o.disks.where(func(y *disk) bool {
		return y != x && y.readable() && y.health(o.now).Verdict == raid.DiskWorking
	})
}

// delaysWrites reports whether x is failing, and writes have waited long enough for it, beyond the
// latency of the other disks. A disk that was recently dropped for that gets no time.
func (o *Owner) delaysWrites(x *disk) bool {
	if x.health(o.now).Verdict == raid.DiskWorking {
		return false
	}
	again := x.away.tooSlow && !x.away.steady(o.now)
	limitNs := slowWaitNs * x.drive.patience()
	if x.away.drop != dropSlow { // once the drop has begun, a rising latency does not revoke it
		limitNs += o.disks.slackNs(x, &o.clock) / slackFactor
	}
	waited := o.queue.writeWaitNs(&o.clock) > limitNs
	return (again || waited) && o.v.EveryExtentKeeps(o.workingDisks(x))
}

// avoids reports whether x is persistently slow, and the volume has redundancy even without it.
func (o *Owner) avoids(x *disk) bool {
	return x.health(o.now).Persistent && o.redundantWithout(x)
}

// redundantWithout reports whether the volume could lose any other disk while it lacks x.
func (o *Owner) redundantWithout(x *disk) bool {
	rest := o.workingDisks(x)
	needed := func(d raid.DiskID) bool { return !o.v.EveryExtentKeeps(rest.Without(d)) }
	return len(rest) > 0 && !slices.ContainsFunc(rest, needed)
}

// barred reports whether x may not rejoin yet. Long back-offs spare hosts short pauses, which is
// worth less than redundancy: only a volume that has some left observes them. A suspended volume
// takes any disk.
func (o *Owner) barred(x *disk) bool {
	h := x.health(o.now)
	// A persistently slow disk may never pass its probation, and is better than no redundancy.
	tolerable := h.Persistent && h.Verdict != raid.DiskHung && !x.away.tooSlow
	unproven := h.Probation && !tolerable
	backsOff := o.now < x.away.unwantedNs && o.redundantWithout(x)
	return o.suspendedNs == 0 && (unproven || backsOff || o.avoids(x))
}

// dropSlowDisk drops a disk that has held up writes, until it has shown that it is fast.
func (o *Owner) dropSlowDisk(x *disk, text string) {
	joining := !x.inW
	o.dropDisk(x, dropSlow, text)
	if joining { // writes may have waited for its credit: wait longer each time
		x.away.tooSlow = true
		x.away.backOff(o.now, o.cfg.RejoinBaseNs, backoffSlowMaxNs)
	}
}
