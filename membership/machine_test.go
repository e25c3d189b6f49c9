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

// seat puts the nodes on named machines: "aab" puts nodes 1 and 2 on machine a.
func (m *machine) seat(machines string) {
	m.t.Helper()
	for i, name := range machines {
		n := m.s.Node(raid.NodeID(i + 1))
		m.must(n.ID, &NodeMachine{Node: n.ID, Term: n.Term, Machine: Machine{Name: string(name), Named: true}})
	}
}

// levelNextCluster returns a cluster of n nodes with d disks each that has reached the level that knows machines.
func levelNextCluster(t *testing.T, n, d int) *machine {
	t.Helper()
	m := newCluster(t, n, d)
	m.s.FeatureLevel = levelMoves
	for i := range m.s.Nodes {
		m.s.Nodes[i].MaxFeature = levelMoves
	}
	return m
}

func onMachines(t *testing.T, machines string, disks int) *machine {
	t.Helper()
	m := levelNextCluster(t, len(machines), disks)
	m.seat(machines)
	return m
}

// mostOnOne counts the shards of an extent on one machine without the code under test.
func mostOnOne(s *State, v *Volume) (most int) {
	for _, x := range v.allExtents() {
		on := map[string]int{}
		for _, p := range x.Shards {
			name := s.Node(s.Disk(p.Disk).Node).Machine.Name
			on[name]++
			most = max(most, on[name])
		}
	}
	return most
}

func TestShardsLieOnDifferentMachines(t *testing.T) {
	m := onMachines(t, "aabbcc", 1)
	m.must(1, createCmd(1, 2, 1, 6<<10))
	m.must(1, &Grow{Vol: 1, SizeBytes: 12 << 30})
	v := m.s.Volume(1)
	if most := mostOnOne(m.s, v); v.Domain != DomainMachine || most != 1 || v.Growth == nil {
		t.Fatalf("domain %s, %d shards on one machine, growth %v", v.Domain, most, v.Growth)
	}

	m = onMachines(t, "aabbc", 1)
	c := createCmd(1, 1, 1, 64)
	c.Disks = raid.DiskSet{1, 3}
	m.must(1, c)
	m.must(1, &NodeDead{Node: 3, Term: 1})
	if r := m.apply(1, &DiskAttach{Disk: 3, Node: 2, Gen: 1}); !errors.Is(r.Err, ErrInUse) || !strings.Contains(r.Err.Error(), "machine a") {
		t.Errorf("attached beside the other shard: %v", r.Err)
	}
	if _, err := (ShardMove{From: 3, To: 2}).allowed(m.s, m.s.Volume(1)); !errors.Is(err, ErrInUse) {
		t.Errorf("moved beside the other shard: %v", err)
	}
	m.s.Volume(1).Data.Members[1].InSync = false
	if r := m.apply(1, &DiskReplace{Disk: 3, Gen: 1, Node: 2, UUID: UUID{99}, CapacityMiB: 1024}); !errors.Is(r.Err, ErrInUse) {
		t.Errorf("replaced beside the other shard: %v", r.Err)
	}
	if x := m.s.spareFor(m.s.Disk(3)); x == nil || x.ID != 4 {
		t.Errorf("the spare is %+v, not disk 4 on the same machine as the lost one", x)
	}
}

func TestTheDefaultDomainFollowsTheMachines(t *testing.T) {
	firmware := func(m *machine) {
		for i := range m.s.Nodes {
			m.s.Nodes[i].Machine.Named = false
		}
	}
	for _, c := range []struct {
		what, machines string
		before         func(*machine)
		asked, want    FailureDomain // want "": refused
	}{
		{"enough machines", "aabc", nil, "", DomainMachine},
		{"a trial on one", "aaa", nil, "", DomainNode},
		{"a script of a release that knew no machines", "aabb", firmware, "", DomainNode},
		{"named machines are meant", "aabb", nil, "", ""},
		{"unless the operator asks for less", "aabb", nil, DomainNode, DomainNode},
		{"what was asked for is never weakened", "aaa", firmware, DomainMachine, ""},
		{"nor is the default by a drain", "aabbc", func(m *machine) { firmware(m); m.must(1, &SetDraining{Node: 5, On: true}) }, "", ""},
	} {
		m := onMachines(t, c.machines, 1)
		if c.before != nil {
			c.before(m)
		}
		cmd := createCmd(1, 2, 1, 64)
		cmd.Domain = c.asked
		switch r := m.apply(1, cmd); {
		case c.want == "" && (r.OK() || !strings.Contains(r.Err.Error(), "needs disks on 3 different machines")):
			t.Errorf("%s: %v", c.what, r.Err)
		case c.want != "" && (!r.OK() || m.s.Volume(1).Domain != c.want):
			t.Errorf("%s: %v, %+v", c.what, r.Err, m.s.Volume(1))
		}
	}
	m := onMachines(t, "aabbc", 1)
	firmware(m)
	cmd := createCmd(1, 2, 1, 64)
	cmd.Prefer(m.s, raid.DiskSet{1, 2, 3, 4})
	if m.must(1, cmd); mostOnOne(m.s, m.s.Volume(1)) != 1 {
		t.Error("a machine that is down has weakened the default")
	}
}

