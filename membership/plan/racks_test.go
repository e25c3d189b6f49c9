package plan

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	. "clade/membership"
	"clade/membership/statetest"
	"clade/raid"
)

// inRacks returns a cluster whose node i is in the rack that the i-th letter names. Disk i is on
// node i.
func inRacks(t *testing.T, racks string) *machine {
	t.Helper()
	m := newClusterAt(t, int(capRacks), 1, 0)
	m.join(racks[1:])
	m.Must(1, &SetRack{Node: 1, Rack: strings.Trim(racks[:1], "-")})
	for i := range racks {
		m.Must(1, &DiskAdd{Node: raid.NodeID(i + 1), UUID: UUID{byte(i + 1)}, CapacityMiB: 10 << 10})
	}
	return m
}

// join adds a running node for each letter of racks.
func (m *machine) join(racks string) {
	m.T.Helper()
	for _, rack := range racks {
		i := int(m.State.NextNode)
		info := statetest.Info(i, m.State.FeatureLevel)
		id := m.Must(1, &NodeJoin{Name: "n" + string(rune('0'+i)), Key: UUID{byte(i)}, Public: PublicKey{byte(i)},
			Node: info, Rack: strings.Trim(string(rack), "-")}).Node
		m.Must(id, &NodeBoot{Node: id, Info: info})
	}
}

// mostInRack counts by the racks' names, independently of the code under test.
func mostInRack(s *State, extents []raid.Extent) (most int) {
	for _, x := range extents {
		shards := map[string]int{}
		for _, p := range x.Shards {
			n := s.Node(s.Disk(p.Disk).Node)
			rack := n.Rack
			if rack == "" {
				rack = " " + n.Name
			}
			shards[rack]++
			most = max(most, shards[rack])
		}
	}
	return most
}

func (m *machine) wantPerRack(when string, want int) {
	m.T.Helper()
	extents := m.vol().Data.Extents
	if g := m.vol().Growth; g != nil {
		extents = slices.Concat(extents, g.Extents)
	}
	if most := mostInRack(m.State, extents); most != want {
		m.T.Errorf("%s: a rack has %d shards of an extent, want %d", when, most, want)
	}
}

// enlarge makes some disks the ones that every placement prefers.
func (m *machine) enlarge(disks ...raid.DiskID) {
	for _, d := range disks {
		m.State.Disk(d).CapacityMiB *= 8
	}
}

// settle carries out all migrations that are due, and returns their number.
func (m *machine) settle(opt Options) int {
	m.T.Helper()
	plan := Migrations(m.State, opt)
	m.State = carryOut(m.T, m.State, plan)
	return len(plan.Moves)
}

func TestTheRackIsTheDefaultDomain(t *testing.T) {
	for racks, want := range map[string]FailureDomain{"aabbcc": DomainRack, "abc": DomainRack,
		"aabb": DomainMachine, "ab-": DomainMachine, "---": DomainMachine} {
		m := inRacks(t, racks)
		m.enlarge(1, 2)
		m.Must(1, statetest.Create(1, 2, 1, 8<<10))
		if m.vol().Domain != want {
			t.Errorf("%s: failure domain %s, want %s", racks, m.vol().Domain, want)
		}
	}
}

func TestARackDomainIsAGuarantee(t *testing.T) {
	m := inRacks(t, "aabbc")
	m.Must(1, statetest.Create(1, 2, 1, 8<<10))
	m.Must(1, &SetDomain{Vol: 1, Domain: DomainRack})
	m.wantPerRack("created", 1)
	wide := statetest.Create(2, 2, 2, 1<<10)
	wide.Domain = DomainRack
	for _, c := range []Body{wide, &DiskEvacuate{Disk: 5, Gen: 1}, &Grow{Vol: 1, SizeBytes: 22 << 30}} {
		if _, err := DryRun(m.State, c); !errors.Is(err, ErrNoSpace) {
			t.Errorf("%s would put two shards into a rack: %v", c.CommandType(), err)
		}
	}
	for gib, sharingHelps := range map[uint64]bool{22: true, 99: false} {
		_, err := DryRun(m.State, &Grow{Vol: 1, SizeBytes: gib << 30})
		if err == nil || strings.Contains(err.Error(), "add a disk to rack c, or let shards share") != sharingHelps {
			t.Errorf("growth to %d GiB: %v", gib, err)
		}
	}
	if err := m.State.CheckDomains(5, 2); err == nil || !strings.Contains(err.Error(), "rack a") {
		t.Errorf("the disk of rack c may move to rack a: %v", err)
	}
}

