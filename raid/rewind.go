package raid

import (
	"cmp"
	"slices"
)

// If stale disks were dropped together, they hold the whole volume as of one batch. A rewind makes
// them the in-sync set, and discards all later writes (docs/dev/lost-state.md). Only the disks'
// reports can prove that they match, so the next owner decides.

// RewindCandidates returns the disks that the volume's state does not rule out for a rewind. There
// are none while that state may be wrong, or an earlier force has left holes.
func (v *Volume) RewindCandidates() (out DiskSet) {
	if v.Unsure || v.Forced || v.Swapped || v.Holes {
		return nil
	}
	for _, m := range v.Members {
		if m.InSync || m.Stale > 0 || v.Forked() {
			out = append(out, m.Disk)
		}
	}
	return out
}

// RequestRewind returns the volume after an operator has declared the disks in gone lost, and has
// asked to continue with the contents of the disks in to.
func (v *Volume) RequestRewind(gone, to DiskSet) (*Volume, error) {
	n, err := v.Force(gone, true)
	switch {
	case err != nil:
		return nil, err
	case !to.SubsetOf(v.RewindCandidates().Minus(gone)):
		return nil, ErrSet
	case !v.EveryExtentKeeps(to):
		return nil, ErrTooFew
	}
	n.GoneForGood = nil // a failed rewind must not turn into a force, which erases the parity
	n.OldData = false
	n.RewindTo = to
	return n, nil
}

// RewindEpoch returns the lowest epoch for a rewind. As after a recovery, the gap tells older
// metadata that writes may have been discarded: see FoundedSince.
func (v *Volume) RewindEpoch() Epoch { return v.LastActive + skippedEpochs }

// activateRewound applies an Activate that rewinds the volume to batch c.End.
func (v *Volume) activateRewound(c VolumeCommand) (*Volume, error) {
	if v.Epoch < v.RewindEpoch() {
		return nil, ErrEpoch
	}
	f := NewDiskSet(c.F...)
	if !f.SubsetOf(v.RewindTo.And(v.RewindCandidates())) || !v.EveryExtentKeeps(f) || c.End == 0 ||
		v.Salvage != (c.ParityFrom != 0) {
		return nil, ErrSet
	}
	n := v.Clone()
	if v.Forked() {
		n = v.OriginalSide()
	}
	n.Fork = Fork{}
	for i := range n.Members {
		m := &n.Members[i]
		m.InSync = f.Has(m.Disk)
		m.Watermark, m.FloorMs = Watermark{}, 0
		if m.InSync {
			m.Since = v.Epoch
		}
		m.Stale = 0 // the other disks may hold discarded writes anywhere
	}
	for i := range n.Hist {
		n.Hist[i].End = min(n.Hist[i].End, c.End)
	}
	n.voidSkipped(slices.Sorted(slices.Values(c.Begun)), c.Epoch, c.End)
	n.closeEpochs(c.Epoch, c.End)
	n.Active = true
	n.LastActive = v.Epoch
	n.RewindTo = nil
	n.Rewinds++
	if v.Salvage {
		n.salvaged(c.ParityFrom)
	}
	n.Copied = 0 // a migration may have copied discarded writes
	n.Recoding.Had = 0
	n.Ver++
	return n, nil
}

// RequestSalvage returns the volume after an operator has asked to keep the data blocks of the
// disks in keep, which have lost different writes (docs/dev/power-cuts.md).
func (v *Volume) RequestSalvage(keep DiskSet) (*Volume, error) {
	switch {
	case v.Forked():
		return nil, ErrForked
	case !keep.SubsetOf(v.RewindCandidates()):
		return nil, ErrSet
	case len(keep) == 0 || !v.EveryExtentKeeps(keep):
		return nil, ErrTooFew
	}
	n := v.Clone()
	n.RewindTo, n.Salvage = keep, true
	n.Ver++
	return n, nil
}

// salvaged completes the Activate of a salvage. From now on no disk is expected to hold any
// earlier batch.
func (v *Volume) salvaged(parityFrom Seq) {
	v.ParityFrom = min(parityFrom, cmp.Or(v.ParityFrom, parityFrom))
	v.Salvage = false
	v.Salvages++
	for i := range v.Members {
		v.Members[i].Came = v.Epoch
	}
}

// distrustParity has the disks resynced from scratch that miss a part of a salvage.
func (v *Volume) distrustParity() {
	for i := range v.Members {
		if m := &v.Members[i]; v.ParityFrom != 0 && !m.InSync {
			m.Stale = 0
		}
	}
}
