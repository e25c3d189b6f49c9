package report

import (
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
	s := withVolumes(t, 0, 255)
	for _, s.FeatureLevel = range []int{10, 11} {
		_, err := SlotsOf(s).Next()
		if strings.Contains(err.Error(), "clade upgrade finish") != (s.FeatureLevel == 10) {
			t.Errorf("at feature level %d: %v", s.FeatureLevel, err)
		}
	}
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
