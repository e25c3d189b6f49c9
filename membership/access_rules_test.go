package membership

import (
	"fmt"
	"slices"
	"testing"

	"clade/aoe"
)

// Such a detach would otherwise exclude every other host as well.
func TestOneHostCannotBeDetachedFromAnOpenVolume(t *testing.T) {
	m := withHosts(t)
	m.rejects(&VolumeDetach{Vol: 1, Hosts: []string{"x"}}, ErrOpenToAll)
	before := m.admitted()
	m.change(&VolumeDetach{Vol: 1, Everybody: true})
	if before != "xy" || m.admitted() != "" {
		t.Errorf("the volume admits %q, and then %q", before, m.admitted())
	}
}

func TestALateOpeningDoesNotUndoAnAttach(t *testing.T) {
	m := withHosts(t)
	seen := m.s.Applied
	m.change(&VolumeAttach{Vol: 1, Hosts: []string{"x"}, Exclusive: true})
	m.rejects(&VolumeAttach{Vol: 1, Everybody: true, Seen: seen}, ErrOvertaken)
	m.must(1, &VolumeAttach{Vol: 1, Hosts: []string{"y"}, Seen: seen})
}

func TestWhichChangesMustSpareTheUsersOfAnOpenVolume(t *testing.T) {
	open, restricted, y := withNVMe(t), withNVMe(t), []string{"y"}
	open.change(&VolumeDetach{Vol: 1, Everybody: true})
	open.change(&VolumeAttach{Vol: 1, Everybody: true})
	for _, c := range []struct {
		change    AccessChange
		restricts bool
		spared    []string
	}{
		{&VolumeAttach{Vol: 1, Hosts: y}, true, y},
		{&VolumeAttach{Vol: 1, Hosts: y, NVMe: true}, true, nil},
		{&VolumeDetach{Vol: 1, Everybody: true}, true, nil},
		{change: &VolumeAttach{Vol: 1, Hosts: y, Force: true}},
		{change: &VolumeAttach{Vol: 1, Everybody: true}},
		{change: &VolumeAttach{Vol: 2, Hosts: y}},
		{change: &VolumeDetach{Vol: 1, Everybody: true, Force: true}},
		{change: &VolumeDetach{Vol: 1, Hosts: y}},
		{change: &VolumeDetach{Vol: 2, Everybody: true}},
	} {
		spared, restricts := c.change.Spares(open.s)
		if restricts != c.restricts || (restricts && !slices.Equal(spared.Names(), c.spared)) {
			t.Errorf("%+v: restricts: %v, spares %v", c.change, restricts, spared.Names())
		}
		if _, restricts := c.change.Spares(restricted.s); restricts {
			t.Errorf("%+v restricts a volume that is not open", c.change)
		}
	}
}

func TestAttachedHostsAreBounded(t *testing.T) {
	m := withHosts(t)
	var names []string
	for i := range MaxAttached {
		names = append(names, fmt.Sprint("h", i))
		m.must(1, &HostAdd{Name: names[i], MACs: []aoe.MAC{{6, 6, byte(i)}}})
	}
	m.rejects(&VolumeAttach{Vol: 1, Hosts: append(names, "x")}, ErrInvalid)
	m.change(&VolumeAttach{Vol: 1, Hosts: names})
	m.rejects(&VolumeAttach{Vol: 1, Hosts: []string{"x"}}, ErrNoSpace)
}
