package mapped

import (
	"errors"
	"fmt"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
	"clade/raid/blockmap"
)

// defragmenting decides when a volume's fragmentation is measured and repaired.
type defragmenting struct {
	staleNs  int64 // since when the measurement is outdated; 0: it is not
	restNs   int64 // no automatic run starts before this
	lackNs   int64 // since when the run waits for the pool to grow; 0: it does not
	obstacle error // of the last step

	fullPercent int   // of the volume's fullest disk
	fullUntilNs int64 // when that figure expires
}

const (
	measureDelayNs   = 10 * second
	defragmentRestNs = 60 * second
	growthWaitNs     = 30 * second

	// Defragmenting needs contiguous free space. If it finds none, the pool grows until
	// 1/workspaceShare is free. The two limits on the disks differ, so that growing and shrinking
	// do not alternate.
	workspaceShare       = 8
	workspaceLeastBytes  = 16 << 20
	workspaceGrowPercent = 70
	workspaceKeepPercent = 80
)

// defragmentJob returns the step of defragmenting or measuring that is due, if any.
func (v *Volume) defragmentJob() (job sweepJob, ok bool) {
	d, sweep, nowNs := &v.Map.defragment, &v.Map.Blocks.Snapshots.Sweep, v.node.now
	state := sweep.Defragmentation()
	if !state.Stale {
		d.staleNs = 0
	} else if d.staleNs == 0 {
		d.staleNs = nowNs
	}
	wanted := state.Running || (state.Due && nowNs >= d.restNs)
	switch {
	case state.Stale && nowNs-d.staleNs >= measureDelayNs && !sweep.Status().Recorded:
		ended := func(blockmap.Result) { d.staleNs = 0 }
		return sweepJob{queue: &v.node.defragments, step: sweep.Measure, ended: ended}, true
	case wanted && v.Conf.DefragmentWaitsFor() == "":
		step := func(token uint64) { sweep.Defragment(token, v.missingWorkspace() > 0) }
		return sweepJob{queue: &v.node.defragments, step: step, ended: v.defragmented}, true
	}
	d.lackNs = 0
	return job, false
}

// defragmented takes the result of a step.
func (v *Volume) defragmented(r blockmap.Result) {
	d := &v.Map.defragment
	d.restNs, d.obstacle = v.node.now+defragmentRestNs, nil
	switch {
	case r.Err == nil:
		d.lackNs = 0
	case errors.Is(r.Err, blockmap.ErrBusy):
	case !errors.Is(r.Err, blockmap.ErrFull):
		d.obstacle = r.Err
	case d.lackNs == 0:
		d.lackNs = v.node.now
	}
}

// disksBelow reports whether each of the volume's disks is less full than a percentage. Finding out
// visits all volumes, so the answer is cached.
func (v *Volume) disksBelow(percent int) bool {
	d := &v.Map.defragment
	if v.node.now >= d.fullUntilNs {
		d.fullPercent, d.fullUntilNs = v.Conf.FullestDiskPercent(v.node.Known.State), v.node.now+measureDelayNs
	}
	return d.fullPercent < percent
}

// workspace returns the free bytes with which the volume can be defragmented efficiently.
func (v *Volume) workspace() uint64 {
	space := v.Map.Blocks.Space()
	used := v.Conf.Pool.Home + space.Pool - space.Free
	return max(used*raid.BlockBytes/(workspaceShare-1), workspaceLeastBytes)
}

// missingWorkspace returns by how many bytes the pool may grow for defragmenting.
func (v *Volume) missingWorkspace() uint64 {
	d, free := &v.Map.defragment, v.Map.Blocks.Space().Free*raid.BlockBytes
	timedOut := d.lackNs != 0 && v.node.now-d.lackNs > growthWaitNs
	if timedOut || free >= v.workspace() || !v.disksBelow(workspaceGrowPercent) {
		return 0
	}
	return max(v.workspace()-free, workspaceLeastBytes)
}

// withWorkspace adds the growth for which defragmenting waits to what the pool wants.
func (v *Volume) withWorkspace(w PoolWant) PoolWant {
	if w.MostMiB > 0 || v.Map.defragment.lackNs == 0 {
		return w
	}
	return PoolWant{MostMiB: v.missingWorkspace() >> 20, Optional: true}
}

// keptWorkspace returns the free bytes that the pool keeps for defragmenting.
func (v *Volume) keptWorkspace() uint64 {
	state := v.Map.Blocks.Snapshots.Sweep.Defragmentation()
	ages := state.Automatic && len(v.Map.upkeep.have.Snapshots) > 0
	if state.Lacked && (state.Running || ages) && v.disksBelow(workspaceKeepPercent) {
		return v.workspace()
	}
	return 0
}

var outcomeNames = map[blockmap.Outcome]string{
	blockmap.Cancelled:  wire.DefragmentCancelled,
	blockmap.OutOfSpace: wire.DefragmentOutOfSpace,
	blockmap.Incomplete: wire.DefragmentIncomplete,
}

func (v *Volume) defragmentReport() wire.DefragmentReport {
	state := v.Map.Blocks.Snapshots.Sweep.Defragmentation()
	out := wire.DefragmentReport{Measured: state.Measured, Percent: state.Percent, Running: state.Running,
		Requested: state.Requested, Requests: state.Requests, Outcome: outcomeNames[state.Outcome]}
	if state.Running {
		out.DoneBytes = min(state.At*raid.BlockBytes, v.Conf.SizeBytes())
		out.Evacuating, out.Obstacle = state.Evacuating, errorText(v.Map.defragment.obstacle)
	}
	return out
}

// defragment starts or cancels a run. A volume without a map is never fragmented.
func defragment(c *snapshotCall) {
	if c.m != nil && !c.q.Cancel && c.v.Conf.Data.LostRows > 0 {
		c.end(nil, fmt.Errorf("it cannot be defragmented while it has lost blocks: %w", membership.ErrInUse))
		return
	}
	if c.m == nil || c.req.DryRun {
		c.end(&wire.SnapshotReply{}, nil)
		return
	}
	c.m.defragment.fullUntilNs = 0 // the operator may just have freed space
	c.ask(func(k *blockmap.Keeper, token uint64) { k.Sweep.Request(token, c.q.Cancel) }, func(blockmap.Result) {
		c.end(&wire.SnapshotReply{Defragment: c.m.Blocks.Snapshots.Sweep.Defragmentation().Requests}, nil)
	})
}
