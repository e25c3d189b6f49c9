package plan

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	. "clade/membership"
	"clade/membership/consensus"
	"clade/membership/statetest"
	"clade/raid"
)

// wideOn returns a cluster with a 4+2 volume on its first six nodes, two on each of three machines.
// The failure domain is the node, but the volume survives the failure of any machine. The disks of
// further nodes are empty.
func wideOn(t *testing.T, machines string) *machine {
	t.Helper()
	m := onMachines(t, machines, 1)
	c := statetest.Create(1, 4, 2, 2*m.State.Disk(1).CapacityMiB)
	c.Domain, c.Disks = DomainNode, raid.DiskSet{1, 2, 3, 4, 5, 6}
	m.Must(1, c)
	m.vol().Choice = Choice{}
	if most := mostOnOne(m.State, m.vol()); most != 2 {
		t.Fatalf("%d shards on a machine", most)
	}
	return m
}

func TestSpreadingCrowdsNoMachine(t *testing.T) {
	m := wideOn(t, "aabbcca")
	p := Migrations(m.State, Options{Rebalance: true})
	if now := carryOut(t, m.State, p); mostOnOne(now, now.Volume(1)) != 2 || now.UsedMiB(7) == 0 {
		t.Errorf("%d shards on a machine, %d MiB on the new disk", mostOnOne(now, now.Volume(1)), now.UsedMiB(7))
	}
}

func TestGrowthCrowdsAMachineOnlyIfItMust(t *testing.T) {
	m := wideOn(t, "aabbcca")
	own := m.State.Disk(1).CapacityMiB
	m.State.Disk(1).CapacityMiB, m.State.Disk(2).CapacityMiB = 2*own, 2*own
	for moreMiB, want := range map[uint64]int{own: 2, 2*own + own/2: 3} {
		s, r := m.State.DryRun(&Grow{Vol: 1, SizeBytes: m.vol().SizeBytes() + moreMiB<<20})
		if most := mostOnOne(s, s.Volume(1)); r.Err != nil || most != want {
			t.Errorf("%d MiB more: %d shards on a machine, want %d: %v", moreMiB, most, want, r.Err)
		}
	}
	m.vol().Choice.Disks = m.State.Working()
	m.Must(1, &GrowPool{Vol: 1, Ver: m.vol().Data.Ver, MiB: 4096, Works: m.State.Working()})
	if most := mostOnOne(m.State, m.vol()); most != 2 {
		t.Errorf("a part of its pool has %d shards on a machine", most)
	}
}

func TestEmptyingCrowdsAMachineOnlyIfItMust(t *testing.T) {
	for machines, want := range map[string]int{"aabbccac": 2, "aabbcca": 3} {
		m := wideOn(t, machines)
		m.State.Disk(7).CapacityMiB *= 4
		m.Must(1, &DiskEvacuate{Disk: 6, Gen: 1})
		now := carryOut(t, m.State, Migrations(m.State, Options{}))
		if most := mostOnOne(now, now.Volume(1)); most != want || now.UsedMiB(6) > 0 {
			t.Errorf("%s: %d shards on a machine, want %d; %d MiB are left", machines, most, want, now.UsedMiB(6))
		}
	}
}

func TestAnotherLayoutCrowdsNoMachineNeedlessly(t *testing.T) {
	for want, l := range map[int]raid.Layout{1: {K: 2, M: 1}, 2: {K: 3, M: 2}} {
		m := wideOn(t, "aabbcca")
		for i := range m.State.Disks {
			m.State.Disks[i].CapacityMiB *= []uint64{8, 8, 5, 5, 4, 4, 8}[i]
		}
		m.asksLayout(l.K, l.M)
		m.Must(1, &Move{Vol: 1, Why: MoveLayout})
		extents := make([]raid.Extent, len(m.vol().Data.Extents))
		for _, x := range m.vol().Planned.Shards {
			extents[x.Extent].Shards = append(extents[x.Extent].Shards, x.Placement)
		}
		if most := mostOnOne(m.State, &Volume{Data: &raid.Volume{Extents: extents}}); most != want {
			t.Errorf("%d+%d: %d shards on a machine, want %d", l.K, l.M, most, want)
		}
	}
}

