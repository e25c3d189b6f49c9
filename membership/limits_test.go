package membership

import (
	"errors"
	"fmt"
	"testing"

	"clade/aoe"
	"clade/raid"
)

const tib = 1 << 20 // MiB

// largeCluster returns three nodes with twelve disks of 15 TB each.
func largeCluster(t *testing.T, level int) *machine {
	m := newClusterAt(t, level, 3, 12)
	for i := range m.s.Disks {
		m.s.Disks[i].CapacityMiB = 15e12 >> 20
	}
	return m
}

func TestLargeVolumesGetLargeExtents(t *testing.T) {
	for _, c := range []struct {
		level     Capability
		sizeMiB   uint64
		extentMiB uint32
		want      int
	}{
		{capLargeExtents, 4 * tib, 0, 4096},
		{capLargeExtents, 4*tib + 1, 0, 2049},
		{capLargeExtents, 100 * tib, 0, 3200},
		{capLargeExtents, 300 * tib, 0, 2400},
		{capLargeExtents, 5 * tib, 1024, 5120},
		{capLargeExtents - 1, 5 * tib, 0, 5120},
	} {
		m, create := largeCluster(t, int(c.level)), createCmd(1, 2, 1, c.sizeMiB)
		create.ExtentMiB = c.extentMiB
		m.must(1, create)
		if got := len(m.vol().Data.Extents); got != c.want {
			t.Errorf("%+v: %d extents", c, got)
		}
	}
	m := largeCluster(t, MaxFeatureLevel)
	m.must(1, createCmd(1, 2, 1, 1024))
	m.must(1, &Grow{Vol: 1, SizeBytes: 100 << 40})
	if got := len(m.vol().Growth.Extents); got != 3200 {
		t.Errorf("a small volume grows by %d extents", got)
	}
}

func TestALargeVolumeCanTakeAllSpace(t *testing.T) {
	m := largeCluster(t, MaxFeatureLevel)
	short, ok := errors.AsType[*noSpaceError](m.apply(1, createCmd(1, 2, 1, maxVolumeBytes>>20)).Err)
	if !ok || short.fitsMiB < 24*(15e12>>20-512) {
		t.Fatalf("the refusal is %v", short)
	}
	m.must(1, createCmd(1, 2, 1, short.fitsMiB))
	if d := m.vol().Data; len(d.Extents) > extentsGoal || extentsMiB(d.Layout, d.Extents) != short.fitsMiB {
		t.Errorf("%d extents hold %d of %d MiB", len(d.Extents), extentsMiB(d.Layout, d.Extents), short.fitsMiB)
	}
	for _, d := range m.s.Space() {
		if d.FreeMiB < 0 {
			t.Errorf("disk %d is overcommitted by %d MiB", d.ID, -d.FreeMiB)
		}
	}
}

// The third machine holds one shard of each extent only if its disks are filled to the last GiB.
func TestLargeExtentsCostNoFaultTolerance(t *testing.T) {
	m := largeCluster(t, MaxFeatureLevel)
	const smallMiB = 4*tib + 15<<10
	for _, id := range m.s.DisksOf(3) {
		m.s.Disk(id).CapacityMiB = smallMiB
	}
	c := createCmd(1, 2, 1, 2*12*smallMiB)
	c.Domain = DomainDisk
	m.must(1, c)
	if got := c.allocation(m.s).crowding(m.vol().Data.Extents) % (raid.ShardsMax + 1); got != 1 {
		t.Errorf("an extent has %d shards on one machine", got)
	}
}

