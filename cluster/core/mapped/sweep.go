package mapped

import (
	"errors"
	"slices"

	"clade/cluster/core/wire"
	"clade/raid/blockmap"
	"clade/raid/owner"
)

// sweeper runs the steps in which a volume's map moves blocks (blockmap.Sweep).
type sweeper struct {
	queue    *sweepQueue // in which the volume waits or has its turn; nil: none
	busy     bool        // a step is in flight
	resumeNs int64       // when the next step may begin
	stuck    error       // why the last step could not continue an unfinished move
}

const (
	sweepTurnNs  = second     // how long a volume sweeps while others wait
	sweepRetryNs = 5 * second // after a step has met an obstacle
)

// sweepQueue lets a node's volumes sweep in turn. A sweep caches a path through all of a volume's
// snapshots, which can take 32 MiB, and simultaneous sweeps would make hard disks seek.
type sweepQueue struct {
	job     owner.Job
	volumes []*Volume // the first one has its turn
	sinceNs int64
}

// sweepJob is a reason to move blocks.
type sweepJob struct {
	queue *sweepQueue
	step  func(token uint64)
	ended func(blockmap.Result)
}

// sweepJob returns the most important job that the volume has, if any.
func (v *Volume) sweepJob() (job sweepJob, ok bool) {
	sweep := &v.Map.Blocks.Snapshots.Sweep
	switch {
	case !v.Map.admits || v.front.HandingOff() || !v.Map.Blocks.Space().Known:
		return job, false
	case v.vacates():
		began := *v.Conf.Pool.Shrink
		ended := func(r blockmap.Result) { v.vacated(began, r) }
		return sweepJob{queue: &v.node.shrinks, step: sweep.Vacate, ended: ended}, true
	}
	if job, ok = v.defragmentJob(); ok || (!sweep.Status().Recorded && !sweep.Status().Queued) {
		return job, ok
	}
	return sweepJob{queue: &v.node.shrinks, step: sweep.Finish, ended: func(blockmap.Result) {}}, true
}

// sweepStep starts the next step, if one is due and it is the volume's turn.
func (v *Volume) sweepStep() {
	m, s, beganNs := v.Map, &v.Map.sweep, v.node.now
	if s.busy || beganNs < s.resumeNs {
		return
	}
	job, ok := v.sweepJob()
	if !ok {
		v.leaveSweepQueue()
		return
	}
	v.joinSweepQueue(job.queue)
	if !v.hasSweepTurn() {
		return
	}
	endStep, ok := v.beginStep(job.queue.job)
	if !ok {
		return
	}
	sweep := &m.Blocks.Snapshots.Sweep
	sweep.AllowRecords(true)
	moved := sweep.Status().Moved
	s.busy = true
	m.Ask(func(_ *blockmap.Keeper, token uint64) { job.step(token) }, func(r blockmap.Result) {
		if r.Err == nil {
			*v.node.MovedBlocks += sweep.Status().Moved - moved
		}
		endStep(v.node.now)
		job.ended(r)
		v.sweepEnded(beganNs, r.Err)
	})
}

// sweepEnded decides when the next step begins.
func (v *Volume) sweepEnded(beganNs int64, err error) {
	s, nowNs := &v.Map.sweep, v.node.now
	recorded := v.Map.Blocks.Snapshots.Sweep.Status().Recorded
	s.busy, s.stuck = false, nil
	switch {
	case err != nil && !errors.Is(err, blockmap.ErrBusy):
		if recorded {
			s.stuck = err
		}
		s.resumeNs = nowNs + sweepRetryNs
	case err != nil, nowNs == beganNs, v.Owner.Crowded(): // steps without I/O must not fill the core loop
		s.resumeNs = nowNs + upkeepNs
	}
	turnOver := s.queue != nil && len(s.queue.volumes) > 1 && nowNs-s.queue.sinceNs >= sweepTurnNs
	if err != nil || (turnOver && !recorded) {
		v.leaveSweepQueue()
	}
	v.sweepStep()
}

func (v *Volume) hasSweepTurn() bool {
	q := v.Map.sweep.queue
	return q != nil && q.volumes[0] == v
}

// joinSweepQueue makes the volume a member of only that queue.
func (v *Volume) joinSweepQueue(q *sweepQueue) {
	if v.Map.sweep.queue == q {
		return
	}
	v.leaveSweepQueue()
	if len(q.volumes) == 0 {
		q.sinceNs = v.node.now
	}
	q.volumes = append(q.volumes, v)
	v.Map.sweep.queue = q
}

// leaveSweepQueue ends the volume's turn, or its wait for one.
func (v *Volume) leaveSweepQueue() {
	if v.Map == nil || v.Map.sweep.queue == nil {
		return
	}
	q := v.Map.sweep.queue
	if v.hasSweepTurn() && len(q.volumes) > 1 {
		q.sinceNs = v.node.now
		q.volumes[0] = nil
		q.volumes = q.volumes[1:]
		q.volumes[0].front.Wake()
	} else {
		q.volumes = slices.DeleteFunc(q.volumes, func(other *Volume) bool { return other == v })
	}
	v.Map.sweep.queue = nil
	v.Map.Blocks.Snapshots.Sweep.Rest()
}

func (v *Volume) sweepReport() wire.SweepReport {
	return wire.SweepReport{Shrink: v.shrinkReport(), Defragment: v.defragmentReport(),
		Stuck: errorText(v.Map.sweep.stuck)}
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}
