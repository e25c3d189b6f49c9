package plan

import (
	"errors"
	"math/rand/v2"
	"strings"
	"testing"

	"clade/membership"
	"clade/membership/statetest"
	"clade/raid"
)

func TestTheDefaultLayout(t *testing.T) {
	type request = membership.Create
	drain := func(s *membership.State, _ *request) { s.Nodes[2].Draining, s.Nodes[3].Draining = true, true }
	for _, c := range []struct {
		racks, machines string
		change          func(*membership.State, *request)
		want            string
	}{
		{"ab", "", nil, "1+1 rack"},
		{"aab", "", nil, "1+1 rack"},
		{"aabb", "", nil, "2+2 machine"},
		{"aaabbb", "", nil, "2+2 machine"},
		{"abc", "", nil, "2+1 rack"},
		{"aaaabc", "", nil, "2+1 rack"},
		{"aabbcc", "", nil, "4+2 machine"},
		{"abcde", "", nil, "3+2 rack"},
		{"aaaa", "", nil, "2+1 machine"},
		{"aaa---", "", nil, "4+2 machine"},
		{"aabbcc", "", func(_ *membership.State, c *request) { c.Domain = membership.DomainRack }, "2+1 rack"},
		{"aabb", "", drain, "2+2 machine"},
		{"aabb", "", func(s *membership.State, _ *request) { s.Disks[0].State = membership.DiskFailed }, "1+1 rack"},
		{"aabb", "", func(_ *membership.State, c *request) { c.SizeBytes = 24 << 30 }, "2+1 machine"}, // only this fits
		{"aabb", "", func(_ *membership.State, c *request) { c.SizeBytes = 99 << 30 }, "2+2 machine"},
		{"------", "", func(s *membership.State, _ *request) { s.Disks[2].Evacuating = true }, "3+2 machine"},
		{"----", "xxyy", drain, "1+1 machine"},
		{"----", "xxyy", func(_ *membership.State, c *request) { c.Disks = raid.DiskSet{1, 2} }, "1+1 node"},
	} {
		cluster := newClusterAt(t, membership.MaxFeatureLevel, len(c.racks), 1)
		cluster.SetMachines(c.machines)
		cluster.SetRacks(c.racks)
		wanted := statetest.Create(1, 0, 0, 64)
		if c.change != nil {
			c.change(cluster.State, wanted)
		}
		offer, err := NewVolume(cluster.State, DiskHealth{Working: cluster.State.Working()}, *wanted)
		got := offer.Create.Layout.Shards() + " " + string(offer.Domain)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("racks %s, machines %s: %s, want %s", c.racks, c.machines, got, c.want)
		}
	}
}

func TestAnOutageNeverChangesTheDefaultLayout(t *testing.T) {
	for name, outage := range map[string]func(*membership.State, *DiskHealth){
		"drained":  func(s *membership.State, _ *DiskHealth) { s.Nodes[0].Draining = true },
		"down":     func(_ *membership.State, h *DiskHealth) { h.Working = h.Working.Without(1) },
		"missing":  func(_ *membership.State, h *DiskHealth) { h.Missing = raid.DiskSet{1} },
		"detached": func(s *membership.State, _ *DiskHealth) { s.Disks[0].State = membership.DiskDetached },
	} {
		for nodes := 1; nodes <= 8; nodes++ {
			for disksEach := 1; disksEach <= 3; disksEach++ {
				s := newClusterAt(t, membership.MaxFeatureLevel, nodes, disksEach).State
				health := DiskHealth{Working: s.Working()}
				want, err := NewVolume(s, health, *statetest.Create(1, 0, 0, 64))
				if err != nil {
					t.Fatal(err)
				}
				outage(s, &health)
				got, err := NewVolume(s, health, *statetest.Create(1, 0, 0, 64))
				parityCovers := (name == "down" || name == "drained") && nodes > 1
				mayRefuse := nodes <= want.Create.Layout.Width() && !parityCovers
				if mayRefuse && errors.Is(err, membership.ErrTooFewDomains) {
					continue
				}
				if got.Create.Layout != want.Create.Layout || got.Create.Domain != want.Create.Domain {
					t.Errorf("%d nodes with %d disks each, one %s: %+v (%v), want %+v",
						nodes, disksEach, name, got, err, want)
				}
			}
		}
	}
}

