package report

import (
	"fmt"
	"strings"
	"testing"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// family returns the status of v1, its clone v2, that one's clone v3, and the flattened clone v4.
// change may alter v1 before the clones are judged.
func family(change func(*VolumeStatus)) *Status {
	w, s := &View{State: &membership.State{}}, &Status{}
	for i, o := range []*membership.Origin{nil, {Parent: 1, Name: "base"}, {Parent: 2, Name: "own"},
		{Parent: 1, Name: "old", State: membership.Independent}} {
		id, name := raid.VolumeID(i+1), fmt.Sprint("v", i+1)
		w.State.Volumes = append(w.State.Volumes, &membership.Volume{Data: &raid.Volume{ID: id}, Name: name, Origin: o})
		w.Volumes = append(w.Volumes, KnownVolume{Owned: &wire.VolumeReport{}})
		s.Volumes = append(s.Volumes,
			VolumeStatus{ID: id, Name: name, Address: fmt.Sprint("e7.", id), Health: "healthy", Tolerates: 2})
	}
	change(&s.Volumes[0])
	w.origins(s)
	s.cloneProblems(w.State)
	s.inheritHealth(w.State)
	return s
}

func TestAParentsDamageIsReportedForItsClones(t *testing.T) {
	for fault, change := range map[string]func(*VolumeStatus){
		"has lost its data":     func(v *VolumeStatus) { v.Health = "lost" },
		"is not served":         func(v *VolumeStatus) { v.Health = "down" },
		"is suspended":          func(v *VolumeStatus) { v.Health = "suspended" },
		"has unreadable blocks": func(v *VolumeStatus) { v.Scrub.Lost = 1 },
	} {
		s := family(change)
		want := "volume e7.1 (v1) " + fault + ", which affects its clones: e7.2 (v2), e7.3 (v3)"
		if len(s.Problems) != 1 || s.Problems[0].What != want {
			t.Errorf("%s: %+v", fault, s.Problems)
		}
		if s.Volumes[2].Health != "degraded" || s.Volumes[3].Health != "healthy" {
			t.Errorf("%s: v3 is %s, v4 is %s", fault, s.Volumes[2].Health, s.Volumes[3].Health)
		}
	}
	s := family(func(v *VolumeStatus) { v.Health, v.Tolerates = "degraded", 1 })
	if len(s.Problems) > 0 || s.Volumes[2].Tolerates != 1 || s.Volumes[3].Tolerates != 2 ||
		s.Volumes[2].Health != "degraded" || s.Volumes[3].Health != "healthy" {
		t.Errorf("with a degraded parent: %+v, %+v", s.Problems, s.Volumes[2:])
	}
}

func TestAFullParentNamesWhatPinsItsSpace(t *testing.T) {
	parent := &family(func(*VolumeStatus) {}).Volumes[0]
	held := holderOf(parent, wire.Holding{Kind: wire.HoldCloned, Bytes: 1 << 20, Snapshots: 1, Oldest: "base"})
	do := (&Capacity{Holders: []Holder{held}}).holderAdvice()
	if !strings.Contains(do, `cloned snapshot "base" of e7.1`) || !strings.Contains(do, "or delete v2.") {
		t.Errorf("the advice is %q", do)
	}
}

func TestNothingIsPromisedOfACloneThatIsNotServed(t *testing.T) {
	s := family(func(v *VolumeStatus) { v.Health = "down" })
	s.Problems = nil
	for i := range s.Volumes {
		s.Volumes[i].Health = "down"
	}
	if s.cloneProblems(&membership.State{}); len(s.Problems) > 0 {
		t.Errorf("%+v", s.Problems)
	}
}
