package owner

import (
	"math"

	"clade/raid"
)

// IdleUntilNs returns until when the owner needs neither Tick nor Turn, unless it gets an input. It
// returns 0 if the owner has work in progress. Each step of activeStep has its condition here.
func (o *Owner) IdleUntilNs() int64 {
	_, trims := histTrim(o.v, o.cfg.HistKept)
	if o.state != raid.OwnerActive || o.release.on || o.suspendedNs != 0 || o.fx.any() {
		return 0
	}
	copying := len(o.joins) > 0 || len(o.copies) > 0 || o.migration != nil || o.v.Holes
	serving := !o.queue.idle() || o.FormNs() != 0 || !o.reads.idle()
	if copying || serving || (trims && o.lists.enabled) || o.cache.full() ||
		o.scrub.unrecorded(o.v) {
		return 0
	}
	untilNs := o.lists.idleUntilNs(o.commit)
	whole := true
	for _, x := range o.disks {
		untilNs, whole = min(untilNs, x.idleUntilNs(o.commit, o.commitDueNs())), whole && x.readable()
	}
	if whole || o.scrub.job != nil { // scrubbing waits for all disks
		untilNs = min(untilNs, o.scrub.idleUntilNs())
	}
	return untilNs
}

func (e *Effects) any() bool {
	return len(e.Requests)+len(e.Proposals)+len(e.Done)+len(e.Forward)+len(e.Events)+len(e.parts) > 0
}

func (q *queue) idle() bool {
	verifying := len(q.verifying.reads) + len(q.verifying.next)
	return !q.dirty && len(q.writes)+len(q.batches)+len(q.reads)+len(q.barriers)+verifying == 0
}

func (l *reader) idle() bool {
	waiting := len(l.want) + len(l.stuck) + len(l.failed) + len(l.ahead.due)
	return l.inFlight.oldest() == nil && waiting == 0 && len(l.runs.byAge) == 0
}

func (r *inSyncLists) idleUntilNs(commit raid.Seq) int64 {
	aging := r.enabled && r.aging
	switch {
	case len(r.forward) > 0 || (aging && r.current.Steps() < r.stepsOwed):
		return 0
	case aging && r.needsStep(commit):
		return r.beatNs
	}
	return math.MaxInt64
}

// idleUntilNs lets a degraded volume be idle too, or a node that is down would keep all of its
// volumes' owners busy.
func (x *disk) idleUntilNs(commit raid.Seq, commitDueNs int64) int64 {
	settled := x.inW && x.inSync && x.idle()
	switch {
	case settled && x.needsCommit(commit):
		return commitDueNs
	case settled:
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
