package placement

import (
	"sort"

	"clade/raid"
)

// CrowdedCapacity returns how many extents of width shards, each of 1 MiB, fit on the disks if an
// extent may have one shard on each node, perMachine on each machine, and perRack in each rack.
func CrowdedCapacity(disks []Disk, width, perMachine, perRack int) uint64 {
	// The limits are nested, so filling the disks in any order places the most shards.
	fits := func(extents int64) bool {
		node, machine, rack := map[raid.NodeID]int64{}, map[raid.NodeID]int64{}, map[raid.NodeID]int64{}
		var total int64
		for _, d := range disks {
			shards := min(max(d.FreeMiB, 0), extents-node[d.Node],
				extents*int64(perMachine)-machine[d.Machine], extents*int64(perRack)-rack[d.Rack])
			node[d.Node] += shards
			machine[d.Machine] += shards
			rack[d.Rack] += shards
			total += shards
		}
		return total >= extents*int64(width)
	}
	most := int(Capacity(disks, ByNode, width, 1))
	return uint64(sort.Search(most, func(extents int) bool { return !fits(int64(extents) + 1) }))
}
