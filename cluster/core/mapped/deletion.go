package mapped

import "clade/raid/owner"

// stepBlocks is what a step of a deletion or a sweep counts in the node's throttle.
const stepBlocks = 128

// beginStep is Scheduler.BeginStep. Freeing space does not yield to hosts who wait for that space.
func (v *Volume) beginStep(job owner.Job) (end func(nowNs int64), ok bool) {
	m := v.Map
	awaited := m.short() || v.node.now < m.reclaim.awaitedUntilNs
	loadsTable := !m.upkeep.known // the first step of an epoch does, and all upkeep waits for that
	if (job == owner.ReclaimJob && awaited) || loadsTable {
		return func(int64) {}, true
	}
	return v.node.Scheduler.BeginStep(v.node.now, job, stepBlocks)
}

// continueDeletion starts the next step as soon as the previous one has committed, because deletion
// has to keep up with the hosts' writes.
func (v *Volume) continueDeletion() {
	k, u := &v.Map.Blocks.Snapshots, &v.Map.upkeep
	if u.endDeletionStep != nil && !k.Stepping() {
		u.endDeletionStep(v.node.now)
		u.endDeletionStep = nil
	}
	if k.Advanced() && k.Deleting() && !v.front.HandingOff() && !v.Owner.Crowded() {
		v.deletionStep()
	}
}

// deletionStep frees the next blocks of deleted snapshots, unless it is the hosts' turn.
func (v *Volume) deletionStep() {
	d, u := v.Conf.Data, &v.Map.upkeep
	if u.endDeletionStep != nil {
		return
	}
	if end, ok := v.beginStep(owner.ReclaimJob); ok {
		u.endDeletionStep = end
		v.Map.Blocks.Snapshots.Step(len(d.InSync()) == len(d.Members))
	}
}
