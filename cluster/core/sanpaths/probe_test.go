package sanpaths

import (
	"slices"
	"testing"

	"clade/aoe"
	"clade/membership"
	"clade/raid"
)

// In each case, a letter is a node. Nodes with the same letter share a machine.
func TestNodesProbeOtherMachines(t *testing.T) {
	for _, machines := range []string{"abc", "abcdefg", "aabbcc", "abcabc", "aaaaabbbbbccccc", "abbbbbc"} {
		var s membership.State
		for i, m := range machines {
			s.Nodes = append(s.Nodes, membership.Node{ID: raid.NodeID(i + 1), Held: true, Machine: membership.Machine{Name: string(m), Named: true}})
		}
		tested := map[raid.NodeID]bool{}
		for i, x := range s.Nodes {
			w, others, n := New(Config{Node: x.ID}), map[byte]bool{}, 0
			for k, y := range s.Nodes {
				if machines[k] != machines[i] && w.tests(&s, y.ID) {
					others[machines[k]], tested[y.ID] = true, true
					n++
				}
			}
			if len(others) < 2 || (machines == "abcdefg" && n != reachPeersMax) {
				t.Errorf("%s: node %d tests %d nodes on %d other machines", machines, x.ID, n, len(others))
			}
		}
		if len(tested) != len(machines) {
			t.Errorf("%s: only these are tested from another machine: %v", machines, tested)
		}
	}
}

func TestProbesFindPortsThatLoseLargeFrames(t *testing.T) {
	large := func(f frame) bool { return f.Path == 0 && f.to == 2 && f.large() }
	for name, c := range map[string]struct {
		lose            func(frame) bool
		forNs           int64
		full, smallOnly int
	}{
		"a healthy SAN":          {nil, second, 2, 0},
		"a port with a low MTU":  {large, 700 * ms, 1, 1},
		"one probe is lost":      {func(f frame) bool { return large(f) && f.probe.Seq == 6 }, second, 2, 0},
		"a port has gone silent": {func(f frame) bool { return f.to == 2 && f.Path == 0 }, 4 * second, 1, 0},
		"beacons are lost too": {func(f frame) bool {
			return (large(f) && f.probe.Seq > 9) || f.seq%3 == 1
		}, 4 * second, 1, 0},
		"small probes are lost too": {func(f frame) bool {
			return large(f) || (f.Path == 0 && f.to == 2 && f.probe.Seq%3 == 1)
		}, 2 * second, 1, 0},
	} {
		n := newSAN(t, 3)
		n.run(second)
		n.lose = c.lose
		n.run(c.forNs)
		if r := n.report(0); r.Full != c.full || r.SmallOnly != c.smallOnly || n.report(1).Full != 2 {
			t.Errorf("%s: path 0: %+v, path 1: %+v", name, r, n.report(1))
		}
	}
}

func TestALossyLinkDoesNotClearAKnownFault(t *testing.T) {
	n := newSAN(t, 2)
	n.lose = frame.large
	n.run(2 * second)
	n.lose = func(f frame) bool { return f.large() || f.seq%2 == 1 }
	n.run(2 * second)
	if r := n.report(0); r.SmallOnly != 1 {
		t.Errorf("report: %+v", r)
	}
}

func TestProbeRates(t *testing.T) {
	for name, c := range map[string]struct {
		lose         func(frame) bool
		afterNs      int64
		small, large int // in the next 600 ms
	}{
		"a healthy port":        {nil, second, 2, 2},
		"right after a loss":    {frame.large, 600 * ms, 18, 18},
		"a lasting fault":       {frame.large, 3 * second, 2, 2},
		"a peer that went mute": {func(f frame) bool { return f.probe.Seq > 2 }, 4 * second, 2, 0},
		"a peer without probes": {func(f frame) bool { return f.probe.Seq > 0 }, second, 2, 0},
	} {
		n := newSAN(t, 2)
		n.lose = c.lose
		n.run(c.afterNs)
		n.run(600 * ms)
		small := n.count(func(f frame) bool { return f.probe.Kind == aoe.ProbeAsk && !f.large() })
		large := n.count(func(f frame) bool { return f.probe.Kind == aoe.ProbeAsk && f.large() })
		beacons := n.count(func(f frame) bool { return f.seq != 0 })
		if small != c.small || large != c.large || beacons != 6 {
			t.Errorf("%s: %d small probes, %d large probes, %d beacons", name, small, large, beacons)
		}
	}
}

