package plan

import (
	"strings"
	"testing"

	. "clade/membership"
	"clade/raid"
)

// transportWorld has one node for each letter of nodes: a has a SAN, n listens, b does both, and -
// neither. Node 1 owns the volumes. They are attached to hosts: A uses AoE, the others NVMe.
func transportWorld(t *testing.T, nodes, hosts string, volumes int) *world {
	w := newWorld(t, len(nodes), volumes)
	for i, kind := range nodes {
		if kind == 'n' || kind == 'b' {
			w.State.Nodes[i].NVMe = "10.0.1.1:4420"
		}
		if kind == 'n' || kind == '-' {
			w.State.Nodes[i].SANPaths = 0
			w.h.Nodes[i].Paths = nil
		}
	}
	for _, v := range w.State.Volumes {
		v.Access.Restricted = true
		for _, name := range hosts {
			v.Access.Hosts = append(v.Access.Hosts, Host{Name: string(name), NVMeIndex: uint64(boolRank(name != 'A'))})
		}
	}
	return w
}

// connect sets the hosts that have controllers on each node, as in "xy,x,".
func (w *world) connect(paths string) {
	for i, hosts := range strings.Split(paths, ",") {
		w.h.Nodes[i].Controllers = map[raid.VolumeID][]string{}
		for _, v := range w.State.Volumes {
			w.h.Nodes[i].Controllers[v.ID()] = strings.Split(hosts, "")
		}
	}
}

// wantWithin checks the first decisions within some time.
func (w *world) wantWithin(ns int64, what, want string) {
	w.T.Helper()
	got := ""
	for end := w.now + ns; got == "" && w.now < end; got = w.plan() {
		w.tell(20*ms, 1, 2, 3)
	}
	if got != want {
		w.T.Errorf("%s: %q, want %q", what, got, want)
	}
}

func TestTakeoversByTransport(t *testing.T) {
	for name, c := range map[string]struct{ nodes, hosts, paths, want string }{
		"no transport at all":            {"---", "Ax", "", "n2"},
		"no SAN":                         {"nnn", "A", "", "n2"},
		"only AoE, and no host":          {"a-a", "", "", "n3"},
		"the only SAN is gone":           {"ann", "A", "", ""},
		"the only listener is gone":      {"naa", "x", "", ""},
		"a listener":                     {"nan", "x", "", "n3"},
		"both transports":                {"bab", "Ax", "", "n3"},
		"one of two transports":          {"b-n", "Ax", "", "n3"},
		"the node that all hosts reach":  {"nnn", "xy", "xy,x,xy", "n3"},
		"the host reaches no other node": {"nnn", "x", "x,,", "n2"},
	} {
		w := transportWorld(t, c.nodes, c.hosts, 1)
		w.connect(c.paths)
		w.Must(1, &NodeDead{Node: 1, Term: 1})
		if c.want != "" {
			c.want = "takeover v1 1->2 " + c.want
		}
		w.want(name, c.want)
	}
}

func TestSANFaultsMoveOnlyAoEVolumes(t *testing.T) {
	for name, fault := range map[string]func(*world){
		"no carrier":    func(w *world) { w.node(1).Paths[0].Carrier = false },
		"no beacons":    func(w *world) { w.node(1).Paths[0].BeaconNs = 0 },
		"small frames":  func(w *world) { w.node(1).Paths[0].SmallOnly = 1 },
		"filtered MACs": func(w *world) { w.h.Volumes = []VolumeHealth{{Vol: 1, Unreached: true}} },
	} {
		for hosts, want := range map[string]string{"x": "", "Ax": "handoff v1 n3"} {
			w := transportWorld(t, "bbb", hosts, 1)
			w.connect("x,,x")
			fault(w)
			w.wantWithin(5e9, name+", "+hosts, want)
		}
	}
}

func TestAnAttachmentMovesAVolumeToItsTransport(t *testing.T) {
	transportWorld(t, "aan", "x", 1).want("NVMe", "handoff v1 n3")
	transportWorld(t, "nna", "A", 1).wantWithin(1e9, "AoE", "handoff v1 n3")
	transportWorld(t, "anb", "Ax", 1).want("both", "handoff v1 n3")
	for _, nodes := range []string{"ann", "naa"} {
		transportWorld(t, nodes, "Ax", 1).wantWithin(5e9, "no node has both", "")
	}
}

