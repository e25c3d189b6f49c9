package owner

import (
	"slices"

	"clade/raid"
)

// finalFloorWaitNs bounds how long switching a volume off waits for its disks to store a list.
const finalFloorWaitNs = 5 * second

// SetFloor gives a new owner the floor that Raft has recorded for the volume.
func (o *Owner) SetFloor(f raid.Floor) { o.fence.floor = f }

// Floor returns a point of this epoch that all in-sync disks have reached, or the zero value.
func (o *Owner) Floor() raid.Floor {
	if o.state == raid.OwnerActive {
		o.lists.raiseFloor(o.disks)
	}
	return o.lists.floor
}

// RevealedFloor returns a point of the previous epoch that restored disks lack, as another disk has
// shown to this takeover, or the zero value. The next takeover may not reach that disk.
func (o *Owner) RevealedFloor() raid.Floor {
	if o.v.Active || o.v.Unsure {
		return raid.Floor{}
	}
	return o.fence.revealed
}

// revealFloor raises the floor if the reports show restored disks that are above it. The evidence
// then outlasts the report that gave it.
func (f *fencing) revealFloor(v *raid.Volume) {
	aboveFloor := func(r diskReport) bool { return f.behind.Has(r.disk) && !r.restored }
	if v.Unsure || !slices.ContainsFunc(f.reports, aboveFloor) {
		return
	}
	insync := v.InSync()
	for _, r := range f.reports {
		if r.gone || r.rep.Damaged || !insync.Has(r.disk) {
			continue
		}
		list := r.rep.InSyncList
		if list == nil || list.Epoch != v.LastActive || !insync.SubsetOf(list.In) {
			continue
		}
		floor := raid.Floor{Epoch: list.Epoch, Steps: stepsStoredByAll(list), Seq: r.rep.Commit}
		if floor.Steps > 0 && floor.After(f.floor) && floor.After(f.revealed) {
			f.revealed = floor
		}
	}
}

// stepsStoredByAll returns the step that all disks of a list had stored before the list was made.
func stepsStoredByAll(list *raid.InSyncList) uint64 { return max(list.Steps(), 1) - 1 }

// RecordFinalFloor makes a Release record a floor that covers every answered write. A handoff needs
// none, because the next epoch follows immediately. wallMs is the Unix time.
func (o *Owner) RecordFinalFloor(wallMs int64) { o.release.finalFloorMs = max(wallMs, 1) }

// raiseFloor makes the current list the floor if all of W has stored that list.
func (r *inSyncLists) raiseFloor(l disks) {
	if r.current.Steps() > r.floor.Steps && r.storedByAll(l, r.current.No) {
		r.floor = raid.Floor{Epoch: r.current.Epoch, Steps: r.current.Steps(), Seq: r.steppedAt}
	}
}

// awaitsFinalFloor reports whether a Release has to wait for the next step of the in-sync list.
func (o *Owner) awaitsFinalFloor() bool {
	return o.release.finalFloorMs != 0 && o.Floor().Seq < o.commit && o.suspendedNs == 0 &&
		o.now-o.release.sinceNs < finalFloorWaitNs
}

// finalFloor returns the floor for a Release, or the zero value.
func (o *Owner) finalFloor() raid.Floor {
	floor := o.lists.floor
	if o.release.finalFloorMs == 0 || floor.Steps == 0 {
		return raid.Floor{}
	}
	floor.AtMs = o.release.finalFloorMs
	return floor
}

// markRestored notes which reports are below the floor.
func (f *fencing) markRestored(v *raid.Volume) {
	for i := range f.reports {
		r := &f.reports[i]
		r.restored = !r.gone && (f.floor.Above(v, r.disk, r.rep) || f.revealed.Above(v, r.disk, r.rep))
	}
}

// endsTooEarly reports whether an epoch would end below a batch that is known to be committed.
// Stale disks know such batches too. Reports of other epochs may describe discarded writes.
func endsTooEarly(v *raid.Volume, reports []diskReport, end raid.Seq) bool {
	otherEpoch := func(r diskReport) bool {
		return r.gone || r.rep.Start != v.LastActive || awaitsWipe(r.disk, r.rep) ||
			r.rep.InSyncList.Forgotten(r.disk, v.Member(r.disk).Since)
	}
	return end < knownCommitted(v, slices.DeleteFunc(slices.Clone(reports), otherEpoch))
}

// Behind returns the in-sync disks that keep the volume from being served because they have lost
// writes.
func (o *Owner) Behind() raid.DiskSet {
	switch {
	case !o.v.Active:
		return o.fence.behind
	case o.suspendedNs == 0:
		return nil
	}
	return o.disks.where(func(x *disk) bool {
		return x.inSync && (x.chain.wentBack || (o.fence.salvages && x.damaged && x.lost.reported))
	})
}
