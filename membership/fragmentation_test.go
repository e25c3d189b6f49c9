package membership

import (
	"errors"
	"strings"
	"testing"

	"clade/raid"
)

// inPieces returns a three-node cluster whose disks of 3000 MiB each have three separate free runs
// of 500 MiB, as if the first and third of five volumes had been deleted.
func inPieces(t *testing.T) (*machine, FreeRuns) {
	m := newClusterAt(t, levelRoom, 3, 0)
	p := FreeRuns{}
	for n := raid.NodeID(1); n <= 3; n++ {
		m.must(n, &DiskAdd{Node: n, UUID: UUID{byte(n)}, CapacityMiB: 3000})
		p[raid.DiskID(n)] = []uint64{500, 500, 500}
	}
	for _, slot := range []Slot{2, 4, 5} {
		m.must(1, &Create{Slot: slot, Name: string(rune('a' + slot)), SizeBytes: 1000 << 20, Layout: raid.Layout{K: 2, M: 1, UnitBytes: 4096}})
	}
	return m, p
}

func TestARefusalForFragmentedSpaceSuggestsSizesThatFit(t *testing.T) {
	m, p := inPieces(t)
	c := &Create{Slot: 9, Name: "v", SizeBytes: 1100 << 20, Layout: raid.Layout{K: 2, M: 1, UnitBytes: 4096}}
	err := c.FitFreeRuns(m.s, p)
	if !errors.Is(err, ErrNoSpace) || !strings.Contains(err.Error(), "largest piece has 500 MiB") ||
		!strings.Contains(err.Error(), "--extent 1000MiB, or --size 1000MiB") {
		t.Fatal(err)
	}
	for _, with := range []Create{{SizeBytes: 1100 << 20, ExtentMiB: 1000}, {SizeBytes: 1000 << 20}, {SizeBytes: 3000 << 20, ExtentMiB: 1000}} {
		with.Slot, with.Name, with.Layout = c.Slot, c.Name, c.Layout
		if err := with.FitFreeRuns(m.s, p); err != nil {
			t.Errorf("%d MiB in extents of %d: %v", with.SizeBytes>>20, with.ExtentMiB, err)
		}
	}
	if err := c.FitFreeRuns(m.s, FreeRuns{1: p[1]}); err == nil {
		t.Error("the volume is accepted although one disk is too fragmented")
	}
	if err := c.FitFreeRuns(m.s, nil); err != nil {
		t.Errorf("disks that need no contiguous space: %v", err)
	}
	g := &Grow{Vol: 1, SizeBytes: 2100 << 20}
	if err := g.FitFreeRuns(m.s, p); !errors.Is(err, ErrNoSpace) || !strings.Contains(err.Error(), "--size 2000MiB") {
		t.Errorf("growing: %v", err)
	}
	g.SizeBytes = 2000 << 20
	if err := g.FitFreeRuns(m.s, p); err != nil {
		t.Errorf("growing by what fits: %v", err)
	}
}

// The disk is chosen although it has less free space in total.
func TestADiskWithContiguousSpaceIsPreferred(t *testing.T) {
	m, p := inPieces(t)
	m.must(1, &DiskAdd{Node: 1, UUID: UUID{9}, CapacityMiB: 1200})
	c := &Create{Slot: 9, Name: "v", SizeBytes: 1100 << 20, Layout: raid.Layout{K: 2, M: 1, UnitBytes: 4096}}
	if err := c.FitFreeRuns(m.s, FreeRuns{1: p[1]}); err != nil {
		t.Fatal(err)
	}
	m.must(1, c)
	if m.s.Volume(4).Uses(1) || !m.s.Volume(4).Uses(4) {
		t.Errorf("%+v", m.s.Volume(4).Data.Members)
	}
}
