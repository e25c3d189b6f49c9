package membership

import (
	"testing"

	"clade/raid"
)

// Disks 1 and 3 of a 2+1 volume are found, so the volume survives only if disk 3 was in sync. The
// newest in-sync list is from epoch 5, and does not name disk 3.
func TestTheNewerOfMetadataAndInSyncListDecidesWhetherADiskIsStale(t *testing.T) {
	for name, c := range map[string]struct {
		member raid.Member
		want   Loss
	}{
		"it dropped out during epoch 5": {raid.Member{Disk: 3, InSync: true, Since: 5}, LossData},
		"it was resynced in epoch 6":    {raid.Member{Disk: 3, InSync: true, Since: 6}, LossNone},
		"and has dropped out again":     {raid.Member{Disk: 3, Since: 6}, LossData},
	} {
		s := recoverState(t, 1, "db")
		d := s.Volume(1).Data
		d.Epoch, d.LastActive, *d.Member(3) = 6, 6, c.member
		list := &raid.InSyncList{Epoch: 5, In: raid.DiskSet{1, 2}}
		f := founding(2, map[byte]FoundVolume{1: {InSyncList: list}, 3: {}})
		expect(t, name, s.Fates(f)[0].Loss, c.want)
	}
}

// Disks allocate the shards of a growth in advance. Hosts can write to them only in a later epoch.
func TestUnknownShardsAreALossOnlyAfterALaterEpoch(t *testing.T) {
	m := servedAt(t, levelTrust)
	for epoch, want := range map[raid.Epoch]Loss{1: LossNone, 2: LossGrowth} {
		f := reporting(m.s, &raid.InSyncList{Epoch: epoch, In: raid.DiskSet{1, 2, 3}}, raid.DiskSet{1, 2, 3})
		f.Disks[0].Volumes[0].Gen = m.vol().Data.Ver + 1
		expect(t, "loss", m.s.Fates(f)[0].Loss, want)
	}
}

func TestEachVolumeIsJudgedByItsOwnShards(t *testing.T) {
	s := recoverState(t, 1, "db", "deleted", "web")
	deleted := s.Volume(2).Data
	applyNext(t, s, &Delete{Vol: 2, Epoch: deleted.Epoch, Ver: deleted.Ver})
	applyNext(t, s, &DiskAdd{Node: 3, UUID: UUID{0xD, 4}, CapacityMiB: 1 << 20})
	db, web := FoundVolume{ID: 1, Shards: 1}, FoundVolume{ID: 3, Shards: 1}
	unknown, empty := FoundVolume{ID: 7, Shards: 1}, FoundVolume{ID: 8}
	f := &Recovery{Disks: []FoundDisk{
		{UUID: UUID{0xD, 1}, Volumes: []FoundVolume{db, web, unknown, {ID: 2, Shards: 1}}},
		{UUID: UUID{0xD, 2}, Volumes: []FoundVolume{db, unknown, empty}},
		{UUID: UUID{0xD, 4}, Volumes: []FoundVolume{{ID: 1, Fence: 1}}},  // no longer a member
		{UUID: UUID{0xE, 1}, Volumes: []FoundVolume{{ID: 9, Shards: 1}}}, // of another cluster
	}}
	var ids []raid.VolumeID
	var losses []Loss
	for _, fate := range s.Fates(f) {
		ids, losses = append(ids, fate.ID), append(losses, fate.Loss)
	}
	expect(t, "volumes", ids, []raid.VolumeID{1, 3, 7})
	expect(t, "losses", losses, []Loss{LossNone, LossData, LossVolume})
}

// Disk 3 missed the first recovery, and holds a growth that only the original cluster knew.
func TestADiskWithAnOrphanedGrowthDoesNotCountInTheNextRecovery(t *testing.T) {
	original := recoverState(t, 1, "db")
	s := mustRecover(t, original, founding(2, map[byte]FoundVolume{1: {}, 2: {}}))
	list := &raid.InSyncList{Epoch: 5, In: raid.DiskSet{2, 3}}
	grown := FoundVolume{Gen: original.Volume(1).Data.Ver + 1, InSyncList: list}
	fate := s.Fates(founding(3, map[byte]FoundVolume{1: {}, 2: {}, 3: grown}))[0]
	expect(t, "found", fate.Found, raid.DiskSet{1, 2})
	expect(t, "loss", fate.Loss, LossNone)
}

func TestALostRecoveryIsRecordedOnce(t *testing.T) {
	f := founding(3, map[byte]FoundVolume{1: {}, 2: {}, 3: {}})
	f.Disks[0].Cluster, f.Disks[1].Cluster, f.Disks[2].Cluster = UUID{2}, UUID{2}, UUID{1}
	s := mustRecover(t, recoverState(t, 1, "db"), f)
	expect(t, "ancestors", s.Recoveries.Ancestors, []UUID{{2}, {3}})
	expect(t, "the present id is a previous one", s.Was(UUID{3}), false)
}
