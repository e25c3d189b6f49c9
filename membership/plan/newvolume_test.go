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
		{"----", "xxyy", func(s *membership.State, c *request) {
			drain(s, c)
			s.FeatureLevel = int(membership.CapDrainedPlacement) - 1
		}, "1+1 needs 2 machines"},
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
