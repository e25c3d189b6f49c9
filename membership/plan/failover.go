package plan

import (
	"fmt"
	"maps"
	"slices"

	"clade/membership"
	"clade/raid"
	"clade/raid/backoff"
)

// planRevoke starts revocations for nodes that hold a term but send no heartbeats. Suspicion alone
// never starts a takeover (A.5).
func (p *Planner) planRevoke(s *membership.State, h *Health, nowNs int64) []Decision {
	var out []Decision
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if !n.Held || n.ID == h.Self || p.unheard.awaits(h, n, nowNs) {
			continue
		}
		if why := h.suspicion(s, n, nowNs); why != "" && p.once(nowNs, keyOf("revoke", n.ID, n.Term)) {
			p.unheard.suspected(h, n)
			out = append(out, Decision{Revoke: &membership.NodeTerm{Node: n.ID, Term: n.Term}, Why: why})
		}
	}
	return out
}

// suspicion returns why a node's term should be revoked, or "".
func (h *Health) suspicion(s *membership.State, n *membership.Node, nowNs int64) string {
	nh := h.node(n.ID)
	heard := h.LeadNs + settleAfterLeadNs - SuspectNs // a new leader listens first
	if n.Beside(s.Node(h.Silent)) {                   // its whole machine may be down
		heard = 0
	}
	if nh != nil && nh.Term >= n.Term {
		heard = max(heard, nh.HeartbeatNs)
	}
	if nh != nil {
		// a new term has sent no heartbeat yet: its voters have promised nothing, and would end it
		// immediately, every time
		heard = max(heard, nh.TermNs)
	}
	switch {
	case nh != nil && nh.Resets && nh.HeartbeatNs < nowNs:
		return "connections to node " + n.Name + " were reset"
	case nowNs-heard >= suspectAfterNs(s, n, nh):
		return "no heartbeat from node " + n.Name
	}
	return ""
}

// Suspects reports whether a term should still be revoked, for Revocations.Stop.
func (p *Planner) Suspects(s *membership.State, h *Health, nowNs int64, t membership.NodeTerm) bool {
	n := s.Node(t.Node)
	return n != nil && n.Held && n.Term == t.Term && h.suspicion(s, n, nowNs) != ""
}

// forgottenEpochs exceeds the number of epochs since a disk got its last metadata backup. If a
// missing disk had started the same epoch as a new owner, it would not be checked against the
// volume's history.
const forgottenEpochs = 1 << 10

// try is a takeover that the planner has proposed, and its outcome.
type try struct {
	node   raid.NodeID
	epoch  raid.Epoch // of the takeover
	failed int        // consecutive releases without having become active
	until  int64      // no retry before this time
	atNs   int64      // when it was proposed
}

// planTakeover assigns each volume without a live owner to the best candidate. The target of a
// handoff comes first. A node that released a volume without having become active must back off
// (B: L7). Volumes that are in use get their owners first.
func (p *Planner) planTakeover(s *membership.State, h *Health, nowNs int64) []Decision {
	var out []Decision
	window, patienceNs := idleWindow(s, h, nowNs)
	owned, pending, starting := maps.Clone(p.census.owned), 0, p.starting(s, nowNs-patienceNs)
	for _, v := range h.inUseFirst(p.census.unsettled) {
		if s.OwnerLives(v.Data) {
			continue
		}
		p.noteFailure(v, nowNs)
		if opening(s, h, v, nowNs) || (nowNs < p.idleFromNs && v.Handoff == 0 && !h.inUse(v)) {
			continue
		}
		n := p.candidate(s, h, v, owned, nowNs)
		pending += boolRank(n != nil)
		if pending > takeoverVolumes || (pending+starting > window && !h.inUse(v)) {
			break
		}
		if n == nil || !p.oncePerEpoch(nowNs, "takeover", v) {
			continue
		}
		fenced := h.volume(v.Data.ID).FenceSeen
		if p.opt.Restored {
			fenced = max(fenced, v.Data.Epoch+forgottenEpochs)
		}
		next := v.Data.NextEpoch(fenced)
		owned[n.ID]++
		if large(s) && h.inUse(v) {
			p.idleFromNs = max(p.idleFromNs, nowNs) + headStartNs
		}
		p.tried(v.Data.ID, n.ID, next)
		p.tryOf(v.Data.ID, n.ID).atNs = nowNs
		out = append(out, Decision{
			Propose: &membership.Takeover{Vol: v.Data.ID, Epoch: v.Data.Epoch, Next: next, Node: n.ID, Term: n.Term},
			Why:     fmt.Sprintf("volume %s has no owner: node %s takes it over", v.Name, n.Name)})
	}
	return out
}

// starting counts the takeovers after sinceNs that have applied, but are not served yet.
func (p *Planner) starting(s *membership.State, sinceNs int64) (count int) {
	for _, v := range p.census.unsettled {
		t := p.tryOf(v.ID(), v.Data.Owner)
		recent := t != nil && t.atNs > sinceNs
		count += boolRank(recent && s.OwnerLives(v.Data) && !v.Data.Active)
	}
	return count
}

// opening reports whether all live nodes have just started, while a volume lacks disks that may
// appear in a moment. An owner would run without those disks until they are resynced (B: L6).
func opening(s *membership.State, h *Health, v *membership.Volume, nowNs int64) bool {
	there := raid.DiskSet{}
	for i := range s.Nodes {
		n := &s.Nodes[i]
		nh := h.node(n.ID)
		if !alive(n, nh, nowNs) {
			continue
		}
		if nh.ReachAll || nowNs-nh.TermNs >= openingNs {
			return false
		}
		there = there.Union(nh.Reach)
	}
	return !v.Whole().SubsetOf(there)
}