func TestHandoffsWaitForPaths(t *testing.T) {
	for _, drains := range []bool{true, false} {
		w := transportWorld(t, "nnn", "xyz", 2-boolRank(drains)) // z never connects
		w.State.Nodes[0].Draining = drains
		w.connect("xy,x,y")
		w.wantWithin(10e9, "each node lacks a host", "")
		if why := HandoffObstacle(w.State, &w.h, w.vol(), w.State.Node(2), w.now); !strings.Contains(why, "host y") {
			t.Errorf("an operator is told %q", why)
		}
		w.connect("xy,x,xy")
		w.wantWithin(20*ms, "x has reconnected", "handoff v1 n3")
	}
}

func TestAHostThatIsNotServedDoesNotBlockADrain(t *testing.T) {
	w := transportWorld(t, "nnn", "xy", 1)
	w.connect("x,y,x")
	w.wantWithin(10e9, "following y would cut off x", "")
	w.Must(1, &SetDraining{Node: 1, On: true})
	w.want("draining", "handoff v1 n3")
}

func TestAVolumeFollowsItsHost(t *testing.T) {
	w := transportWorld(t, "nnn", "xy", 1)
	for range 3 {
		w.connect("xy,y,xy")
		w.wantWithin(200*ms, "y reaches the owner", "")
		w.connect("x,y,xy")
		w.wantWithin(1900*ms, "y may be connecting", "")
	}
	w.wantWithin(300*ms, "after 2 s", "handoff v1 n3")
	w.own(1, 1)
	w.wantWithin(3900*ms, "the volume has come back", "")
	w.wantWithin(300*ms, "after 4 s", "handoff v1 n3")
}

func TestAConnectedVolumeIsInUse(t *testing.T) {
	w := transportWorld(t, "nnn", "x", 2)
	w.node(3).Controllers = map[raid.VolumeID][]string{2: {"x"}}
	w.Must(1, &NodeDead{Node: 1, Term: 1})
	w.want("it fails over first", "takeover v2 1->2 n3, takeover v1 1->2 n2")
}

func TestUnknownPathsMoveNothing(t *testing.T) {
	for node := 1; node <= 2; node++ {
		w := transportWorld(t, "nnn", "x", 1)
		w.connect(",x,")
		w.node(node).Outdated = true
		w.wantWithin(5e9, "a heartbeat was lost", "")
		w.node(node).Outdated = false
		w.wantWithin(20*ms, "the report is complete", "handoff v1 n2")
	}
}

func connects(paths string) change { return func(w *world) { w.connect(paths) } }

// Node 1 serves an AoE host and the NVMe hosts x and y.
func TestWhyAHandoffWouldCutOffAHost(t *testing.T) {
	const unknown = "the paths of the volume's hosts are not known yet; try again"
	scenarios{
		"the target has all paths": after(connects("xy,xy,")).expect(""),
		"it has no working SAN": after(connects("xy,xy,"), unplugged(2)).
			expect("none of its SAN paths works"),
		"it has no listener": after(nodeIs(2, func(n *Node) { n.NVMe = "" })).
			expect("it has no NVMe/TCP listener"),
		"its MTU is too small": after(firstPath(func(p *PathHealth) { p.MTUOK = false }, 2)).
			expect("none of its SAN paths works"),
		"a third node serves more": after(connects("x,x,xy")).
			expect("host y has no NVMe/TCP path to it; see clade status"),
		"no node serves both": after(connects(",,"), connects("x,x,y")).expect(""),
		"only a witness serves more": after(connects("x,x,x"), noSAN(1, 2),
			nodeIs(3, func(n *Node) { n.Witness = true })).expect(""),
		"two others serve one each": after(connects(",x,y")).expect(""),
		"that third node is dead": after(connects("x,x,xy"), nodeIs(3, func(n *Node) { n.Held = false })).
			expect(""),
		"it has restarted":        after(connects("x,x,xy"), reboots(3)).expect(""),
		"it was never heard":      after(connects("x,x,xy"), func(w *world) { w.h.Nodes = w.h.Nodes[:2] }).expect(""),
		"the owner has restarted": after(connects("x,x,"), reboots(1)).expect(unknown),
		"the owner was never heard": after(connects("x,x,"), func(w *world) { w.h.Nodes = w.h.Nodes[1:] }).
			expect(unknown),
		"the owner is dead":                  after(connects("x,x,"), dies(1)).expect(""),
		"each of two other nodes serves one": after(owns(3, 1), connects("x,y,")).expect(""),
		"the target is the owner":            after(owns(2, 1), connects("xy,x,")).expect(""),
		"the volume has no owner": after(connects(",x,"), volumeIs(1, func(v *Volume) { v.Data.Owner = 0 })).
			expect(""),
	}.run(t, func(t *testing.T) *world { return transportWorld(t, "bbb", "Axy", 1) }, func(w *world) string {
		return HandoffObstacle(w.State, &w.h, w.vol(), w.State.Node(2), w.now)
	})
}

