package raid

// Floor is a point that all in-sync disks of a volume had reached, as recorded in Raft. It reveals
// a disk that was restored from an older image even if no other disk answers.
//
// A floor speaks only of its own epoch. The next Activate vouches for its disks in turn, so nothing
// has to lower a floor when an operator accepts a loss.
type Floor struct {
	Epoch Epoch  `json:"epoch"`
	Steps uint64 `json:"steps"`           // of an in-sync list that all of those disks have stored
	Seq   Seq    `json:"seq"`             // the commit point when that list was made
	AtMs  int64  `json:"at_ms,omitempty"` // Unix time, at most a few seconds later; for people
}

// After reports whether f is a later point than other.
func (f Floor) After(other Floor) bool {
	return f.Epoch > other.Epoch || (f.Epoch == other.Epoch && f.Steps > other.Steps)
}

// appliesTo reports whether a disk must have reached the floor.
func (f Floor) appliesTo(m *Member) bool {
	return f.Steps > 0 && m != nil && m.InSync && m.Since == f.Epoch
}

// Above reports whether the report of disk d shows that the disk has gone back in time.
func (f Floor) Above(v *Volume, d DiskID, r *Report) bool {
	switch {
	case !f.appliesTo(v.Member(d)):
		return false
	case r.Start < f.Epoch:
		return true
	case !f.AboveList(r.InSyncList):
		return false
	}
	// Resyncs and migrations change a disk without a new commit point.
	wasResyncing := r.InSyncList != nil && !r.InSyncList.In.Has(d)
	return max(r.Commit, r.EndSeq) < f.Seq || wasResyncing || len(v.Dests) > 0
}

// AboveList reports whether an in-sync list is older than the floor.
func (f Floor) AboveList(list *InSyncList) bool {
	return Watermark{Epoch: f.Epoch, Steps: f.Steps}.Above(0, list)
}

// FenceSince returns ReqFence.Since for a disk. A disk that has lost the fence of that epoch marks
// itself as damaged, so that the loss is never forgotten. A floor remembers the loss instead, and
// leaves the image usable if an operator has nothing newer.
func (f Floor) FenceSince(m *Member) Epoch {
	if f.appliesTo(m) {
		return 0
	}
	return m.Since
}

// MarkAbsent carries the floor over to the watermarks of the disks that an Activate has left out.
// It modifies after, the result of that Activate.
func (f Floor) MarkAbsent(before, after *Volume) {
	for i := range after.Members {
		m := &after.Members[i]
		if m.InSync || !f.appliesTo(before.Member(m.Disk)) {
			continue
		}
		m.FloorMs = f.AtMs
		if f.After(Floor{Epoch: m.Watermark.Epoch, Steps: m.Watermark.Steps}) {
			m.Watermark.Epoch, m.Watermark.Steps = f.Epoch, f.Steps
		}
	}
}
