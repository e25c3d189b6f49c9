package report

import (
	"slices"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

const clusterNetworkAdvice = "check the cluster network: its switch, its cables, and the interfaces (ip -br link)"

// heardOnSAN reports whether a node that is down has no connection, but still sends beacons on the
// SAN. Its process then runs, and the cluster network is what has failed.
func (w *View) heardOnSAN(x *NodeStatus) bool {
	return x.State == "down" && !slices.Contains(w.Connected, x.ID) && w.sendsOnlyBeacons(x, unheardNs)
}

// lagging reports whether a node that is down runs and is connected, but is too slow to keep its
// lease. A connection alone proves little: it outlasts a power cut by seconds.
func (w *View) lagging(x *NodeStatus) bool {
	h := w.heard(x.ID)
	starved := h != nil && h.Starved >= strainTimes
	return x.State == "down" && slices.Contains(w.Connected, x.ID) && (starved || w.sendsOnlyBeacons(x, strainNs))
}

// sendsOnlyBeacons reports whether a node's recent beacons have outlasted its heartbeats.
func (w *View) sendsOnlyBeacons(x *NodeStatus, withinNs int64) bool {
	return slices.ContainsFunc(w.Heard, func(h Heard) bool {
		if h.Said == nil || (h.Node != w.Self && !w.alive(h.Node)) {
			return false
		}
		return slices.ContainsFunc(h.Said.Silent, func(q wire.SilenceReport) bool {
			if q.Node != x.ID || q.Ns > withinNs || int(q.Path) >= len(h.Said.Paths) {
				return false
			}
			// The silence of a node that was never heard counts from when the listener started.
			heard := h.Said.Paths[q.Path].BeaconAge >= 0
			outlivesHeartbeats := x.HeardNs < 0 || w.NowNs-h.AtNs+q.Ns+NodeDownNs < x.HeardNs
			return heard && outlivesHeartbeats
		})
	})
}

// cutOffNodes returns the nodes that run, but cannot be reached on the cluster network.
func (w *View) cutOffNodes(out *Status) (nodes []*NodeStatus) {
	for i := range out.Nodes {
		if x := &out.Nodes[i]; x.ID != out.Self && w.heardOnSAN(x) {
			nodes = append(nodes, x)
		}
	}
	return nodes
}

// othersMayHaveQuorum is for a node that has none, and hears no beacon that claims one. Nodes that
// it does not hear may still have a quorum, and so may those whose release never claims it.
func (w *View) othersMayHaveQuorum(out *Status) bool {
	return w.State.Voters.Majority(func(id raid.NodeID) bool {
		x := out.Node(id)
		if x == nil || x.State != "down" {
			return false
		}
		return !w.heardOnSAN(x) || !membership.CapAlertMute.At(x.MaxFeature)
	})
}

// cutOffProblem reports that this node has no quorum, while the SAN shows that others have one.
func (w *View) cutOffProblem(out *Status) {
	name := nodeName(w.State, w.Self)
	out.add(QuorumKey, "check its cluster cable, its switch port and its interface (ip -br link); "+
		"for the state of the volumes, run clade status on another node",
		"no quorum on node %s: it is cut off from the cluster network. The other nodes have a quorum, "+
			"and are heard on the SAN", name).urgent().
		Briefly("node " + name + " is cut off from the cluster network").
		risking("the other nodes have a quorum").blind = true
}

// deferToOthers is for a node without a leader. If it may be the one that is cut off, it does not
// say that volumes are not served. And it leaves alerts to a node that it hears on the SAN, while
// that node's deliveries succeed. An hour is the limit: that node cannot see this one's disks.
func (w *View) deferToOthers(out *Status) {
	if out.Leader != 0 {
		return
	}
	blind := slices.ContainsFunc(out.Problems, func(p Problem) bool { return p.blind })
	electing := w.majorityAnswers(out.Nodes) // an election must not restart the wait of other problems
	for _, list := range [][]Problem{out.Problems, out.Notices} {
		for i := range list {
			p := &list[i]
			if blind && p.Cause == QuorumKey && (w.SAN.HearsQuorum || IsVolumeHealth(p.Key)) {
				p.Unlisted = true
			}
			if w.SAN.HearsSender && (!electing || p.Key == QuorumKey || p.Cause == QuorumKey) {
				p.after(max(p.PatienceNs, hourNs))
			}
		}
	}
}
