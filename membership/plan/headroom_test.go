package plan

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	. "clade/membership"
	"clade/membership/statetest"
	"clade/raid"
)

// besideAPool is sixNodes with a thin volume 3. Each disk has mib MiB more than volume 1 needs to
// become 4+2.
func besideAPool(t *testing.T, mib uint64) *machine {
	m, c := sixNodes(t), statetest.Create(3, 2, 1, 100<<10)
	c.Thin = true
	m.Must(1, c)
	for i := range m.State.Disks {
		d := &m.State.Disks[i]
		d.CapacityMiB = m.State.UsedMiB(d.ID) + 1280 + mib
	}
	return m
}

func TestALayoutChangeLeavesSpaceForPools(t *testing.T) {
	err := besideAPool(t, 0).foresee(&VolumeMove{Vol: 1, Layout: raid.Layout{K: 4, M: 2}})
	if !errors.Is(err, ErrNoSpace) || !strings.Contains(err.Error(), "e7.3") {
		t.Errorf("the change may leave a thin volume no space: %v", err)
	}
}

// A layout change is discarded before a thin volume runs out of space, and restarts when there is
// enough.
func TestALayoutChangeYieldsToAPool(t *testing.T) {
	m, now, p := besideAPool(t, 100), int64(10e9), New(Config{})
	m.asksLayout(4, 2)
	m.beginsLayout()
	if did := m.leads(p, &now, 10e9); len(did) > 0 {
		t.Fatalf("the leader acts although the pool has space: %v", did)
	}
	for i := range m.State.Disks { // as if other pools had grown
		m.State.Disks[i].CapacityMiB -= 90
	}
	p = New(Config{})
	did, stuck := m.leads(p, &now, 60e9), Migrations(m.State, Options{}).Blocked
	if len(m.vol().Destinations()) > 0 || m.vol().Data.Layout.K != 2 ||
		len(stuck) != 1 || !strings.Contains(stuck[0].Why.Cause, "e7.3") {
		t.Fatalf("%v: %d destination shards, stuck: %+v", did, len(m.vol().Destinations()), stuck)
	}
	for n := range raid.NodeID(3) {
		m.Must(1, &DiskAdd{Node: n + 1, UUID: UUID{90, byte(n)}, CapacityMiB: 10 << 10})
	}
	if did = m.leads(p, &now, 60e9); m.vol().Data.Layout.K != 4 {
		t.Errorf("with further disks: %v", did)
	}
}

func TestStarvedPoolNamesBothVolumes(t *testing.T) {
	m := levelNextCluster(t, 4, 1)
	thin := statetest.Create(1, 2, 1, 4<<10)
	thin.Thin = true
	m.Must(1, thin)
	m.Must(1, statetest.Create(2, 2, 1, 4<<10))
	s := m.State
	m.Must(1, &VolumeMove{Vol: s.Slot(2).ID(), Layout: raid.Layout{K: 3, M: 1}})
	var all []raid.DestShard
	for _, d := range s.Space() {
		all = append(all, raid.DestShard{Placement: raid.Placement{Disk: d.ID}, Regions: uint32(d.FreeMiB)})
	}
	why := starvedPool(s.Slot(2), s, s.Space(), all).String()
	if !strings.HasPrefix(why, fmt.Sprintf("e%d.2 as 3+1 ", s.Shelf)) ||
		!strings.Contains(why, fmt.Sprintf(" e%d.1 ", s.Shelf)) {
		t.Errorf("%q does not name the converted volume, its layout, and the thin volume", why)
	}
}

// Volume 1 becomes a mirror. Volume 2 loses a disk, and can only be rebuilt where that mirror goes.
func TestALayoutChangeYieldsToAnotherVolumesRebuild(t *testing.T) {
	for _, c := range []struct {
		begun   bool
		freeMiB uint64 // for the mirror and the rebuild, on each of two disks
		yields  bool
	}{{false, 5 << 10, true}, {true, 5 << 10, true}, {true, 8 << 10, false}} {
		m, now, p := sixNodes(t), int64(10e9), New(Config{})
		for id, disks := range []raid.DiskSet{{1, 2, 3}, {4, 5, 6}} {
			m.Must(1, &VolumeMove{Vol: raid.VolumeID(id + 1), Disks: disks})
		}
		m.leads(p, &now, 300e9)
		for i := range m.State.Disks {
			d := &m.State.Disks[i]
			if d.CapacityMiB = m.State.UsedMiB(d.ID); d.ID <= 2 {
				d.CapacityMiB += c.freeMiB
			}
		}
		if m.asksLayout(1, 1); c.begun {
			m.beginsLayout()
		}
		m.lose(6)
		m.State.Disk(6).Rebuilding = true
		did := m.leads(New(Config{}), &now, 300e9)
		if m.State.UsedMiB(6) > 0 || m.vol().Data.Layout.K != 2 || m.vol().Data.Recodes() == c.yields {
			t.Errorf("%+v: %d MiB are not rebuilt, layout %+v: %v", c, m.State.UsedMiB(6), m.vol().Data.Layout, did)
		}
	}
}

// thinVolume adds a thin volume whose first part is on the given disks.
func thinVolume(k, m int, disks ...raid.DiskID) change {
	return func(w *world) {
		c := statetest.Create(Slot(w.State.NextVolume), k, m, 100<<10)
		c.Thin, c.Disks = true, disks
		w.Must(1, c)
	}
}
