package membership

import (
	"cmp"
	"slices"

	"clade/raid"
)

// Where machines have several nodes, the votes are spread over the machines. From three machines on, a majority of the voters then outlives any one
// of them, even if that takes fewer voters: of four nodes on three machines, three vote.

// spreadVotes returns the voters after the next step towards wantedVoters, and why; nil if nothing is to change. stay and lost are the results of
// staying. A step adds one voter at most and takes one away at most, so that each configuration that Raft passes through has a majority that is up.
func (p *Planner) spreadVotes(s *State, h *Health, v *RaftView, stay []raid.NodeID, lost int, nowNs int64) (next []raid.NodeID, why string) {
	cur := s.Voters.Cur
	var fit []*Node
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if votes := slices.Contains(cur, n.ID); !n.Leaving && (votes && !lostVoter(n, h, nowNs) || !votes && mayVote(n, h, v, nowNs)) {
			fit = append(fit, n)
		}
	}
	want := wantedVoters(cur, fit, h.Self, p.opt.MaxVoters)
	in := slices.IndexFunc(want, func(id raid.NodeID) bool { return !slices.Contains(cur, id) })
	out := slices.IndexFunc(fit, func(n *Node) bool { return slices.Contains(cur, n.ID) && !slices.Contains(want, n.ID) })
	down := slices.ContainsFunc(cur, func(id raid.NodeID) bool { return !alive(s.Node(id), h.node(id), nowNs) })
	switch {
	case in < 0 && out < 0:
		return nil, ""
	case lost > 0:
		next, why = slices.Clone(stay), "a voting node has been lost for long, and gives its vote up"
	case out < 0 && len(cur) < p.opt.MaxVoters:
		next = slices.Clone(cur)
	case out < 0 || down: // no node that is up loses its vote during a failure
		return nil, ""
	default:
		next = slices.DeleteFunc(slices.Clone(cur), func(id raid.NodeID) bool { return id == fit[out].ID })
		why = "node " + fit[out].Name + " gives its vote up, so that the votes are spread over the machines"
	}
	if in >= 0 {
		next, why = append(next, want[in]), "node "+s.NodeName(want[in])+" has caught up, and is to vote"
	}
	slices.Sort(next)
	return next, why
}

// wantedVoters chooses among the nodes that are fit: one of each machine, then a second one of each, and so on. Those that vote already come first,
// and among them the leader, so the result does not change when it has been reached.
func wantedVoters(cur []raid.NodeID, fit []*Node, leader raid.NodeID, most int) []raid.NodeID {
	fit = slices.Clone(fit)
	slices.SortStableFunc(fit, func(a, b *Node) int {
		rank := func(n *Node) int { return 2*boolRank(!slices.Contains(cur, n.ID)) + boolRank(n.ID != leader) }
		return cmp.Compare(rank(a), rank(b))
	})
	round, machines := make(map[raid.NodeID]int, len(fit)), 0 // how many nodes of its machine come before it
	for i, n := range fit {
		for _, o := range fit[:i] {
			round[n.ID] += boolRank(o.Beside(n))
		}
		machines += boolRank(round[n.ID] == 0)
	}
	slices.SortStableFunc(fit, func(a, b *Node) int { return cmp.Compare(round[a.ID], round[b.ID]) })
	fit = fit[:min(len(fit), most)]
	for machines >= 3 && len(fit) > 3 && 2*(round[fit[len(fit)-1].ID]+1) >= len(fit) { // the last one's machine has the most votes
		fit = fit[:len(fit)-1]
	}
	want := make([]raid.NodeID, len(fit))
	for i, n := range fit {
		want[i] = n.ID
	}
	return want
}