func TestRacksMakeNoCreationFail(t *testing.T) {
	m := inRacks(t, "aabbc")
	m.Must(1, statetest.Create(1, 2, 1, 30<<10)) // rack c has space for two thirds of it
	if m.vol().Domain != DomainMachine {
		t.Errorf("failure domain %s", m.vol().Domain)
	}
}

func TestOnlyADefaultRackDomainYieldsToGrowth(t *testing.T) {
	for _, asked := range []FailureDomain{"", DomainRack} {
		m, create := inRacks(t, "aabbc"), statetest.Create(1, 2, 1, 8<<10)
		create.Domain = asked
		create.Prefer(m.State, raid.DiskSet{1, 2, 3, 5})
		m.Must(1, create)
		for gib, want := range map[uint64]FailureDomain{12: DomainRack, 22: DomainMachine} {
			after, err := DryRun(m.State, &Grow{Vol: 1, SizeBytes: gib << 30})
			if refused := asked == DomainRack && want != DomainRack; refused != (err != nil) {
				t.Errorf("domain %q, growth to %d GiB: %v", asked, gib, err)
			} else if !refused && (after.Volume(1).Domain != want || after.Volume(1).Choice.PerRack != 1) {
				t.Errorf("domain %q, growth to %d GiB: %+v", asked, gib, after.Volume(1))
			}
		}
	}
}

func TestEveryPlacementSpreadsOverRacks(t *testing.T) {
	m := inRacks(t, "aaabbbccc")
	m.enlarge(1, 2, 3)
	m.Must(1, statetest.Create(1, 4, 2, 8<<10))
	m.wantPerRack("created", 2)
	created := m.State.Clone()
	for _, c := range []Body{&Grow{Vol: 1, SizeBytes: 16 << 30},
		&GrowPool{Vol: 1, Ver: m.vol().Data.Ver, MiB: 4096, Works: m.State.Working()}} {
		m.Must(1, c)
		m.wantPerRack(c.CommandType(), 2)
		m.State = created.Clone()
	}
	m.asksLayout(2, 1)
	m.Must(1, &Move{Vol: 1, Why: MoveLayout})
	extents := make([]raid.Extent, len(m.vol().Data.Extents))
	for _, x := range m.vol().Planned.Shards {
		extents[x.Extent].Shards = append(extents[x.Extent].Shards, x.Placement)
	}
	if most := mostInRack(m.State, extents); most != 1 {
		t.Errorf("the new layout has %d shards in a rack", most)
	}
}

func TestMigrationsCrowdNoRack(t *testing.T) {
	for name, opt := range map[string]Options{"evacuation": {}, "rebuild": {Lost: raid.DiskSet{9}},
		"rebalancing": {Rebalance: true}} {
		m := inRacks(t, "aaabbbccc")
		m.Must(1, statetest.Create(1, 4, 2, 24<<10))
		m.vol().Choice.PerRack = 0 // the migration itself must be right
		m.enlarge(1, 2, 3)
		if name == "evacuation" {
			m.Must(1, &DiskEvacuate{Disk: 9, Gen: 1})
		} else if name == "rebalancing" {
			m.enlarge(4)
		}
		if m.settle(opt) == 0 {
			t.Errorf("%s: nothing has migrated", name)
		}
		m.wantPerRack(name, 2)
	}
}

func TestShardsReturnToARackThatWasDrained(t *testing.T) {
	m := inRacks(t, "aaaabbbb")
	m.Must(1, &SetDraining{Node: 2, On: true, Rack: true})
	m.Must(1, statetest.Create(1, 2, 2, 4<<10))
	if moves := m.settle(Options{}); moves > 0 {
		t.Errorf("%d migrations to a drained rack", moves)
	}
	m.wantPerRack("while rack a is drained", 4)
	m.Must(1, &SetDraining{Node: 3, Rack: true})
	m.settle(Options{})
	m.wantPerRack("afterwards", 2)
}

