package report

import (
	"reflect"
	"testing"

	"clade/membership"
	"clade/membership/statetest"
)

func TestAnOutlineAgreesWithTheWholeStatus(t *testing.T) {
	verdicts := map[bool]int{}
	compare := func(w *View) {
		w.Volumes = make([]KnownVolume, len(w.State.Volumes))
		whole, outline := Judge(w), Outline(w)
		if !reflect.DeepEqual(outline.Nodes, whole.Nodes) || !reflect.DeepEqual(outline.Disks, whole.Disks) {
			t.Fatalf("%+v %+v, want\n%+v %+v", outline.Nodes, outline.Disks, whole.Nodes, whole.Disks)
		}
		for i, v := range outline.Volumes {
			if want := whole.Volumes[i]; v.Title() != want.Title() || v.Owner != want.Owner {
				t.Fatalf("%+v, want\n%+v", v, want)
			}
		}
		for _, n := range outline.Nodes {
			if n.Stop != nil {
				verdicts[len(n.Stop.Volumes) > 0]++
			}
		}
	}
	for seed := range uint64(6) {
		statetest.History(seed, membership.MaxFeatureLevel, 500, func(step statetest.Step) {
			if s := step.State; s.Applied%10 == 0 {
				compare(hearAll(&View{State: s, Self: 1, Leader: 1, Open: s.Working()}))
			}
		})
	}
	if len(verdicts) != 2 {
		t.Errorf("the nodes' verdicts do not vary: %v", verdicts)
	}
}
