package membership

import "clade/raid"

// What the choice of owners has to mind where a machine has several nodes.

// elsewhere ranks a node as the next owner of a volume that leaves node from; less is better. What has hit a node often hits its neighbours on the
// machine next, or has done so unnoticed: a shutdown, a lack of memory, a cable that they share.
func elsewhere(n, from *Node) int { return boolRank(n.Beside(from) && n.ID != from.ID) }

// ownedBeside returns how many volumes the nodes of a node's machine own. Of equally loaded nodes the one is chosen whose machine has less to do.
func (m Machines) ownedBeside(n *Node, owned map[raid.NodeID]int) (sum int) {
	for i := range m {
		if m[i].Beside(n) {
			sum += owned[m[i].ID]
		}
	}
	return sum
}

// shareFrames lets the initiators' frames that one node has received count for its neighbours, on paths where no beacon tells them apart. Nodes that
// share an interface never hear each other, and each gets the requests for its own volumes only. Without another machine on the SAN, the busy one
// would seem to be the only one that can be reached, and get all volumes.
func (h *Health) shareFrames(s *State, nowNs int64) {
	alone := func(p *PathHealth) bool { return p.BeaconNs == 0 || nowNs-p.BeaconNs > seenRecentNs }
	for i := range h.Nodes {
		a := &h.Nodes[i]
		n := s.Node(a.Node)
		for k := 0; n != nil && n.Machine.Name != "" && k < len(h.Nodes); k++ {
			b := &h.Nodes[k]
			for p := 0; n.Beside(s.Node(b.Node)) && p < min(len(a.Paths), len(b.Paths)); p++ {
				if alone(&a.Paths[p]) && alone(&b.Paths[p]) {
					a.Paths[p].InitiatorNs = max(a.Paths[p].InitiatorNs, b.Paths[p].InitiatorNs)
				}
			}
		}
	}
}