func TestNamingRacksMovesNoData(t *testing.T) {
	m := inRacks(t, "abcdef")
	m.enlarge(1, 2, 3)
	m.Must(1, statetest.Create(1, 2, 1, 8<<10))
	m.SetRacks("aaabbc")
	if moves := m.settle(Options{}); moves > 0 || m.vol().Domain != DomainMachine {
		t.Fatalf("%d migrations, failure domain %s", moves, m.vol().Domain)
	}
	m.wantPerRack("relabelled", 3)
	relabelled := m.State.Clone()
	for _, domain := range []FailureDomain{DomainRack, DomainMachine} {
		m.State = relabelled.Clone()
		m.Must(1, &SetDomain{Vol: 1, Domain: domain})
		m.settle(Options{})
		m.wantPerRack("with the domain "+string(domain), 1)
	}
}

func TestCorrectingARackRestoresTheDomain(t *testing.T) {
	m := inRacks(t, "abc")
	m.Must(1, statetest.Create(1, 2, 1, 1<<10))
	relabel := func(racks string, want FailureDomain) {
		t.Helper()
		m.SetRacks(racks)
		if moves := m.settle(Options{}); moves > 0 || m.vol().Domain != want {
			t.Fatalf("%s: %d migrations, failure domain %s", racks, moves, m.vol().Domain)
		}
	}
	relabel("aaa", DomainMachine)
	relabel("abb", DomainMachine)
	relabel("abc", DomainRack)
	relabel("abb", DomainMachine)
	m.Must(1, &SetDomain{Vol: 1, Domain: DomainMachine})
	relabel("abc", DomainMachine)
}

func TestNamingAFurtherRackStartsNoRebalancing(t *testing.T) {
	m := inRacks(t, "aa--")
	m.Must(1, statetest.Create(1, 2, 1, 12<<10))
	m.Must(1, &SetMoving{Rebalance: new(true)})
	rebalance := func() int { return m.settle(Options{Rebalance: m.State.Moving.Rebalances()}) }
	rebalance()
	m.SetRacks("aabb") // rack a may now hold two shards of an extent
	if moves := rebalance(); moves > 0 {
		t.Fatalf("%d migrations", moves)
	}
	m.Must(1, &SetMoving{Rebalance: new(true)})
	if rebalance() == 0 {
		t.Error("rebalancing does not resume")
	}
}

func TestRelabellingCountsMigrationsInProgress(t *testing.T) {
	m := inRacks(t, "abc")
	m.join("d")
	m.Must(1, statetest.Create(1, 2, 1, 1<<10))
	m.Must(1, &DiskAdd{Node: 4, UUID: UUID{4}, CapacityMiB: 10 << 10})
	m.Must(1, &Move{Vol: 1, Shards: []ShardMove{{From: 3, To: 4}}})
	m.Must(1, &SetRack{Node: 4, Rack: "a"})
	if v := m.vol(); v.Domain != DomainMachine || v.Choice.PerRack != 2 {
		t.Errorf("failure domain %s, %d shards per rack", v.Domain, v.Choice.PerRack)
	}
}

func TestAReturningShardCrowdsNoRack(t *testing.T) {
	// The volume is created on disks 1 to 6. Disk 6 is replaced by one of another class in rack c,
	// and then the class gets space in the rack of node 8.
	for racks, returns := range map[string]bool{"aabbccca": false, "aabbcccc": true, "aaabbbcb": true} {
		m := inRacks(t, racks[:6])
		m.join(racks[6:])
		m.Must(1, &DiskSetClass{Disks: raid.DiskSet{1, 2, 3, 4, 5, 6}, Class: ClassSSD})
		c := statetest.Create(1, 4, 2, 4<<10)
		c.Class = NamedClass("ssd")
		m.Must(1, c)
		m.Must(1, &DiskAdd{Node: 7, UUID: UUID{7}, CapacityMiB: 10 << 10, Class: ClassHDD})
		m.State.Disk(6).State = DiskFailed
		m.settle(Options{Lost: raid.DiskSet{6}})
		if !m.vol().Uses(7) {
			t.Fatalf("%s: the volume is on %v", racks, m.vol().Data.Disks())
		}
		m.Must(1, &DiskAdd{Node: 8, UUID: UUID{8}, CapacityMiB: 10 << 10, Class: ClassSSD})
		if m.settle(Options{}); m.vol().Uses(7) == returns {
			t.Errorf("%s: the volume is on %v", racks, m.vol().Data.Disks())
		}
	}
}

