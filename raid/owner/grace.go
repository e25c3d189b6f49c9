package owner

import (
	"slices"

	"clade/raid/rule"
)

// Load is rarely even: a volume may have one saturated disk, and others that answer immediately.
// So a disk also has a grace period of its own, which follows its recent latency under any volume.
// A disk that was fast until it hung has none, unless the other disks stalled with it.

const (
	// graceMaxNs is the timeout of a hard disk. It ends a latency that grows step by step.
	graceMaxNs = 12 * second
	// graceMemory is how much longer a grace period is remembered than other peaks. It spans the
	// pauses of write-back.
	graceMemory = 4
)

// grace is how long a busy disk may take for a write.
type grace struct{ longest peak }

func (g *grace) at(nowNs int64) int64 { return g.longest.at(nowNs / graceMemory) }

func (g *grace) extend(ns, nowNs int64) { g.longest.add(min(ns, graceMaxNs), nowNs/graceMemory) }

// withinGrace reports whether x is about as slow as before, and the load can explain that.
func (o *Owner) withinGrace(x *disk) bool {
	q, overdueNs := x.drive.queue, x.overdueNs(&o.clock)
	sentNs := o.now - overdueNs
	usual := overdueNs <= max(q.grace.at(sentNs), q.peerGrace.at(sentNs)) && !rule.Off("GRACE")
	loaded := overdueNs <= o.cfg.HangNs+o.backlogNs() || rule.Off("GRACE_LOAD")
	return usual && loaded
}

// noteStall tells the other volumes that x keeps a write waiting. If all disks of this volume have
// just become saturated, x has no slow reply yet from which a grace period would follow.
func (o *Owner) noteStall(x *disk) {
	q := x.drive.queue
	q.lateUntilNs = o.now + queuedNs
	q.stalls.add(x.chain.quietNs(&o.clock), o.now)
	if !o.backlogExplains(x) || !survivesWithout(o.v, x.id) || rule.Off("GRACE_SUDDEN") {
		return
	}
	q.grace.extend(x.overdueNs(&o.clock)+o.cfg.HangNs/2, o.now)
	// The other disks' stalls may be forgotten before x has worked off a larger backlog.
	compared := slices.ContainsFunc(o.disks, x.comparesWith) || rule.Off("GRACE_ALONE")
	if compared && !rule.Off("GRACE_BACKLOG") {
		q.grace.extend(o.backlogSlackNs(x), o.now)
	}
}
