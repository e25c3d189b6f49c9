package membership

import (
	"testing"

	"clade/raid"
)

// A history that yields drops its log, so it must not have a decision that the other one lacks.
func TestWhichHistoryYields(t *testing.T) {
	// Both began with decision 1. The restored side has index 12, and went back further.
	side := func(index, last uint64, earlier ...uint64) History {
		h := History{Decided: last, Marks: []Mark{{Position: Position{Index: index, Digest: index}, After: 20 - index}}}
		for _, decided := range earlier {
			h.Marks = append(h.Marks, Mark{Position: Position{Index: 50 + index, Digest: index}, Decided: decided})
		}
		return h
	}
	for name, c := range map[string]struct {
		original, restored History
		yielding           [2]bool
	}{
		"neither has decided since": {side(11, 1), side(12, 1), [2]bool{true, false}},
		"the original has":          {side(11, 2, 1), side(12, 1), [2]bool{false, true}},
		"the restored one has":      {side(11, 1), side(12, 3, 1), [2]bool{true, false}},
		"both have":                 {side(11, 2, 1), side(12, 3, 1), [2]bool{}},
		"no mark proves it":         {side(11, 1), side(12, 3), [2]bool{}},
		"decisions are not known":   {side(11, 0), side(12, 0), [2]bool{}},
	} {
		expect(t, name, [2]bool{c.original.YieldsTo(c.restored), c.restored.YieldsTo(c.original)}, c.yielding)
	}
}

func TestWhenAFloorProvesThatAnotherStateHasLostWrites(t *testing.T) {
	s := &State{Recoveries: Recoveries{Floors: floorOf(1, 2, 1).Floors}} // batch 9 of epoch 2
	endedAt := func(end raid.Seq) []raid.HistRange { return []raid.HistRange{{From: 1, To: 2, End: end}} }
	for name, c := range map[string]struct {
		data raid.Volume
		loss bool
	}{
		"the epoch has ended before it": {raid.Volume{ID: 1, Hist: endedAt(8)}, true},
		"with it":                       {raid.Volume{ID: 1, Hist: endedAt(9)}, false},
		"the epoch has not ended":       {raid.Volume{ID: 1}, false},
		"the loss was accepted":         {raid.Volume{ID: 1, Hist: endedAt(8), ProtectedFrom: 3}, false},
		"the volume was deleted":        {raid.Volume{ID: 2}, false},
	} {
		expect(t, name, s.ProvesLossIn(&State{Volumes: []*Volume{{Data: &c.data}}}), c.loss)
	}
}