func TestAWiderLayoutSharesRacksIfItSurvivesOne(t *testing.T) {
	m := inRacks(t, "aabbcc")
	m.Must(1, statetest.Create(1, 2, 1, 4<<10))
	for _, c := range []*VolumeMove{{Vol: 1, Layout: raid.Layout{K: 4, M: 2}}, {Vol: 1, Parity: 2}} {
		after, err := DryRun(m.State, c)
		if err != nil || after.Volume(1).Domain != DomainMachine || after.Volume(1).Choice.PerRack != 2 {
			t.Errorf("%+v: %v", c, err)
		}
	}
	_, err := DryRun(m.State, &VolumeMove{Vol: 1, Layout: raid.Layout{K: 3, M: 1}})
	if err == nil || !strings.Contains(err.Error(), "clade volume domain v1 machine") {
		t.Errorf("3+1 on three racks: %v", err)
	}
}

func TestTheNodesOfAMachineShareTheirRack(t *testing.T) {
	m := inRacks(t, "-a--")
	m.SetMachines("xxyy")
	m.Must(1, &SetRack{Node: 4, Rack: "b"})
	c := &NodeJoin{Name: "n5", Public: PublicKey{5}, Node: statetest.Info(5, int(capRacks)), Rack: "a"}
	c.Node.Machine = m.State.Node(3).Machine
	m.Rejects(c, ErrInvalid) // a machine is in two racks
	c.Rack = ""
	m.Must(1, c)
	racks := ""
	for _, n := range m.State.Nodes {
		racks += n.Rack
	}
	if racks != "aabbb" {
		t.Errorf("racks %q", racks)
	}
}

func TestRacksNeedTheirFeatureLevel(t *testing.T) {
	m := newClusterAt(t, levelMoves, 1, 1)
	m.Must(1, statetest.Create(1, 1, 0, 64))
	create := statetest.Create(2, 1, 0, 64)
	create.Domain = DomainRack
	for _, c := range []Body{create, &SetRack{Node: 1, Rack: "a"}, &SetDomain{Vol: 1, Domain: DomainRack},
		&SetDraining{Node: 1, On: true, Rack: true},
		&NodeJoin{Name: "n2", Node: statetest.Info(2, int(capRacks)), Rack: "a"}} {
		if r := m.Apply(1, c); !errors.Is(r.Err, ErrFeature) || LevelOf(c) != int(capRacks) {
			t.Errorf("%s at level %d: %v", c.CommandType(), levelMoves, r.Err)
		}
	}
}

// serveWithout makes volume 1 active without the disks of some nodes, which then die.
func (m *machine) serveWithout(nodes ...raid.NodeID) {
	m.T.Helper()
	m.Must(1, &Takeover{Vol: 1, Next: 1, Node: 1, Term: 1})
	disks := m.vol().Data.Disks()
	for _, n := range nodes {
		disks = disks.Minus(m.State.DisksOf(n))
		m.Must(1, &NodeDead{Node: n, Term: 1})
	}
	m.activate(disks...)
}

func TestALostRackIsNotRebuiltAutomatically(t *testing.T) {
	m, now := inRacks(t, "aabbccdde"), int64(10e9)
	m.Must(1, statetest.Create(1, 2, 1, 12<<10))
	m.Must(1, &DiskAdd{Node: 1, UUID: UUID{90}, CapacityMiB: 10 << 10}) // a spare
	m.serveWithout(7, 8)
	p := New(Config{SpareNs: DefaultSpareNs, RebuildNs: DefaultSpareNs})
	acts := func(forNs int64) (n int) {
		for end := now + forNs; now < end; now += 60e9 {
			n += len(p.planSpares(m.State, now)) + len(p.lostForLong(m.State, now))
		}
		return n
	}
	if acts(2*DefaultSpareNs) > 0 {
		t.Fatal("the disks of rack d are replaced or rebuilt")
	}
	m.Must(7, &NodeBoot{Node: 7, Term: 2, Info: statetest.Info(7, int(capRacks))})
	if early, late := acts(DefaultSpareNs/2), acts(DefaultSpareNs); early > 0 || late == 0 {
		t.Errorf("after one of its nodes is back: %d actions immediately, %d later", early, late)
	}
}