func TestARetiredNodeRemembersThatItHadANeighbour(t *testing.T) {
	m := onMachines(t, "aabc", 1)
	for _, n := range []raid.NodeID{2, 4} {
		m.Must(1, &NodeRetire{Node: n})
		m.Must(1, &MovesDone{Node: n})
	}
	if g := m.State.Moving.Gone; len(g) != 2 || !g[0].Shared || g[1].Shared {
		t.Errorf("%+v", g)
	}
}

func TestVolumesOfEarlierReleasesLearnOfMachines(t *testing.T) {
	m := newCluster(t, 4, 1)
	for slot, disks := range []raid.DiskSet{{1, 2, 3}, {2, 3, 4}} {
		c := statetest.Create(Slot(slot), 2, 1, 4<<10)
		c.Disks = disks
		m.Must(1, c)
	}
	m.State.FeatureLevel = levelFormat3
	for i := range m.State.Nodes {
		m.State.Nodes[i].MaxFeature = levelMoves
	}
	told := Machine{Name: "a", Named: true}
	untold := &NodeMachine{Node: 1, Term: 1, Machine: told}
	if untold.Due(m.State) || (NodeInfo{Machine: told}).At(levelFormat3) != (NodeInfo{}) {
		t.Fatal("a machine is told to nodes that would stop at it")
	}
	m.Must(1, &SetFeatureLevel{Level: levelMoves})
	if !untold.Due(m.State) {
		t.Fatal("the machine is not told after the upgrade")
	}
	m.SetMachines("aabc")
	if a, b := m.State.Volume(1).Domain, m.State.Volume(2).Domain; a != DomainNode ||
		b != DomainMachine || untold.Due(m.State) {
		t.Fatalf("the volume on two machines has the domain %s, that on three %s", a, b)
	}
	if plan := Migrations(m.State, Options{}); len(plan.Moves) > 0 {
		t.Fatalf("data move that no operator has asked for: %+v", plan.Moves)
	}

	m.Must(1, &SetDomain{Vol: 1, Domain: DomainMachine})
	p := New(Config{})
	v, plan := m.State.Volume(1), Migrations(m.State, Options{})
	if !v.Separating || len(plan.Moves) != len(v.Data.Extents) || len(p.planSeparated(m.State, 10e9)) > 0 {
		t.Fatalf("parting %v, moves %+v", v.Separating, plan.Moves)
	}
	w := *v
	w.Data = v.Data.Clone()
	w.Data.Extents = slices.Clone(v.Data.Extents)
	for _, x := range plan.Moves {
		at, err := x.ShardMove.Check(m.State, v)
		if err != nil {
			t.Fatal(err)
		}
		w.Data.Extents[x.Extent].Shards = slices.Clone(v.Data.Extents[x.Extent].Shards)
		w.Data.Extents[x.Extent].Shards[at].Disk = x.To
	}
	replace(m.State, &w)
	for _, d := range p.planSeparated(m.State, 20e9) {
		m.Must(1, d.Propose)
	}
	if v = m.State.Volume(1); v.Separating || mostOnOne(m.State, v) != 1 {
		t.Errorf("after the moves: parting %v, %d shards on one machine", v.Separating, mostOnOne(m.State, v))
	}
	m.SetMachines("aabb")
	m.Rejects(&SetDomain{Vol: 1, Domain: DomainMachine}, ErrNoSpace) // three shards on two machines
}

