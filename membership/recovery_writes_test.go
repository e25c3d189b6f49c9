package membership

import (
	"testing"

	"clade/raid"
)

// The operator chooses a history by these numbers. The floor at the fork is batch 10.
func TestHowManyBatchesEachHistoryHasWritten(t *testing.T) {
	var r *reunion
	var own, theirs *raid.Volume
	endAt := func(kept, other raid.Seq) { r.kept.found[1][1].LastSeq, r.other.found[3][1].LastSeq = kept, other }
	// ended closes consecutive epochs at the given batches, and activates the next epoch.
	ended := func(d *raid.Volume, epoch raid.Epoch, ends ...raid.Seq) {
		for _, end := range ends {
			d.Hist = append(d.Hist, raid.HistRange{From: epoch, To: epoch, End: end})
			epoch++
		}
		d.Epoch, d.LastActive = epoch, epoch
	}
	const unknown = -1
	for name, c := range map[string]struct {
		kept, other int
		change      func()
	}{
		"the images are newer than the floor": {3, 0, func() { endAt(15, 12) }},
		"ours was rewound":                    {unknown, unknown, func() { own.ProtectedFrom = 2 }},
		"theirs was rewound":                  {unknown, unknown, func() { theirs.ProtectedFrom = 2 }},
		"their only disk is damaged":          {10, unknown, func() { r.other.found[3][1].Damaged = true }},
		"their floor is ahead of their disk":  {0, 3, func() { r.other.state.Recoveries.Floors[0].Seq = 13 }},
		"a floor of a closed epoch": {0, 0, func() {
			r.other.state.Recoveries.Floors[0].Seq = 13
			ended(theirs, 1, 10)
		}},
		"they were restored with their memory": {10, 5, func() {
			endAt(20, 15)
			theirs.Member(1).InSync = false
		}},
		"we were restored with our memory": {10, 5, func() {
			endAt(20, 15)
			r.keepsRestored, own.Member(3).InSync = true, false
		}},
		"both have ended the shared epoch alike": {8, 18, func() {
			endAt(20, 30)
			ended(own, 1, 12)
			ended(theirs, 1, 12)
		}},
		"the fork is not logged": {6, 16, func() {
			endAt(20, 30)
			r.atFork = nil
			ended(own, 1, 12, 14)
			ended(theirs, 1, 12, 16)
		}},
		"and our oldest epoch is trimmed": {6, 16, func() {
			endAt(20, 30)
			r.atFork = nil
			ended(own, 2, 14)
			ended(theirs, 1, 12, 16)
		}},
		"and their oldest epoch is trimmed": {6, 16, func() {
			endAt(20, 30)
			r.atFork = nil
			ended(own, 1, 12, 14)
			ended(theirs, 2, 16)
		}},
	} {
		r = newReunion(t)
		own, theirs = r.kept.state.Volume(1).Data, r.other.state.Volume(1).Data
		r.kept.state.Recoveries.Floors[0].AtMs = 700
		c.change()
		kept, other := r.compareWrites(r.kept.state.Volume(1))
		batches := func(w SideWrites) int {
			if !w.Known {
				return unknown
			}
			return int(w.Batches)
		}
		expect(t, name+": kept", batches(kept), c.kept)
		expect(t, name+": other", batches(other), c.other)
		expect(t, name+": has a time of the last write", kept.LastMs != 0, c.kept > 0)
	}
}
