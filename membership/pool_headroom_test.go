package membership

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"clade/raid"
)

// Pools whose shards still share a machine or rack grow on uneven disks, until no part fits.
func TestAPoolThatCannotGrowHasNoHeadroom(t *testing.T) {
	for seed := range uint64(150) {
		r := rand.New(rand.NewPCG(seed, 0))
		m := newClusterAt(t, int(capGrowSeparating), 6, 1)
		layout := raid.Layout{K: 1 + r.IntN(2), M: 1 + r.IntN(2), UnitBytes: 4096}
		m.must(1, &Create{Slot: 1, Name: "thin", SizeBytes: 1 << 30, Thin: true, Layout: layout, Domain: DomainNode})
		s, v := m.s, m.s.Volumes[0]
		for i := range s.Nodes {
			machine := r.IntN(4)
			s.Nodes[i].Machine = Machine{Name: fmt.Sprint("m", machine), Named: true}
			if seed%2 == 1 {
				s.Nodes[i].Rack = fmt.Sprint("r", machine%3)
			}
			s.Disks[i].CapacityMiB = s.UsedMiB(s.Disks[i].ID) + r.Uint64N(3)*r.Uint64N(2000)
		}
		v.Domain, v.Separating = []FailureDomain{DomainMachine, DomainRack}[seed%2], true
		promised, allocated := v.PoolHeadroomMiB(s, s.Working()), uint64(0)
		for {
			c, err := v.NextPoolPart(s, s.Working(), 1<<40)
			if err != nil {
				break
			}
			extents, _ := c.place(s, v)
			allocated += extentsMiB(layout, extents)
			for _, x := range extents {
				for _, shard := range x.Shards {
					s.Disk(shard.Disk).CapacityMiB -= uint64(x.Regions)
				}
			}
		}
		if left := v.PoolHeadroomMiB(s, s.Working()); left > 0 || allocated > promised {
			t.Errorf("seed %d: %d MiB of headroom, %d allocated, %d left", seed, promised, allocated, left)
		}
	}
}
