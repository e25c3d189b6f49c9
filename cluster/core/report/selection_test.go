package report

import (
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"clade/cluster/api"
	"clade/cluster/core/volref"
	"clade/membership"
	"clade/membership/plan"
	"clade/membership/statetest"
	"clade/raid"
)

func TestVolumesAreFoundByEveryKindOfName(t *testing.T) {
	c := statetest.New(t, membership.MaxFeatureLevel, 1, 1)
	for i, name := range []string{"db", "4", "web"} {
		create := statetest.Create(membership.Slot(4+i), 1, 0, 8)
		create.Name = name
		create.Identity.Serial = "S" + name
		c.Must(1, create)
	}
	for key, want := range map[string][]raid.VolumeID{
		"db": {1}, "Sweb": {3}, "e7.5": {2}, "E7.5": {2}, "7.5": {2}, api.VolumeByID(2): {2},
		"4":    {1, 2}, // the caller has to see that this is ambiguous
		"none": nil, "e8.5": nil, "id:x": nil, "": nil,
	} {
		var got []raid.VolumeID
		for _, v := range volref.Candidates([]string{key}, volref.InState(c.State)) {
			got = append(got, v.ID())
		}
		if !slices.Equal(got, want) {
			t.Errorf("%q: volumes %v, want %v", key, got, want)
		}
	}
}

func judgeState(s *membership.State, volumes ...string) *Status {
	w := hearAll(&View{State: s, Self: 1, Leader: 1, Open: s.Working()})
	if len(volumes) > 0 {
		w.Select(volumes)
	}
	w.Volumes = make([]KnownVolume, len(w.State.Volumes))
	return Judge(w)
}

func TestASelectedVolumeHasTheSameStatus(t *testing.T) {
	narrowed := 0
	for seed := range uint64(6) {
		statetest.History(seed, membership.MinServingLevel, 500, func(step statetest.Step) {
			if step.State.Applied%20 != 0 {
				return
			}
			whole := judgeState(step.State)
			slots := SlotsOf(whole)
			for _, want := range whole.Volumes {
				part := judgeState(step.State, want.Address)
				if got := part.Volume(want.ID); !reflect.DeepEqual(got, &want) {
					t.Fatalf("seed %d, index %d:\n%+v, want\n%+v", seed, whole.Applied, got, &want)
				}
				if got := SlotsOf(part); got.used != slots.used || !maps.Equal(got.taken, slots.taken) {
					t.Fatalf("seed %d, index %d: slots %+v, want %+v", seed, whole.Applied, got, slots)
				}
				for _, g := range part.Groups {
					if !slices.ContainsFunc(whole.Groups, func(x api.Group) bool { return reflect.DeepEqual(g, x) }) {
						t.Fatalf("seed %d, index %d: group %+v is not in %+v", seed, whole.Applied, g, whole.Groups)
					}
				}
				if len(part.Volumes) < len(whole.Volumes) {
					narrowed++
				}
			}
		})
	}
	if narrowed < 100 {
		t.Errorf("only %d views were narrowed", narrowed)
	}
}

// TestCapacityIsTheSameOnEveryRoute compares what a node offers with what a client computes for an
// older node, and with the status. The status keeps counting drained nodes beyond a layout's
// parity, because they return.
func TestCapacityIsTheSameOnEveryRoute(t *testing.T) {
	for seed := range uint64(300) {
		s := statetest.Uneven(t, rand.New(rand.NewPCG(seed, 2))).State
		status := judgeState(s)
		drained := len(matching(s.Nodes, func(n membership.Node) bool { return n.Draining }))
		for _, class := range []membership.DiskClass{"", s.Disks[0].Class} {
			wanted := *statetest.Create(1, 0, 0, 1)
			wanted.Class = membership.NamedClass(string(class))
			offer, err := plan.NewVolume(s, status.DiskHealth(), wanted)
			older, olderErr := plan.NewVolume(status.Hardware(), status.DiskHealth(), wanted)
			if !reflect.DeepEqual(offer, older) || !reflect.DeepEqual(err, olderErr) {
				t.Errorf("seed %d: from the state %+v (%v), from the status %+v (%v)",
					seed, offer, err, older, olderErr)
			}
			if err != nil || drained > offer.Create.Layout.M {
				continue
			}
			shown := status.Classes.Of(class, status.Capacity)
			if shown.FreeBytes != offer.FreeBytes || shown.Layout != offer.Create.Layout.Shards() {
				t.Errorf("seed %d, class %q: the status has %d bytes at %s, the offer is %+v",
					seed, class, shown.FreeBytes, shown.Layout, offer)
			}
		}
	}
}

// The progress of a migration depends on the plan for all volumes.
func TestAMigratingVolumeIsNotJudgedAlone(t *testing.T) {
	for _, migrating := range []bool{false, true} {
		w := newScene(t)
		w.another()
		w.group(1, 2)
		w.another()
		w.vol(1).Choice.Moves = migrating
		if w.Select([]string{"v1"}); w.Partial() == migrating || (len(w.State.Volumes) == 2) == migrating {
			t.Errorf("migrating is %t: %d volumes are selected", migrating, len(w.State.Volumes))
		}
	}
}
