package raidtest

import "clade/raid"

// MigratingVolume returns a 2+1 volume with two extents on disks 1 to 3, whose shards on disk 3 are
// being migrated to disk 4.
func MigratingVolume() *raid.Volume {
	shards := []raid.Placement{{Disk: 1, Gen: 1}, {Disk: 2, Gen: 1}, {Disk: 3, Gen: 1}}
	to := raid.Placement{Disk: 4, Gen: 6}
	v := &raid.Volume{
		ID: 1, Layout: raid.Layout{K: 2, M: 1, UnitBytes: raid.BlockBytes}, Size: 10 << 20,
		Epoch: 5, Ver: 7, Active: true,
		Extents: []raid.Extent{{Regions: 2, Shards: shards}, {Regions: 3, Shards: shards}},
		Dests:   []raid.DestShard{{Extent: 0, Position: 2, Placement: to}, {Extent: 1, Position: 2, Placement: to}},
	}
	for d := raid.DiskID(1); d <= 4; d++ {
		v.Members = append(v.Members, raid.Member{Disk: d, InSync: true, Since: 5})
	}
	v.Members[3].Came = 5
	return v
}
