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

// planVoters adds or removes a voter, one change at a time (B: C6):
//
//	in:  AddLearner, wait until it has caught up, VotersBegin(cur + node),
//	     wait for all reports of lv, Promote, VotersEnd
//	out: VotersBegin(cur − node), Demote, wait for all reports of lv, VotersEnd,
//	     NodeRemove, Remove from Raft
//
// Raft's own change of voters comes between VotersBegin and VotersEnd. A node stays in Raft as long
// as it holds a term: it must learn of every change of voters, or it never reports, and the change
// never ends.
func (p *Planner) planVoters(s *membership.State, h *Health, v *consensus.View, nowNs int64) []Decision {
	d, key := p.voterStep(s, h, v, nowNs)
	if (d.Propose == nil && d.Conf == nil) || !p.once(nowNs, key) {
		return nil
	}
	return []Decision{d}
}

// planAdmissions is planVoters for a site that is off. 'site on' waits for all nodes, so new ones
// must be admitted, and replaced ones must leave. Machines that are powered off keep their votes.
func (p *Planner) planAdmissions(s *membership.State, h *Health, v *consensus.View, nowNs int64) []Decision {
	pending := func(n membership.Node) bool { return n.Successor != 0 || (!n.Leaving && v.Member(n.ID) == nil) }
	if !s.Has(membership.CapReplace) || !slices.ContainsFunc(s.Nodes, pending) {
		return nil
	}
	noneLost := *h
	noneLost.LeadNs = nowNs // see lostVoter
	return p.planVoters(s, &noneLost, v, nowNs)
}

func (p *Planner) voterStep(s *membership.State, h *Health, v *consensus.View, nowNs int64) (Decision, string) {
	conf := func(k consensus.ConfKind, n *membership.Node, why string) (Decision, string) {
		return Decision{Conf: &ConfDecision{k, n.ID}, Why: "node " + n.Name + " " + why}, keyOf("conf", k, n.ID)
	}
	if s.Voters.Joint() {
		return p.voterChangeStep(s, h, v, conf)
	}
	stay, lost := staying(s, h, nowNs)
	shared := membership.Machines(s.Nodes).Shared() || membership.Racks(s.Nodes).Named()
	for i := range s.Nodes { // outside a change, Raft's voters equal the lease voters
		n := &s.Nodes[i]
		m := v.Member(n.ID)
		votes := slices.Contains(s.Voters.Cur, n.ID)
		switch {
		case m == nil && !n.Leaving:
			return conf(consensus.ConfAddLearner, n, "joins as a non-voter")
		case m != nil && !m.Learner && !votes: // an earlier leader had begun to remove it
			return conf(consensus.ConfDemote, n, "is no longer a voter")
		case n.Leaving && !votes:
			if !accepts(s, &membership.NodeRemove{Node: n.ID}) {
				continue // a node that is not yet admitted may have to take its volumes
			}
			return Decision{Propose: &membership.NodeRemove{Node: n.ID}, Why: "node " + n.Name + " leaves the cluster"},
				keyOf("remove", n.ID)
		case n.Leaving && votes && len(s.Voters.Cur) > 1:
			next := slices.DeleteFunc(slices.Clone(s.Voters.Cur), func(id raid.NodeID) bool { return id == n.ID })
			if successor := s.Node(n.Successor); successor != nil && awaitsVote(s, successor) {
				if !mayVote(successor, h, v, nowNs) {
					continue // meanwhile, status shows that a voter is missing
				}
				next = append(next, successor.ID)
			}
			if !(membership.Voters{Cur: next}).Majority(func(id raid.NodeID) bool {
				return alive(s.Node(id), h.node(id), nowNs)
			}) {
				continue // the rest would have no quorum; a lost voter may leave first
			}
			return Decision{Propose: &membership.VotersBegin{New: next, LV: s.Voters.LV},
					Why: "node " + n.Name + " is leaving, and is first removed from the voters"},
				keyOf("begin", s.Voters.LV)
		case !n.Leaving && m != nil && m.Learner && votes:
			return conf(consensus.ConfPromote, n, "is now a voter")
		case !shared && !n.Leaving && len(stay) < p.opt.MaxVoters && mayVote(n, h, v, nowNs):
			next := slices.Sorted(slices.Values(append(slices.Clone(stay), n.ID)))
			return Decision{Propose: &membership.VotersBegin{New: next, LV: s.Voters.LV},
				Why: "node " + n.Name + " has caught up, and becomes a voter"}, keyOf("begin", s.Voters.LV)
		}
	}
	if shared {
		if next, why := p.spreadVotes(s, h, v, stay, lost, nowNs); next != nil {
			return Decision{Propose: &membership.VotersBegin{New: next, LV: s.Voters.LV}, Why: why},
				keyOf("begin", s.Voters.LV)
		}
	}
	if n := len(s.Voters.Cur); n > 3 &&
		(lost > 1 || (lost == 1 && n%2 == 0)) { // without them, the quorum is one smaller
		return Decision{Propose: &membership.VotersBegin{New: stay, LV: s.Voters.LV},
				Why: "a voter has been down for too long, and is removed from the voters to lower the quorum"},
			keyOf("begin", s.Voters.LV)
	}
	for _, m := range v.Members { // nodes that are removed from the state but still in Raft
		if s.Node(m.Node) == nil {
			return Decision{Conf: &ConfDecision{consensus.ConfRemove, m.Node},
				Why: fmt.Sprintf("node %d has left the cluster", m.Node)}, keyOf("conf", consensus.ConfRemove, m.Node)
		}
	}
	return Decision{}, ""
}

