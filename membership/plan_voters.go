package membership

import (
	"fmt"
	"slices"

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
func (p *Planner) planVoters(s *State, h *Health, v *RaftView, nowNs int64) []Decision {
	d, key := p.voterStep(s, h, v, nowNs)
	if d.Propose == nil && d.Conf == nil || !p.once(nowNs, key) {
		return nil
	}
	return []Decision{d}
}

func (p *Planner) voterStep(s *State, h *Health, v *RaftView, nowNs int64) (Decision, string) {
	conf := func(k ConfKind, n *Node, why string) (Decision, string) {
		return Decision{Conf: &ConfDecision{k, n.ID}, Why: "node " + n.Name + " " + why}, keyOf("conf", k, n.ID)
	}
	if s.Voters.Joint() {
		return p.voterChangeStep(s, h, v, conf)
	}
	stay, lost := staying(s, h, nowNs)
	shared := Machines(s.Nodes).Shared() && !mutated("N2")
	for i := range s.Nodes { // outside of a change, Raft's voters and the lease voters are the same
		n := &s.Nodes[i]
		m := v.Member(n.ID)
		votes := slices.Contains(s.Voters.Cur, n.ID)
		switch {
		case m == nil && !n.Leaving:
			return conf(ConfAddLearner, n, "joins, without a vote yet")
		case m != nil && !m.Learner && !votes: // an earlier leader had begun to remove it
			return conf(ConfDemote, n, "has no vote any more")
		case n.Leaving && !votes:
			if s.removable(n) != nil {
				continue // only a node that is yet to be admitted may be able to take its volumes
			}
			return Decision{Propose: &NodeRemove{Node: n.ID}, Why: "node " + n.Name + " leaves the cluster"}, keyOf("remove", n.ID)
		case n.Leaving && votes && len(s.Voters.Cur) > 1:
			next := slices.DeleteFunc(slices.Clone(s.Voters.Cur), func(id raid.NodeID) bool { return id == n.ID })
			if !majority(next, func(id raid.NodeID) bool { return alive(s.Node(id), h.node(id), nowNs) }) {
				continue // the rest would have no quorum; a lost one of them may leave first
			}
			return Decision{Propose: &VotersBegin{New: next, LV: s.Voters.LV}, Why: "node " + n.Name + " leaves, and gives its vote up first"}, keyOf("begin", s.Voters.LV)
		case !n.Leaving && m != nil && m.Learner && votes:
			return conf(ConfPromote, n, "has a vote")
		case !shared && !n.Leaving && len(stay) < p.opt.MaxVoters && mayVote(n, h, v, nowNs):
			next := slices.Sorted(slices.Values(append(slices.Clone(stay), n.ID)))
			return Decision{Propose: &VotersBegin{New: next, LV: s.Voters.LV}, Why: "node " + n.Name + " has caught up, and is to vote"}, keyOf("begin", s.Voters.LV)
		}
	}
	if shared {
		if next, why := p.spreadVotes(s, h, v, stay, lost, nowNs); next != nil {
			return Decision{Propose: &VotersBegin{New: next, LV: s.Voters.LV}, Why: why}, keyOf("begin", s.Voters.LV)
		}
	}
	if n := len(s.Voters.Cur); n > 3 && (lost > 1 || lost == 1 && n%2 == 0) { // without them a majority is one smaller
		return Decision{Propose: &VotersBegin{New: stay, LV: s.Voters.LV}, Why: "a voting node has been lost for long: without its vote, fewer nodes have to be up"}, keyOf("begin", s.Voters.LV)
	}
	for _, m := range v.Members { // nodes that are removed from the state but still in Raft
		if s.Node(m.Node) == nil {
			return Decision{Conf: &ConfDecision{ConfRemove, m.Node}, Why: fmt.Sprintf("node %d has left the cluster", m.Node)}, keyOf("conf", ConfRemove, m.Node)
		}
	}
	return Decision{}, ""
}

// mayVote reports whether a node without a vote is up and has caught up.
func mayVote(n *Node, h *Health, v *RaftView, nowNs int64) bool {
	m := v.Member(n.ID)
	return m != nil && m.Learner && m.Match+caughtUpEntries >= v.Last && m.Active && alive(n, h.node(n.ID), nowNs)
}

// voterLostNs is how long a voter has to be down before another node votes in its place, or none. Otherwise the cluster would lose its quorum with
// the third loss, however many nodes it has, and a cluster of four with the second.
const voterLostNs = 60e9

// staying returns the voters that remain if one more joins: all but the first lost one. lost is the number of lost ones.
func staying(s *State, h *Health, nowNs int64) (stay []raid.NodeID, lost int) {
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
func lostVoter(n *Node, h *Health, nowNs int64) bool {
	heard := h.LeadNs
	if nh := h.node(n.ID); nh != nil {
		heard = max(heard, nh.HeartbeatNs, nh.TermNs)
	}
	return !n.Held && nowNs-heard >= voterLostNs
}

// voterChangeStep changes Raft's voters to Cur, then ends the joint phase when every living term has reported it.
func (p *Planner) voterChangeStep(s *State, h *Health, v *RaftView, conf func(ConfKind, *Node, string) (Decision, string)) (Decision, string) {
	for i := range s.Nodes {
		n := &s.Nodes[i]
		m := v.Member(n.ID)
		votes := slices.Contains(s.Voters.Cur, n.ID)
		switch {
		case votes && m == nil:
			return conf(ConfAddLearner, n, "joins, without a vote yet")
		case votes && m.Learner:
			return conf(ConfPromote, n, "has a vote")
		case !votes && m != nil && !m.Learner:
			return conf(ConfDemote, n, "has no vote any more")
		}
	}
	end := &VotersEnd{LV: s.Voters.LV}
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if !n.Held {
			continue
		}
		nh := h.node(n.ID)
		if nh == nil || nh.Term != n.Term || nh.LV < s.Voters.LV {
			return Decision{}, "" // it will report, or its term will be revoked under the joint rule
		}
		end.Reported = append(end.Reported, NodeTerm{n.ID, n.Term})
	}
	return Decision{Propose: end, Why: "all nodes know who votes now"}, keyOf("end", s.Voters.LV)
}
