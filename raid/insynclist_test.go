package raid

import (
	"errors"
	"testing"
)

func mirror() *Volume {
	return &Volume{ID: 1, Layout: Layout{K: 1, M: 2, UnitBytes: BlockBytes}, Extents: []Extent{{Regions: 1, Shards: []Placement{{1, 1}, {2, 1}, {3, 1}}}},
		Members: []Member{{Disk: 1, InSync: true, Since: 4}, {Disk: 2, InSync: true, Since: 4}, {Disk: 3, Stale: 7}},
		Epoch:   4, Ver: 9, Owner: 2, OwnerTerm: 3, Released: 3, Active: true, LastActive: 4, Forced: true, Hist: []HistRange{{1, 3, 7}}}
}

// The on-disk in-sync list overrides the cluster metadata. Disks that it omits are fully resynced.
func TestAnUnsureVolumeTrustsTheOnDiskList(t *testing.T) {
	v := mirror()
	v.Active = false
	c := VolumeCommand{Kind: CmdActivate, Epoch: 4, Ver: 9, F: DiskSet{3}, Z: DiskSet{1}, C0: 20, End: 22}
	if _, err := v.Apply(c); !errors.Is(err, ErrSet) {
		t.Errorf("a stale disk was activated: %v", err)
	}
	u, err := v.Apply(VolumeCommand{Kind: CmdUnsure, Epoch: 4, Ver: 9})
	if err != nil || !u.Unsure || u.Ver != 10 {
		t.Fatalf("%+v, %v", u, err)
	}
	c.Ver = 10
	if u, err = u.Apply(c); err != nil {
		t.Fatal(err)
	}
	want := []Member{{Disk: 1, Since: 4}, {Disk: 2, Since: 4, Stale: 20}, {Disk: 3, InSync: true, Since: 4}}
	for i, m := range want {
		if u.Members[i] != m {
			t.Errorf("disk %d: %+v, want %+v", m.Disk, u.Members[i], m)
		}
	}
	if u.Unsure || !u.Active {
		t.Errorf("%+v", u)
	}
	if _, err := u.Apply(VolumeCommand{Kind: CmdUnsure, Epoch: 4, Ver: 11}); !errors.Is(err, ErrActive) {
		t.Errorf("an active volume became unsure: %v", err)
	}
}

func TestInSyncListsAreOrderedByEpochThenListThenStep(t *testing.T) {
	list := []*InSyncList{nil, {Epoch: 3, No: 9<<32 | 9}, {Epoch: 4, No: 1}, {Epoch: 4, No: 1<<32 | 1},
		{Epoch: 4, No: 1<<32 | 7200}, {Epoch: 4, No: 2},
		{Epoch: 4, No: 2<<32 | 5}, {Epoch: 4, No: 3}}
	for i, a := range list {
		for j, b := range list {
			if got := a.Compare(b); (got < 0) != (i < j) || (got > 0) != (i > j) {
				t.Errorf("%v against %v: %d", a, b, got)
			}
		}
	}
}

// Below feature level 8, a list's number has no step counter. After an upgrade, numbers with a
// counter must sort as later versions of the same list.
func TestAnInSyncListGainsStepsWithinAnEpoch(t *testing.T) {
	r := InSyncList{Epoch: 4, No: 1}
	r.No = r.NextList()
	old := r
	for range 3 {
		r.No = r.NextStep()
	}
	if r.list() != 2 || r.Steps() != 3 || r.Compare(&old) <= 0 {
		t.Errorf("%x after %x", r.No, old.No)
	}
	r.No, r.In = r.NextList(), DiskSet{1}
	if r.list() != 3 || r.Steps() != 3 || !old.Outdated(1, &r) || r.Outdated(1, &old) {
		t.Errorf("%x after %x", r.No, old.No)
	}
}

func TestWhenTheNewestListRevealsThatADiskIsAnOldImage(t *testing.T) {
	for name, c := range map[string]struct {
		start       Epoch
		own, newest *InSyncList
		image       bool
	}{
		"one step behind":           {4, listAt(4, 5, 1), listAt(4, 6, 1), false},
		"two steps behind":          {4, listAt(4, 4, 1), listAt(4, 6, 1), true},
		"dropped meanwhile":         {4, listAt(4, 4, 1), listAt(4, 6, 2), false},
		"it lacks the epoch":        {3, listAt(3, 9, 1), listAt(4, 1, 1), true},
		"a takeover had only begun": {3, listAt(3, 9, 1), listAt(4, 0, 1), false},
		"the takeover left it out":  {3, listAt(3, 9, 1), listAt(4, 1, 2), false},
		"steps of different epochs": {4, listAt(3, 1, 1), listAt(4, 6, 1), false},
		"it has no list":            {4, nil, listAt(4, 6, 1), false},
		"no other disk has one":     {4, listAt(4, 4, 1), nil, false},
	} {
		expect(t, name, c.newest.RevealsImage(1, c.start, c.own), c.image)
	}
}

// Raft has last listed disk 1 in epoch 4.
func TestWhichListsShowAForgottenEpoch(t *testing.T) {
	for name, c := range map[string]struct {
		list      InSyncList
		forgotten bool
	}{
		"it began a later epoch":      {InSyncList{Epoch: 5, No: 1, In: DiskSet{1}}, true},
		"it began the known epoch":    {InSyncList{Epoch: 4, No: 1, In: DiskSet{1}}, false},
		"its resync has begun":        {InSyncList{Epoch: 5, No: 1, In: DiskSet{2}}, false},
		"its resync has almost ended": {InSyncList{Epoch: 5, No: 2, In: DiskSet{1}}, false},
	} {
		expect(t, name, c.list.Forgotten(1, 4), c.forgotten)
	}
}

func TestARecoveryLearnsFromTheNewestList(t *testing.T) {
	list := &InSyncList{Epoch: 8, In: DiskSet{1, 9}, Places: Places{Extents: 3}}
	v := twoPlusOne().Refound(Found{Fence: 8, InSyncList: list})
	expect(t, "the fence that a listed disk must have", v.Member(1).Since, 8)
	expect(t, "that of another disk", v.Member(2).Since, 5)
	expect(t, "a newer placement", list.PlacesAfter(5), list.Places)
	expect(t, "a known placement", list.PlacesAfter(8), Places{})
	expect(t, "without a list", (*InSyncList)(nil).PlacesAfter(5), Places{})
}
