package plan

import (
	"cmp"
	"fmt"
	"slices"

	"clade/membership"
	"clade/membership/consensus"
	"clade/raid"
)

func keyOf(parts ...any) string { return fmt.Sprint(parts...) }

// planVoters makes a node a voter or takes it out, one change at a time (B: C6):
//
//	in:  AddLearner, wait until it has caught up, VotersBegin(cur + node), wait for all reports of lv, Promote, VotersEnd
//	out: VotersBegin(cur − node), Demote, wait for all reports of lv, VotersEnd, NodeRemove, Remove from Raft
//
// Raft's own change of votes lies between Begin and End. A node that holds a term stays in Raft for as long: it must learn of every change of voters,
// or its report never comes and the change never ends.
func (p *Planner) planVoters(s *membership.State, h *Health, v *consensus.View, nowNs int64) []Decision {
	d, key := p.voterStep(s, h, v, nowNs)
	if d.Propose == nil && d.Conf == nil || !p.once(nowNs, key) {
		return nil
	}
	return []Decision{d}
}

func (p *Planner) voterStep(s *membership.State, h *Health, v *consensus.View, nowNs int64) (Decision, string) {
	conf := func(k consensus.ConfKind, n *membership.Node, why string) (Decision, string) {
		return Decision{Conf: &ConfDecision{k, n.ID}, Why: "node " + n.Name + " " + why}, keyOf("conf", k, n.ID)
	}
	if s.Voters.Joint() {
		return p.voterChangeStep(s, h, v, conf)
	}
	stay, lost := staying(s, h, nowNs)
	shared := membership.Machines(s.Nodes).Shared() && !mutated("N2")
	for i := range s.Nodes { // outside of a change, Raft's voters and the lease voters are the same
		n := &s.Nodes[i]
		m := v.Member(n.ID)
		votes := slices.Contains(s.Voters.Cur, n.ID)
		switch {
		case m == nil && !n.Leaving:
			return conf(consensus.ConfAddLearner, n, "joins, without a vote yet")
		case m != nil && !m.Learner && !votes: // an earlier leader had begun to remove it
			return conf(consensus.ConfDemote, n, "has no vote any more")
		case n.Leaving && !votes:
			if !accepts(s, &membership.NodeRemove{Node: n.ID}) {
				continue // only a node that is yet to be admitted may be able to take its volumes
			}
			return Decision{Propose: &membership.NodeRemove{Node: n.ID}, Why: "node " + n.Name + " leaves the cluster"}, keyOf("remove", n.ID)
		case n.Leaving && votes && len(s.Voters.Cur) > 1:
			next := slices.DeleteFunc(slices.Clone(s.Voters.Cur), func(id raid.NodeID) bool { return id == n.ID })
			if !(membership.Voters{Cur: next}).Majority(func(id raid.NodeID) bool { return alive(s.Node(id), h.node(id), nowNs) }) {
				continue // the rest would have no quorum; a lost one of them may leave first
			}
			return Decision{Propose: &membership.VotersBegin{New: next, LV: s.Voters.LV}, Why: "node " + n.Name + " leaves, and gives its vote up first"}, keyOf("begin", s.Voters.LV)
		case !n.Leaving && m != nil && m.Learner && votes:
			return conf(consensus.ConfPromote, n, "has a vote")
		case !shared && !n.Leaving && len(stay) < p.opt.MaxVoters && mayVote(n, h, v, nowNs):
			next := slices.Sorted(slices.Values(append(slices.Clone(stay), n.ID)))
			return Decision{Propose: &membership.VotersBegin{New: next, LV: s.Voters.LV}, Why: "node " + n.Name + " has caught up, and is to vote"}, keyOf("begin", s.Voters.LV)
		}
	}
	if shared {
		if next, why := p.spreadVotes(s, h, v, stay, lost, nowNs); next != nil {
			return Decision{Propose: &membership.VotersBegin{New: next, LV: s.Voters.LV}, Why: why}, keyOf("begin", s.Voters.LV)
		}
	}
	if n := len(s.Voters.Cur); n > 3 && (lost > 1 || lost == 1 && n%2 == 0) { // without them a majority is one smaller
		return Decision{Propose: &membership.VotersBegin{New: stay, LV: s.Voters.LV}, Why: "a voting node has been lost for long: without its vote, fewer nodes have to be up"}, keyOf("begin", s.Voters.LV)
	}
	for _, m := range v.Members { // nodes that are removed from the state but still in Raft
		if s.Node(m.Node) == nil {
			return Decision{Conf: &ConfDecision{consensus.ConfRemove, m.Node}, Why: fmt.Sprintf("node %d has left the cluster", m.Node)}, keyOf("conf", consensus.ConfRemove, m.Node)
		}
	}
	return Decision{}, ""
}

