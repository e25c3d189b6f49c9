package plan

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	. "clade/membership"
	"clade/raid"
)

// Parity can be added even if every disk already holds shards of the volume. The new shards add no
// redundancy until they are filled.
func TestAVolumeGetsMoreParity(t *testing.T) {
	m, now, p := fourNodes(t), int64(10e9), New(Config{})
	c := &VolumeMove{Vol: 1, Parity: 2}
	if err := m.foresee(c); err != nil {
		t.Fatal(err)
	}
	m.leads(p, &now, 60e9)
	v := m.State.Volume(1)
	if err := soundPlaces(m.State, v); err != nil || v.Data.Layout.M != 2 || v.Data.Unrotated != 1 ||
		v.Choice.Parity != 2 {
		t.Fatalf("%v: %+v, %+v", err, v.Data, v.Choice)
	}
	for _, x := range v.Data.Extents {
		for i, at := range x.Shards {
			if v.Data.Member(at.Disk).InSync != (i < 3) {
				t.Fatalf("shards %v, in sync %v", x.Shards, v.Data.InSync())
			}
		}
	}
	if back, err := Restore(m.State.Snapshot()); err != nil || !slices.Equal(back.Snapshot(), m.State.Snapshot()) {
		t.Fatal(err)
	}
	for _, d := range v.Data.Disks().Minus(v.Data.InSync()) {
		m.Must(v.Data.Owner, volCmd(raid.VolumeCommand{Kind: raid.CmdInSync, Vol: 1,
			Epoch: v.Data.Epoch, Ver: m.State.Volume(1).Data.Ver, Disk: d}))
	}
	if m.leads(p, &now, 60e9); m.State.Volume(1).Choice.Busy() {
		t.Errorf("the migration does not finish: %+v", m.State.Volume(1).Choice)
	}
	for why, parity := range map[string]int{
		"needs disks on 5 nodes, but only 4 are available: add a node first": 3, "but no fewer": 1, "up to 30": 31,
	} {
		if err := m.foresee(&VolumeMove{Vol: 1, Parity: parity}); err == nil || !strings.Contains(err.Error(), why) {
			t.Errorf("%v, want %q", err, why)
		}
	}
}

// The in-sync lists reveal the new parity, provided that the metadata has planned it. With older
// metadata, the volume must not be served: the new disk and one other may hold newer writes.
func TestARecoveryFindsAddedParity(t *testing.T) {
	m, p := fourNodes(t), New(Config{})
	if err := m.foresee(&VolumeMove{Vol: 1, Parity: 2}); err != nil {
		t.Fatal(err)
	}
	var older, planned Volume
	for now := int64(10e9); planned.Planned == nil || planned.Planned.Parity == 0; now += 1e9 {
		older = *m.State.Volume(1)
		for _, d := range p.planMigrations(m.State, now) {
			m.Must(1, d.Propose)
		}
		if _, err := Restore(m.State.Snapshot()); err != nil || now > 60e9 {
			t.Fatal(err)
		}
		planned = *m.State.Volume(1)
		m.runRound(1)
	}
	is := m.State.Volume(1).Data
	if !older.Data.Elsewhere(is.Places()) {
		t.Error("metadata that lacks the new parity serves the volume")
	}
	planned = m.catchUp(planned, is.Places())
	same := func(a, b raid.Extent) bool { return slices.Equal(a.Shards, b.Shards) }
	if d := planned.Data; d.Layout != is.Layout || d.Places() != is.Places() || !slices.EqualFunc(d.Extents, is.Extents, same) {
		t.Errorf("%+v, want %+v", d, is)
	}
}

