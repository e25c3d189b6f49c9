package membership_test

import (
	"reflect"
	"testing"

	"clade/aoe"
	"clade/membership"
	"clade/membership/statetest"
	"clade/raid"
)

// withHosts returns a cluster at a feature level, whose nodes know the highest one.
func withHosts(t *testing.T, level int) *statetest.Cluster {
	c := statetest.New(t, level, 3, 1)
	for i, name := range []string{"a", "b", "c"} {
		c.Must(1, &membership.HostAdd{Name: name, MACs: []aoe.MAC{{2, byte(i)}}})
		c.State.Nodes[i].MaxFeature = membership.MaxFeatureLevel
	}
	return c
}

// newVolume creates a volume with the options that c has.
func newVolume(cluster *statetest.Cluster, c membership.Create) raid.VolumeID {
	usual := statetest.Create(membership.Slot(cluster.State.NextVolume), 2, 1, 16)
	c.Slot, c.Name, c.SizeBytes, c.Layout = usual.Slot, usual.Name, usual.SizeBytes, usual.Layout
	return cluster.Must(1, &c).Volume
}

func TestAVolumeStaysSharedUntilAnExclusiveAttach(t *testing.T) {
	c := withHosts(t, int(membership.CapShared))
	vol, a, b := newVolume(c, membership.Create{Nobody: true}), []string{"a"}, []string{"b"}
	for i, step := range []struct {
		change membership.AccessChange
		shared bool
	}{
		{&membership.VolumeAttach{Vol: vol, Hosts: a}, false},
		{&membership.VolumeAttach{Vol: vol, Hosts: a, Shared: true}, true},
		{&membership.VolumeDetach{Vol: vol, Everybody: true}, true},
		{&membership.VolumeAttach{Vol: vol, Hosts: a, Exclusive: true}, false},
		{&membership.VolumeAttach{Vol: vol, Hosts: b}, true},
		{&membership.VolumeDetach{Vol: vol, Hosts: b}, true},
	} {
		step.change.After(c.State.Applied)
		c.Must(1, step.change.(membership.Body))
		if got := c.State.Volume(vol).Access.Shared; got != step.shared {
			t.Errorf("after step %d, shared is %t", i, got)
		}
	}
	c.Rejects(&membership.VolumeAttach{Vol: vol, Hosts: b, Exclusive: true, Seen: c.State.Applied}, membership.ErrInUse)
	c.Rejects(&membership.VolumeAttach{Vol: vol, Hosts: a, Exclusive: true, Shared: true}, membership.ErrInvalid)
	if !c.State.Volume(newVolume(c, membership.Create{Hosts: []string{"a", "b"}})).Access.Shared {
		t.Error("a volume that is created with two hosts is not shared")
	}
}

func TestAnUpgradeClosesOnlyFutureVolumes(t *testing.T) {
	c := withHosts(t, int(membership.CapShared)-1)
	want := map[raid.VolumeID]membership.Access{}
	for _, hosts := range [][]string{nil, {"a"}, {"a", "b"}} {
		vol := newVolume(c, membership.Create{Hosts: hosts})
		access := c.State.Volume(vol).Access
		access.Shared = len(hosts) > 1
		want[vol] = access
	}
	c.Must(1, &membership.SetFeatureLevel{Level: int(membership.CapShared)})
	for vol, access := range want {
		if got := c.State.Volume(vol).Access; !reflect.DeepEqual(got, access) {
			t.Errorf("the access of volume %d is %+v, want %+v", vol, got, access)
		}
	}
	if c.State.Volume(newVolume(c, membership.Create{})).Access.Admits(aoe.MAC{2}) {
		t.Error("a new volume admits a host")
	}
}

func boot(c *statetest.Cluster, id raid.NodeID, physical bool) {
	c.Must(id, &membership.NodeBoot{Node: id, Term: c.State.Node(id).Term, Proof: true, Physical: physical,
		Info: statetest.Info(int(id), membership.MaxFeatureLevel)})
}

// expectStrict compares the modes of all volumes, and then that of a new one, after a restart.
func expectStrict(c *statetest.Cluster, want ...bool) {
	c.T.Helper()
	restored, err := membership.Restore(c.State.Snapshot())
	if err != nil {
		c.T.Fatal(err)
	}
	c.State = restored
	var got []bool
	for _, v := range c.State.Volumes {
		got = append(got, v.Strict)
	}
	if got = append(got, new(membership.Create).StrictIn(c.State)); !reflect.DeepEqual(got, want) {
		c.T.Errorf("strict is %v, want %v", got, want)
	}
}

func TestStrictFollowsTheNodesUnlessChosen(t *testing.T) {
	c := statetest.New(t, int(membership.CapAutoStrict), 3, 1)
	const guest = 4
	c.State.Nodes = append(c.State.Nodes, membership.Node{ID: guest, Name: "n4"})
	c.State.NextNode++
	newVolume(c, membership.Create{})
	newVolume(c, membership.Create{Strict: true})
	newVolume(c, membership.Create{NotStrict: true})
	c.Must(1, &membership.SetStrict{Vol: newVolume(c, membership.Create{})})
	expectStrict(c, false, true, false, false, false)
	boot(c, guest, false)
	boot(c, 1, true)
	expectStrict(c, true, true, false, false, true)
	c.Must(1, &membership.NodeRemove{Node: guest})
	expectStrict(c, false, true, false, false, false)

	c.Must(1, &membership.SetDefaultStrict{On: false})
	newVolume(c, membership.Create{})
	expectStrict(c, false, true, false, false, false, false)
	boot(c, 2, false)
	expectStrict(c, true, true, false, false, false, false)
}

func TestAnUpgradeMakesVolumesStrictUnlessAllNodesArePhysical(t *testing.T) {
	for _, physical := range [][]raid.NodeID{nil, {1, 2}, {1, 2, 3}} {
		c := withHosts(t, int(membership.CapAutoStrict)-1)
		newVolume(c, membership.Create{})
		newVolume(c, membership.Create{Strict: true})
		boot(c, 3, false)
		expectStrict(c, false, true, false)
		c.Must(1, &membership.SetFeatureLevel{Level: int(membership.CapAutoStrict), Physical: physical})
		expectStrict(c, len(physical) < 3, true, len(physical) < 3)
	}
}

func TestAnUpgradeKeepsWhatAnOperatorHasChosen(t *testing.T) {
	c := withHosts(t, int(membership.CapAutoStrict)-1)
	chosen := newVolume(c, membership.Create{})
	newVolume(c, membership.Create{})
	c.Must(1, &membership.SetFeatureLevel{Level: int(membership.CapAutoStrict),
		Chosen: membership.Choices{Open: true, NotStrict: true, NotStrictVolumes: []raid.VolumeID{chosen}}})
	boot(c, 3, false)
	expectStrict(c, false, true, false)
	if !c.State.Volume(newVolume(c, membership.Create{})).Access.Admits(aoe.MAC{2}) {
		t.Error("a new volume is closed")
	}
}
