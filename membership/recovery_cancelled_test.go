package membership

import (
	"testing"

	"clade/raid"
)

// changingLayout returns a cluster whose 2+1 volume, active in epoch 1, is becoming a mirror on two
// of its own disks. The destination shards have generation 8.
func changingLayout(t *testing.T) *State {
	s := recoverState(t, 1, "db")
	d := s.Volumes[0].Data
	d.Epoch, d.LastActive, d.Ver = 1, 1, 9
	d.Recoding.Layout = raid.Layout{K: 1, M: 1, UnitBytes: d.Layout.UnitBytes}
	for i := range 2 {
		to := raid.Placement{Disk: raid.DiskID(i + 1), Gen: 8}
		d.Dests = append(d.Dests, raid.DestShard{Position: i, Placement: to,
			Regions: d.Extents[0].As(d.Layout, d.Recoding.Layout).Regions})
	}
	return s
}

// After a cutover, the destination shards may be the only copy of the data.
func TestARecoveryForgetsAMigrationOnlyIfADiskHasDeletedItsDestination(t *testing.T) {
	disk := func(epoch raid.Epoch, gen, moving uint64, in ...raid.DiskID) FoundVolume {
		list := &raid.InSyncList{Epoch: epoch, No: 1, In: in, Places: raid.Places{Extents: 1, Moving: moving}}
		return FoundVolume{Fence: epoch, Gen: gen, InSyncList: list}
	}
	deleted, later, keeps := disk(1, 1, 8, 1, 2, 3), disk(2, 1, 8, 1, 2, 3), disk(1, 8, 8, 1, 2, 3)
	damaged := *edited(deleted, func(x *FoundVolume) { x.Damaged = true })
	type disks = map[byte]FoundVolume
	for name, c := range map[string]struct {
		disks           disks
		forgets, forces bool
	}{
		"it was cancelled":            {disks{1: deleted, 2: deleted, 3: deleted}, true, false},
		"in a later epoch":            {disks{1: later, 2: later, 3: later}, true, true},
		"and too few disks are found": {disks{1: later}, false, false},
		"the disks have their shards": {disks{1: keeps, 2: keeps, 3: deleted}, false, false},
		"an image from before it":     {disks{1: disk(0, 1, 0, 1, 2, 3), 2: keeps, 3: deleted}, false, false},
		"a disk without a list":       {disks{1: {Gen: 1}, 2: keeps, 3: deleted}, false, false},

		// Disk 1 may have served the mirror alone, so the volume has to be forced.
		"a damaged disk lacks its own": {disks{1: damaged, 2: keeps, 3: deleted}, false, true},
		"a disk of another cluster":    {disks{2: keeps, 3: deleted, 7: deleted}, false, true},
	} {
		s := mustRecover(t, changingLayout(t), founding(2, c.disks))
		expect(t, name+": forgotten", len(s.Volume(1).Data.Dests) == 0, c.forgets)
		expect(t, name+": forced", s.Volume(1).Data.Forced, c.forces)
		again := mustRecover(t, s, founding(3, c.disks))
		expect(t, name+": forced by the next recovery", again.Volume(1).Data.Forced, c.forces)
	}
}
