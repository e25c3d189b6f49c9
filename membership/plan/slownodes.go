package plan

import (
	"slices"

	"clade/membership"
	"clade/raid"
	"clade/raid/backoff"
)

// A weak node sends heartbeats and keeps its lease, but its hosts wait: it gets too little CPU
// time, or its SAN port loses many frames. Its volumes are handed to a node that is known to be
// healthy. If there is none, they stay.

const (
	lossyBeacons = 8 // a port that misses this many of the last 50 is lossy
	cleanBeacons = 1 // a port that misses at most this many is clean

	// UnsteadyBeacons is the number of missed beacons, of the last 50, that interruptions do not
	// explain. Frames may then be lost several times in a row by chance.
	UnsteadyBeacons = 4

	// A node that has lost its volumes may look healthy because it is idle. So it gets none back
	// for a time, which doubles if it proves weak again.
	shunMinNs = 600e9
	shunMaxNs = 86400e9

	// The load of its volumes may be what makes a node weak. So it is judged again after it has
	// given up one, three, seven volumes, and so on.
	judgeAnewNs = 2.5e9
)

// weakNodes lists the nodes that are weak, or that have lost volumes for that reason.
type weakNodes []weakNode

type weakNode struct {
	node    raid.NodeID
	why     string // what is wrong with it now
	times   int    // how often it was relieved of volumes
	untilNs int64  // when it may get volumes again

	given  int           // number of volumes that it has given up since it was last shunned
	last   raid.VolumeID // the last of those volumes
	nextNs int64         // when it may give up another one
}

func (all *weakNodes) of(n raid.NodeID) *weakNode {
	if i := slices.IndexFunc(*all, func(w weakNode) bool { return w.node == n }); i >= 0 {
		return &(*all)[i]
	}
	return nil
}

// judge finds the nodes that are weak now.
func (all *weakNodes) judge(h *Health, nowNs int64) {
	*all = slices.DeleteFunc(*all, func(w weakNode) bool { return w.times == 0 || nowNs-w.untilNs > shunMaxNs })
	loses := slices.ContainsFunc(h.Nodes, func(n NodeHealth) bool {
		return slices.ContainsFunc(n.Heard, func(b HeardBeacon) bool { return b.Missed >= lossyBeacons })
	})
	for i := range h.Nodes {
		n, why := &h.Nodes[i], ""
		if n.Starved || loses { // only then, because it examines all pairs of nodes
			why = weakness(h, n, nowNs)
		}
		if w := all.of(n.Node); w != nil {
			w.why = why
		} else if why != "" {
			*all = append(*all, weakNode{node: n.Node, why: why})
		}
	}
}

// ailing reports whether a node is weak now.
func (all *weakNodes) ailing(n raid.NodeID) bool {
	w := all.of(n)
	return w != nil && w.why != ""
}

// shuns reports whether a node should get a volume only if no other node can take it.
func (all *weakNodes) shuns(n raid.NodeID, nowNs int64) bool {
	w := all.of(n)
	return w != nil && (w.why != "" || nowNs < w.untilNs)
}

// relieve notes that a volume is taken from the node.
func (w *weakNode) relieve(v raid.VolumeID, nowNs int64) {
	if nowNs >= w.untilNs {
		w.times, w.given, w.last = w.times+1, 0, 0
	}
	if w.last != v {
		if w.given, w.last = w.given+1, v; w.given&(w.given+1) == 0 {
			w.nextNs = nowNs + judgeAnewNs
		}
	}
	w.untilNs = nowNs + backoff.New[int64](shunMinNs, shunMaxNs).After(w.times-1)
}

const starvedText = "gets too little CPU time"

// weakness returns what is wrong with a node, or "".
func weakness(h *Health, n *NodeHealth, nowNs int64) string {
	if n.Starved {
		return starvedText
	}
	for path := range n.Paths {
		if lossy(h, n, path, nowNs) {
			return "loses frames on the SAN"
		}
	}
	return ""
}

// lossy reports whether frames are lost in one direction between a node and at least two others,
// while hardly any are lost between two other nodes. With two nodes, it is unknown whose port is at
// fault.
func lossy(h *Health, n *NodeHealth, path int, nowNs int64) bool {
	heard, out, in := 0, 0, 0
	for i := range h.Nodes {
		if w := &h.Nodes[i]; n.missed(w.Node, path, nowNs) >= 0 {
			heard++
			out += boolRank(w.missed(n.Node, path, nowNs) >= lossyBeacons)
			in += boolRank(n.missed(w.Node, path, nowNs) >= lossyBeacons)
		}
	}
	if enough := max(2, heard/2+1); out < enough && in < enough {
		return false
	}
	for i := range h.Nodes {
		for j := range i {
			if a, b := &h.Nodes[i], &h.Nodes[j]; a != n && b != n && a.cleanFrom(b, path, nowNs) &&
				b.cleanFrom(a, path, nowNs) {
				return true
			}
		}
	}
	return false
}

// missed returns how many of another node's last beacons this node has missed. It is negative if
// this node does not hear the other, or does not count beacons.
func (n *NodeHealth) missed(from raid.NodeID, path int, nowNs int64) int {
	for _, b := range n.Heard {
		if b.Node == from && b.Path == path && nowNs-b.AtNs <= 2*seenDeadNs {
			return b.Missed
		}
	}
	return -1
}

// deadNs returns how long a path must be silent to count as dead, given how reliable it was before.
func deadNs(before ...HeardBeacon) int64 {
	unsteady := 0
	for _, b := range before {
		unsteady += boolRank(b.Missed >= UnsteadyBeacons)
	}
	if unsteady > 0 && 2*unsteady >= len(before) {
		return 3 * seenDeadNs
	}
	return seenDeadNs
}

func (n *NodeHealth) cleanFrom(o *NodeHealth, path int, nowNs int64) bool {
	m := n.missed(o.Node, path, nowNs)
	return m >= 0 && m <= cleanBeacons
}

// offWeak is the rule for a weak owner, if another node is not weak.
func (p *Planner) offWeak(s *membership.State, h *Health, v *membership.Volume,
	o *membership.Node, owned map[raid.NodeID]int, nowNs int64) (*membership.Node, string) {
	w := p.weak.of(o.ID)
	if w == nil || w.why == "" || nowNs < w.nextNs || beingSalvaged(v) {
		return nil, ""
	}
	if w.why != starvedText && !needsSAN(s, v) {
		return nil, ""
	}
	own := sanOf(h, o.ID, nowNs)
	n := best(s, h, v, o, owned, nowNs, func(n *membership.Node) bool {
		nh := h.node(n.ID)
		return nh != nil && nh.Prompt && !p.shuns(n.ID, nowNs) && p.mayGet(s, h, v, n, own, nowNs)
	})
	if n != nil {
		w.relieve(v.Data.ID, nowNs)
	}
	return n, "its owner " + w.why
}
