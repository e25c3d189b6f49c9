package membership

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"clade/aoe"
	"clade/raid"
)

func TestADrainedNodeDoesNotStopProvisioning(t *testing.T) {
	for _, c := range []struct {
		name                  string
		level, nodes, drained int
		k, m                  int
		created, usesDrained  bool
	}{
		{"it is needed", 11, 3, 1, 2, 1, true, true},
		{"it is not needed", 11, 4, 1, 2, 1, true, false},
		{"one of two is needed", 11, 4, 2, 2, 1, true, true},
		{"stopping it would stop the volume", 11, 3, 1, 3, 0, false, false},
		{"stopping both would", 11, 3, 2, 2, 1, false, false},
		{"before the upgrade", 10, 3, 1, 2, 1, false, false},
	} {
		for _, thin := range []bool{false, true} {
			m := newClusterAt(t, c.level, c.nodes, 1)
			for n := range c.drained {
				m.must(1, &SetDraining{Node: raid.NodeID(n + 1), On: true})
			}
			create := createCmd(1, c.k, c.m, 64)
			create.Thin = thin
			create.Prefer(m.s, m.s.Working())
			r := m.apply(1, create)
			if !c.created {
				if r.Err == nil || !strings.Contains(r.Err.Error(), "clade drain n1 --undo") {
					t.Errorf("%s: %v", c.name, r.Err)
				}
				continue
			}
			if r.Err != nil {
				t.Fatalf("%s: %v", c.name, r.Err)
			}
			v := m.s.Volume(r.Volume)
			if disks := v.Data.Disks(); disks.Has(1) != c.usesDrained || (c.drained > 1 && disks.Has(2)) {
				t.Errorf("%s: the volume is on %v", c.name, disks)
			}
			if _, err := (&Grow{Vol: v.ID(), SizeBytes: 128 << 20}).place(m.s, v); err != nil {
				t.Errorf("%s: it cannot grow: %v", c.name, err)
			}
		}
	}
}

func TestAccessOfANewVolume(t *testing.T) {
	web, stranger := aoe.MAC{2, 0, 0, 0, 0, 1}, aoe.MAC{2, 0, 0, 0, 0, 2}
	m := newClusterAt(t, int(capCreateOptions), 3, 1)
	m.must(1, &HostAdd{Name: "web", MACs: []aoe.MAC{web}})
	for i, c := range []struct {
		name          string
		closed        bool
		asked         Create
		web, stranger bool
		err           error
	}{
		{"open by default", false, Create{}, true, true, nil},
		{"a host named twice", false, Create{Hosts: []string{"web", "web"}}, true, false, nil},
		{"closed by default", true, Create{}, false, false, nil},
		{"opened explicitly", true, Create{Open: true}, true, true, nil},
		{"attached to a host", true, Create{Hosts: []string{"web"}}, true, false, nil},
		{"unknown host", true, Create{Hosts: []string{"unknown"}}, false, false, ErrNotFound},
		{"both attached and open", true, Create{Hosts: []string{"web"}, Open: true}, false, false, ErrInvalid},
	} {
		m.must(1, &SetDefaultAccess{Closed: c.closed})
		create := createCmd(Slot(i), 2, 1, 2)
		create.Hosts, create.Open = c.asked.Hosts, c.asked.Open
		r := m.apply(1, create)
		if !errors.Is(r.Err, c.err) {
			t.Fatalf("%s: got %v, want %v", c.name, r.Err, c.err)
		}
		v := m.s.Slot(Slot(i))
		if v != nil && (v.Access.Admits(web) != c.web || v.Access.Admits(stranger) != c.stranger) {
			t.Errorf("%s: access is %+v", c.name, v.Access)
		}
	}
	if s, err := Restore(m.s.Snapshot()); err != nil || !s.Defaults.Closed {
		t.Errorf("the setting is not in a snapshot of the state: %v", err)
	}
}

// TestChosenDisksArePartOfTheCreation: a second command could be lost, and rebalancing would then
// move the volume.
func TestChosenDisksArePartOfTheCreation(t *testing.T) {
	create := createCmd(1, 2, 1, 2)
	create.Disks = raid.DiskSet{1, 2, 3, 4}
	create.Chosen = create.Disks
	r := newClusterAt(t, 10, 5, 1).apply(1, create)
	if !errors.Is(r.Err, ErrFeature) || LevelOf(&Clone{Volume: *create}) != 11 {
		t.Errorf("before the upgrade: %v", r.Err)
	}
	m := newClusterAt(t, 11, 5, 1)
	if got := m.s.Volume(m.must(1, create).Volume).Choice.Disks; !slices.Equal(got, create.Chosen) {
		t.Errorf("the chosen disks are %v", got)
	}
}
