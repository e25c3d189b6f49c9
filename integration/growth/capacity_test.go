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
		tenTimes, flag string
		factor         int
	}
	cases := []larger{
		{"the disk size", "-workload-disk-tb=150", 2},
		{"the volume size", "-workload-volume-tib=100", 2},
		{"the disks", "-workload-disks=60", 30}, // linear, with slack for searches
	}
	if *long {
		// Every node receives a list of nodes from every other one, and the counts are sums over
		// all nodes. The limit of 32 nodes keeps that affordable.
		const cubic = (30 * 29 * 29) / (3 * 2 * 2)
		cases = append(cases, larger{"the nodes", "-workload-nodes=30", cubic})
	}
	for _, c := range cases {
		large := countStages(t, binary, workload, len(stages), c.flag)
		for i, stage := range stages {
			compare(t, "ten times "+c.tenTimes+": "+stage, small[i], large[i], c.factor, 200_000)
		}
	}
}
