package raid

import (
	"errors"
	"slices"
	"testing"
)

// Trimmed epochs become unknown. They must not be reported with the end of the next epoch.
func TestHistoryIsTrimmed(t *testing.T) {
	v := mirror()
	v.Epoch, v.Hist = 9, []HistRange{{1, 3, 7}, {4, 6, 9}, {7, 8, 30}}
	v.Members[2].Since = 5
	for _, upto := range []Epoch{0, 8, 9, 100} {
		if _, err := v.Apply(VolumeCommand{Kind: CmdHistTrim, Epoch: 9, Ver: 9, Upto: upto}); !errors.Is(err, ErrSet) {
			t.Errorf("up to %d: %v", upto, err)
		}
	}
	for upto, want := range map[Epoch][]HistRange{3: {{4, 6, 9}, {7, 8, 30}}, 5: {{6, 6, 9}, {7, 8, 30}}, 7: {{8, 8, 30}}} {
		n, err := v.Apply(VolumeCommand{Kind: CmdHistTrim, Epoch: 9, Ver: 9, Upto: upto})
		if err != nil || !slices.Equal(n.Hist, want) || n.Ver != 10 {
			t.Errorf("up to %d: %+v, %v", upto, n, err)
			continue
		}
		if s := n.Members[2].Stale; (s == 0) != (upto >= 5) {
			t.Errorf("up to %d: the disk that was in sync last in 5 is stale as of %d", upto, s)
		}
		n = n.Clone()
		n.Epoch, n.Active = 10, false
		if n, err = n.Apply(VolumeCommand{Kind: CmdActivate, Epoch: 10, Ver: 10, F: DiskSet{1, 2}, C0: 50, End: 50}); err != nil {
			t.Fatal(err)
		}
		if _, closed := EndOf(n.Hist, upto); closed {
			t.Errorf("epoch %d has an end again: %v", upto, n.Hist)
		}
	}
}

// Epoch 5 was the last active one, and epochs 1 to 4 have ended at batch 10.
func TestWhichEpochsCountAfterATakeover(t *testing.T) {
	const gap = skippedEpochs
	unsure, forgetAll := steps{becomeUnsure}, edit(func(v *Volume) { v.Hist = nil })
	only5 := []HistRange{{1, 4, 0}, {5, 5, 22}, {6, 7, 0}, {8, 8, 22}}
	upTo5 := []HistRange{{1, 4, 10}, {5, 5, 22}, {6, 7, 0}, {8, 8, 22}}
	for name, c := range map[string]struct {
		steps steps
		epoch Epoch
		begun []Epoch
		end   Seq
		want  []HistRange
	}{
		"the next epoch":        {nil, 6, []Epoch{5}, 22, []HistRange{{1, 4, 10}, {5, 5, 22}}},
		"nothing was written":   {nil, 6, []Epoch{5}, 10, []HistRange{{1, 5, 10}}},
		"skipped epochs":        {nil, 9, []Epoch{5}, 22, upTo5},
		"a disk began this one": {nil, 9, []Epoch{5, 9}, 22, upTo5},
		"a disk began another":  {nil, 9, []Epoch{7}, 22, []HistRange{{1, 4, 10}, {5, 5, 22}, {6, 6, 0}, {7, 8, 22}}},
		"below level 7":         {nil, 9, nil, 22, []HistRange{{1, 4, 10}, {5, 8, 22}}},

		"unsure":                  {unsure, 9, []Epoch{5}, 22, upTo5},
		"unsure, this one began":  {unsure, 9, []Epoch{5, 9}, 22, upTo5},
		"unsure, older disks":     {unsure, 9, []Epoch{5}, 8, []HistRange{{1, 5, 8}, {6, 7, 0}, {8, 8, 8}}},
		"unsure, unused disks":    {unsure, 9, nil, 22, []HistRange{{1, 4, 10}, {5, 7, 0}, {8, 8, 22}}},
		"unsure, no history":      {steps{becomeUnsure, forgetAll}, 9, []Epoch{5}, 22, only5},
		"unsure, a loss accepted": {steps{becomeUnsure, acceptLoss}, 9, []Epoch{5}, 22, only5},
		"unsure, a lost recovery": {unsure, gap + 7, []Epoch{gap + 5}, 22,
			[]HistRange{{1, gap + 4, 0}, {gap + 5, gap + 6, 22}}},
	} {
		v := twoPlusOne()
		v.Epoch, v.Active = c.epoch, false
		continues := propose(VolumeCommand{Kind: CmdActivate, F: DiskSet{1, 2}, End: c.end, Begun: c.begun})
		v = steps{continues}.on(t, c.steps.on(t, v))
		expect(t, name, v.Hist, c.want)
		expect(t, name+": the new epoch is void", Void(v.Hist, c.epoch), false)
	}
}

func TestATakeoverSkipsAnEpochAfterThoseThatRaftHasForgotten(t *testing.T) {
	expect(t, "after a known fence", twoPlusOne().NextEpoch(5), 6)
	expect(t, "after a forgotten fence", twoPlusOne().NextEpoch(8), 10)
}