// The volume does not grow onto the node that is reserved for its new parity. The migration does
// not start once an operator has cancelled it.
func TestDisksReservedForParityStayFree(t *testing.T) {
	m, p := fourNodes(t), New(Config{})
	c := &VolumeMove{Vol: 1, Parity: 2}
	if err := m.foresee(c); err != nil {
		t.Fatal(err)
	}
	m.Must(1, &Grow{Vol: 1, SizeBytes: 9 << 30})
	if on := m.State.Volume(1).Growth.Disks; len(on.And(m.State.DisksOf(m.State.Disk(c.For[0]).Node))) > 0 {
		t.Errorf("the volume grows onto %v, but %v are reserved", on, c.For)
	}
	m.Must(1, &Grow{Vol: 1, SizeBytes: 5 << 30})
	for now := int64(10e9); now < 60e9; now += 1e9 {
		for _, d := range p.planMigrations(m.State, now) {
			m.Must(1, d.Propose)
		}
		if r := m.State.Volume(1).Planned; r != nil && r.Parity > 0 {
			m.Must(1, &VolumeMove{Vol: 1, Undo: true})
		}
		m.runRound(1)
	}
	if v := m.State.Volume(1); v.Data.Layout.M != 1 || v.Planned != nil || v.Choice.Busy() {
		t.Errorf("layout %+v, round %+v, choice %+v", v.Data.Layout, v.Planned, v.Choice)
	}
}

// The volume is 2+1 on disks 1 to 3, and is to become 2+2.
func TestWhichDisksAreReservedForParity(t *testing.T) {
	const name = "e7.1 as 2+2 needs "
	const noSpace = name + "512 MiB more, on disks that hold none of its shards, and there is not enough space"
	type request = VolumeMove
	mirrored := wantsLayout(1, 1, 1)
	ssds := ofClass(ClassSSD, 1, 2, 3, 6)
	for title, c := range map[string]struct {
		request
		scenario
	}{
		"the emptiest disk":       {request{Parity: 2}, after(hasFree(600, 4)).expect("[5] 512 MiB")},
		"given as a layout":       {request{Layout: raid.Layout{K: 2, M: 2}}, after().expect("[4] 512 MiB")},
		"beside an evacuation":    {request{Parity: 2}, after(evacuates(3), hasFree(0, 6)).expect("[4] 512 MiB")},
		"the named disk":          {request{Parity: 2, For: raid.DiskSet{6}}, after().expect("[6] 0 MiB")},
		"one of the chosen disks": {request{Parity: 2, Disks: raid.DiskSet{1, 2, 3, 6}}, after().expect("[6] 512 MiB")},
		"one of the named class":  {request{Parity: 2, Class: ClassSSD}, after(ssds).expect("[6] 512 MiB")},
		"a repeated request":      {request{Parity: 2}, after(wantsParity(6)).expect("[6] 512 MiB")},
		"repeated with other disks": {request{Parity: 2, Disks: raid.DiskSet{1, 2, 3, 5}},
			after(wantsParity(6)).expect("[5] 512 MiB")},
		"beside another volume's parity": {request{Parity: 2}, after(stored(1, 64, 1, 2),
			applies(&VolumeMove{Vol: 2, Parity: 2, For: raid.DiskSet{6}})).expect("[4] 512 MiB")},
		"after a request for another layout": {request{Layout: raid.Layout{K: 2, M: 2}}, after(mirrored).
			expect("[] 0 MiB")},
		"while that one is discarded": {request{Layout: raid.Layout{K: 2, M: 2}},
			after(mirrored, plansLayout, undone).expect("[] 0 MiB")},

		"no disk has space": {request{Parity: 2}, after(hasFree(0, 4, 5, 6)).expect(noSpace)},
		"no disk of its class has": {request{Parity: 2}, after(ssds, inClassSSD(1, true), hasFree(0, 6)).
			expect(noSpace + ", counting only the disks of class ssd")},
		"no chosen disk has": {request{Parity: 2, Disks: raid.DiskSet{1, 2, 3, 6}}, after(hasFree(0, 6)).
			expect(noSpace)},
		"both a parity and a layout": {request{Parity: 2, Layout: raid.Layout{K: 2, M: 2}}, after().
			expect(`name the disks, and the layout or the parity of volume "v1", or undo its migration`)},
		"too few disks are chosen": {request{Parity: 2, Disks: raid.DiskSet{1, 2, 3}},
			after().expect(name + "disks on 4 nodes, but the chosen disks provide 3")},
		"the volume lacks disks": {request{Parity: 2}, after(tooFewDisks).
			expect("e7.1 (2+1) has too few working disks, and can be migrated only while it is served")},
	} {
		c.Vol = 1
		scenarios{title: c.scenario}.run(t, migrating(), func(w *world) string {
			if why := refuses(&c.request)(w); why != "" {
				return why
			}
			return fmt.Sprint(c.For, " ", c.MiB, " MiB")
		})
	}
}