func TestOnlyMACsThatAPeerServesAreProbed(t *testing.T) {
	for name, c := range map[string]struct {
		change func(n *san, v *membership.Volume)
		probed bool
	}{
		"it serves the volume":    {func(*san, *membership.Volume) {}, true},
		"another node owns it":    {func(_ *san, v *membership.Volume) { v.Data.Owner = 1 }, false},
		"it is still taking over": {func(_ *san, v *membership.Volume) { v.Data.Active = false }, false},
		"the peer has restarted":  {func(n *san, _ *membership.Volume) { n.State.Nodes[1].Term++ }, false},
		"the volume is silent": {func(n *san, v *membership.Volume) {
			v.Access.Restricted = true
			n.addShelf(9)
		}, false},
	} {
		n := newSAN(t, 2)
		mac := n.serve(1, 2, 1)
		n.run(second)
		c.change(n, n.State.Volumes[0])
		n.State.Applied++
		n.run(second)
		if got := n.probed(aoe.ProbeAsk); slices.Contains(got, mac) != c.probed {
			t.Errorf("%s: probes to %v", name, got)
		}
	}
}

func TestAnOwnerIsToldWhichOfItsMACsAreUnreachable(t *testing.T) {
	var mac aoe.MAC
	toMAC := func(f frame) bool { return f.dst() == mac }
	for name, c := range map[string]struct {
		lose         func(frame) bool
		missed, lost bool
	}{
		"all probes arrive":           {nil, false, false},
		"one probe is lost":           {func(f frame) bool { return toMAC(f) && f.probe.Seq == 12 }, true, false},
		"the card filters the MAC":    {toMAC, true, true},
		"large frames to it are lost": {func(f frame) bool { return toMAC(f) && f.large() }, true, true},
		"the port loses large frames": {frame.large, true, false},
		"both faults": {func(f frame) bool {
			return (toMAC(f) && f.probe.Seq > 12) || (f.large() && f.probe.Seq > 14)
		}, true, true},
		"the link is lossy": {func(f frame) bool {
			return (toMAC(f) && f.probe.Seq > 16) || f.seq%2 == 1
		}, false, false},
	} {
		n := newSAN(t, 2)
		n.serve(1, 2, 2)
		mac = n.serve(2, 2, 2)
		n.run(3 * second)
		n.lose = c.lose
		n.run(3 * second)
		missed, lost := n.probed(aoe.ProbeMissed), n.probed(aoe.ProbeLost)
		if slices.Contains(missed, mac) != c.missed || slices.Contains(lost, mac) != c.lost || len(lost) > 1 {
			t.Errorf("%s: missed: %v, lost: %v", name, missed, lost)
		}
		n.run(second)
		if missed := n.probed(aoe.ProbeMissed); len(missed) > 0 {
			t.Errorf("%s: the owner is still asked to announce %v", name, missed)
		}
	}
}

func TestAVerdictOnAMACLastsForItsEpoch(t *testing.T) {
	for name, c := range map[string]struct {
		change func(s *membership.State)
		stays  bool
	}{
		"an unrelated command":   {func(*membership.State) {}, true},
		"another volume leaves":  {func(s *membership.State) { s.Volumes[0].Data.Owner = 1 }, true},
		"another volume widens":  {func(s *membership.State) { s.Volumes[0].Identity.MACs = 2 }, true},
		"the volume's new epoch": {func(s *membership.State) { s.Volumes[1].Data.Epoch++ }, false},
	} {
		n := newSAN(t, 2)
		n.serve(1, 2, 1)
		mac := n.serve(2, 2, 1)
		n.lose = func(f frame) bool { return f.dst() == mac }
		n.run(3 * second)
		c.change(n.State)
		n.State.Applied++
		n.run(400 * ms)
		if fresh := n.probed(aoe.ProbeMissed); (len(fresh) == 0) != c.stays {
			t.Errorf("%s: newly missed: %v", name, fresh)
		}
	}
}

func TestManyMACsTakeTurns(t *testing.T) {
	const volumes, macs = 20, 4
	n := newSAN(t, 2)
	for slot := range membership.Slot(volumes) {
		n.serve(slot, 2, macs)
	}
	n.run(second)
	n.run(reachEveryNs)
	if got := len(n.probed(aoe.ProbeAsk)); got < reachMACsMax || got > reachMACsMax+2 {
		t.Errorf("one round probes %d MACs", got)
	}
	n.run(3 * reachEveryNs)
	if got := len(n.probed(aoe.ProbeAsk)); got != volumes*macs+1 {
		t.Errorf("three rounds probe %d MACs", got)
	}
	last := n.State.Addresses().MAC(volumes-1, 0, 0)
	n.lose = func(f frame) bool { return f.dst() == last }
	for !slices.Contains(n.probed(aoe.ProbeMissed), last) && n.nowNs < 110*second {
		n.run(stepNs)
	}
	n.run(reachMisses * reachHurryNs)
	if got := n.probed(aoe.ProbeLost); !slices.Equal(got, []aoe.MAC{last}) {
		t.Errorf("a missed MAC waits for its turns: lost: %v", got)
	}

	n.lose = func(f frame) bool { return f.probe.Kind == aoe.ProbeAsk && f.dst() != portOf(f.to, f.Path) }
	n.run(2 * reachEveryNs)
	if got := n.probed(aoe.ProbeMissed); !slices.Contains(got, portOf(2, 0)) {
		t.Errorf("after the failover of a bond, the owner is asked to announce only %v", got)
	}
	n.run(3 * second)
	n.run(reachEveryNs)
	if got := len(n.probed(aoe.ProbeAsk)); got > 2*reachMACsMax+1 {
		t.Errorf("a round probes %d lost MACs", got)
	}
}

