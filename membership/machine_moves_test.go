package membership

import (
	"testing"

	"clade/raid"
)

// wideOn returns a cluster whose first six nodes, two on each of three machines, have a volume of 4+2. Its failure domain is the node, but it
// survives the failure of any machine. The disks of further nodes are empty.
func wideOn(t *testing.T, machines string) *machine {
	t.Helper()
	m := onMachines(t, machines, 1)
	c := createCmd(1, 4, 2, 2*m.s.Disk(1).CapacityMiB)
	c.Domain, c.Disks = DomainNode, raid.DiskSet{1, 2, 3, 4, 5, 6}
	m.must(1, c)
	m.vol().Choice = Choice{}
	if most := mostOnOne(m.s, m.vol()); most != 2 {
		t.Fatalf("%d shards on a machine", most)
	}
	return m
}

func TestSpreadingCrowdsNoMachine(t *testing.T) {
	m := wideOn(t, "aabbcca")
	p := PlanMigrations(m.s, MoveOptions{Spread: true})
	if now := carryOut(t, m.s, p); mostOnOne(now, now.Volume(1)) != 2 || now.UsedMiB(7) == 0 {
		t.Errorf("%d shards on a machine, %d MiB on the new disk", mostOnOne(now, now.Volume(1)), now.UsedMiB(7))
	}
}

func TestGrowthCrowdsAMachineOnlyIfItMust(t *testing.T) {
	m := wideOn(t, "aabbcca")
	own := m.s.Disk(1).CapacityMiB
	m.s.Disk(1).CapacityMiB, m.s.Disk(2).CapacityMiB = 2*own, 2*own
	for moreMiB, want := range map[uint64]int{own: 2, 2*own + own/2: 3} {
		part, err := (&Grow{SizeBytes: m.vol().SizeBytes() + moreMiB<<20}).place(m.s, m.vol())
		if most := mostOnOne(m.s, &Volume{Data: &raid.Volume{Extents: part}}); err != nil || most != want {
			t.Errorf("%d MiB more: %d shards on a machine, want %d: %v", moreMiB, most, want, err)
		}
	}
	m.vol().Choice.Disks = m.s.Working()
	part, err := (&GrowPool{MiB: 4096, Works: m.s.Working()}).place(m.s, m.vol())
	if most := mostOnOne(m.s, &Volume{Data: &raid.Volume{Extents: part}}); err != nil || most != 2 {
		t.Errorf("a part of its pool has %d shards on a machine: %v", most, err)
	}
}

func TestEmptyingCrowdsAMachineOnlyIfItMust(t *testing.T) {
	for machines, want := range map[string]int{"aabbccac": 2, "aabbcca": 3} {
		m := wideOn(t, machines)
		m.s.Disk(7).CapacityMiB *= 4
		m.must(1, &DiskEmpty{Disk: 6, Gen: 1})
		now := carryOut(t, m.s, PlanMigrations(m.s, MoveOptions{}))
		if most := mostOnOne(now, now.Volume(1)); most != want || now.UsedMiB(6) > 0 {
			t.Errorf("%s: %d shards on a machine, want %d; %d MiB are left", machines, most, want, now.UsedMiB(6))
		}
	}
}

func TestAnotherLayoutCrowdsNoMachineNeedlessly(t *testing.T) {
	for want, l := range map[int]raid.Layout{1: {K: 2, M: 1}, 2: {K: 3, M: 2}} {
		m := wideOn(t, "aabbcca")
		for i := range m.s.Disks {
			m.s.Disks[i].CapacityMiB *= []uint64{8, 8, 5, 5, 4, 4, 8}[i]
		}
		m.asksLayout(l.K, l.M)
		twins, err := m.vol().layoutShards(m.s, nil)
		extents := make([]raid.Extent, len(m.vol().Data.Extents))
		for _, x := range twins {
			extents[x.Extent].Shards = append(extents[x.Extent].Shards, x.Placement)
		}
		if most := mostOnOne(m.s, &Volume{Data: &raid.Volume{Extents: extents}}); err != nil || most != want {
			t.Errorf("%d+%d: %d shards on a machine, want %d: %v", l.K, l.M, most, want, err)
		}
	}
}

// The room of machine a is divided among three nodes, each of which has less than the other machines.
func TestShardsFindAMachineWithSmallNodes(t *testing.T) {
	m := onMachines(t, "aaabcd", 1)
	for i := range m.s.Disks {
		m.s.Disks[i].CapacityMiB = []uint64{100, 100, 100, 200, 200, 200}[i]
	}
	c := &Create{SizeBytes: 28 * 20 << 20, Layout: raid.Layout{K: 2, M: 1}, ExtentMiB: 20, Domain: DomainNode}
	a := c.allocation(m.s)
	a.legacy = []int{1}
	extents, err := a.place(m.s)
	if most := mostOnOne(m.s, &Volume{Data: &raid.Volume{Extents: extents}}); err != nil || most != 1 {
		t.Errorf("%d shards on a machine: %v", most, err)
	}
}

func TestARetiredNodeRemembersThatItHadANeighbour(t *testing.T) {
	m := onMachines(t, "aabc", 1)
	for _, n := range []raid.NodeID{2, 4} {
		m.must(1, &NodeRetire{Node: n})
		m.must(1, &MovesDone{Node: n})
	}
	if g := m.s.Moving.Gone; len(g) != 2 || !g[0].Shared || g[1].Shared {
		t.Errorf("%+v", g)
	}
}
