package owner

import (
	"fmt"
	"slices"

	"clade/raid"
)

// newestList returns the newest in-sync list in reports, nil if there is none. A damaged disk's
// list counts too, because no other disk may have it.
func newestList(reports []diskReport) (out *raid.InSyncList) {
	for _, r := range reports {
		if !r.gone && r.rep.InSyncList.Compare(out) > 0 {
			out = r.rep.InSyncList
		}
	}
	return out
}

// contradicted reports whether an in-sync disk's stored list contradicts Raft: then a majority of
// nodes has lost its memory. Normally Raft knows an epoch before any disk does, and changes its
// in-sync set before in-sync lists lose a disk and after they gain one.
func contradicted(v *raid.Volume, reports []diskReport) bool {
	if v.Unsure || v.Forced {
		return false
	}
	insync := v.InSync()
	var in []diskReport
	for _, r := range reports {
		if insync.Has(r.disk) && !r.restored {
			in = append(in, r)
		}
	}
	r := newestList(in)
	if r == nil || r.Epoch < v.LastActive {
		return false
	}
	for _, m := range v.Members {
		if m.InSync && m.Since == r.Epoch && !r.In.Has(m.Disk) {
			return true
		}
	}
	return r.Epoch > v.LastActive
}

// trustedDisks returns the disks that held everything that was answered when the newest known
// in-sync list was written, or why it is too early to rely on it. If writes were answered later
// without one of these disks, then by others that are missing now and have k shards of every
// extent: the disks left in W were told first (D3).
func trustedDisks(v *raid.Volume, reports []diskReport) (in raid.DiskSet, why string) {
	var here raid.DiskSet
	for _, r := range reports {
		if !r.gone && !r.rep.Damaged {
			here = append(here, r.disk)
		}
	}
	newest := newestList(reports)
	for _, r := range reports { // every Start brings an in-sync list, so this disk has lost a newer one
		if newest != nil && !r.gone && r.rep.Start > newest.Epoch {
			newest = nil
		}
	}
	switch {
	case newest == nil: // no disk has an in-sync list: any of them may have continued
		in = v.Disks()
	case v.LastActive < newest.Epoch:
		in = newest.In
	default: // disks that were added since are in the lists from the next epoch on
		in = newest.In
		for _, m := range v.Members {
			if m.InSync && (m.Since == 0 || m.Since > newest.Epoch) {
				in = in.With(m.Disk)
			}
		}
	}
	away := in.Minus(here).Minus(v.GoneForGood)
	switch {
	case newest != nil && newest.Epoch > v.LastActive && v.Elsewhere(newest.Places):
		return nil, "its data was migrated after the metadata backup that the cluster was restored from, " +
			"so its location is unknown: stop all nodes, then recover the cluster from its disks (clade recover)"
	case len(away) > 0 && v.MayGoOn(away) && !v.Forced:
		return nil, fmt.Sprintf("newer writes may be on %s", away.Text())
	case newest == nil:
		in = v.InSync()
	}
	// The other disks would be wiped, and may hold all the data that is left.
	if len(v.GoneForGood) > 0 && len(in.And(here)) == 0 && !(v.OldData && v.AnyStale(here)) {
		return nil, fmt.Sprintf("no disk that answers has all writes: needs one of %s", in.Text())
	}
	if !v.SufficesOf(in, in.And(here)) {
		return nil, fmt.Sprintf("too few of its disks answer; missing: %s", away.Text())
	}
	return in, ""
}

// begun returns the epochs that the disks of f have started last. Everything that was answered in
// them is on these disks. If f is empty, only old data is left, and every disk may have some.
func begun(reports []diskReport, f raid.DiskSet) (out []raid.Epoch) {
	for _, r := range reports {
		if (len(f) == 0 || f.Has(r.disk)) && !r.gone && r.rep.Start > 0 {
			out = append(out, r.rep.Start)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// unplaced returns the disks outside in for which it is unknown up to which seq they are complete.
// A disk that Raft's state lists as stale is complete up to the seq given there, whatever has
// happened since, unless it was wiped.
func unplaced(v *raid.Volume, reports []diskReport, in raid.DiskSet) (out raid.DiskSet) {
	for _, m := range v.Members {
		if !in.Has(m.Disk) && (m.InSync || m.Stale == 0) {
			out = append(out, m.Disk)
		}
	}
	for _, r := range reports {
		if !r.gone && r.rep.Damaged && !in.Has(r.disk) {
			out = out.With(r.disk)
		}
	}
	return out
}
