package membership

import (
	"errors"
	"strings"
	"testing"

	"clade/raid"
)

// inPieces is a cluster of three nodes with a disk of 3000 MiB each, on which volumes 2, 4 and 5 are left of five with shards of 500 MiB.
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

// TestRoomInPieces: what is refused names what fits, and that does fit.
func TestRoomInPieces(t *testing.T) {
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
		t.Error("one disk in pieces is enough")
	}
	if err := c.FitFreeRuns(m.s, nil); err != nil {
		t.Errorf("disks that take shards in pieces: %v", err)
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

// TestAnotherDiskHasTheRoomInOnePiece: it is chosen, although it has less room.
func TestAnotherDiskHasTheRoomInOnePiece(t *testing.T) {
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