// TestTheOfferedSizeCanBeCreated checks the offer from both sides, against Apply.
func TestTheOfferedSizeCanBeCreated(t *testing.T) {
	offers := 0
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 1))
		s := statetest.Uneven(t, r).State
		health := DiskHealth{Working: s.Working()}
		wanted := *statetest.Create(1, r.IntN(3), r.IntN(2), 1)
		if r.IntN(3) == 0 {
			wanted.Class = membership.NamedClass(string(s.Disks[0].Class))
		}
		offer, err := NewVolume(s, health, wanted)
		if err != nil || offer.FreeBytes == 0 {
			continue
		}
		offers++
		create := func(c membership.Create, bytes uint64) error {
			c.SizeBytes = bytes
			again, err := NewVolume(s, health, c)
			if err != nil {
				return err
			}
			again.Create.Prefer(s, health.Working)
			_, result := s.DryRun(&again.Create)
			return result.Err
		}
		for _, bytes := range []uint64{offer.LargestBytes, (1 + r.Uint64N(offer.LargestBytes>>20)) << 20} {
			if err := create(wanted, bytes); err != nil {
				t.Errorf("seed %d: %d of the offered %d bytes: %v", seed, bytes, offer.LargestBytes, err)
			}
		}
		offer.Create.Domain = offer.Domain
		if err := create(offer.Create, offer.FreeBytes+1<<20); !errors.Is(err, membership.ErrNoSpace) {
			t.Errorf("seed %d: more than the free space: %v", seed, err)
		}
		if offer.LargestBytes < offer.FreeBytes/100*99 {
			t.Errorf("seed %d: only %d of %d free bytes are offered", seed, offer.LargestBytes, offer.FreeBytes)
		}
	}
	if offers < 100 {
		t.Errorf("only %d clusters had space", offers)
	}
}

// Kubernetes provisions nothing while CSI reports a capacity of 0.
func TestADrainKeepsTheOfferedCapacity(t *testing.T) {
	s := newClusterAt(t, membership.MaxFeatureLevel, 3, 1).State
	offered := func() uint64 {
		offer, err := NewVolume(s, DiskHealth{Working: s.Working()}, *statetest.Create(1, 2, 1, 1))
		if err != nil {
			t.Fatal(err)
		}
		return min(offer.FreeBytes, offer.LargestBytes)
	}
	before := offered()
	s.Nodes[0].Draining = true
	if during := offered(); during == 0 || during != before {
		t.Errorf("%d bytes are offered during a drain, and %d before it", during, before)
	}
}