func TestASpareCrowdsNoRack(t *testing.T) {
	for racks, want := range map[string]raid.DiskID{"aabbccac": 8, "aabbcca": 0} {
		m := inRacks(t, racks)
		c := statetest.Create(1, 4, 2, 4<<10)
		c.Disks = raid.DiskSet{1, 2, 3, 4, 5, 6}
		m.Must(1, c)
		m.serveWithout(6)
		got := raid.DiskID(0)
		if x := New(Config{RebuildNs: 1}).spareBeforeRebuild(m.State, m.State.Disk(6)); x != nil {
			got = x.ID
		}
		if got != want {
			t.Errorf("%s: spare %d, want %d", racks, got, want)
		}
		if New(Config{}).spareBeforeRebuild(m.State, m.State.Disk(6)) == nil {
			t.Errorf("%s: neither a spare nor a rebuild", racks)
		}
	}
}

func TestVotesOutliveAnyRack(t *testing.T) {
	cases := map[string]int{"aabbw": 5, "aaabbbw": 5, "aabw": 3, "aaaaabc": 3, "aabb": 3, "aaabbb": 5, "aaaab-": 3}
	r := rand.New(rand.NewPCG(3, 4))
	for range 60 {
		name := make([]byte, 4+r.IntN(8))
		for i := range name {
			name[i] = byte('a' + r.IntN(1+r.IntN(5)))
		}
		cases[string(name)] += 0
	}
	for racks, voters := range cases {
		w := newWorld(t, len(racks), 0)
		w.State.FeatureLevel, w.p = int(capRacks), New(Config{})
		w.SetRacks(racks)
		w.State.Voters.Cur = w.State.Voters.Cur[:min(len(racks), DefaultMaxVoters)] // the first to join
		for i := range w.v.Members {
			w.v.Members[i].Learner = i >= DefaultMaxVoters
		}
		w.settleVotes()
		if voters != 0 && len(w.State.Voters.Cur) != voters {
			t.Errorf("%s: voters %v, want %d", racks, w.State.Voters.Cur, voters)
		}
		names := slices.Compact(slices.Sorted(slices.Values([]byte(racks))))
		for _, name := range names {
			survives := w.State.Voters.Majority(func(id raid.NodeID) bool { return racks[id-1] != name })
			if len(names) >= 3 && !survives {
				t.Errorf("%s: the voters %v do not outlive rack %c", racks, w.State.Voters.Cur, name)
			}
		}
	}
}

func TestVotesReturnToARackThatWasLost(t *testing.T) {
	const racks = "aaabbbw"
	w := newWorld(t, len(racks), 0)
	w.State.FeatureLevel, w.p = int(capRacks), New(Config{})
	w.SetRacks(racks)
	w.State.Voters.Cur = w.State.Voters.Cur[:DefaultMaxVoters]
	for i := range w.v.Members {
		w.v.Members[i].Learner = i >= DefaultMaxVoters
	}
	votes := func() (out string) {
		w.settleVotes()
		for _, id := range w.State.Voters.Cur {
			out += racks[id-1 : id]
		}
		return out
	}
	before := votes()
	for id := raid.NodeID(4); id <= 6; id++ {
		w.Must(1, &NodeDead{Node: id, Term: 1})
	}
	if during := votes(); !strings.HasPrefix(during, "aaa") {
		t.Errorf("the votes are in the racks %s: no lost voter of rack b was replaced", during)
	}
	for id := raid.NodeID(4); id <= 6; id++ {
		w.Must(id, &NodeBoot{Node: id, Term: 2, Info: statetest.Info(int(id), int(capRacks))})
	}
	if after := votes(); before != "aabbw" || after != before {
		t.Errorf("the votes were in the racks %s, and are in %s", before, after)
	}
}

func TestRecoveryKnowsMachinesBeforeTheirNodesBoot(t *testing.T) {
	booted := func(name, kernel string) RecoveryNode {
		return RecoveryNode{Name: name, Info: NodeInfo{Machine: Machine{Name: "firmware", Boot: kernel}}}
	}
	s, err := inRacks(t, "abc").State.Recover(&Recovery{Cluster: UUID{2},
		Nodes: []RecoveryNode{booted("n1", "a"), booted("n1b", "a"), booted("clone", "b")}})
	if err != nil {
		t.Fatal(err)
	}
	if n := &s.Nodes[0]; !n.Beside(&s.Nodes[1]) || n.Beside(&s.Nodes[2]) || n.Held {
		t.Errorf("nodes %+v", s.Nodes)
	}
}