func TestVolumesOfFormerReleasesLearnOfMachines(t *testing.T) {
	m := newCluster(t, 4, 1)
	for slot, disks := range []raid.DiskSet{{1, 2, 3}, {2, 3, 4}} {
		c := createCmd(uint8(slot), 2, 1, 4<<10)
		c.Disks = disks
		m.must(1, c)
	}
	m.s.FeatureLevel = levelFormat3
	for i := range m.s.Nodes {
		m.s.Nodes[i].MaxFeature = levelMoves
	}
	told := Machine{Name: "a", Named: true}
	untold := &NodeMachine{Node: 1, Term: 1, Machine: told}
	if untold.Due(m.s) || (NodeInfo{Machine: told}).At(levelFormat3) != (NodeInfo{}) {
		t.Fatal("a machine is told to nodes that would stop at it")
	}
	m.must(1, &SetFeatureLevel{Level: levelMoves})
	if !untold.Due(m.s) {
		t.Fatal("the machine is not told after the upgrade")
	}
	m.seat("aabc")
	if a, b := m.s.Volume(1).Domain, m.s.Volume(2).Domain; a != DomainNode || b != DomainMachine || untold.Due(m.s) {
		t.Fatalf("the volume on two machines has the domain %s, that on three %s", a, b)
	}
	if plan := PlanMigrations(m.s, MoveOptions{}); len(plan.Moves) > 0 {
		t.Fatalf("data move that no operator has asked for: %+v", plan.Moves)
	}

	m.must(1, &SetDomain{Vol: 1, Domain: DomainMachine})
	p := NewPlanner(PlannerOptions{})
	v, plan := m.s.Volume(1), PlanMigrations(m.s, MoveOptions{})
	if !v.Parting || len(plan.Moves) != len(v.Data.Extents) || len(p.planParted(m.s, 10e9)) > 0 {
		t.Fatalf("parting %v, moves %+v", v.Parting, plan.Moves)
	}
	w := *v
	w.Data = v.Data.Clone()
	w.Data.Extents = slices.Clone(v.Data.Extents)
	for _, x := range plan.Moves {
		at, err := x.ShardMove.allowed(m.s, v)
		if err != nil {
			t.Fatal(err)
		}
		w.Data.Extents[x.Extent].Shards = slices.Clone(v.Data.Extents[x.Extent].Shards)
		w.Data.Extents[x.Extent].Shards[at].Disk = x.To
	}
	m.s.putVolume(&w)
	for _, d := range p.planParted(m.s, 20e9) {
		m.must(1, d.Propose)
	}
	if v = m.s.Volume(1); v.Parting || mostOnOne(m.s, v) != 1 {
		t.Errorf("after the moves: parting %v, %d shards on one machine", v.Parting, mostOnOne(m.s, v))
	}
	m.seat("aabb")
	if r := m.apply(1, &SetDomain{Vol: 1, Domain: DomainMachine}); !errors.Is(r.Err, ErrNoSpace) {
		t.Errorf("three shards on two machines: %v", r.Err)
	}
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
		m.must(c.node, &NodeMachine{Node: c.node, Term: 1, Machine: c.says})
		got := ""
		for _, n := range m.s.Nodes {
			got += fmt.Sprint(Machines(m.s.Nodes).Of(n.ID))
		}
		if got != c.want {
			t.Fatalf("%s: %s, want %s", c.what, got, c.want)
		}
	}
	if r := m.apply(1, &NodeMachine{Node: 1, Term: 1, Machine: Machine{Name: "a b"}}); !errors.Is(r.Err, ErrInvalid) {
		t.Errorf("a name with a space: %v", r.Err)
	}
}

// machineWorld is a healthy cluster on machines, with volumes of node 1.
func machineWorld(t *testing.T, machines string, volumes int) *world {
	t.Helper()
	w := newWorld(t, len(machines), volumes)
	w.s.FeatureLevel, w.p = levelMoves, NewPlanner(PlannerOptions{})
	w.seat(machines)
	return w
}