// mayVote reports whether a node without a vote is up and has caught up.
func mayVote(n *membership.Node, h *Health, v *consensus.View, nowNs int64) bool {
	m := v.Member(n.ID)
	return m != nil && m.Learner && m.Match+caughtUpEntries >= v.Last && m.Active && alive(n, h.node(n.ID), nowNs)
}

// voterLostNs is how long a voter has to be down before another node votes in its place, or none. Otherwise the cluster would lose its quorum with
// the third loss, however many nodes it has, and a cluster of four with the second.
const voterLostNs = 60e9

// staying returns the voters that remain if one more joins: all but the first lost one. lost is the number of lost ones.
func staying(s *membership.State, h *Health, nowNs int64) (stay []raid.NodeID, lost int) {
	for _, id := range s.Voters.Cur {
		if n := s.Node(id); n != nil && lostVoter(n, h, nowNs) {
			if lost++; lost == 1 {
				continue
			}
		}
		stay = append(stay, id)
	}
	return stay, lost
}

// lostVoter reports whether a node has been down for voterLostNs.
func lostVoter(n *membership.Node, h *Health, nowNs int64) bool {
	heard := h.LeadNs
	if nh := h.node(n.ID); nh != nil {
		heard = max(heard, nh.HeartbeatNs, nh.TermNs)
	}
	return !n.Held && nowNs-heard >= voterLostNs
}

// voterChangeStep changes Raft's voters to Cur, then ends the joint phase when every living term has reported it.
func (p *Planner) voterChangeStep(s *membership.State, h *Health, v *consensus.View, conf func(consensus.ConfKind, *membership.Node, string) (Decision, string)) (Decision, string) {
	for i := range s.Nodes {
		n := &s.Nodes[i]
		m := v.Member(n.ID)
		votes := slices.Contains(s.Voters.Cur, n.ID)
		switch {
		case votes && m == nil:
			return conf(consensus.ConfAddLearner, n, "joins, without a vote yet")
		case votes && m.Learner:
			return conf(consensus.ConfPromote, n, "has a vote")
		case !votes && m != nil && !m.Learner:
			return conf(consensus.ConfDemote, n, "has no vote any more")
		}
	}
	end := &membership.VotersEnd{LV: s.Voters.LV}
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if !n.Held {
			continue
		}
		nh := h.node(n.ID)
		if nh == nil || nh.Term != n.Term || nh.LV < s.Voters.LV {
			return Decision{}, "" // it will report, or its term will be revoked under the joint rule
		}
		end.Reported = append(end.Reported, membership.NodeTerm{n.ID, n.Term})
	}
	return Decision{Propose: end, Why: "all nodes know who votes now"}, keyOf("end", s.Voters.LV)
}

// Where machines have several nodes, the votes are spread over the machines. From three machines on, a majority of the voters then outlives any one
// of them, even if that takes fewer voters: of four nodes on three machines, three vote.

// spreadVotes returns the voters after the next step towards wantedVoters, and why; nil if nothing is to change. stay and lost are the results of
// staying. A step adds one voter at most and takes one away at most, so that each configuration that Raft passes through has a majority that is up.
func (p *Planner) spreadVotes(s *membership.State, h *Health, v *consensus.View, stay []raid.NodeID, lost int, nowNs int64) (next []raid.NodeID, why string) {
	cur := s.Voters.Cur
	var fit []*membership.Node
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if votes := slices.Contains(cur, n.ID); !n.Leaving && (votes && !lostVoter(n, h, nowNs) || !votes && mayVote(n, h, v, nowNs)) {
			fit = append(fit, n)
		}
	}
	want := wantedVoters(cur, fit, h.Self, p.opt.MaxVoters)
	in := slices.IndexFunc(want, func(id raid.NodeID) bool { return !slices.Contains(cur, id) })
	out := slices.IndexFunc(fit, func(n *membership.Node) bool { return slices.Contains(cur, n.ID) && !slices.Contains(want, n.ID) })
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
func wantedVoters(cur []raid.NodeID, fit []*membership.Node, leader raid.NodeID, most int) []raid.NodeID {
	fit = slices.Clone(fit)
	slices.SortStableFunc(fit, func(a, b *membership.Node) int {
		rank := func(n *membership.Node) int {
			return 2*boolRank(!slices.Contains(cur, n.ID)) + boolRank(n.ID != leader)
		}
		return cmp.Compare(rank(a), rank(b))
	})
	round, machines := make(map[raid.NodeID]int, len(fit)), 0 // how many nodes of its machine come before it
	for i, n := range fit {
		for _, o := range fit[:i] {
			round[n.ID] += boolRank(o.Beside(n))
		}
		machines += boolRank(round[n.ID] == 0)
	}
	slices.SortStableFunc(fit, func(a, b *membership.Node) int { return cmp.Compare(round[a.ID], round[b.ID]) })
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
