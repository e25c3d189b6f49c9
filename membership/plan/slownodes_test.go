package plan

import (
	"testing"

	. "clade/membership"
	"clade/raid"
)

// weakWorld returns three nodes whose heartbeats are on time, but which miss the given numbers of
// each other's beacons.
func weakWorld(t *testing.T, volumes int, missed func(from, to int) int) *world {
	t.Helper()
	w := newWorld(t, 3, volumes)
	for to := 1; to <= 3; to++ {
		w.node(to).Prompt = true
		for from := 1; from <= 3; from++ {
			if from != to {
				w.node(to).Heard = append(w.node(to).Heard, HeardBeacon{Node: raid.NodeID(from), AtNs: 1 << 60, Missed: missed(from, to)})
			}
		}
	}
	return w
}

func noLoss(int, int) int { return 0 }

func TestAWeakOwnerHandsOffItsVolumes(t *testing.T) {
	w := weakWorld(t, 2, noLoss)
	w.node(1).Starved, w.node(1).Prompt = true, false
	w.node(3).Prompt = false
	w.want("starved", "handoff v1 n2")
	w.own(1, 2)
	w.want("one volume less may be enough", "")
	w.tell(judgeAnewNs, 1, 2, 3)
	w.want("still starved", "handoff v2 n2")
	w.own(2, 2)
	w.node(3).Paths[0].Carrier = false
	w.node(1).Starved, w.node(1).Prompt = false, true
	w.tell(shunMinNs-1e9, 1, 2, 3)
	w.want("it looks well, as it is idle", "")
	w.tell(1e9, 1, 2, 3)
	w.want("after ten minutes", "handoff v1 n1")
	w.own(1, 1)
	w.node(1).Starved = true
	w.tell(4e9, 1, 2, 3)
	w.want("weak again", "handoff v1 n2")
	w.own(1, 2)
	w.node(1).Starved = false
	w.tell(2*shunMinNs-1e9, 1, 2, 3)
	w.want("it waits twice as long", "")
}

func TestALossyPortIsDistinguishedFromALossyNetwork(t *testing.T) {
	for name, c := range map[string]struct {
		missed func(from, to int) int
		plan   string
	}{
		"it sends badly":          {func(from, _ int) int { return 15 * boolRank(from == 1) }, "handoff v1 n2"},
		"it receives badly":       {func(_, to int) int { return 15 * boolRank(to == 1) }, "handoff v1 n2"},
		"one interruption":        {func(from, _ int) int { return 3 * boolRank(from == 1) }, ""},
		"another node's port":     {func(from, to int) int { return 15 * boolRank(from == 2 || to == 2) }, ""},
		"the others do not count": {func(_, to int) int { return 16*boolRank(to == 1) - 1 }, ""},
		"all lose many":           {func(int, int) int { return 15 }, ""},
		"the others lose some":    {func(from, _ int) int { return 4 + 4*boolRank(from == 1) }, ""},
	} {
		weakWorld(t, 1, c.missed).want(name, c.plan)
	}
}

func TestNothingMovesIfAllNodesAreWeak(t *testing.T) {
	w := weakWorld(t, 1, noLoss)
	for n := 1; n <= 3; n++ {
		w.node(n).Starved, w.node(n).Prompt = true, false
	}
	w.want("all are starved", "")
}

func TestAWeakNodeIsTheLastToTakeOver(t *testing.T) {
	w := weakWorld(t, 1, noLoss)
	w.node(2).Starved = true
	w.Must(2, &NodeDead{Node: 1, Term: 1})
	w.want("n2 is starved", "takeover v1 1->2 n3")
}

func TestWhenAWeakOwnerKeepsItsVolume(t *testing.T) {
	starved := reports(func(h *NodeHealth) { h.Starved = true }, 1)
	misses := func(to, from int) change {
		return func(w *world) {
			for i := range w.node(to).Heard {
				if b := &w.node(to).Heard[i]; int(b.Node) == from {
					b.Missed = lossyBeacons
				}
			}
		}
	}
	recovers := reports(func(h *NodeHealth) { h.Starved = false }, 1)
	lossyOwner := inTurn(misses(2, 1), misses(3, 1))
	beacons := func(edit func(*HeardBeacon)) change {
		return reports(func(h *NodeHealth) { edit(&h.Heard[0]) }, 3) // those of node 1
	}
	nvmeOnly := inTurn(nodeIs(1, func(n *Node) { n.NVMe = "a:4420" }), nodeIs(2, func(n *Node) { n.NVMe = "b:4420" }),
		volumeIs(1, func(v *Volume) { v.Access = Access{Restricted: true, Hosts: []Host{{Name: "x", NVMeIndex: 1}}} }))
	scenarios{
		"n2 is on hold": after(starved, onHold(2)).expect("handoff v1 n3"),
		"n2 is drained": after(starved, drains(2)).expect("handoff v1 n3"),
		"the volume is being salvaged": after(starved,
			volumeIs(1, func(v *Volume) { v.Data.GoneForGood = raid.DiskSet{3} })).expect(""),
		"it has recovered": after(starved, decides("handoff v1 n2"), waits(judgeAnewNs), recovers).expect(""),
		"its one weak spell is forgotten after a day": after(starved, decides("handoff v1 n2"), recovers,
			waits(2*shunMaxNs), decides(""), starved, decides("handoff v1 n2"), owns(2, 1), stored(2, 64, 1, 2, 3),
			owns(2, 2), recovers, drains(3), waits(shunMinNs)).expect("handoff v1 n1"),
		"both peers miss its beacons": after(lossyOwner).expect("handoff v1 n2"),
		"only one does":               after(misses(2, 1)).expect(""),
		"one does on another path": after(lossyOwner, beacons(func(b *HeardBeacon) { b.Path = 1 })).
			expect(""),
		"one did long ago": after(lossyOwner, beacons(func(b *HeardBeacon) { b.AtNs = 1 })).
			expect(""),
		"n2 also misses those of n3":   after(lossyOwner, misses(2, 3)).expect(""),
		"n3 also misses those of n2":   after(lossyOwner, misses(3, 2)).expect(""),
		"an NVMe volume, a lossy port": after(nvmeOnly, lossyOwner).expect(""),
		"an NVMe volume, no CPU time":  after(nvmeOnly, starved).expect("handoff v1 n2"),
	}.run(t, func(t *testing.T) *world { return weakWorld(t, 1, noLoss) }, (*world).plan)
}
