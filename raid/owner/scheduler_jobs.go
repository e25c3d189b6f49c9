package owner

import (
	"slices"

	"clade/raid"
)

// Job is a kind of background work. All kinds follow the same bursts and rests, so that together
// they cost the hosts no more than a rebuild. Each has a window of its own: neither replication nor
// a deletion can wait for hours behind a rebuild, and they must not hold one back either.
type Job uint8

// The kinds of background work.
const (
	copyJob     Job = iota // rebuilds and migrations: see Scheduler.may
	TransferJob            // flattens, replication and copies of snapshots
	ReclaimJob             // deleting snapshots, and shrinking pools
	DefragmentJob
	scrubJob
	jobCount
)

// jobShares limits jobs to the first part of each cycle. A light load loses no throughput, so the
// throttle would let most of its requests meet work for which nobody waits.
var jobShares = [jobCount]float64{TransferJob: 1, ReclaimJob: 0.5, DefragmentJob: 0.25, scrubJob: 0.25}

// BeginStep asks whether a step of a job may begin. If so, the caller calls end when the step has
// ended; otherwise it asks again later.
func (p *Scheduler) BeginStep(nowNs int64, job Job, blocks int) (end func(nowNs int64), ok bool) {
	if !p.mayStep(nowNs, job) {
		return nil, false
	}
	t := p.flight.add(ticket{beganNs: p.nowNs, blocks: blocks, urgency: urgencyRoutine, job: job})
	return func(nowNs int64) { p.end(nowNs, t, true) }, true
}

// BeginTransfer is BeginStep for a TransferJob.
func (p *Scheduler) BeginTransfer(nowNs int64, blocks int) (end func(nowNs int64), ok bool) {
	return p.BeginStep(nowNs, TransferJob, blocks)
}

func (p *Scheduler) mayStep(nowNs int64, job Job) bool {
	p.advance(nowNs)
	p.wantedNs[urgencyRoutine] = p.nowNs + wantedForNs
	if p.nowNs >= p.hostUntilNs {
		return true
	}
	window, c := p.throttledWindow(), &p.cycle
	cycleNs := float64(c.burstEndNs-c.beganNs) / p.throttle.duty
	return p.flight.jobBlocks[job] < window*raid.BlocksPerRegion && float64(p.nowNs-c.beganNs) < jobShares[job]*cycleNs
}

// mayScrub reports whether no rebuild needs the disks.
func (p *Scheduler) mayScrub(nowNs int64) bool {
	p.advance(nowNs)
	rebuilding := slices.ContainsFunc(p.flight.tickets, func(t ticket) bool { return t.urgency != urgencyRoutine })
	return !rebuilding && !p.heldBack(urgencyRoutine)
}

// beginScrub is BeginStep for a region of a volume that was last scrubbed at lastNs. Volumes take
// turns, one region at a time, because the regions of hundreds would fill the node's memory.
func (p *Scheduler) beginScrub(nowNs, lastNs int64) (end func(nowNs int64), ok bool) {
	if !p.nextScrub.grants(nowNs, lastNs, p.mayStep(nowNs, scrubJob) && p.flight.jobBlocks[scrubJob] == 0) {
		return nil, false
	}
	return p.BeginStep(nowNs, scrubJob, raid.BlocksPerRegion)
}
