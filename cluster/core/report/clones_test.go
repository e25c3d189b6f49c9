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
		if explained := s.Problems[0].Cause == volumeKey(1); explained == s.Volumes[0].Served() {
			t.Errorf("%s: the cause is %q", fault, s.Problems[0].Cause)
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

// clone adds a 2+1 clone of a volume's snapshot, and returns its owner's report on it.
func (w *scene) clone(parent raid.VolumeID) *wire.CloneReport {
	w.serve(2, 1, 1, 2, 4)
	id := raid.VolumeID(len(w.Volumes))
	w.vol(id).Origin = &membership.Origin{Parent: parent, Name: "base", SizeBytes: 100, State: membership.Linked}
	w.thin(id).Clone = &wire.CloneReport{}
	return w.thin(id).Clone
}

func TestTheOriginOfAClone(t *testing.T) {
	flatten := func(w *scene) *wire.CloneReport {
		said := w.clone(1)
		w.vol(2).Origin.State, said.CopiedBytes = membership.Flattening, 40
		return said
	}
	check(t, shown(lastVolume), []situation{
		{"linked", func(w *scene) { w.clone(1).NoSpace = true },
			"health:healthy|parent:v1|state:linked|flattened_percent:0|!waiting|!degraded|!weakness"},
		{"being flattened", func(w *scene) { flatten(w) }, "state:flattening|flattened_percent:40|!waiting"},
		{"the flatten lacks space", func(w *scene) { flatten(w).NoSpace = true }, "waiting:the disks are short"},
		{"the flatten waits for the parent", func(w *scene) { flatten(w).Silent = true },
			"waiting:volume e7.1 (v1) does not answer|health:degraded"},
		{"the flatten needs its parent no more", func(w *scene) {
			flatten(w).Complete = true
			w.report(1).Suspended = "why"
		}, "health:healthy|!unavailable"},
		{"the flatten's progress outlasts a new epoch", func(w *scene) {
			flatten(w)
			w.vol(2).Data.Owner, w.said(2).Volumes = 2, []wire.VolumeReport{*w.report(2)}
		}, "flattened_percent:40"},
		{"a cancelled flatten", func(w *scene) { w.clone(1).CopiedBytes = 40 }, "state:cancelling"},
		{"independent of a deleted parent", func(w *scene) {
			w.clone(9).Silent = true
			w.vol(2).Origin.State = membership.Independent
		}, "health:healthy|parent:,|flattened_percent:100"},
		{"the parent fails to read", func(w *scene) { w.clone(1).Unreadable = true }, "(v1) has unreadable blocks"},
		{"the parent awaits a disk", func(w *scene) {
			w.clone(1)
			w.report(1).Awaited = raid.AwaitedStatus{Blocks: 1, Disks: raid.DiskSet{3}}
		}, "(v1) has unreadable blocks"},
		{"a known fault explains the silence", func(w *scene) {
			w.clone(1).Silent = true
			w.stall(1)
		}, "unavailable:volume e7.1 (v1) is not served"},
		{"the parent is switched off", func(w *scene) {
			w.clone(1)
			w.switchOff(1)
		}, "health:degraded|!unavailable"},
		{"only hosts cannot reach the parent", func(w *scene) {
			w.clone(1)
			w.report(1).Unreached = true
			w.eachPath(func(p *wire.PathReport) { p.Carrier = false })
		}, "health:healthy|!unavailable"},
		{"the nearest ancestor at fault is named", func(w *scene) {
			w.clone(1)
			w.clone(2)
			w.stall(1)
			w.stall(2)
			w.stall(3)
		}, "health:down|unavailable:volume e7.2"},
		{"the nearest degraded ancestor is named", func(w *scene) {
			w.clone(1)
			w.clone(2)
			w.stale(2)
		}, "degraded:volume e7.2"},
		{"the parent has lost its own origin", func(w *scene) {
			w.clone(1).Missing = true
			w.clone(2)
		}, "health:degraded"},
		{"a clone of a healthy clone", func(w *scene) {
			w.clone(1)
			w.clone(2)
		}, "health:healthy|ancestors:2"},
	})
}

func TestProblemsOfClones(t *testing.T) {
	weakParent := func(w *scene) {
		w.racks("----", 1, 0, 1)
		w.clone(1)
	}
	check(t, reported("clone", "volume"), []situation{
		{"none", func(w *scene) { w.clone(1) }, "[]"},
		{"the snapshot is gone", func(w *scene) { w.clone(1).Missing = true },
			"[volume-2-origin urgent]|never wrote: the snapshot|volume delete e7.2"},
		{"that affects further clones", func(w *scene) {
			w.clone(1).Missing = true
			w.clone(2)
		}, "so have its clones v3"},
		{"a degraded clone of a silent parent", func(w *scene) {
			w.clone(1).Silent = true
			w.stale(4)
		}, "[volume-1-clones urgent, volume-2]|degraded: reads of inherited blocks"},
		{"a degraded clone of a healthy parent", func(w *scene) {
			w.clone(1)
			w.stale(4)
		}, "[volume-2]|hosts can use it"},
		{"full disks have cancelled a flatten", func(w *scene) {
			w.clone(1)
			w.vol(2).Origin.OutOfSpace = true
		}, "[volume-2-flatten]|flatten e7.2 --cancel"},
		{"the parent has less parity", weakParent, "[clone-parity choice]|0 failures, not 1|flatten e7.2|!likewise"},
		{"than several clones", func(w *scene) {
			weakParent(w)
			w.clone(1)
		}, "likewise v3"},
		{"than a clone that is being flattened", func(w *scene) {
			weakParent(w)
			w.vol(2).Origin.State = membership.Flattening
		}, "[]"},
	})
}
