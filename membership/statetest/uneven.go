package statetest

import (
	"math/rand/v2"
	"testing"

	"clade/membership"
)

// Uneven returns a random cluster without volumes. Its disks differ in size and class, some of its
// nodes are drained, and it may have racks.
func Uneven(t *testing.T, r *rand.Rand) *Cluster {
	t.Helper()
	c := New(t, int(membership.CapKeys)-1, 1+r.IntN(7), 1+r.IntN(3)) // at this level, nodes join without keys
	c.State.FeatureLevel = membership.MaxFeatureLevel
	racks := pick(r, [][]string{{""}, {"a", "b"}, {"a", "b", "c"}})
	for i := range c.State.Nodes {
		c.State.Nodes[i].Rack = pick(r, racks)
		c.State.Nodes[i].Draining = r.IntN(5) == 0
	}
	classes := []membership.DiskClass{membership.ClassSSD, membership.ClassHDD}[:1+r.IntN(2)]
	for i := range c.State.Disks {
		c.State.Disks[i].Class = pick(r, classes)
		c.State.Disks[i].CapacityMiB = 200 + r.Uint64N(3000)
	}
	return c
}
