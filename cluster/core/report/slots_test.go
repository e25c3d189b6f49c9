package report

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"clade/cluster/api"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/membership/statetest"
	"clade/raid"
)

// withVolumes returns the status of a cluster with further shelves whose first slots are used.
func withVolumes(t *testing.T, further, volumes int) *Status {
	c := statetest.New(t, membership.MaxFeatureLevel, 1, 1)
	for i := range further {
		c.AddShelf(uint16(100 + i))
	}
	s, out := c.State, &Status{FeatureLevel: c.State.FeatureLevel}
	for n := range volumes {
		slot := statetest.NthSlot(n)
		s.Volumes, s.Shelves.Newest = append(s.Volumes, &membership.Volume{Slot: slot}), slot
		out.Volumes = append(out.Volumes, VolumeStatus{ID: raid.VolumeID(n + 1), Slot: slot})
	}
	Conflicts{}.addShelves(s, out)
	Conflicts{}.problems(s, out)
	return out
}

func TestSlotsRotateOnSeveralShelves(t *testing.T) {
	next := func(s *Status, count int) (got []int) {
		slots := SlotsOf(s)
		for range count {
			slot, _ := slots.Next()
			got = append(got, slot)
		}
		return got
	}
	for further, want := range [][]int{{3, 253, 254}, {253, 254, 256}} {
		s := withVolumes(t, further, 253)
		s.Volumes = slices.Delete(s.Volumes, 3, 4)
		if got := next(s, 3); !slices.Equal(got, want) {
			t.Errorf("%d further shelves: got slots %v, want %v", further, got, want)
		}
	}
	s := withVolumes(t, 2, 260)
	s.Volumes = s.Volumes[2:259] // the newest volume is deleted, too
	s.TakenSlots, s.Peers = []int{262}, []api.Peer{{Slots: &api.SlotRange{First: 264, Last: 510}}}
	s.Shelves[2].State = api.ShelfRetired
	if got, want := next(s, 6), []int{261, 263, 0, 1, 260, 264}; !slices.Equal(got, want) {
		t.Errorf("got slots %v, want %v", got, want)
	}
	if slot, err := SlotsOf(s).Within(254, 8000); slot != 261 || SlotsOf(s).Address(slot) != "e100.5" {
		t.Errorf("a replica gets slot %d: %v", slot, err)
	}
}

func TestTheEndOfAddressesIsAnnounced(t *testing.T) {
	for _, c := range []struct {
		further, volumes int
		notices, refusal string
	}{
		{0, 223, "", ""},
		{0, 224, "slots", ""},
		{0, 255, "slots", "clade shelf add"},
		{1, 256, "open-volumes", ""},
		{1, 510, "slots open-volumes", "clade shelf add"},
		{16, 4095, "volume-limit open-volumes", ""},
		{16, 4096, "volume-limit open-volumes", "at most 4096 volumes"},
	} {
		s := withVolumes(t, c.further, c.volumes)
		var keys []string
		for _, p := range s.Notices {
			keys = append(keys, p.Key)
		}
		if got := strings.Join(keys, " "); got != c.notices {
			t.Errorf("%d volumes: notices %q, want %q", c.volumes, got, c.notices)
		}
		_, chosen := SlotsOf(s).Next()
		for _, err := range []error{chosen, SlotsOf(s).Check(1)} {
			if (err != nil) != (c.refusal != "") ||
				(err != nil && (refusal.CodeOf(err) != refusal.NoRoom || !strings.Contains(err.Error(), c.refusal))) {
				t.Errorf("%d volumes: got %v, want %q", c.volumes, err, c.refusal)
			}
		}
	}
}

func TestAddressAdviceFitsTheCluster(t *testing.T) {
	c := statetest.New(t, membership.MaxFeatureLevel, 1, 1)
	c.AddShelf(100)
	c.State.Shelves.Further[0].Retired = true
	for _, used := range []bool{false, true} {
		if used {
			c.State.Volumes = append(c.State.Volumes, &membership.Volume{Slot: 256})
		}
		got := Conflicts{Rivals: []uint16{100}}.shelves(c.State)[1].Message
		if got == "" || strings.Contains(got, "MIX UP") != used {
			t.Errorf("a retired shelf, used %t: %q", used, got)
		}
	}
}