// The NVMe host x reaches all nodes except the owner.
func TestWhereAVolumeFollowsItsHost(t *testing.T) {
	scenarios{
		"to the first node":      after().expect("handoff v1 n2"),
		"n2 is drained":          after(drains(2)).expect("handoff v1 n3"),
		"all others are drained": after(drains(2), drains(3)).expect("handoff v1 n2"),
		"AoE would not reach n2": after(deaf(2)).expect("handoff v1 n3"),
		"n2 filters the MACs":    after(connects("x,x,x"), filteredOn2, connects(",x,x")).expect("handoff v1 n3"),
	}.run(t, func(t *testing.T) *world {
		w := transportWorld(t, "bbb", "Ax", 1)
		w.connect(",x,x")
		return w
	}, within(2*strandedNs))
}

func TestTheSANDoesNotMatterToAnNVMeVolume(t *testing.T) {
	start := func(volumes int) func(*testing.T) *world {
		return func(t *testing.T) *world {
			w := transportWorld(t, "bbb", "x", volumes)
			inTurn(connects("x,x,x"), deaf(2))(w)
			return w
		}
	}
	scenarios{
		"a takeover": after(dies(1)).expect("takeover v1 1->2 n2"),
		"a drain":    after(drains(1)).expect("handoff v1 n2"),
	}.run(t, start(1), (*world).plan)
	secondUsesAoE := volumeIs(2, func(v *Volume) { v.Access = Access{} })
	scenarios{
		"its moves are not limited": after(noBalancing, movedAround(macMovesMax),
			func(w *world) { w.p.opt.NoOwnerBalance = false }).expect("handoff v1 n2"),
		"balancing":   after().expect("handoff v1 n2"),
		"a SAN fault": after(noBalancing, secondUsesAoE, deaf(1)).expect("handoff v2 n3"),
	}.run(t, start(2), within(100*ms))
}

func TestASuspendedVolumeDoesNotWaitForPaths(t *testing.T) {
	w := transportWorld(t, "nnn", "x", 1)
	inTurn(connects("x,,"), reaches(nil, 1), ownersReport(VolumeHealth{Vol: 1, Suspended: true}))(w)
	w.wantWithin(2*cutOffNs, "the host is not served anyway", "handoff v1 n2")
}

func TestWhyAVolumeFollowsItsHost(t *testing.T) {
	for nodes, want := range map[string]string{"nnn": "host x has no path to its owner",
		"ann": "its owner has no NVMe/TCP listener"} {
		w := transportWorld(t, nodes, "x", 1)
		w.connect(",x,x")
		decisions := w.p.Plan(w.State, &w.h, &w.v, w.now)
		if len(decisions) == 0 {
			w.pass(strandedNs)
			decisions = w.p.Plan(w.State, &w.h, &w.v, w.now)
		}
		if len(decisions) != 1 || !strings.HasSuffix(decisions[0].Why, want) {
			t.Errorf("%s: %+v, want %q", nodes, decisions, want)
		}
	}
}

// The host has reached neither owner, so the second one gets twice the time.
func TestAHostGetsMoreTimeWithEachOwner(t *testing.T) {
	w := transportWorld(t, "nnn", "x", 1)
	w.connect(",,x")
	w.want("the host may be connecting", "")
	inTurn(released(1), applies(&Takeover{Vol: 1, Epoch: 1, Next: 2, Node: 2, Term: 1}), waits(strandedNs))(w)
	w.want("node 2 activates the volume", "")
	w.activate(1, 2, 3)
	w.wantWithin(2*strandedNs, "the host may be connecting again", "")
	w.wantWithin(300*ms, "it has not", "handoff v1 n3")
}

func TestOnlyTheFirstOwnerWithoutAListenerIsLeftImmediately(t *testing.T) {
	w := transportWorld(t, "aan", "x", 1)
	w.want("the first owner", "handoff v1 n3")
	w.own(1, 2)
	w.wantWithin(strandedNs, "the volume has come back to such a node", "")
}
