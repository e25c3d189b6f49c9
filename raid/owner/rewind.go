package owner

import (
	"fmt"
	"maps"
	"slices"

	"clade/raid"
)

// PlanRewind returns the disks that hold the newest consistent state of a volume, by their replies
// to a Fence, or why no such state is proven. The owner that rewinds repeats the same test.
func PlanRewind(v *raid.Volume, reports map[raid.DiskID]*raid.Report) (to raid.DiskSet, why string) {
	c, why := rewindChoice(v, sortedReports(reports), v.RewindCandidates())
	if c == nil {
		return nil, why
	}
	return c.f, ""
}

func sortedReports(reports map[raid.DiskID]*raid.Report) []diskReport {
	var f fencing
	for _, d := range slices.Sorted(maps.Keys(reports)) {
		f.take(&raid.DiskReply{Kind: raid.RepReport, Disk: d, Report: reports[d]})
	}
	return f.reports
}

// decideRewind is decide for a volume that is to be rewound, and whose in-sync disks are still
// missing. They get waitNs to return.
func (f *fencing) decideRewind(v *raid.Volume, waitedNs, waitNs int64) (c *raid.VolumeCommand, releaseWhy string) {
	missing := slices.ContainsFunc(v.RewindTo, f.lacks)
	switch {
	case missing && waitedNs >= releaseAfterNs:
		return nil, "a disk that the rewind needs does not answer"
	case missing || waitedNs < waitNs:
		return nil, ""
	}
	best, why := rewindChoice(v, f.reports, v.RewindTo.And(v.RewindCandidates()))
	if v.Salvage {
		best = salvageChoice(v, f.floor, f.reports, v.RewindTo.And(v.RewindCandidates()))
		why = "too few disks hold data"
	}
	if best == nil {
		f.cancelsRewind = true
		return nil, "the rewind is cancelled: " + why
	}
	f.choice, best.rewinds = best, true
	return &raid.VolumeCommand{Kind: raid.CmdActivate, Rewind: true, F: best.f, C0: best.c0, End: best.end,
		ParityFrom: best.parityFrom}, ""
}

// historyFor returns the ends of epochs for a disk's Start. A rewind may keep an image from an
// epoch that has been trimmed from the history. Without an end for that epoch, the disk could not
// tell which of its records count, and would report itself damaged.
func (o *Owner) historyFor(d raid.DiskID) []raid.HistRange {
	hist, c := o.v.Hist, o.fence.choice
	if !c.rewinds || !c.f.Has(d) || len(hist) == 0 || hist[0].From == 1 {
		return hist
	}
	return slices.Concat([]raid.HistRange{{From: 1, To: hist[0].From - 1, End: c.end}}, hist)
}

// rewindChoice finds the newest batch as of which some of the candidates hold the whole volume.
// After a fork, that batch is on the original side.
func rewindChoice(v *raid.Volume, reports []diskReport, candidates raid.DiskSet) (best *choice, why string) {
	why = "too few of the available disks hold old data"
	shared := v.ForkPoint()
	if v.Forked() {
		v = v.OriginalSide()
		why = "too few of the available disks hold the original data"
	}
	var intact []diskReport
	for _, r := range reports {
		if r.gone || !candidates.Has(r.disk) || (v.Forked() && r.rep.Start != v.Fork.Epoch) {
			continue
		}
		if flaw := rewindFlaw(v, r); flaw != "" {
			why = fmt.Sprintf("disk %d %s", r.disk, flaw)
			continue
		}
		r.restored = false // a rewind may go below the floor
		intact = append(intact, r)
	}
	if !v.EveryExtentKeeps(reporters(intact)) {
		return nil, why
	}
	for _, r := range intact {
		for _, c := range []*choice{leftTogether(v, intact, r.rep.InSyncList), leftIdle(v, intact, r.rep.Commit)} {
			if c.end > shared && c.newerThan(best) && v.EveryExtentKeeps(c.f) {
				best = c
			}
		}
	}
	if best == nil {
		return nil, reporters(intact).Text() + " stopped at different writes"
	}
	return best, ""
}

// newerThan reports whether a rewind keeps more writes than another one, or else more disks.
func (c *choice) newerThan(other *choice) bool {
	return other == nil || c.end > other.end || (c.end == other.end && len(c.f) > len(other.f))
}

// rewindFlaw says why a disk may not be as it was when it was last in sync, or returns "". A disk
// stores a list without itself before a resync changes any block.
func rewindFlaw(v *raid.Volume, r diskReport) string {
	list := r.rep.InSyncList
	end, closed := raid.EndOf(v.Hist, r.rep.Start)
	switch {
	case r.rep.Damaged:
		return "is damaged, or lacks a part of the volume"
	case list == nil || list.Epoch != r.rep.Start:
		return "has no record of which disks were in sync"
	case !list.In.Has(r.disk):
		return "may be partly resynced"
	case r.rep.Start > v.LastActive || (closed && r.rep.Commit > end):
		return "has writes that the cluster metadata does not know"
	case v.Member(r.disk).Restored(r.rep):
		return "has lost writes in a restore or a power cut"
	case !v.HasMigrated(r.disk, list):
		return "was dropped before the volume's data was migrated"
	}
	return ""
}

// leftTogether returns the disks that a list names, and that know no later list. By D3 none of them
// knows of a commit that another has missed, so their epoch can be ended as in a takeover.
func leftTogether(v *raid.Volume, intact []diskReport, list *raid.InSyncList) *choice {
	c := &choice{}
	var in []diskReport
	for _, r := range intact {
		together := list.In.Has(r.disk) && r.rep.InSyncList.Compare(list) <= 0
		if r.rep.Start == list.Epoch && together {
			in = append(in, r)
			c.c0 = max(c.c0, r.rep.Commit)
		}
	}
	c.f = reporters(in).Minus(liars(v, in, c.c0))
	c.end = endOf(v, in, c.f, c.c0, false)
	// The disks must have every write up to the first drop, or one has lost data since. Disks
	// that are all in sync are rewound to only because they have.
	reached := func(d raid.DiskID) bool { return !v.Member(d).InSync && v.Member(d).Stale <= c.end }
	if !slices.ContainsFunc(c.f, reached) && !c.f.SubsetOf(v.InSync()) {
		return &choice{}
	}
	return c
}

// leftIdle returns the disks that are complete up to a commit point, know that it is committed, and
// hold nothing later. They may have left one after the other, or still be in sync.
func leftIdle(v *raid.Volume, intact []diskReport, commit raid.Seq) *choice {
	c := &choice{c0: commit, end: commit}
	for _, r := range intact {
		exact := r.rep.Commit == commit && r.rep.EndSeq <= commit
		m := v.Member(r.disk)
		if (m.InSync || m.Stale == commit) && exact {
			c.f = append(c.f, r.disk)
		}
	}
	return c
}

func reporters(reports []diskReport) (out raid.DiskSet) {
	for _, r := range reports {
		out = append(out, r.disk)
	}
	return out
}
