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

// migrating returns what a disk holds whose newest shard has generation gen, and whose in-sync list
// names the migration of generation moving.
func migrating(epoch raid.Epoch, gen, moving uint64, in ...raid.DiskID) FoundVolume {
	list := &raid.InSyncList{Epoch: epoch, No: 1, In: in, Places: raid.Places{Extents: 1, Moving: moving}}
	return FoundVolume{Fence: epoch, Gen: gen, InSyncList: list}
}

// After a cutover, the destination shards may be the only copy of the data.
func TestARecoveryForgetsAMigrationOnlyIfADiskHasDeletedItsDestination(t *testing.T) {
	deleted, later, keeps := migrating(1, 1, 8, 1, 2, 3), migrating(2, 1, 8, 1, 2, 3), migrating(1, 8, 8, 1, 2, 3)
	damaged := *edited(deleted, func(x *FoundVolume) { x.Damaged = true })
	next, grown := migrating(2, 12, 12, 1, 2, 3), migrating(2, 1, 8, 1, 2, 3)
	grown.InSyncList.Places.Extents = 2
	without1 := migrating(2, 8, 8, 2, 3)
	type disks = map[byte]FoundVolume
	for name, c := range map[string]struct {
		disks           disks
		forgets, forces bool
	}{
		"it was cancelled":            {disks{1: deleted, 2: deleted, 3: deleted}, true, false},
		"in a later epoch":            {disks{1: later, 2: later, 3: later}, true, true},
		"and too few disks are found": {disks{1: later}, false, false},
		"the disks have their shards": {disks{1: keeps, 2: keeps, 3: deleted}, false, false},
		"an image from before it":     {disks{1: migrating(0, 1, 0, 1, 2, 3), 2: keeps, 3: deleted}, false, false},
		"a disk without a list":       {disks{1: {Gen: 1}, 2: keeps, 3: deleted}, false, false},
		"a stale disk lacks its own":  {disks{1: deleted, 2: without1, 3: without1}, false, false},
		"an unknown growth as well":   {disks{1: grown, 2: grown, 3: grown}, true, true},

		// Disk 1 may have served the mirror alone, so the volume has to be forced.
		"a damaged disk lacks its own":  {disks{1: damaged, 2: keeps, 3: deleted}, false, true},
		"the newest list names another": {disks{1: deleted, 2: next, 3: next}, false, true},
		"a disk of another cluster":     {disks{2: keeps, 3: deleted, 7: deleted}, false, true},
	} {
		s := mustRecover(t, changingLayout(t), founding(2, c.disks))
		expect(t, name+": forgotten", len(s.Volume(1).Data.Dests) == 0, c.forgets)
		expect(t, name+": forced", s.Volume(1).Data.Forced, c.forces)
		again := mustRecover(t, s, founding(3, c.disks))
		expect(t, name+": forced by the next recovery", again.Volume(1).Data.Forced, c.forces)
	}
}

func TestOnlyADiskWithSourceShardsOfTheVolumeProvesACancellation(t *testing.T) {
	m := full(t)
	f := reporting(m.s, listOf(m.vol().Data), raid.DiskSet{1, 2, 3, 4})
	f.Disks[3].Volumes[0].Shards, f.Disks[3].Volumes[0].Gen = 0, 0
	expect(t, "an empty destination disk", len(mustRecover(t, m.s, f).Volume(1).Data.Dests), 2)

	keeps, other := migrating(1, 8, 8, 1, 2, 3), migrating(1, 1, 8, 1, 2, 3)
	f = founding(2, map[byte]FoundVolume{1: keeps, 2: keeps, 3: keeps})
	other.ID, other.Shards = 2, 1
	f.Disks[0].Volumes = append(f.Disks[0].Volumes, other)
	expect(t, "a shard of another volume", len(mustRecover(t, changingLayout(t), f).Volume(1).Data.Dests), 2)
}

// A forced volume starts from the first disks that return, so it stays forced only while it must.
func TestTheNextRecoveryDoesNotForceAVolumeNeedlessly(t *testing.T) {
	type disks = map[byte]FoundVolume
	all := func(x FoundVolume) disks { return disks{1: x, 2: x, 3: x} }
	cancelled, copying := migrating(2, 1, 8, 1, 2, 3), migrating(2, 8, 8, 1, 2, 3)
	outdated := migrating(1, 1, 8, 1, 2, 3)
	outdated.Fence = 2
	for name, c := range map[string]struct{ first, second disks }{
		"too few disks are found":         {all(cancelled), disks{1: cancelled}},
		"no disk has a list":              {all(cancelled), all(FoundVolume{})},
		"the list names no migration":     {all(cancelled), all(migrating(2, 1, 0, 1, 2, 3))},
		"the list is from a known epoch":  {all(cancelled), all(outdated)},
		"the list is from after recovery": {all(cancelled), all(migrating(3, 1, 8, 1, 2, 3))},
		"the missing disk has returned":   {disks{2: copying, 3: copying}, all(copying)},
	} {
		s := mustRecover(t, changingLayout(t), founding(2, c.first))
		expect(t, name+": forced at first", s.Volume(1).Data.Forced, true)
		s = mustRecover(t, s, founding(3, c.second))
		expect(t, name+": forced again", s.Volume(1).Data.Forced, false)
	}
}

func TestACancelledMigrationIsForgottenAlthoughNewerWritesAreLost(t *testing.T) {
	s, cancelled := changingLayout(t), migrating(2, 1, 8, 1, 2, 3)
	s.Recoveries.Floors = Floors{{Vol: 1, Floor: raid.Floor{Epoch: 2, Steps: 9}}}
	f := founding(2, map[byte]FoundVolume{1: cancelled, 2: cancelled, 3: cancelled})
	expect(t, "loss", s.Fates(f)[0].Loss, LossNewer)
	expect(t, "destination shards", mustRecover(t, s, f).Volume(1).Data.Dests, nil)
}
