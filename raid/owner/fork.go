package owner

import (
	"fmt"
	"slices"

	"clade/raid"
)

// forkShownBy returns the fork that a disk's reply proves.
func forkShownBy(v *raid.Volume, r *raid.DiskReply) (fork raid.Fork, ok bool) {
	switch {
	case v.Forked():
	case r.Kind == raid.RepReport && r.Report != nil && !awaitsWipe(r.Disk, r.Report):
		fork = raid.Fork{Disk: r.Disk, Epoch: r.Report.Start, Commit: r.Report.Commit}
		return fork, v.Protection(r.Disk).Covers(fork, r.Report.InSyncList)
	case r.Nack == raid.NackNewer:
		return r.Fork(), v.Loses(r.Fork())
	}
	return fork, false
}

func awaitsWipe(d raid.DiskID, r *raid.Report) bool {
	return raid.AwaitsWipe(d, r.Start, r.Damaged, r.InSyncList)
}

// stopAtFork ends an owner that has found a fork. It keeps the volume until Raft has recorded the
// fork, because the next owner might not reach that disk.
func (o *Owner) stopAtFork(fork raid.Fork) {
	o.release.fork = fork
	o.suspendedFor = fmt.Sprintf("disk %d holds acknowledged writes that the volume lacks", fork.Disk)
	o.event(raid.OwnerEvent{Kind: raid.EventSuspended, Text: o.suspendedFor})
	o.die(o.suspendedFor)
}

// UnrecordedFork returns the fork that has stopped this owner, until Raft has recorded one.
func (o *Owner) UnrecordedFork() (fork raid.Fork, ok bool) {
	fork = o.release.fork
	return fork, fork.Disk != 0 && !o.v.Forked() && o.v.Loses(fork)
}

// decideFork is decide for a forked volume. If the restored side has no write of its own, the
// original side contains both, and the volume returns to it without an operator.
func (f *fencing) decideFork(v *raid.Volume) (releaseWhy string) {
	f.why = raid.ErrForked.Error()
	if slices.ContainsFunc(v.Disks(), f.lacks) {
		return ""
	}
	original, _ := rewindChoice(v, f.reports, v.RewindCandidates())
	if original == nil {
		return ""
	}
	sides := compareSides(v, f.reports)
	loses := sides.Restored > 0 || original.end < v.ForkPoint()+sides.Original
	if loses {
		return ""
	}
	f.requestsRewind = original.f
	return "it returns to the newer data on " + original.f.Text()
}

// CompareSides compares the sides of a forked volume by its disks' replies to a Fence. Disks that
// have not replied may have more.
func CompareSides(v *raid.Volume, reports map[raid.DiskID]*raid.Report) raid.Sides {
	return compareSides(v, sortedReports(reports))
}

func compareSides(v *raid.Volume, reports []diskReport) raid.Sides {
	shared := v.ForkPoint()
	original, restored := v.Fork.Commit, max(shared, knownCommitted(v, nil))
	for _, r := range reports {
		switch {
		case r.gone:
		case r.rep.Start == v.Fork.Epoch:
			original = max(original, r.rep.Commit)
		case r.rep.Start > v.Fork.Epoch:
			restored = max(restored, r.rep.Commit, r.rep.EndSeq)
		}
	}
	return raid.Sides{Original: original - shared, Restored: restored - shared}
}