func TestClonesAreMachinesOfTheirOwn(t *testing.T) {
	m := levelNextCluster(t, 4, 0)
	for _, c := range []struct {
		what string
		node raid.NodeID
		says Machine
		want string // the first node on the machine of each
	}{
		{"the first", 1, Machine{Name: "u", Boot: "a1"}, "1234"},
		{"a clone", 2, Machine{Name: "u", Boot: "b1"}, "1234"},
		{"a second node on the clone", 3, Machine{Name: "u", Boot: "b1"}, "1224"},
		{"the clone restarts", 2, Machine{Name: "u", Boot: "b2"}, "1224"},
		{"its other node, too", 3, Machine{Name: "u", Boot: "b2"}, "1224"},
		{"a node that may not ask the firmware", 3, Machine{}, "1224"},
		{"a container that does not know its kernel", 4, Machine{Name: "u"}, "1221"},
		{"a name", 4, Machine{Name: "x", Named: true}, "1224"},
		{"the same name", 1, Machine{Name: "x", Named: true}, "1221"},
		{"the name is taken away", 1, Machine{}, "1224"},
	} {
		m.Must(c.node, &NodeMachine{Node: c.node, Term: 1, Machine: c.says})
		got := ""
		for _, n := range m.State.Nodes {
			got += fmt.Sprint(Machines(m.State.Nodes).Of(n.ID))
		}
		if got != c.want {
			t.Fatalf("%s: %s, want %s", c.what, got, c.want)
		}
	}
	m.Rejects(&NodeMachine{Node: 1, Term: 1, Machine: Machine{Name: "a b"}}, ErrInvalid) // a name with a space
}

// machineWorld is a healthy cluster on machines, with volumes of node 1.
func machineWorld(t *testing.T, machines string, volumes int) *world {
	t.Helper()
	w := newWorld(t, len(machines), volumes)
	w.State.FeatureLevel, w.p = levelMoves, New(Config{})
	w.SetMachines(machines)
	return w
}

// settleVotes applies the planner's voter changes until none remain. Every intermediate Raft
// configuration must have a live majority.
func (w *world) settleVotes() {
	w.T.Helper()
	for range 100 {
		w.now += 61e9
		var up, raftVoters []raid.NodeID
		for i := range w.State.Nodes {
			n := &w.State.Nodes[i]
			if w.v.Members[i].Active = n.Held; n.Held {
				up = append(up, n.ID)
				w.node(i+1).HeartbeatNs, w.node(i+1).Term, w.node(i+1).LV = w.now, n.Term, w.State.Voters.LV
			}
			if !w.v.Members[i].Learner {
				raftVoters = append(raftVoters, n.ID)
			}
		}
		if !(Voters{Cur: raftVoters}).Majority(func(id raid.NodeID) bool { return slices.Contains(up, id) }) {
			w.T.Fatalf("of the voters %v no majority is up: %v", raftVoters, up)
		}
		switch d, _ := w.p.voterStep(w.State, &w.h, &w.v, w.now); {
		case d.Propose != nil:
			w.Must(1, d.Propose)
		case d.Conf != nil && d.Conf.Node == w.h.Self:
			w.T.Fatal("the leader loses its vote")
		case d.Conf != nil:
			w.v.Members[d.Conf.Node-1].Learner = d.Conf.Kind != consensus.ConfPromote
		default:
			return
		}
	}
	w.T.Fatalf("the voters never settle: %+v", w.State.Voters)
}

func TestVotesOutliveAnyMachine(t *testing.T) {
	cases := map[string]int{"aaa": 3, "aab": 3, "aabb": 4, "aaaabb": 5, "aabc": 3, "aaaabc": 3, "aabbc": 5, "aaaabbcc": 5, "aaabcd": 5, "aaaaabcdef": 5}
	r := rand.New(rand.NewPCG(1, 2))
	for range 60 {
		name := make([]byte, 4+r.IntN(8))
		for i := range name {
			name[i] = byte('a' + r.IntN(1+r.IntN(5)))
		}
		cases[string(name)] += 0
	}
	for machines, voters := range cases {
		w := machineWorld(t, machines, 0)
		w.State.Voters.Cur = w.State.Voters.Cur[:min(len(machines), DefaultMaxVoters)] // the first to join
		for i := range w.v.Members {
			w.v.Members[i].Learner = i >= DefaultMaxVoters
		}
		check := func(when string, without byte) {
			w.settleVotes()
			names := slices.Compact(slices.Sorted(slices.Values([]byte(strings.ReplaceAll(machines, string(without), "")))))
			for _, name := range names {
				if len(names) >= 3 && !w.State.Voters.Majority(func(id raid.NodeID) bool {
					return machines[id-1] != name && machines[id-1] != without
				}) {
					t.Fatalf("%s, %s: the voters %v do not outlive machine %c", machines, when,
						w.State.Voters.Cur, name)
				}
			}
		}
		check("at first", 0)
		if voters != 0 && len(w.State.Voters.Cur) != voters {
			t.Errorf("%s: voters %v, want %d", machines, w.State.Voters.Cur, voters)
		}
		lost := machines[len(machines)-1]
		if lost == machines[0] || !w.State.Voters.Majority(func(id raid.NodeID) bool {
			return machines[id-1] != lost
		}) {
			continue
		}
		for _, id := range Machines(w.State.Nodes).With(raid.NodeID(len(machines))) {
			w.Must(1, &NodeDead{Node: id, Term: 1})
		}
		check("with a machine lost for a long time", lost)
		for _, id := range Machines(w.State.Nodes).With(raid.NodeID(len(machines))) {
			info := NodeInfo{Addr: w.State.Node(id).Addr, MaxFeature: levelMoves, Machine: w.State.Node(id).Machine}
			w.Must(id, &NodeBoot{Node: id, Term: 2, Info: info})
		}
		check("when it is back", 0)
	}
}