func TestProbesFollowThePeersOwnAddress(t *testing.T) {
	serving := newSAN(t, 1).State.Addresses().MAC(1, 0, 0)
	similar := serving
	similar[4] = 5 // no volume has that MAC on this path
	for name, c := range map[string]struct {
		from  aoe.MAC
		path  uint8
		shelf uint16
		want  aoe.MAC
	}{
		"a replaced card":               {portOf(9, 0), 0, 7, portOf(9, 0)},
		"a card on an older release":    {portOf(9, 0), 0, aoe.ShelfWildcard, portOf(9, 0)},
		"a card with a similar address": {similar, 0, 7, similar},
		"a masked volume's beacon":      {serving, 0, 7, portOf(2, 0)},
		"connected switches":            {portOf(2, 1), 1, 7, portOf(2, 0)},
		"a further shelf's beacon":      {portOf(9, 0), 0, 9, portOf(2, 0)},
	} {
		n := newSAN(t, 2)
		n.addShelf(9)
		n.run(second)
		n.lose = func(f frame) bool { return f.seq != 0 }
		b := aoe.NodeBeacon{Cluster: n.State.Cluster, Node: 2, Path: c.path, Seq: 11, Shelf: c.shelf}
		n.watches[0].Beacon(n.nowNs, n.nowNs, n.State, 0, aoe.AppendNodeBeacon(nil, c.from, b))
		n.run(second)
		if got := n.probed(aoe.ProbeAsk); !slices.Equal(got, []aoe.MAC{c.want}) {
			t.Errorf("%s: probes to %v", name, got)
		}
	}
}

func TestOnlyTheAnswerToAProbeCounts(t *testing.T) {
	for name, c := range map[string]struct {
		edit func(p *aoe.Probe)
		full int
	}{
		"the answer":        {func(*aoe.Probe) {}, 1},
		"of another node":   {func(p *aoe.Probe) { p.To = 9 }, 0},
		"from another path": {func(p *aoe.Probe) { p.Path = 1 }, 0},
		"of an unknown MAC": {func(p *aoe.Probe) { p.MAC = portOf(9, 0) }, 0},
	} {
		n := newSAN(t, 2)
		n.lose = frame.large
		n.run(second)
		p := aoe.Probe{From: 1, To: 2, MAC: portOf(2, 0)}
		c.edit(&p)
		n.watches[0].Answered(n.nowNs, n.State, 0, &p, aoe.LongestFrame(n.State.SectorCount))
		if r := n.report(0); r.Full != c.full {
			t.Errorf("%s: %+v", name, r)
		}
	}
}

// Only requests after the first lost probe tell which of the two ports is faulty.
func TestClientsVouchForAPortOnlyAfterTheLoss(t *testing.T) {
	n := newSAN(t, 2)
	n.run(second)
	n.watches[0].Showed(n.nowNs, 0, PassageWrite)
	n.lose = frame.large
	n.run(800 * ms)
	if r := n.report(0); r.SmallOnly != 1 || r.Clients != 0 {
		t.Errorf("after an earlier write: %+v", r)
	}
	n.watches[0].Showed(n.nowNs, 0, PassageWrite)
	n.run(100 * ms)
	if r := n.report(0); r.Clients != 1 {
		t.Errorf("after a later write: %+v", r)
	}
}

func TestAnAnswerJudgesOnlyTheProbesBeforeIt(t *testing.T) {
	n := newSAN(t, 2)
	n.run(200 * ms)
	if r := n.report(0); r.Full != 0 {
		t.Errorf("before the first large probe: %+v", r)
	}
	n.run(second)
	n.lose = func(f frame) bool { return f.probe.Kind == aoe.ProbeAnswer } // the peer is slow
	n.run(second)
	late := aoe.Probe{From: 1, To: 2, MAC: portOf(2, 0), Seq: 5}
	n.watches[0].Answered(n.nowNs, n.State, 0, &late, aoe.ProbeBytesMin)
	if r := n.report(0); r.Full != 1 {
		t.Errorf("after the answer to an earlier round: %+v", r)
	}
}

func TestARoundHasOneJumboProbe(t *testing.T) {
	n := newSAN(t, 2)
	n.State.SectorCount = 2
	n.serve(1, 2, 2)
	n.run(second)
	n.run(reachEveryNs)
	if got := n.count(func(f frame) bool { return f.probe.Kind == aoe.ProbeAsk && f.large() }); got != 1 {
		t.Errorf("%d jumbo probes", got)
	}
}
