package membership_test

import (
	"slices"
	"testing"

	"clade/aoe"
	"clade/membership"
	"clade/membership/statetest"
)

func TestFormerHostsAreCompleteOrUnknown(t *testing.T) {
	c := statetest.New(t, int(membership.CapFormerHosts)-1, 3, 1)
	for i, name := range []string{"a", "b", "c"} {
		c.Must(1, &membership.HostAdd{Name: name, MACs: []aoe.MAC{{2, byte(i)}}})
	}
	early, late := c.Must(1, statetest.Create(1, 2, 1, 16)).Volume, c.Must(1, statetest.Create(2, 2, 1, 16)).Volume
	c.Must(1, &membership.VolumeAttach{Vol: early, Hosts: []string{"a", "b"}})
	c.Must(1, &membership.VolumeAttach{Vol: late, Hosts: []string{"a", "b"}})
	c.Must(1, &membership.VolumeDetach{Vol: early, Hosts: []string{"a"}, Seen: c.State.Applied})
	c.State.FeatureLevel++
	c.Must(1, &membership.VolumeDetach{Vol: early, Hosts: []string{"b"}, Seen: c.State.Applied})
	if got := c.State.Volume(early).Access.FormerHosts(); got != nil {
		t.Errorf("a detach before the upgrade went unrecorded, but the former hosts are %q", got)
	}
	expect := func(want ...string) {
		t.Helper()
		if got := c.State.Volume(late).Access.FormerHosts(); got == nil || !slices.Equal(got, want) {
			t.Errorf("the former hosts are %#v, want %q", got, want)
		}
	}
	expect()
	c.Must(1, &membership.VolumeDetach{Vol: late, Hosts: []string{"b", "c"}, Seen: c.State.Applied})
	expect("b")
	c.Must(1, &membership.VolumeAttach{Vol: late, Everybody: true, Seen: c.State.Applied})
	expect("a", "b")
	c.Must(1, &membership.HostRemove{Name: "a"})
	expect("b")
}