func TestVolumesLeaveTheMachineOfAFailedNode(t *testing.T) {
	w := machineWorld(t, "aabbc", 3)
	w.Must(1, &NodeDead{Node: 1, Term: 1})
	w.h.Self = 5
	w.want("not to n2, and to both other machines first", "takeover v1 1->2 n3, takeover v2 1->2 n5, takeover v3 1->2 n4")

	w = machineWorld(t, "aabbc", 1)
	w.Must(1, &SetDraining{Node: 1, On: true})
	w.want("a node that stops may be the first of its machine", "handoff v1 n3")
	w.Must(1, &SetDraining{Node: 4, On: true, Machine: true})
	w.tell(300*ms, 1, 2, 3, 4, 5)
	w.want("a whole machine drains", "handoff v1 n5")
	w.Must(1, &SetDraining{Node: 5, On: true})
	w.tell(300*ms, 1, 2, 3, 4, 5)
	w.want("the neighbour is better than none", "handoff v1 n2")

	w = machineWorld(t, "aabbc", 5)
	for v, n := range []raid.NodeID{3, 4, 5} {
		w.own(raid.VolumeID(v+3), n)
	}
	w.want("each node of a machine gets its part", "handoff v1 n2")
}

// On a single machine the nodes receive no beacons, and only the busy node receives frames.
func TestABusyNodeDoesNotDrawItsNeighboursVolumes(t *testing.T) {
	w := machineWorld(t, "aaa", 1)
	for range 20 {
		w.tell(50*ms, 1, 2, 3)
		for n := 1; n <= 3; n++ {
			w.node(n).Paths[0] = PathHealth{Carrier: true, MTUOK: true}
		}
		w.node(2).Paths[0].InitiatorNs = w.now
		w.want("n2 is busy", "")
	}
}

func TestShardsArePlacedOnDifferentMachines(t *testing.T) {
	m := onMachines(t, "aabbcc", 1)
	m.Must(1, statetest.Create(1, 2, 1, 6<<10))
	m.Must(1, &Grow{Vol: 1, SizeBytes: 12 << 30})
	v := m.State.Volume(1)
	if most := mostOnOne(m.State, v); v.Domain != DomainMachine || most != 1 || v.Growth == nil {
		t.Fatalf("domain %s, %d shards on one machine, growth %v", v.Domain, most, v.Growth)
	}

	m = onMachines(t, "aabbc", 1)
	c := statetest.Create(1, 1, 1, 64)
	c.Disks = raid.DiskSet{1, 3}
	m.Must(1, c)
	m.Must(1, &NodeDead{Node: 3, Term: 1})
	if r := m.Apply(1, &DiskAttach{Disk: 3, Node: 2, Gen: 1}); !errors.Is(r.Err, ErrInUse) ||
		!strings.Contains(r.Err.Error(), "machine a") {
		t.Errorf("attached beside the other shard: %v", r.Err)
	}
	if _, err := (ShardMove{From: 3, To: 2}).Check(m.State, m.State.Volume(1)); !errors.Is(err, ErrInUse) {
		t.Errorf("moved beside the other shard: %v", err)
	}
	m.State.Volume(1).Data.Members[1].InSync = false
	if r := m.Apply(1, &DiskReplace{Disk: 3, Gen: 1, Node: 2,
		UUID: UUID{99}, CapacityMiB: 1024}); !errors.Is(r.Err, ErrInUse) {
		t.Errorf("replaced beside the other shard: %v", r.Err)
	}
	if x := spareFor(m.State, m.State.Disk(3)); x == nil || x.ID != 4 {
		t.Errorf("the spare is %+v, not disk 4 on the same machine as the lost one", x)
	}
}

