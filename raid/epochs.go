package raid

import "slices"

// When Raft's state was lost (docs/dev/lost-state.md), a volume continues with the contents of the
// disks in F. Other disks may have been used in epochs that F does not know: after a forgotten
// takeover, or for writes that an operator has discarded. Such epochs are void. In the history they
// end at seq 0, unlike any epoch in which something was written. A disk that holds data and whose
// last started epoch is void reports itself as damaged, and is resynced.

// skippedEpochs exceeds the number of epochs that missing disks can have started since the old
// state was written.
const skippedEpochs = 1 << 20

// apartEpochs is the distance between the first epochs of two clusters that were recovered
// independently from the same state.
const apartEpochs = 1 << 10

// SkipEpochs prepares a volume for its first use in a recovered cluster: its first epoch is above
// all epochs that missing disks may know. Otherwise those disks could mistake the new owner for
// their last owner, or hold newer in-sync lists than the disks in use. founding differs between
// recoveries, so that the disks of a lost recovery have started different epochs.
func (v *Volume) SkipEpochs(founding uint16) {
	v.Epoch += skippedEpochs + Epoch(founding%1024)*apartEpochs
}

// NextEpoch returns the epoch of a volume's next takeover. fenced is the highest epoch for which a
// disk is known to be fenced. If Raft does not know that epoch, it has forgotten some epochs, and
// missing disks may have started the last of them. The following epoch is then skipped, so that a
// new history can end with an epoch that no disk has started.
func (v *Volume) NextEpoch(fenced Epoch) Epoch {
	if fenced <= v.Epoch {
		return v.Epoch + 1
	}
	return fenced + 2
}

// forgetEpochs rewrites the history of an unsure volume that has continued from end. An epoch whose
// end Raft has not seen counts only if a disk of F has started it. If an operator has discarded the
// writes that missing disks may hold, Raft may have seen some of those writes, so only epochs that
// a disk of F has started count.
func (v *Volume) forgetEpochs(begun []Epoch, e Epoch, end Seq) {
	old := v.Hist
	from := Epoch(1)
	v.Hist = nil
	upto := func(to Epoch, end Seq) {
		switch n := len(v.Hist); {
		case to < from:
			return
		case n > 0 && v.Hist[n-1].End == end:
			v.Hist[n-1].To = to
		default:
			v.Hist = append(v.Hist, HistRange{From: from, To: to, End: end})
		}
		from = to + 1
	}
	if !v.Forced && !v.FoundedSince(begun) && len(old) > 0 {
		from = old[0].From
		for _, h := range old {
			upto(h.To, min(h.End, end))
		}
	}
	for _, b := range begun {
		if b >= from && b < e {
			upto(b-1, 0)
			upto(b, end)
		}
	}
	if e >= 2 {
		upto(e-2, 0)
	}
	upto(e-1, end) // no disk has started it: see SkipEpochs and NextEpoch
}

// voidSkipped voids the epochs between the last active epoch and e-1, except those that a disk of F
// has started. Normally no disk has started any of them. But Raft may have forgotten such an epoch,
// or a cluster that is now lost may have been recovered from the disk. begun is empty below feature
// level 7.
func (v *Volume) voidSkipped(begun []Epoch, e Epoch, end Seq) {
	if len(begun) == 0 || e < v.LastActive+2 {
		return
	}
	v.closeEpochs(v.LastActive+1, end)
	for _, b := range begun {
		if b > v.LastActive && b < e {
			v.closeEpochs(b, 0)
			v.closeEpochs(b+1, end)
		}
	}
	v.closeEpochs(e-1, 0)
}

// Void reports whether an epoch is closed and none of its writes count.
func Void(hist []HistRange, e Epoch) bool {
	end, closed := EndOf(hist, e)
	return closed && end == 0
}

// Discarded reports whether a disk's commit point in epoch e is beyond the end of that epoch. The
// disk may have written such batches in place, where no resync would look for them. Even if it took
// no part in them, it would take the next batches with those seqs for committed.
func Discarded(hist []HistRange, e Epoch, committed Seq) bool {
	end, closed := EndOf(hist, e)
	return closed && end > 0 && committed > end
}

// FoundedSince reports whether the cluster was recovered after Raft's state was written, and that
// recovery is lost as well. The recovery may have discarded writes.
func (v *Volume) FoundedSince(begun []Epoch) bool {
	return len(begun) > 0 && slices.Max(begun) >= v.LastActive+skippedEpochs
}

// AnyStale reports whether any of the disks is out of sync, and complete up to a seq that Raft's
// state records.
func (v *Volume) AnyStale(disks DiskSet) bool {
	return slices.ContainsFunc(v.Members, func(m Member) bool { return !m.InSync && m.Stale > 0 && disks.Has(m.Disk) })
}

// trim applies the HistTrim command: the history then begins after upto. A disk that was last in
// sync in a trimmed epoch cannot tell which of its journal records count, so it is resynced from
// scratch.
func (v *Volume) trim(upto Epoch) (*Volume, error) {
	if n := len(v.Hist); n == 0 || upto < v.Hist[0].From || upto >= v.Hist[n-1].To { // ranges are adjacent
		return nil, ErrSet
	}
	n := v.Clone()
	n.Ver++
	n.Hist = slices.DeleteFunc(n.Hist, func(h HistRange) bool { return h.To <= upto })
	n.Hist[0].From = max(n.Hist[0].From, upto+1)
	for i := range n.Members {
		if m := &n.Members[i]; !m.InSync && m.Since <= upto {
			m.Stale = 0
		}
	}
	return n, nil
}
