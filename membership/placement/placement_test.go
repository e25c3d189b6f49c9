package placement

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"clade/raid"
)

func randomDisks(r *rand.Rand, maxFreeMiB int64) (disks []Disk) {
	for i := range 3 + r.IntN(40) {
		node := raid.NodeID(1 + r.IntN(8))
		disks = append(disks,
			Disk{ID: raid.DiskID(i + 1), Node: node, Machine: node / 3, FreeMiB: r.Int64N(maxFreeMiB)})
	}
	return disks
}

// The heaps pick what a sort of all disks would.
func TestSpacePicksTheEmptiestDisks(t *testing.T) {
	for seed := range uint64(100) {
		r := rand.New(rand.NewPCG(seed, 8))
		domain := []Domain{ByMachine, ByNode, ByDisk}[seed%3]
		s := newSpace(randomDisks(r, 5000), domain, 0)
		var all []*Disk
		for _, x := range s.domains {
			all = append(all, x.disks...)
		}
		picked := make([]*Disk, 1+r.IntN(len(s.domains)))
		for i := range 50 {
			var want []*Disk
			slices.SortFunc(all, byFree)
			for _, d := range all {
				if len(want) < len(picked) && !slices.ContainsFunc(want, func(o *Disk) bool {
					return domain.Same(o, d)
				}) {
					want = append(want, d)
				}
			}
			if !s.pick(picked, limits{}) || !slices.Equal(picked, want) {
				t.Fatalf("seed %d, extent %d: other disks than a sort picks", seed, i)
			}
			s.take(picked, min(r.Int64N(100), picked[len(picked)-1].FreeMiB))
		}
	}
}

func TestExactlyTheCapacityCanBeAllocated(t *testing.T) {
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 9))
		disks, domain := randomDisks(r, 40), []Domain{ByMachine, ByNode, ByDisk}[seed%3]
		width := 1 + r.IntN(domain.Count(disks))
		n := int(Capacity(disks, domain, width, 3))
		req := Request{Domain: domain, Width: width, ShardMiB: slices.Repeat([]uint32{3}, n), UnitMiB: 3,
			PerMachine: []int{1, 2}}
		if _, err := Extents(disks, req); err != nil {
			t.Fatalf("seed %d: %d extents should fit: %v", seed, n, err)
		}
		req.ShardMiB = append(req.ShardMiB, 3)
		_, err := Extents(disks, req)
		if full, ok := errors.AsType[*FullError](err); !ok || full.ShardMiB/3 != uint64(n) {
			t.Fatalf("seed %d: one more than %d extents: %#v", seed, n, err)
		}
	}
}

// site returns a disk for each word of a layout. Its four digits are the rack, the machine, the
// node and the free MiB. The disks are numbered from 1.
func site(layout string) (disks []Disk) {
	for i, w := range strings.Fields(layout) {
		digit := func(at int) raid.NodeID { return raid.NodeID(w[at] - '0') }
		disks = append(disks,
			Disk{ID: raid.DiskID(i + 1), Rack: digit(0), Machine: digit(1), Node: digit(2), FreeMiB: int64(digit(3))})
	}
	return disks
}