// settleVotes carries out the planner's changes of voters until there are none. Each configuration of Raft must have a majority that is up.
func (w *world) settleVotes() {
	w.t.Helper()
	for range 100 {
		w.now += 61e9
		var up, raftVoters []raid.NodeID
		for i := range w.s.Nodes {
			n := &w.s.Nodes[i]
			if w.v.Members[i].Active = n.Held; n.Held {
				up = append(up, n.ID)
				w.node(i+1).HeartbeatNs, w.node(i+1).Term, w.node(i+1).LV = w.now, n.Term, w.s.Voters.LV
			}
			if !w.v.Members[i].Learner {
				raftVoters = append(raftVoters, n.ID)
			}
		}
		if !majority(raftVoters, func(id raid.NodeID) bool { return slices.Contains(up, id) }) {
			w.t.Fatalf("of the voters %v no majority is up: %v", raftVoters, up)
		}
		switch d, _ := w.p.voterStep(w.s, &w.h, &w.v, w.now); {
		case d.Propose != nil:
			w.must(1, d.Propose)
		case d.Conf != nil && d.Conf.Node == w.h.Self:
			w.t.Fatal("the leader loses its vote")
		case d.Conf != nil:
			w.v.Members[d.Conf.Node-1].Learner = d.Conf.Kind != ConfPromote
		default:
			return
		}
	}
	w.t.Fatalf("the voters never settle: %+v", w.s.Voters)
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
		w.s.Voters.Cur = w.s.Voters.Cur[:min(len(machines), DefaultMaxVoters)] // the first to join
		for i := range w.v.Members {
			w.v.Members[i].Learner = i >= DefaultMaxVoters
		}
		check := func(when string, without byte) {
			w.settleVotes()
			names := slices.Compact(slices.Sorted(slices.Values([]byte(strings.ReplaceAll(machines, string(without), "")))))
			for _, name := range names {
				if len(names) >= 3 && !w.s.Voters.Majority(func(id raid.NodeID) bool { return machines[id-1] != name && machines[id-1] != without }) {
					t.Fatalf("%s, %s: the voters %v do not outlive machine %c", machines, when, w.s.Voters.Cur, name)
				}
			}
		}
		check("at first", 0)
		if voters != 0 && len(w.s.Voters.Cur) != voters {
			t.Errorf("%s: voters %v, want %d", machines, w.s.Voters.Cur, voters)
		}
		lost := machines[len(machines)-1]
		if lost == machines[0] || !w.s.Voters.Majority(func(id raid.NodeID) bool { return machines[id-1] != lost }) {
			continue
		}
		for _, id := range Machines(w.s.Nodes).With(raid.NodeID(len(machines))) {
			w.must(1, &NodeDead{Node: id, Term: 1})
		}
		check("with a machine lost for long", lost)
		for _, id := range Machines(w.s.Nodes).With(raid.NodeID(len(machines))) {
			info := NodeInfo{Addr: w.s.Node(id).Addr, MaxFeature: levelMoves, Machine: w.s.Node(id).Machine}
			w.must(id, &NodeBoot{Node: id, Term: 2, Info: info})
		}
		check("when it is back", 0)
	}
}

func TestVolumesLeaveTheMachineOfAFailedNode(t *testing.T) {
	w := machineWorld(t, "aabbc", 3)
	w.must(1, &NodeDead{Node: 1, Term: 1})
	w.h.Self = 5
	w.want("not to n2, and to both other machines first", "takeover v1 1->2 n3, takeover v2 1->2 n5, takeover v3 1->2 n4")

	w = machineWorld(t, "aabbc", 1)
	w.must(1, &SetDraining{Node: 1, On: true})
	w.want("a node that stops may be the first of its machine", "handoff v1 n3")
	w.must(1, &SetDraining{Node: 4, On: true, Machine: true})
	w.tell(300*ms, 1, 2, 3, 4, 5)
	w.want("a whole machine drains", "handoff v1 n5")
	w.must(1, &SetDraining{Node: 5, On: true})
	w.tell(300*ms, 1, 2, 3, 4, 5)
	w.want("the neighbour is better than none", "handoff v1 n2")

	w = machineWorld(t, "aabbc", 5)
	for v, n := range []raid.NodeID{3, 4, 5} {
		w.own(raid.VolumeID(v+3), n)
	}
	w.want("each node of a machine gets its part", "handoff v1 n2")
}

// TestABusyNodeDoesNotDrawItsNeighboursVolumes: on one machine alone no beacons are heard, and only the busy node gets frames.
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
