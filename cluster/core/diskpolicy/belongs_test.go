package diskpolicy

import (
	"slices"
	"testing"

	"clade/membership"
	"clade/raid"
)

func TestWhichPathsAreNoLongerExpected(t *testing.T) {
	id := ident(3, 3, 1)
	unplugged := func(x *table) *Disk { return x.unplugged("a", id) }
	removed := func(x *table) { x.s.Disks = nil }
	attached := func(node raid.NodeID, generation uint64) func(*table) {
		return func(x *table) { x.s.Disks[0].Node, x.s.Disks[0].AttachGen = node, generation }
	}
	for name, c := range map[string]struct {
		path  func(*table) *Disk
		event func(*table)
		want  bool
	}{
		"its disk is missing":                   {unplugged, func(*table) {}, false},
		"its disk was removed":                  {unplugged, removed, true},
		"its disk was attached to another node": {unplugged, attached(2, 2), true},
		"its disk was attached here again":      {unplugged, attached(1, 2), false},
		"its disk has yet to be attached here":  {unplugged, attached(2, 1), false},
		"its disk works under another path":     {unplugged, func(x *table) { x.open("b", id) }, true},
		"its disk was moved here to be attached": {func(x *table) *Disk { return x.read("a", id) },
			attached(2, 2), false},
		"it holds a copy of a disk that is in use": {func(x *table) *Disk {
			x.open("b", id)
			return x.read("a", id)
		}, func(*table) {}, false},
		"another cluster's disk has the ID of a removed disk": {
			func(x *table) *Disk { return x.unplugged("a", foreign(id)) }, removed, false},
	} {
		t.Run(name, func(t *testing.T) {
			x := newTable(t, ownDisk(3))
			d := c.path(x)
			c.event(x)
			if got := x.p.LetGo(x.s, d); got != c.want {
				t.Errorf("LetGo returns %v for a path that is %s", got, d.State)
			}
		})
	}
}

// Device names change, so a missing disk may appear at the path of a removed one.
func TestNoPathIsForgottenWhileADiskIsMissing(t *testing.T) {
	for name, c := range map[string]struct {
		third      membership.Disk
		configured string
		want       []string
	}{
		"a disk is missing":      {ownDisk(5), "", []string{"removed"}},
		"a disk is detached":     {membership.Disk{ID: 5, Node: 1, State: membership.DiskDetached}, "", nil},
		"a disk is elsewhere":    {membership.Disk{ID: 5, Node: 2, State: membership.DiskOK}, "", nil},
		"the path is configured": {membership.Disk{ID: 5, Node: 2}, "removed", []string{"removed"}},
	} {
		t.Run(name, func(t *testing.T) {
			c.third.UUID = membership.UUID{5}
			x := newTable(t, ownDisk(4), c.third)
			x.unplugged("removed", ident(3, 3, 1))
			working := x.open("works", ident(4, 4, 1))
			x.p.Forget(x.s, func(path string) bool { return path == c.configured })
			if got := x.p.Others(working); !slices.Equal(got, c.want) {
				t.Errorf("the other paths are %q, want %q", got, c.want)
			}
		})
	}
}

func TestADepartedDiskKeepsItsMetadataBackupForAVolumeThatWasGivenUp(t *testing.T) {
	v := &membership.Volume{Data: &raid.Volume{ID: 1}}
	s, has := &membership.State{NextVolume: 2, Volumes: []*membership.Volume{v}}, membership.Holdings{{Vol: 1, MiB: 8}}
	if MayBeNeeded(s, has) {
		t.Error("the volume has all its data on other disks")
	}
	if v.GivenUp = v.GivenUp.With(3); !MayBeNeeded(s, has) {
		t.Error("the only copy of the volume's data could no longer be recovered")
	}
}

func TestOnlyALeavingNodeTakesARefusalForItsRemoval(t *testing.T) {
	for name, c := range map[string]struct {
		leaving, refused bool
		orphanedMiB      uint64
		want             string
	}{
		"leaving and refused": {true, true, 0, "release a, erase a"},
		"only leaving":        {true, false, 0, ""},
		"only refused":        {false, true, 0, ""},
		"with orphaned data":  {true, true, 1, ""},
	} {
		t.Run(name, func(t *testing.T) {
			x := newTable(t, ownDisk(3))
			x.s.Nodes = []membership.Node{{ID: 1, Held: true, Leaving: c.leaving}}
			x.s.Disks[0].OrphanedMiB = c.orphanedMiB
			x.open("a", ident(3, 3, 1))
			x.s = AfterRemoval(x.s, 1, func() bool { return c.refused })
			x.expect(0, c.want)
		})
	}
}