// awaitsVote reports whether the successor of a replaced voter is to take over its vote.
func awaitsVote(s *membership.State, successor *membership.Node) bool {
	return !successor.Leaving && !slices.Contains(s.Voters.Cur, successor.ID)
}

// mayVote reports whether a node without a vote is up and has caught up.
func mayVote(n *membership.Node, h *Health, v *consensus.View, nowNs int64) bool {
	m := v.Member(n.ID)
	return m != nil && m.Learner && m.Match+caughtUpEntries >= v.Last && m.Active && alive(n, h.node(n.ID), nowNs)
}

// voterLostNs is how long a voter must be down before it is replaced or removed. Otherwise a
// cluster of any size would lose its quorum with the third failure, and a cluster of four with the
// second.
const voterLostNs = 60e9

// staying returns the voters that remain if another one joins: all except the first lost voter.
// lost is the number of lost voters.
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

// voterChangeStep changes Raft's voters to Cur, and ends the joint phase once every live term has
// reported the change.
func (p *Planner) voterChangeStep(s *membership.State, h *Health, v *consensus.View,
	conf func(consensus.ConfKind, *membership.Node, string) (Decision, string)) (Decision, string) {
	for i := range s.Nodes {
		n := &s.Nodes[i]
		m := v.Member(n.ID)
		votes := slices.Contains(s.Voters.Cur, n.ID)
		switch {
		case votes && m == nil:
			return conf(consensus.ConfAddLearner, n, "joins as a non-voter")
		case votes && m.Learner:
			return conf(consensus.ConfPromote, n, "is now a voter")
		case !votes && m != nil && !m.Learner:
			return conf(consensus.ConfDemote, n, "is no longer a voter")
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
		end.Reported = append(end.Reported, membership.NodeTerm{Node: n.ID, Term: n.Term})
	}
	return Decision{Propose: end, Why: "all nodes have confirmed the new voters"}, keyOf("end", s.Voters.LV)
}

// Where machines have several nodes, the votes are spread over the machines. With three or more
// machines, a majority of the voters then survives the failure of any one, even if that takes fewer
// voters: of four nodes on three machines, three vote. The same holds for racks (P13).

// spreadVotes returns the voters after the next step towards wantedVoters, and the reason, or nil
// if nothing needs to change. stay and lost are the results of staying. A step adds at most one
// voter and removes at most one, so that every intermediate Raft configuration has a live majority.
func (p *Planner) spreadVotes(s *membership.State, h *Health, v *consensus.View,
	stay []raid.NodeID, lost int, nowNs int64) (next []raid.NodeID, why string) {
	cur := s.Voters.Cur
	var fit []*membership.Node
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if n.Leaving {
			continue
		}
		votes := slices.Contains(cur, n.ID)
		keepsVote := votes && !lostVoter(n, h, nowNs)
		gainsVote := !votes && mayVote(n, h, v, nowNs)
		if keepsVote || gainsVote {
			fit = append(fit, n)
		}
	}
	if lost == 0 && membership.Racks(s.Nodes).CountNamed(cur) >= 3 {
		// A vote in an unknown rack could give that rack the majority.
		fit = slices.DeleteFunc(fit, func(n *membership.Node) bool {
			return n.NeedsRack && !slices.Contains(cur, n.ID)
		})
	}
	want := wantedVoters(cur, fit, h.Self, p.opt.MaxVoters)
	in := slices.IndexFunc(want, func(id raid.NodeID) bool { return !slices.Contains(cur, id) })
	out := slices.IndexFunc(fit, func(n *membership.Node) bool {
		return slices.Contains(cur, n.ID) && !slices.Contains(want, n.ID)
	})
	down := slices.ContainsFunc(cur, func(id raid.NodeID) bool { return !alive(s.Node(id), h.node(id), nowNs) })
	replaced := slices.IndexFunc(cur, func(id raid.NodeID) bool { return s.Node(id).Successor != 0 })
	switch {
	case in < 0 && out < 0:
		return nil, ""
	case lost > 0:
		next, why = slices.Clone(stay), "a voter has been down for too long, and is removed from the voters"
	case out < 0 && replaced >= 0: // an additional vote could give one machine half of them
		next = slices.Delete(slices.Clone(cur), replaced, replaced+1)
	case out < 0 && len(cur) < p.opt.MaxVoters:
		next = slices.Clone(cur)
	case out < 0 || down: // no live node loses its vote during a failure
		return nil, ""
	default:
		next = slices.DeleteFunc(slices.Clone(cur), func(id raid.NodeID) bool { return id == fit[out].ID })
		why = "node " + fit[out].Name + " stops voting, so that the voters are on different machines"
		if fit[out].Rack != "" {
			why = "node " + fit[out].Name + " stops voting, so that the votes are spread over the racks"
		}
	}
	if in >= 0 {
		next, why = append(next, want[in]), "node "+s.NodeName(want[in])+" has caught up, and becomes a voter"
	}
	slices.Sort(next)
	return next, why
}

