package membership

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"clade/raid"
)

// TestPlacementFindsAllTheRoomThereIs, however a node's room is divided among its disks. Older binaries order nodes by their roomiest disk, and
// all replicas must agree.
func TestPlacementFindsAllTheRoomThereIs(t *testing.T) {
	for level, want := range map[int]uint64{levelGrow: 15, levelRoom: 24} {
		m := newClusterAt(t, level, 4, 0)
		for i := range 14 {
			node, gib := raid.NodeID(3+i%2), uint64(4)
			if i < 2 {
				node, gib = raid.NodeID(1+i), 12
			}
			m.must(1, &DiskAdd{Node: node, UUID: UUID{byte(i + 1)}, CapacityMiB: gib << 10, Label: "d"})
		}
		c := createCmd(1, 2, 1, (want+1)<<11)
		c.ExtentMiB = 2048
		if r := m.apply(1, c); !errors.Is(r.Err, ErrNoSpace) {
			t.Errorf("level %d, %d extents: %v", level, want+1, r.Err)
		}
		c.SizeBytes = want << 31
		m.must(1, c)
	}
}

// TestFitsSaysWhatPlaceFinds compares the two for clusters of all shapes, most of them nearly full.
func TestFitsSaysWhatPlaceFinds(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	found := 0
	for range 5000 {
		s := &State{FeatureLevel: levelRoom}
		for i := range 2 + r.IntN(5) {
			s.Nodes = append(s.Nodes, Node{ID: raid.NodeID(i + 1)})
			for range 1 + r.IntN(3) {
				s.Disks = append(s.Disks, Disk{ID: raid.DiskID(len(s.Disks) + 1), Node: raid.NodeID(i + 1), State: DiskOK, CapacityMiB: r.Uint64N(30)})
			}
		}
		k := 1 + r.IntN(3)
		c := Create{Layout: raid.Layout{K: k, M: r.IntN(3)}, ExtentMiB: uint32(k * (1 + r.IntN(5))), Domain: []FailureDomain{DomainNode, DomainDisk}[r.IntN(2)]}
		c.SizeBytes = uint64(c.ExtentMiB) << 20 * (1 + r.Uint64N(12))
		_, err := c.allocation(s).place(s)
		if c.allocation(s).fits(s) != (err == nil) {
			t.Fatalf("%+v on %+v: fits says %v, place %v", c, s.Disks, c.allocation(s).fits(s), err)
		}
		if err == nil {
			found++
			continue
		}
		if _, room, _ := strings.Cut(err.Error(), "there is space for "); room != "" { // what it says can be had
			mib := uint64(0)
			_, _ = fmt.Sscan(room, &mib)
			c.SizeBytes = mib << 20
			if _, again := c.allocation(s).place(s); mib > 0 && again != nil {
				t.Fatalf("%+v on %+v: %v, then %v", c, s.Disks, err, again)
			}
		}
	}
	if found < 500 || found > 4500 {
		t.Errorf("room was found %d times of 5000", found)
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

// TestANewVolumeAvoidsNodesThatAreDown, also if the disks are smaller than a whole extent.
func TestANewVolumeAvoidsNodesThatAreDown(t *testing.T) {
	for _, c := range []struct {
		k, m, sizeMiB int
		thin          bool
		want          raid.DiskSet
	}{
		{1, 0, 100, false, raid.DiskSet{3}},
		{1, 1, 1 << 20, true, raid.DiskSet{3, 4}},
		{2, 1, 100, false, raid.DiskSet{1, 3, 4}}, // degraded, but served
	} {
		m := newClusterAt(t, levelMoves, 4, 1)
		for i := range m.s.Disks {
			m.s.Disks[i].CapacityMiB = []uint64{1000, 1000, 770, 700}[i]
		}
		cmd := createCmd(1, c.k, c.m, uint64(c.sizeMiB))
		cmd.Thin = c.thin
		cmd.Prefer(m.s, raid.DiskSet{3, 4})
		m.must(1, cmd)
		if got := m.vol().Data.Disks(); !slices.Equal(got, c.want) {
			t.Errorf("%d+%d is on disks %v, want %v", c.k, c.m, got, c.want)
		}
	}
}

func TestAFullClusterNamesTheFreeSpaceThatADiskHas(t *testing.T) {
	m := newClusterAt(t, levelMoves, 3, 1)
	m.s.Disk(3).CapacityMiB = 662
	r := m.apply(1, createCmd(1, 2, 1, 2048))
	if !errors.Is(r.Err, ErrNoSpace) || !strings.Contains(r.Err.Error(), "1324 MiB more (disk 3 has 662 MiB left)") {
		t.Error(r.Err)
	}
}