func (p *Planner) tryOf(v raid.VolumeID, n raid.NodeID) *try {
	tries := p.tries[v]
	for i := range tries {
		if tries[i].node == n {
			return &tries[i]
		}
	}
	return nil
}

func (p *Planner) tried(v raid.VolumeID, n raid.NodeID, e raid.Epoch) {
	t := p.tryOf(v, n)
	if t == nil {
		p.tries[v] = append(p.tries[v], try{node: n})
		t = p.tryOf(v, n)
	}
	t.epoch = e
}

// noteFailure counts the release of an epoch that was never active as a failure of its node.
func (p *Planner) noteFailure(v *membership.Volume, nowNs int64) {
	d := v.Data
	if d.Owner == 0 || d.Released != d.Epoch || d.LastActive == d.Epoch {
		return
	}
	t := p.tryOf(d.ID, d.Owner)
	if t == nil {
		p.tried(d.ID, d.Owner, d.Epoch)
		t = p.tryOf(d.ID, d.Owner)
	}
	if t.epoch != d.Epoch {
		return // already counted, or the next takeover has not applied yet
	}
	t.epoch = 0
	t.failed++
	t.until = nowNs + backoff.New[int64](takeoverRetryNs, takeoverRetryMax).After(t.failed-1)
}

// candidate returns the node that should own v, or nil if none can now. It serves as many hosts
// as possible. Then the last choices are draining nodes, nodes that AoE initiators cannot reach,
// nodes that have just failed, and nodes that are weak or on hold. Nodes that have failed must back
// off first.
func (p *Planner) candidate(s *membership.State, h *Health, v *membership.Volume,
	owned map[raid.NodeID]int, nowNs int64) *membership.Node {
	var best *membership.Node
	var bestRank [9]int
	needed := Needed(s, v)
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if !eligible(s, h, v, n, nowNs) {
			continue
		}
		t := p.tryOf(v.Data.ID, n.ID)
		if t != nil && nowNs < t.until {
			continue
		}
		deaf := needed&AoE != 0 && (p.lostAt(v.Data.ID, n.ID, nowNs) || sanOf(h, n.ID, nowNs).notDead == 0)
		rank := [9]int{0, boolRank(n.Draining), boolRank(n.ID != h.successor(v)), boolRank(deaf), 0,
			boolRank(p.shuns(n.ID, nowNs)),
			elsewhere(n, s.Node(v.Data.Owner)), owned[n.ID], ownedOnMachine(membership.Machines(s.Nodes), n, owned)}
		rank[0] = -h.coverage(v, needed, n).size()
		if t != nil {
			rank[4] = t.failed
		}
		if best == nil || slices.Compare(rank[:], bestRank[:]) < 0 {
			best, bestRank = n, rank
		}
	}
	return best
}

func boolRank(b bool) int {
	if b {
		return 1
	}
	return 0
}

// eligible reports whether a node could serve v now: it holds a term, has sent a recent heartbeat,
// offers a transport of v, and reaches enough in-sync disks of every extent. A witness is never
// eligible, and no node is if the volume is lost. During a cut between rooms, only one room is.
func eligible(s *membership.State, h *Health, v *membership.Volume, n *membership.Node, nowNs int64) bool {
	return obstacle(s, h, v, n, nowNs) == "" && !h.wrongRoom(s, v, n, nowNs)
}

// obstacle returns why a node could not serve v now, as far as the leader knows, or "" if it could.
func obstacle(s *membership.State, h *Health, v *membership.Volume, n *membership.Node, nowNs int64) string {
	nh := h.node(n.ID)
	whole := v.Whole()
	if v.Data.Unsure { // the disks report which are in sync when they are fenced
		whole = v.Data.Disks()
	}
	switch {
	case n.Witness || n.Leaving:
		return "it is a witness, or is leaving the cluster"
	case !alive(n, nh, nowNs) || nh.Resets:
		return "it sends no heartbeats"
	case v.Lost() && len(v.Data.RewindTo) == 0:
		return "the volume has lost its data"
	case !nh.offered(n).Serves(Needed(s, v)):
		return lackText(Needed(s, v))
	case len(v.Data.RewindTo) > 0 && v.Data.RewindTo.SubsetOf(nh.Reach):
	case !nh.ReachAll && !v.Data.Suffices(whole.And(nh.Reach)):
		return "it reaches too few of the volume's disks"
	}
	return ""
}

// elsewhere ranks a node as the next owner of a volume that leaves node from; lower is better. What
// has hit one node often hits the other nodes of its machine next, or has done so unnoticed: a
// shutdown, a lack of memory, or a shared cable.
func elsewhere(n, from *membership.Node) int { return boolRank(n.Beside(from) && n.ID != from.ID) }

// ownedOnMachine returns how many volumes the nodes of n's machine own. Among equally loaded nodes,
// the one on the less loaded machine is chosen.
func ownedOnMachine(m membership.Machines, n *membership.Node, owned map[raid.NodeID]int) (sum int) {
	for i := range m {
		if m[i].Beside(n) {
			sum += owned[m[i].ID]
		}
	}
	return sum
}