// wantedVoters chooses among the fit nodes: one of each rack, then a second of each, and so on, and
// within a rack likewise by machine. Current voters come first, and among them the leader, so the
// result is stable once it has been reached.
func wantedVoters(cur []raid.NodeID, fit []*membership.Node, leader raid.NodeID, most int) []raid.NodeID {
	fit = slices.Clone(fit)
	slices.SortStableFunc(fit, func(a, b *membership.Node) int {
		rank := func(n *membership.Node) int {
			return 2*boolRank(!slices.Contains(cur, n.ID)) + boolRank(n.ID != leader)
		}
		return cmp.Compare(rank(a), rank(b))
	})
	machine, rack := together((*membership.Node).Beside), together((*membership.Node).InRackOf)
	// Of two racks, one has a majority anyway. The votes should then survive any machine.
	first, second := rack, machine
	if rack.groups(fit) < 3 {
		first, second = machine, rack
	}
	var want []*membership.Node
	for left := slices.Clone(fit); len(left) > 0 && len(want) < most; {
		next := slices.MinFunc(left, func(a, b *membership.Node) int {
			return cmp.Or(first.count(want, a)-first.count(want, b), second.count(want, a)-second.count(want, b))
		})
		want, left = append(want, next), slices.DeleteFunc(left, func(n *membership.Node) bool { return n == next })
	}
	for len(want) > 3 {
		last := want[len(want)-1] // its group has the most votes
		// With half of the votes each, the loss of either of two racks would stop the cluster.
		tie := rack.groups(fit) == 2 && last.Rack != "" && 2*rack.count(want, last) == len(want)
		if !tie && (first.groups(fit) < 3 || 2*first.count(want, last) < len(want)) {
			break
		}
		want = want[:len(want)-1]
	}
	ids := make([]raid.NodeID, len(want))
	for i, n := range want {
		ids[i] = n.ID
	}
	return ids
}

// together reports whether two nodes are in one group that can fail as a whole.
type together func(a, b *membership.Node) bool

// count returns how many of the nodes are in the group of node n.
func (same together) count(nodes []*membership.Node, n *membership.Node) (sum int) {
	for _, o := range nodes {
		sum += boolRank(same(o, n))
	}
	return sum
}

// groups returns the number of groups that the nodes are in.
func (same together) groups(nodes []*membership.Node) (sum int) {
	for i, n := range nodes {
		sum += boolRank(same.count(nodes[:i], n) == 0)
	}
	return sum
}
