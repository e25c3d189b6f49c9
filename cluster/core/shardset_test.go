package core

import (
	"testing"

	"clade/membership"
	"clade/raid"
)

// A Raft snapshot takes a node from one state to any later one. If the node missed a change of
// shards, its disks would keep space that the cluster counts as free.
func TestAShrinkAndAGrowthDoNotCancelOut(t *testing.T) {
	volume := func(extents ...raid.Placement) *membership.Volume {
		v := &membership.Volume{Data: &raid.Volume{}}
		for _, p := range extents {
			v.Data.Extents = append(v.Data.Extents, raid.Extent{Regions: 1, Shards: []raid.Placement{p}})
		}
		return v
	}
	first, second := raid.Placement{Disk: 1}, raid.Placement{Disk: 4, Gen: 3}
	before := volume(first, second)
	for name, after := range map[string]*membership.Volume{
		"shrunk":                       volume(first),
		"grown again on the same disk": volume(first, raid.Placement{Disk: 4, Gen: 9}),
		"grown again on another disk":  volume(first, raid.Placement{Disk: 2, Gen: 9}),
	} {
		if !shardSetChanged(before, after) {
			t.Errorf("%s: the change is not noticed", name)
		}
	}
	if shardSetChanged(before, volume(first, second)) {
		t.Error("an unchanged volume counts as changed")
	}
}
