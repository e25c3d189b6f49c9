package core

import (
	"testing"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/membership/statetest"
	"clade/raid"
)

// ssdsAndHardDisks returns three nodes. Disks 1 to 3 are SSDs, and disks 4 to 6 hard disks.
func ssdsAndHardDisks(t *testing.T) *statetest.Cluster {
	c := statetest.New(t, membership.MaxFeatureLevel, 3, 2)
	c.Must(1, &membership.DiskSetClass{Disks: raid.DiskSet{1, 2, 3}, Class: membership.ClassSSD})
	c.Must(1, &membership.DiskSetClass{Disks: raid.DiskSet{4, 5, 6}, Class: membership.ClassHDD})
	return c
}

func TestSpaceIsReclaimedInTheClassThatLacksIt(t *testing.T) {
	c := ssdsAndHardDisks(t)
	var pools []poolView
	for i, class := range []string{"ssd", "hdd", "ssd"} {
		create := statetest.Create(membership.Slot(i), 2, 1, 1024)
		create.Thin, create.Class = true, membership.NamedClass(class)
		pools = append(pools, poolView{conf: c.State.Volume(c.Must(1, create).Volume)})
	}
	for i := range 3 { // the SSDs are full
		c.State.Disks[i].CapacityMiB = c.State.UsedMiB(c.State.Disks[i].ID)
	}
	pools[0].Short = true
	pools[1].Offer = wire.Offer{Step: wire.ReclaimSnapshot, OldestMs: 1}
	if _, giver := neediest(c.State, pools); giver != nil {
		t.Errorf("a snapshot of volume %d is deleted in vain", giver.conf.ID())
	}
	pools[2].Offer = wire.Offer{Step: wire.ReclaimSnapshot, OldestMs: 2}
	if _, giver := neediest(c.State, pools); giver == nil || giver.conf.ID() != 3 {
		t.Errorf("the space is released by %+v", giver)
	}
}

func TestADiskIsComparedWithItsClass(t *testing.T) {
	s := ssdsAndHardDisks(t).State
	wantNs := map[membership.DiskClass]int64{membership.ClassSSD: ms, membership.ClassHDD: 60 * ms}
	var known []raid.DiskHealth
	for _, d := range s.Disks {
		known = append(known, raid.DiskHealth{Disk: d.ID, DiskSpeed: raid.DiskSpeed{WriteNs: wantNs[d.Class]}})
	}
	for _, d := range s.Disks {
		if got, _ := referenceFor(s, &d, known); got.WriteNs != wantNs[d.Class] {
			t.Errorf("disk %d is compared with %+v", d.ID, got)
		}
	}
}