// withShelves returns the status of a cluster whose shelves, numbered from 7, have some states.
func withShelves(states ...string) *Status {
	s := &Status{FeatureLevel: membership.MaxFeatureLevel, Shelf: 7}
	for i, state := range states {
		s.Shelves = append(s.Shelves, api.Shelf{Number: 7 + i, State: state, Slots: &api.SlotRange{}})
	}
	return s
}

func TestWhichSlotIsChosen(t *testing.T) {
	const active, conflict, retired = api.ShelfActive, api.ShelfConflict, api.ShelfRetired
	next := func(s *Status) string { return fmt.Sprint(SlotsOf(s).Next()) }
	within := func(s *Status, newest membership.Slot) string {
		s.NewestSlot, s.Volumes = newest, []VolumeStatus{{ID: 1, Slot: newest}}
		return fmt.Sprint(SlotsOf(s).Within(10, 20))
	}
	older := SlotsOf(&Status{Shelf: 7, Volumes: []VolumeStatus{{ID: 1, Slot: 2}, {ID: 2, Slot: 9}}})
	reserved, shared, full := withShelves(active, active), withShelves(retired), withShelves(retired)
	reserved.Peers = []api.Peer{{Slots: &api.SlotRange{First: 0, Last: 9}}}
	shared.Shelves[0].Message, full.Shelves[0].Used = "in use", membership.SlotsPerShelf
	checkWordings(t, []wording{
		{"an older release reports no shelves", fmt.Sprint(older.Rotate()) + " " + older.Address(10),
			"^10 <nil> e7.10"},
		{"the status lacks a shelf", older.Address(256), "^slot 256$"},
		{"after the slots of a peer", next(reserved), "^10 "},
		{"the node explains a conflict on the only shelf", next(withShelves(conflict)), "^1 <nil>"},
		{"a conflict is avoided", next(withShelves(conflict, active)), "^256 <nil>"},
		{"all shelves have conflicts", next(withShelves(conflict, conflict)), "no active shelf|to add a shelf"},
		{"the only shelf is retired", next(withShelves(retired)), "no active shelf|clade shelf add 7"},
		{"and is used by another cluster", next(shared), "to add a shelf"},
		{"and is full", next(full), "to add a shelf"},
		{"a shelf is being added", next(withShelves(retired, api.ShelfClaiming)), "being added"},
		{"the only shelf is full", next(withVolumes(t, 0, 255)), "all slots from 1 to 254"},
		{"all shelves are full", next(withVolumes(t, 1, 510)), "no active shelf|to add a shelf"},
		{"a range on one shelf begins with its first slot", within(withShelves(active), 12), "^10 "},
		{"on several shelves it rotates", within(withShelves(active, active), 12), "^13 "},
		{"the newest slot is below the range", within(withShelves(active, active), 3), "^10 "},
		{"the newest slot is above the range", within(withShelves(active, active), 25), "^10 "},
		{"a named slot beyond the only shelf", fmt.Sprint(older.Check(256)), "choose 0 to 254"},
		{"a named slot beyond all shelves", fmt.Sprint(SlotsOf(reserved).Check(512)), "none of the cluster's shelves"},
	})
}

func TestWhetherMoreSlotsAreComing(t *testing.T) {
	coming := func(s *Status, auto bool, used int) string {
		s.AutoShelves, s.Shelves[0].Used = auto, used
		return fmt.Sprint(SlotsOf(s).Coming())
	}
	most := slices.Repeat([]string{api.ShelfActive}, membership.MaxShelves)
	checkWordings(t, []wording{
		{"no shelf is being added", coming(withShelves(api.ShelfActive), false, 0), "false"},
		{"one is being claimed", coming(withShelves(api.ShelfClaiming, api.ShelfActive), false, 0), "true"},
		{"automatically", coming(withShelves(api.ShelfActive), true, 0), "true"},
		{"not beyond the last shelf", coming(withShelves(most...), true, 0), "false"},
		{"not beyond the last volume", coming(withShelves(api.ShelfActive), true, membership.MaxVolumes), "false"},
	})
}