// Each limit is reached with commands. One more is refused, names the limit, and changes nothing.
func TestLimitsOfTheMetadata(t *testing.T) {
	host := func(i, macs int) Body {
		c := &HostAdd{Name: fmt.Sprint("h", i)}
		for port := range macs {
			c.MACs = append(c.MACs, aoe.MAC{2, 0x11, 0, byte(i >> 8), byte(i), byte(port)})
		}
		return c
	}
	m := newClusterAt(t, MaxFeatureLevel, 3, 0)
	reach := func(from, limit int, nth func(int) Body) {
		t.Helper()
		for i := from; i <= limit; i++ {
			m.must(1, nth(i))
		}
		m.refuses(nth(limit+1), ErrNoSpace, fmt.Sprint(limit))
	}
	reach(4, MaxNodes, func(i int) Body {
		return &NodeJoin{Name: fmt.Sprint("n", i), Key: UUID{byte(i)}, Node: infoAt(i, MaxFeatureLevel)}
	})
	m.refuses(host(0, MaxHostMACs+1), ErrInvalid, "1 to 16")
	reach(1, MaxHosts, func(i int) Body { return host(i, MaxHostMACs) })
	reach(1, MaxDisks, func(i int) Body {
		return &DiskAdd{Node: raid.NodeID(1 + i%3), UUID: UUID{1, byte(i >> 8), byte(i)}, CapacityMiB: 1000,
			Label: fmt.Sprint("d", i)}
	})
	shared := createCmd(1, 2, 1, 8)
	for i := range MaxAttached + 1 {
		shared.Hosts = append(shared.Hosts, fmt.Sprint("h", i+1))
	}
	m.refuses(shared, ErrInvalid, "256 hosts")
	shared.Hosts = shared.Hosts[:MaxAttached]
	m.must(1, shared)
	reach(1, MaxGroups, func(i int) Body { return &GroupCreate{Name: fmt.Sprint("g", i)} })
	roundTrip(t, m.s)
}

func TestTheLimitOfGroupSnapshots(t *testing.T) {
	m := grouped(t)
	m.takeSet("first", SetManual)
	for len(m.s.Groups.Sets) < MaxSets-1 { // taking them one by one would copy the list each time
		m.s.Groups.Sets = append(m.s.Groups.Sets, m.s.Groups.Sets[0])
	}
	m.takeSet("last", SetManual)
	m.refuses(&SetBegin{Group: 1, Name: "more", Kind: SetManual, Nonce: Nonce{8}, TimeMs: 1e12}, ErrNoSpace, "32768")
}

func TestAFullClusterAcceptsOnlyReplacements(t *testing.T) {
	nodes := newClusterAt(t, MaxFeatureLevel, SupportedNodes, 0).s.Nodes
	join := &NodeJoin{Name: "new"}
	if err := join.CheckLimit(nodes[1:]); err != nil {
		t.Error(err)
	}
	for _, c := range []struct {
		first Node
		want  error
	}{
		{Node{Term: 1, Held: true}, ErrNoSpace},
		{Node{}, ErrNoSpace}, // it has not started yet
		{Node{Name: "new"}, nil},
		{Node{Term: 2}, nil},
		{Node{Term: 1, Held: true, Draining: true}, nil},
	} {
		nodes[0] = c.first
		if err := join.CheckLimit(nodes); !errors.Is(err, c.want) {
			t.Errorf("with %+v: %v", c.first, err)
		}
	}
}

func TestVolumesOnHardDisksGetALargerWindow(t *testing.T) {
	for _, c := range []struct {
		level Capability
		class DiskClass
		want  uint8
	}{{capHardDiskMACs, ClassHDD, 8}, {capHardDiskMACs, ClassSSD, 4}, {capHardDiskMACs - 1, ClassHDD, 4}} {
		m := newClusterAt(t, int(c.level), 3, 1)
		m.s.SectorCount = JumboSectors
		for i := range m.s.Disks {
			m.s.Disks[i].Class = c.class
		}
		m.must(1, createCmd(1, 2, 1, 8))
		if got := m.vol().Identity.MACs; got != c.want {
			t.Errorf("%+v: %d MACs", c, got)
		}
	}
}

func TestTheMostAddedParityShards(t *testing.T) {
	m := largeCluster(t, MaxFeatureLevel)
	create := createCmd(1, 2, 1, 4*tib) // 4,096 extents
	create.Domain = DomainDisk
	create.Disks = raid.NewDiskSet(1, 2, 3)
	m.must(1, create)
	spare := raid.NewDiskSet(4, 5, 6, 7, 8, 9, 10, 11, 12)
	m.refuses(&VolumeMove{Vol: 1, Parity: 10, For: spare}, ErrInvalid, "32768")
	m.must(1, &VolumeMove{Vol: 1, Parity: 9, For: spare})
	if shards, err := m.vol().parityShards(m.s); err != nil || len(shards) != 32768 {
		t.Errorf("%d shards are placed: %v", len(shards), err)
	}
}