// Each node has one disk.
func TestWhatANewVolumeGets(t *testing.T) {
	type request = membership.Create
	const ssd, tooFew = membership.ClassSSD, "the default layout "
	const onlyOne = ", but only 1 can take data now: the rest are down or drained; wait until they are back " +
		"(see clade status), or choose a narrower layout with --layout 1+0 (no redundancy)"
	preferred, named := membership.VolumeClass{Name: ssd}, membership.NamedClass("ssd")
	down := func(nodes ...raid.NodeID) change {
		return func(w *world) {
			for _, n := range nodes {
				dies(n)(w)
			}
		}
	}
	racks := func(names string) change { return func(w *world) { w.SetRacks(names) } }
	awaits := func(w *world) { w.State.Defaults.AwaitedNodes = 2 }
	for name, c := range map[string]struct {
		nodes int
		request
		scenario
	}{
		"on one disk":            {1, request{}, after().expect("1+0")},
		"on two disks of a node": {1, request{}, after(addsDisk(1)).expect("1+1 disk")},
		"on one of several machines": {3, request{Disks: raid.DiskSet{1}}, after(onMachinesNamed("abc")).
			expect("1+0")},
		"on the nodes of one machine": {3, request{Disks: raid.DiskSet{1, 2}}, after(onMachinesNamed("aab")).
			expect("1+1 node")},
		"on the only machine": {3, request{}, after(onMachinesNamed("aaa")).expect("2+1")},
		"by machine": {3, request{Domain: membership.DomainMachine}, after(onMachinesNamed("aab")).
			expect("1+1 machine")},
		"by node": {3, request{Domain: membership.DomainNode}, after(onMachinesNamed("aab")).
			expect("2+1 node")},
		"by rack, with one rack": {3, request{Domain: membership.DomainRack}, after(racks("aaa")).
			expect("2+1 rack")},

		"in a named class":        {4, request{Class: named}, after(ofClass(ssd, 1)).expect("1+0")},
		"in a preferred class":    {4, request{Class: preferred}, after(ofClass(ssd, 1, 2)).expect("1+1")},
		"which no disk has":       {4, request{Class: preferred}, after().expect("2+1")},
		"which has no redundancy": {4, request{Class: preferred}, after(ofClass(ssd, 1)).expect("2+1")},
		"which is on one node": {4, request{Class: preferred}, after(addsDisk(1), ofClass(ssd, 1, 5)).
			expect("2+1")},
		"on chosen disks of a named class": {4, request{Class: named, Disks: raid.DiskSet{1, 2}},
			after(ofClass(ssd, 1, 2, 3)).expect("1+1")},
		"in a named class that is too small": {4, request{Class: named, SizeBytes: 24 << 30},
			after(racks("aabb"), ofClass(ssd, 1, 2, 3, 4)).expect("2+2")},
		"too large to survive a rack": {4, request{SizeBytes: 24 << 30}, after(racks("aabb")).expect("2+1")},
		"but thin": {4, request{SizeBytes: 24 << 30, Thin: true}, after(racks("aabb")).
			expect("2+2")},

		"a rack that is asked for is kept": {4, request{SizeBytes: 14 << 30, Domain: membership.DomainRack},
			after(racks("aabb")).expect("1+1 rack")},
		"while machines are awaited": {1, request{}, after(awaits).
			expect("the cluster still waits for 2 of its machines; " +
				"start all machines that --peers lists, or choose the layout with --layout")},
		"all nodes are drained": {1, request{}, after(drains(1)).expect("all nodes with a working disk are drained; " +
			"end the maintenance of a node: clade drain NODE --undo")},
		"no disk works": {1, request{}, after(fails(1)).expect("no disk is available for a new volume; " +
			"add one with clade disk add PATH, or see in clade status why the others are not in use")},
		"one of three nodes is up": {3, request{}, after(down(2, 3)).expect(tooFew + "2+1 needs 3 nodes" + onlyOne)},
		"one of two disks works": {1, request{}, after(addsDisk(1), fails(2)).
			expect(tooFew + "1+1 needs 2 disks" + onlyOne)},
	} {
		scenarios{name: c.scenario}.run(t, storageWorld(c.nodes), func(w *world) string {
			c.SizeBytes = max(c.SizeBytes, 1<<20)
			c.Layout.UnitBytes = 64 << 10
			offer, err := NewVolume(w.State, DiskHealth{Working: w.State.Working()}, c.request)
			if err != nil {
				return err.Error()
			}
			return strings.TrimSpace(offer.Create.Layout.Shards() + " " + string(offer.Create.Domain))
		})
	}
}

func TestOnlyAVolumeThatWouldNotFitGetsAnExtentSize(t *testing.T) {
	for name, c := range map[string]struct {
		mib       uint64
		extentMiB uint32
		changes   bool
	}{
		"it fits":                        {1024, 0, false},
		"it needs smaller extents":       {2 << 10, 0, true},
		"the operator has chosen a size": {2 << 10, 1024, false},
	} {
		s, wanted := storageWorld(4, hasFree(1000, 1, 2, 3, 4))(t).State, statetest.Create(1, 2, 1, c.mib)
		wanted.ExtentMiB = c.extentMiB
		offer, err := NewVolume(s, DiskHealth{Working: s.Working()}, *wanted)
		if err != nil || (offer.Create.ExtentMiB != c.extentMiB) != c.changes {
			t.Errorf("%s: extents of %d MiB: %v", name, offer.Create.ExtentMiB, err)
		}
	}
}

func TestAVolumeOnAllDisksCanFillThem(t *testing.T) {
	s := storageWorld(3, hasFree(10<<10+1, 1, 2, 3))(t).State
	offer, err := NewVolume(s, DiskHealth{Working: s.Working()}, *statetest.Create(1, 2, 1, 1))
	if want := uint64(2*(10<<10+1)) << 20; err != nil || offer.LargestBytes != want {
		t.Errorf("%d bytes are offered, want %d: %v", offer.LargestBytes, want, err)
	}
}

func TestADiskThatItsNodeCannotOpenGetsNoShards(t *testing.T) {
	health := DiskHealth{Working: raid.DiskSet{1, 2}, Missing: raid.DiskSet{3}}
	_, err := NewVolume(storageWorld(3)(t).State, health, *statetest.Create(1, 0, 0, 1))
	if !errors.Is(err, membership.ErrTooFewDomains) {
		t.Errorf("got %v, want %v", err, membership.ErrTooFewDomains)
	}
}