func TestADiskThatARecoveryHasMissedMayShareARack(t *testing.T) {
	for _, level := range []int{int(capRacks), int(capFoundDisks)} {
		m := inRacks(t, "abc")
		create := statetest.Create(1, 2, 1, 1<<10)
		create.Domain = DomainRack
		m.join("a")
		m.Must(1, create)
		m.State.FeatureLevel = level
		s, err := m.State.Recover(&Recovery{Cluster: UUID{2},
			Nodes: []RecoveryNode{{Name: "n1"}, {Name: "n2"}, {Name: "n4"}},
			Disks: []FoundDisk{{UUID: UUID{1}}, {UUID: UUID{2}, Node: 1}}})
		if err != nil {
			t.Fatal(err)
		}
		*m.State = *s
		attach := func(node int) *DiskAttach {
			return &DiskAttach{Disk: 3, Node: s.Nodes[node].ID, Gen: s.Disk(3).AttachGen}
		}
		m.Rejects(attach(0), ErrInUse)
		if !capFoundDisks.At(level) {
			m.Rejects(attach(2), ErrInUse)
			continue
		}
		m.Must(s.Nodes[0].ID, attach(2))
		if v := m.State.Volumes[0]; !v.Separating || v.Domain != DomainRack {
			t.Errorf("domain %s, separating: %v", v.Domain, v.Separating)
		}
	}
}

func TestASecondRecoverySeparatesTheDiskThatItFinds(t *testing.T) {
	for name, c := range map[string]struct {
		level     Capability
		first     string // the machine of each disk in the first recovery; "-": it is missed
		second    string
		want      FailureDomain
		separates bool
	}{
		"found beside another shard": {capFoundDisks, "ab-c", "abac", DomainMachine, true},
		"found on its own machine":   {capFoundDisks, "ab-c", "abdc", DomainMachine, false},
		"too few machines are left":  {capFoundDisks, "ab-c", "abab", DomainNode, false},
		"moved by the operator":      {capFoundDisks, "abdc", "abac", DomainNode, false},
		"an earlier level":           {capRacks, "ab-c", "abac", DomainNode, false},
	} {
		m := inRacks(t, "----")
		create := statetest.Create(1, 2, 1, 1<<10)
		create.Domain, create.Disks = DomainMachine, raid.DiskSet{1, 2, 3}
		m.Must(1, create)
		s := m.State
		s.FeatureLevel = int(c.level)
		for round, machines := range []string{c.first, c.second} {
			f := &Recovery{Cluster: UUID{byte(2 + round)}}
			for i, on := range machines {
				if on != '-' {
					f.Disks = append(f.Disks, FoundDisk{UUID: UUID{byte(i + 1)}, Node: len(f.Nodes)})
					f.Nodes = append(f.Nodes, RecoveryNode{Name: "n" + string(rune('1'+i)),
						Info: NodeInfo{Machine: Machine{Name: string(on), Named: true}}})
				}
			}
			var err error
			if s, err = s.Recover(f); err != nil {
				t.Fatal(err)
			}
		}
		if v := s.Volumes[0]; v.Domain != c.want || v.Separating != c.separates {
			t.Errorf("%s: domain %s, separating: %v", name, v.Domain, v.Separating)
		}
	}
}

func TestRecoveryKeepsRacks(t *testing.T) {
	m := inRacks(t, "abc")
	s, err := m.State.Recover(&Recovery{Cluster: UUID{2},
		Nodes: []RecoveryNode{{Name: "n3"}, {Name: "reinstalled"}, {Name: "new"}},
		Disks: []FoundDisk{{UUID: UUID{1}, Node: 1}, {UUID: UUID{3}}}})
	if err != nil {
		t.Fatal(err)
	}
	if got := []string{s.Nodes[0].Rack, s.Nodes[1].Rack, s.Nodes[2].Rack}; !slices.Equal(got, []string{"c", "a", ""}) {
		t.Errorf("racks %q", got)
	}
}

func TestAClassInOneRackIsNotTheDefault(t *testing.T) {
	m := inRacks(t, "aaaabbbb")
	m.Must(1, &DiskSetClass{Disks: raid.DiskSet{1, 2, 3, 4}, Class: ClassSSD})
	m.Must(1, &DiskSetClass{Disks: raid.DiskSet{5, 6, 7, 8}, Class: ClassHDD})
	c := statetest.Create(1, 2, 2, 4<<10)
	c.Prefer(m.State, m.State.Working())
	m.Must(1, c)
	m.wantPerRack("with the class "+string(m.vol().Choice.Class.Name), 2)
}