// mostOnOne counts the shards of an extent on one machine without the code under test.
func mostOnOne(s *State, v *Volume) (most int) {
	extents := v.Data.Extents
	if v.Growth != nil {
		extents = slices.Concat(extents, v.Growth.Extents)
	}
	for _, x := range extents {
		on := map[string]int{}
		for _, p := range x.Shards {
			name := s.Node(s.Disk(p.Disk).Node).Machine.Name
			on[name]++
			most = max(most, on[name])
		}
	}
	return most
}

// spreadOn returns a cluster at the level at which every placement spreads shards over machines.
func spreadOn(t *testing.T, machines string) *machine {
	m := newClusterAt(t, int(capMachineSpread), len(machines), 1)
	m.SetMachines(machines)
	return m
}

func (m *machine) wantOnOne(what string, want int) {
	m.T.Helper()
	if most := mostOnOne(m.State, m.vol()); most != want {
		m.T.Errorf("%s: %d shards of an extent on one machine, want %d", what, most, want)
	}
}

// TestEveryPlacementSpreadsOverMachines: machine a has three of seven nodes, and the emptiest
// disks.
func TestEveryPlacementSpreadsOverMachines(t *testing.T) {
	for _, domain := range []FailureDomain{DomainNode, DomainDisk} {
		for _, thin := range []bool{false, true} {
			m := spreadOn(t, "aabbcca")
			for _, d := range []raid.DiskID{1, 2, 7} {
				m.State.Disk(d).CapacityMiB *= 2
			}
			c := statetest.Create(1, 4, 2, 8<<10)
			c.Domain, c.Thin = domain, thin
			m.Must(1, c)
			m.wantOnOne("create", 2)
			m.Must(1, &Grow{Vol: 1, SizeBytes: 16 << 30})
			m.wantOnOne("grow", 2)
			m.Must(1, &GrowPool{Vol: 1, Ver: m.vol().Data.Ver, MiB: 4096, Works: m.State.Working()})
			m.wantOnOne("pool", 2)
		}
	}
}

func TestSpreadingOverMachinesCostsNoCapacity(t *testing.T) {
	m := spreadOn(t, "aabbcca")
	c := statetest.Create(1, 4, 2, 46<<10) // two shards per machine allow 40 GiB
	c.Domain = DomainNode
	m.Must(1, c)
	m.wantOnOne("create", 3)
}

// crowded returns a served volume on disks 1 to 4, of which machine a has three.
func crowded(t *testing.T, machines string) *machine {
	m := spreadOn(t, machines)
	m.State.Disk(5).CapacityMiB *= 2
	m.State.Disk(6).CapacityMiB *= 3 // as a spare, the smaller disk would be the first choice
	c := statetest.Create(1, 3, 1, 3<<10)
	c.Domain, c.Disks = DomainNode, raid.DiskSet{1, 2, 3, 4}
	m.Must(1, c)
	m.Must(1, &Takeover{Vol: 1, Next: 1, Node: 1, Term: 1})
	m.activate(1, 2, 3, 4)
	return m
}

func TestRebuildsAndParitySpreadOverMachines(t *testing.T) {
	m := crowded(t, "aaabac")
	m.lose(3)
	if x := spareFor(m.State, m.State.Disk(3)); x == nil || x.ID != 6 {
		t.Errorf("the spare is %+v, want disk 6 of machine c", x)
	}
	m.State = carryOut(t, m.State, Migrations(m.State, Options{Lost: raid.DiskSet{3}}))
	m.wantOnOne("rebuild", 2)

	m = crowded(t, "aaabca")
	more := &VolumeMove{Vol: 1, Parity: 2}
	if err := m.foresee(more); err != nil || !slices.Equal(more.For, raid.DiskSet{5}) {
		t.Errorf("added parity goes to disks %v, want disk 5 of machine c: %v", more.For, err)
	}
}
