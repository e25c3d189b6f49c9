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
