package sanpaths

import (
	"reflect"
	"slices"
	"testing"

	"clade/aoe"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

func TestAPortReportsChangesOfItsCarrier(t *testing.T) {
	w := New(Config{Paths: 1})
	for _, step := range []struct {
		name                string
		carrier, back, lost bool
	}{
		{"no cable yet", false, false, false},
		{"plugged in", true, true, false},
		{"still plugged in", true, false, false},
		{"pulled", false, false, true},
		{"still pulled", false, false, false},
	} {
		if back, lost := w.Port(0, step.carrier, true); back != step.back || lost != step.lost {
			t.Errorf("%s: back: %v, lost: %v", step.name, back, lost)
		}
	}
	w.Fault(0, wire.InterfaceDisabled, "eth1")
	w.Speed(0, 1000)
	w.MTU(0, 1500)
	w.MTU(0, 0) // the interface could not be queried
	w.Initiator(second, 0)
	for _, unknown := range []int{-1, 1} {
		w.Port(unknown, true, true)
		w.Fault(unknown, wire.InterfaceMissing, "eth2")
		w.Speed(unknown, 100)
		w.MTU(unknown, 9000)
		w.Dropped(second, unknown)
	}
	want := []wire.PathReport{{MTUOK: true, BeaconAge: -1, InitiatorAge: second, Fault: wire.InterfaceDisabled,
		Interface: "eth1", SpeedMbit: 1000, CarrierLosses: 1}}
	if got := w.Report(2*second, &membership.State{}); !reflect.DeepEqual(got, want) || w.FrameBytes(0) != 1514 {
		t.Errorf("report: %+v, longest frame: %d", got, w.FrameBytes(0))
	}
}

func TestWhichPortsSendBeaconsAndProbes(t *testing.T) {
	for name, c := range map[string]struct {
		prepare         func(n *san, w *Watch)
		beacons, probes bool
	}{
		"a working port":        {func(*san, *Watch) {}, true, true},
		"without a carrier":     {func(_ *san, w *Watch) { w.Port(0, false, true) }, false, false},
		"with a small MTU":      {func(_ *san, w *Watch) { w.Port(0, true, false) }, true, false},
		"before its node joins": {func(n *san, _ *Watch) { n.State = &membership.State{} }, false, false},
		"without a lease":       {func(n *san, _ *Watch) { n.State.Nodes[0].Held = false }, true, false},
		"of a removed node":     {func(n *san, _ *Watch) { n.State.Nodes = n.State.Nodes[1:] }, true, false},
		"of a witness":          {func(n *san, _ *Watch) { n.State.Nodes[0].Witness = true }, true, false},
		"whose peer is down":    {func(n *san, _ *Watch) { n.State.Nodes[1].Held = false }, true, false},
	} {
		n := newSAN(t, 2)
		n.run(second)
		c.prepare(n, n.watches[0])
		n.run(second)
		beacons, probes := n.count(func(f frame) bool { return f.seq != 0 }), n.probed(aoe.ProbeAsk)
		if (beacons == 10) != c.beacons || (len(probes) > 0) != c.probes {
			t.Errorf("%s: %d beacons in a second, probes to %v", name, beacons, probes)
		}
	}
	w := New(Config{Paths: 1})
	w.Port(0, true, true)
	if frames := w.Step(second, newSAN(t, 1).State); len(frames) > 0 {
		t.Errorf("a port without an address sends %v", frames)
	}
}

func TestSilenceIsReportedByNodeAndPath(t *testing.T) {
	n := newSAN(t, 3)
	n.run(second)
	n.lose = func(f frame) bool { return f.from == 3 && f.Path == 1 }
	n.run(2 * second)
	for node := raid.NodeID(2); node <= 3; node++ {
		for path := range uint8(2) {
			r := n.silence(node, path)
			if cut := node == 3 && path == 1; (r.Ns >= 2*second) != cut {
				t.Errorf("report: %+v", r)
			}
		}
	}
}

func TestWhichNodesCanBeReportedAsSilent(t *testing.T) {
	hear := func(node uint64, path uint8) func(*san, *Watch) {
		return func(n *san, w *Watch) {
			b := aoe.NodeBeacon{Cluster: n.State.Cluster, Node: node, Path: path, Seq: 1, Shelf: 7}
			w.Beacon(n.nowNs, n.nowNs, n.State, 0, aoe.AppendNodeBeacon(nil, portOf(9, 0), b))
		}
	}
	for name, c := range map[string]struct {
		change func(n *san, w *Watch)
		want   []raid.NodeID
	}{
		"nodes that were never heard": {func(*san, *Watch) {}, []raid.NodeID{2, 3}},
		"not a witness":               {func(n *san, _ *Watch) { n.State.Nodes[2].Witness = true }, []raid.NodeID{2}},
		"not the node itself":         {hear(1, 0), []raid.NodeID{2, 3}},
		"not a stranger":              {hear(9, 0), []raid.NodeID{2, 3}},
		"not an impossible path":      {hear(2, maxBeaconPaths), []raid.NodeID{2, 3}},
		"none without a usable port": {func(_ *san, w *Watch) {
			w.Port(0, false, true)
			w.Port(1, true, false)
		}, nil},
	} {
		n := newSAN(t, 3)
		c.change(n, n.watches[0])
		var got []raid.NodeID
		for _, r := range n.watches[0].Silence(n.nowNs, n.State) {
			got = append(got, r.Node)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: reports on %v", name, got)
		}
	}
}

func TestSilenceRestartsWhenASwitchReturns(t *testing.T) {
	n := newSAN(t, 3)
	n.run(second)
	n.lose = func(frame) bool { return true }
	n.run(2 * second)
	n.lose = func(f frame) bool { return f.from == 3 } // its link needs a moment longer
	n.run(100 * ms)
	if r := n.silence(3, 0); r.Ns > 100*ms {
		t.Errorf("the outage of the switch is blamed on a node: %+v", r)
	}
}

func TestFramesThatANodeDropsItselfAreNoLoss(t *testing.T) {
	n := newSAN(t, 4)
	mac := n.serve(1, 2, 1)
	n.run(second)
	n.lose = func(f frame) bool { return f.from == 4 }
	n.run(second)
	n.lose = func(f frame) bool {
		overflow := f.to == 1 && f.Path == 0 && (f.seq != 0 || f.large() || f.probe.MAC == mac)
		if overflow {
			n.watches[0].Dropped(n.nowNs, 0)
		}
		return overflow || f.from == 4 || (f.Path == 1 && (f.from == 3 || f.large()))
	}
	n.run(2 * second)
	if r := n.report(0); r.BeaconAge > 100*ms || r.SmallOnly > 0 || len(n.probed(aoe.ProbeMissed)) > 0 {
		t.Errorf("the SAN is blamed: %+v, missed: %v", r, n.probed(aoe.ProbeMissed))
	}
	if r := n.silence(2, 0); r.Ns > 100*ms {
		t.Errorf("a node is blamed: %+v", r)
	}
	if before, otherPath := n.silence(4, 0), n.silence(3, 1); before.Ns < 3*second || otherPath.Ns < 2*second {
		t.Errorf("real silence is excused: %+v, %+v", before, otherPath)
	}
	if r := n.report(1); r.SmallOnly != 1 {
		t.Errorf("lost probes on another path are excused: %+v", r)
	}
	n.lose = nil
	n.run(100 * ms)
	if r := n.silence(2, 0); r.Missed > 0 {
		t.Errorf("the dropped beacons count as missed: %+v", r)
	}
	n.lose = func(f frame) bool { return f.seq%2 == 1 }
	n.run(second)
	if r := n.silence(2, 0); r.Missed == 0 {
		t.Errorf("later losses are excused too: %+v", r)
	}
}

func TestDroppedFramesDoNotReviveASilentPath(t *testing.T) {
	n := newSAN(t, 2)
	n.run(second)
	n.lose = func(frame) bool { return true }
	n.run(second)
	n.watches[0].Dropped(n.nowNs, 0)
	if r := n.report(0); r.BeaconAge < second {
		t.Errorf("report: %+v", r)
	}
}

func TestWhenJumboFramesMayBeTurnedOn(t *testing.T) {
	toNode := func(node raid.NodeID, path int) func(frame) bool {
		return func(f frame) bool { return f.to == node && f.Path == path && f.large() }
	}
	all := func(frame) bool { return true }
	type jumbo = [2]wire.Jumbo
	const untried, lost, passes = wire.JumboUntried, wire.JumboLost, wire.JumboPasses
	for name, c := range map[string]struct {
		prepare func(n *san)
		want    jumbo
	}{
		"all ports carry them": {func(*san) {}, jumbo{passes, passes}},
		"one port loses them":  {func(n *san) { n.lose = toNode(2, 1) }, jumbo{passes, lost}},
		"they no longer pass": {func(n *san) {
			n.run(second)
			n.lose = toNode(3, 0)
		}, jumbo{lost, passes}},
		"a small MTU":         {func(n *san) { n.watches[0].MTU(1, 1500) }, jumbo{passes, untried}},
		"they are on already": {func(n *san) { n.State.SectorCount = 16 }, jumbo{untried, untried}},
		"no peer is heard":    {func(n *san) { n.lose = all }, jumbo{lost, passes}},
		"there is no peer":    {func(n *san) { n.State.Nodes = n.State.Nodes[:1] }, jumbo{passes, passes}},
		"all peers are down": {func(n *san) {
			n.State.Nodes[1].Held, n.State.Nodes[2].Held = false, false
		}, jumbo{passes, passes}},
		"peers share its port": {func(n *san) {
			n.SetMachines("aaa")
			n.lose = all
		}, jumbo{passes, passes}},
	} {
		n := newSAN(t, 3)
		n.State.SectorCount = 2
		c.prepare(n)
		n.run(2 * second)
		if got := (jumbo{n.report(0).Jumbo, n.report(1).Jumbo}); got != c.want || n.report(0).SmallOnly > 0 {
			t.Errorf("%s: got %q, want %q; path 0: %+v", name, got, c.want, n.report(0))
		}
	}
}

func TestWhichNodeIsLeftToSendAnAlert(t *testing.T) {
	n := newSAN(t, 3)
	n.watches[1].SendsAlerts = true
	expect := func(when string, want ...bool) {
		t.Helper()
		n.run(2 * second)
		got := []bool{n.watches[0].HearsSender(n.nowNs), n.watches[2].HearsSender(n.nowNs)}
		if !slices.Equal(got, want) {
			t.Errorf("%s: nodes 1 and 3 leave it to node 2: %v", when, got)
		}
	}
	expect("no node has a quorum", false, true)
	n.watches[1].Quorum = true
	expect("node 2 has a quorum", true, true)
	n.watches[1].Quorum = false
	n.State.Nodes = slices.Delete(n.State.Nodes, 1, 2)
	expect("node 2 was removed", false, false)
}
