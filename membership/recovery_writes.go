package membership

import (
	"slices"

	"clade/raid"
)

// An operator who must keep one of two histories needs to know what hosts have written in each.
// Both histories number a volume's batches on from the last one that they share. So the disks tell
// how many each has added, and the floors tell when.

// SideWrites describes what one history has written to a volume since the fork.
type SideWrites struct {
	Batches raid.Seq
	Known   bool  // otherwise none of its disks was found, or the volume was rewound
	LastMs  int64 // Unix time of about the last write; 0: there is none, or the time is unknown
	OrLater bool  // writes followed that no floor has recorded
}

// compareWrites returns what the kept and the other history have written to a volume of either.
func (r *reunion) compareWrites(v *Volume) (kept, other SideWrites) {
	own, theirs := r.kept.volume(v), r.other.volume(v)
	if own == nil || theirs == nil {
		return r.kept.writesAfter(own, 0), r.other.writesAfter(theirs, 0)
	}
	if lostWrites(own, r.atFork) || lostWrites(theirs, r.atFork) {
		return SideWrites{}, SideWrites{}
	}
	shared := r.lastSharedBatch(own, theirs)
	return r.kept.writesAfter(own, shared), r.other.writesAfter(theirs, shared)
}

// lastSharedBatch returns the last batch that both histories have. That is in the epoch that was
// active at the fork, or if that is unknown, in the first epoch that they have ended differently.
func (r *reunion) lastSharedBatch(own, theirs *Volume) (shared raid.Seq) {
	epochs := []raid.Epoch{own.Data.LastActive, theirs.Data.LastActive}
	for _, h := range slices.Concat(own.Data.Hist, theirs.Data.Hist) {
		epochs = append(epochs, h.From)
	}
	slices.Sort(epochs)
	if atFork := volumeAt(r.atFork, own); atFork != nil {
		epochs = []raid.Epoch{atFork.LastActive}
		restored, row := r.other, theirs
		if r.keepsRestored {
			restored, row = r.kept, own
		}
		// Machines that were restored with their memory continue the epoch: no end marks the fork.
		if row.Data.LastActive == atFork.LastActive && !restored.inactive(row, r.atFork) {
			return r.atFork.State.Floor(own.ID()).Seq
		}
	}
	for _, e := range epochs {
		a, knownHere := r.kept.endOf(own, e)
		b, knownThere := r.other.endOf(theirs, e)
		if !knownHere || !knownThere {
			continue
		}
		shared = max(shared, min(a, b)) // an epoch that a history has skipped ends at 0
		if a != b {
			break
		}
	}
	return shared
}

// endOf returns the last batch of an epoch in this history.
func (b *branch) endOf(v *Volume, e raid.Epoch) (end raid.Seq, known bool) {
	if e == v.Data.LastActive {
		return b.lastBatch(v)
	}
	return raid.EndOf(v.Data.Hist, e)
}

// lastBatch returns the newest batch on this history's disks that hold the volume.
func (b *branch) lastBatch(v *Volume) (last raid.Seq, known bool) {
	for _, d := range v.Whole().And(b.own) {
		if x := b.found[d][v.ID()]; x != nil && !x.Damaged {
			last, known = max(last, x.LastSeq), true
		}
	}
	if floor := b.state.Floor(v.ID()); floor.Steps > 0 && floor.Epoch == v.Data.LastActive {
		last = max(last, floor.Seq)
	}
	return last, known
}

// writesAfter takes this history's row of a volume, or nil.
func (b *branch) writesAfter(v *Volume, shared raid.Seq) SideWrites {
	if v == nil {
		return SideWrites{Known: b.state.Initialised()}
	}
	last, known := b.lastBatch(v)
	w := SideWrites{Batches: last - min(last, shared), Known: known}
	switch floor := b.state.Floor(v.ID()); {
	case w.Batches == 0:
	case floor.Seq >= last:
		w.LastMs = floor.AtMs
	default: // a floor would have followed within seconds, had the history lasted
		w.LastMs, w.OrLater = max(floor.AtMs, b.state.History().Last.WallMs), true
	}
	return w
}
