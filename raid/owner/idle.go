package owner

import (
	"math"
	"slices"

	"clade/raid"
)

// IdleUntilNs returns until when the owner needs neither Tick nor Turn, unless it gets an input. It
// returns 0 if the owner has work in progress. Each step of activeStep has its condition here.
func (o *Owner) IdleUntilNs() int64 {
	if !o.queue.idle() || !o.reads.idle() {
		return 0
	}
	untilNs := o.upkeepDueNs()
	for _, x := range o.disks {
		untilNs = min(untilNs, x.idleUntilNs())
	}
	return untilNs
}

// WaitsUntilNs is IdleUntilNs for an owner that may have requests at healthy disks: it needs no
// Turn before its next input or Tick. After a Turn with effects that is unknown, because one step
// can lead to the next.
func (o *Owner) WaitsUntilNs() int64 {
	q, l := &o.queue, &o.reads
	pending := len(q.barriers) + len(l.want) + len(l.stuck) + len(l.failed) + len(l.ahead.due)
	if o.free.Any() || q.dirty || q.unverified || pending > 0 {
		return 0
	}
	untilNs := o.upkeepDueNs()
	for _, x := range o.disks {
		connected := x.link.up && x.link.started && !x.link.nodeDead
		if healthy := connected && x.inW && x.inSync && x.away.drop == dropNone; !healthy {
			untilNs = min(untilNs, x.idleUntilNs())
		}
	}
	return untilNs
}

// upkeepDueNs returns when the owner has work that no reply of a disk causes, or 0 if it has now.
func (o *Owner) upkeepDueNs() int64 {
	_, trims := histTrim(o.v, o.cfg.HistKept)
	if o.state != raid.OwnerActive || o.release.on || o.suspendedNs != 0 || o.fx.Any() || o.FormNs() != 0 {
		return 0
	}
	copying := len(o.joins) > 0 || len(o.copies) > 0 || o.migration != nil || o.v.Holes
	if copying || (trims && o.lists.enabled) || o.cache.full() || o.scrub.unrecorded(o.v) {
		return 0
	}
	untilNs := min(o.lists.idleUntilNs(o.commit), o.commitTimers.nextNs)
	unreadable := func(x *disk) bool { return !x.readable() }
	if o.scrub.job != nil || !slices.ContainsFunc(o.disks, unreadable) { // scrubbing waits for all disks
		untilNs = min(untilNs, o.scrub.idleUntilNs())
	}
	return untilNs
}

// Any reports whether there is an effect.
func (e *Effects) Any() bool {
	return len(e.Requests)+len(e.Proposals)+len(e.Done)+len(e.Forward)+len(e.Events)+len(e.parts) > 0
}

func (q *queue) idle() bool {
	return !q.dirty && len(q.writes)+len(q.batches)+len(q.reads)+len(q.barriers) == 0
}

func (l *reader) idle() bool {
	waiting := len(l.want) + len(l.stuck) + len(l.failed) + len(l.ahead.due)
	return l.inFlight.oldest() == nil && waiting == 0 && len(l.runs.byAge) == 0
}

func (r *inSyncLists) idleUntilNs(commit raid.Seq) int64 {
	switch {
	case len(r.forward) > 0 || (r.enabled && r.current.Steps() < r.stepsOwed):
		return 0
	case r.enabled && r.needsStep(commit):
		return r.beatNs
	}
	return math.MaxInt64
}

// idleUntilNs lets a degraded volume be idle too, or a node that is down would keep all of its
// volumes' owners busy.
func (x *disk) idleUntilNs() int64 {
	switch {
	case x.inW && x.inSync && x.idle():
		return math.MaxInt64
	case x.inW || x.inJ || x.inSync:
		return 0
	case !x.link.up:
		return math.MaxInt64
	case x.link.started:
		return x.away.rejoinNs
	case x.link.stream == 0:
		return 0
	}
	return x.link.askedNs + streamRetries.After(x.link.asks-1) // see diskLink.silent
}

func (s *scrubber) idleUntilNs() int64 {
	switch {
	case s.job != nil || s.Left > 0 || len(s.suspects) > 0:
		return 0
	case s.passNs == 0:
		return s.repeat.nextNs()
	}
	return min(s.dueNs, s.repeat.nextNs())
}