func TestExtentsAreSpreadAsFarAsTheSpaceAllows(t *testing.T) {
	for name, c := range map[string]struct {
		layout              string
		width, extents      int
		perMachine, perRack []int
		want                string
	}{
		"no limits":             {"1119 1128 1237 2341", 2, 1, nil, nil, "[[1 2]]"},
		"one on each machine":   {"1119 1128 1237 2341", 2, 1, []int{1}, nil, "[[1 3]]"},
		"one in each rack":      {"1119 1128 1237 2341", 2, 1, []int{1}, []int{1}, "[[1 4]]"},
		"a rack is full":        {"1119 1128 1237 2340", 2, 1, []int{1}, []int{1}, "[[1 3]]"},
		"a machine is full too": {"1119 1128 1230 2340", 2, 1, []int{1}, []int{1}, "[[1 2]]"},
		"too few racks":         {"1119 1128 1237 2341", 3, 1, []int{1}, []int{1}, "[[1 3 4]]"},
		"two on each machine":   {"1119 1128 1137 1241", 3, 1, []int{1, 2}, nil, "[[1 2 4]]"},
		"two in each rack":      {"1119 1228 1337 2441", 3, 1, nil, []int{1, 2}, "[[1 2 4]]"},
		"racks before machines": {"1119 1228 1337 2442 2451", 4, 1, []int{1, 2}, []int{2}, "[[1 2 4 5]]"},
		"machines within racks": {"1119 1128 1237 2341", 3, 1, []int{1}, []int{2}, "[[1 3 4]]"},
		"both limits":           {"1119 1128 1137 1246 2352 2361", 5, 1, []int{1, 2}, []int{3}, "[[1 2 4 5 6]]"},
		"the emptiest machines": {"1113 2222 2332 3443", 2, 1, nil, []int{1}, "[[1 4]]"},
		"whole machines":        {"1111 1121 1231 1341", 2, 2, []int{1}, nil, "[[1 3] [2 4]]"},
		"whole racks":           {"1111 2221 3331 3441", 2, 2, nil, []int{1}, "[[1 3] [2 4]]"},
		"too few nodes":         {"1119 1118 1227", 3, 1, []int{1}, nil, "only 2 failure domains"},
		"too little space":      {"1119 1221", 2, 2, []int{1}, nil, "disk 2 is full"},
	} {
		extents, err := Extents(site(c.layout), Request{Domain: ByNode, Width: c.width, UnitMiB: 1,
			ShardMiB: slices.Repeat([]uint32{1}, c.extents), PerMachine: c.perMachine, PerRack: c.perRack})
		got := fmt.Sprint(extents)
		if err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("%s: %s", name, got)
		}
	}
}

func TestWhichDiskGetsOneMoreShard(t *testing.T) {
	for name, c := range map[string]struct {
		candidates string // the sibling is on node 1, in machine 1 and rack 1
		spread     bool
		want       raid.DiskID
	}{
		"the emptiest":            {"1123 1135 2244", false, 2},
		"the first of equal ones": {"1125 1135", false, 1},
		"not on the same node":    {"1119 1123", false, 2},
		"another machine":         {"1129 1233", true, 2},
		"another rack":            {"1129 2342 1238", true, 2},
		"the emptiest rack":       {"2223 3335", true, 2},
		"that rack is too full":   {"2341 1233", true, 2},
		"none":                    {"1119 2221", true, 0},
	} {
		disks, want := site(c.candidates), site(c.candidates)
		var chosen *Disk
		if c.want != 0 {
			chosen = &disks[c.want-1]
			want[c.want-1].FreeMiB -= 2
		}
		got := Shard(disks, ByNode, []*Disk{&site("1119")[0]}, 2, c.spread)
		if got != chosen || !slices.Equal(disks, want) {
			t.Errorf("%s: %+v of %+v", name, got, disks)
		}
	}
}

func TestTheLeastShardsThatARackMustHold(t *testing.T) {
	for name, c := range map[string]struct {
		layout      string
		width, want int
	}{
		"enough racks":          {"1110 2220 3330", 3, 1},
		"two even racks":        {"1110 1220 2330 2440", 4, 2},
		"one rack has one node": {"1110 1220 1330 2440 2440", 4, 3},
		"too few nodes":         {"1110 2220", 3, 3},
	} {
		if got := LeastPerRack(site(c.layout), ByNode, c.width); got != c.want {
			t.Errorf("%s: %d", name, got)
		}
	}
}

func TestCapacityWithinLimits(t *testing.T) {
	for name, c := range map[string]struct {
		perMachine, perRack int
		want                uint64
	}{"only nodes": {2, 2, 10}, "machines": {1, 2, 5}, "racks": {2, 1, 2}} {
		if got := CrowdedCapacity(site("1118 1128 1233 2342"), 2, c.perMachine, c.perRack); got != c.want {
			t.Errorf("%s: %d extents", name, got)
		}
	}
}
