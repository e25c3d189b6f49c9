package report

import (
	"slices"

	"clade/cluster/core/wire"
)

const clusterNetworkAdvice = "check the cluster network: its switch, its cables, and the interfaces (ip -br link)"

// heardOnSAN reports whether a node that is down still sends beacons on the SAN. Its process then
// runs, and the cluster network is what has failed.
func (w *View) heardOnSAN(x *NodeStatus) bool {
	if x.State != "down" {
		return false
	}
	return slices.ContainsFunc(w.Heard, func(h Heard) bool {
		if h.Said == nil || (h.Node != w.Self && !w.alive(h.Node)) {
			return false
		}
		return slices.ContainsFunc(h.Said.Silent, func(q wire.SilenceReport) bool {
			if q.Node != x.ID || q.Ns > unheardNs || int(q.Path) >= len(h.Said.Paths) {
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

// cutOffProblem reports that this node has no quorum, while the SAN shows that others have one.
func (w *View) cutOffProblem(out *Status) {
	name := nodeName(w.State, w.Self)
	out.add(QuorumKey, "check its cluster cable, its switch port and its interface (ip -br link); "+
		"for the state of the volumes, run clade status on another node",
		"no quorum on node %s: it is cut off from the cluster network. The other nodes have a quorum, "+
			"and are heard on the SAN", name).urgent().
		briefly("node " + name + " is cut off from the cluster network").
		risking("the other nodes have a quorum").blind = true
}

// deferToOthers is for a node without a quorum. If it may be the one that is cut off, it does not
// say that volumes are not served. And it leaves the alert to a node that it hears on the SAN, for
// as long as that node's deliveries succeed.
func (w *View) deferToOthers(out *Status) {
	if out.Leader != 0 || w.majorityAnswers(out.Nodes) {
		return
	}
	blind := slices.ContainsFunc(out.Problems, func(p Problem) bool { return p.blind })
	for i := range out.Problems {
		p := &out.Problems[i]
		if blind && p.Cause == QuorumKey && (w.SAN.HearsQuorum || IsVolumeHealth(p.Key)) {
			p.Unlisted = true
		}
		if w.SAN.HearsSender {
			p.after(max(p.PatienceNs, hourNs))
		}
	}
}
