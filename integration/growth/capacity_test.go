package growth_test

import (
	"flag"
	"testing"
)

var long = flag.Bool("growth.long", false, "also count the work of 30 nodes")

// The smaller cluster has three nodes with six disks of 15 TB each, and a volume of 10 TiB.
func TestWorkDoesNotGrowWithCapacity(t *testing.T) {
	binary := build(t)
	const workload = "TestCapacityWorkload"
	stages := []string{"a new volume and its snapshot", "ordinary operation", "a failover and a return"}
	small := countStages(t, binary, workload, len(stages))
	type larger struct {
		tenTimes, flag   string
		factor, constant int
	}
	cases := []larger{
		{"the disk size", "-workload-disk-tb=150", 2, 200_000},
		{"the volume size", "-workload-volume-tib=100", 2, 200_000},
		{"the disks", "-workload-disks=60", 30, 200_000}, // linear, with slack for searches
	}
	if *long {
		// The counts are sums over all nodes, so linear work on each grows a hundred times. The
		// constant allows each node short linear searches for every peer's messages.
		cases = append(cases, larger{"the nodes", "-workload-nodes=30", 300, 30 * 25_000})
	}
	for _, c := range cases {
		large := countStages(t, binary, workload, len(stages), c.flag)
		for i, stage := range stages {
			compare(t, "ten times "+c.tenTimes+": "+stage, small[i], large[i], c.factor, c.constant)
		}
	}
}
