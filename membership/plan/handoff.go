package plan

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"clade/membership"
	"clade/raid"
	"clade/raid/backoff"
)

// handoffRule is a reason to hand a volume off. Rules that may flap wait for the volume's hold-off,
// and lengthen it (B: L14). Handoffs from draining and weak nodes do neither, because those nodes
// get no volume back.
type handoffRule struct {
	choose func(*membership.State, *Health, *membership.Volume, *membership.Node,
		map[raid.NodeID]int, int64) (*membership.Node, string)
	flaps bool
	evens bool // it only balances counts, so it must not delay a handoff from a failing SAN
}

// planHandoff hands off at most one volume of the cluster at a time, for the most urgent reason.
// Only volumes that no host can reach are handed off together.
func (p *Planner) planHandoff(s *membership.State, h *Health, nowNs int64) []Decision {
	p.holds = slices.DeleteFunc(p.holds, func(o hold) bool {
		return s.Volume(o.vol) == nil || h.volume(o.vol).CalmNs >= handoffCalmNs && nowNs-o.since >= o.forNs
	})
	for i := range p.holds {
		o := &p.holds[i]
		o.loses = o.loses && losesLarge(h, s.Volume(o.vol).Data.Owner)
	}
	owned := ownedCounts(s)
	if out := p.rescue(s, h, owned, nowNs); len(out) > 0 {
		return out
	}
	for _, v := range s.Volumes {
		if p.moving(s, h, v, owned, nowNs) {
			return p.recall(s, h, nowNs) // one handoff at a time
		}
	}
	for _, cause := range []handoffRule{{choose: p.moreDisks}, {choose: p.reachable, flaps: true},
		{choose: p.betterSAN, flaps: true},
		{choose: p.otherPort, flaps: true}, {choose: p.offDraining}, {choose: p.offWeak},
		{choose: p.balanceOwners, flaps: true, evens: true}} {
		for _, v := range s.Volumes {
			if out, wanted := p.handOff(cause, s, h, v, owned, nowNs); wanted {
				return out
			}
		}
	}
	return nil
}

// handOff applies a rule to a volume. wanted says whether the rule calls for a handoff; there is no
// decision if one was just proposed. The volume is added to its new owner's count in owned.
func (p *Planner) handOff(cause handoffRule, s *membership.State, h *Health, v *membership.Volume,
	owned map[raid.NodeID]int, nowNs int64) (out []Decision, wanted bool) {
	d, o := v.Data, s.Node(v.Data.Owner)
	if o == nil || v.Resting() || !s.OwnerLives(d) || !d.Active ||
		cause.flaps && p.held(h, d.ID, o.ID, nowNs, cause.evens) {
		return nil, false
	}
	target, why := cause.choose(s, h, v, o, owned, nowNs)
	if target == nil || !p.once(nowNs, keyOf("handoff", d.ID, d.Epoch)) {
		return nil, target != nil
	}
	if cause.flaps {
		p.moved(d.ID, nowNs, cause.evens, losesLarge(h, o.ID))
	}
	owned[target.ID]++
	return []Decision{{Propose: &membership.Handoff{Vol: d.ID, Epoch: d.Epoch, Target: target.ID, Auto: true},
		Why: fmt.Sprintf("volume %s is handed off to node %s: %s", v.Name, target.Name, why)}}, true
}

// moving reports whether a volume is changing its owner. A volume that no node can serve does not
// count: it may lack a disk for days, and must not block the others. Nor does a volume that a node
// has released since it was last served, because the next node may do the same.
func (p *Planner) moving(s *membership.State, h *Health, v *membership.Volume,
	owned map[raid.NodeID]int, nowNs int64) bool {
	if slices.ContainsFunc(p.tries, func(t try) bool { return t.vol == v.Data.ID && t.failed > 0 }) {
		return false
	}
	if v.Resting() {
		return false
	}
	if !s.OwnerLives(v.Data) {
		return p.candidate(s, h, v, owned, nowNs) != nil
	}
	return v.Handoff != 0 || !v.Data.Active && eligible(s, h, v, s.Node(v.Data.Owner), nowNs)
}

// recall cancels a handoff whose target can no longer take over, while the owner still serves.
func (p *Planner) recall(s *membership.State, h *Health, nowNs int64) []Decision {
	for _, v := range s.Volumes {
		if v.Handoff == 0 || v.Resting() || !s.OwnerLives(v.Data) {
			continue
		}
		n := s.Node(v.Handoff)
		if (n == nil || !eligible(s, h, v, n, nowNs)) && p.once(nowNs, keyOf("recall", v.Data.ID, v.Data.Epoch)) {
			return []Decision{{Propose: &membership.Handoff{Vol: v.Data.ID, Epoch: v.Data.Epoch, Auto: true},
				Why: fmt.Sprintf("handoff of volume %s is cancelled: node %d cannot serve it", v.Name, v.Handoff)}}
		}
	}
	return nil
}

// held reports whether a volume is in its hold-off. The hold-off is short if the owner is
// unreachable, because an unsuccessful handoff costs only tens of milliseconds. It is also short
// for the first guess at which port loses large frames.
func (p *Planner) held(h *Health, v raid.VolumeID, owner raid.NodeID, nowNs int64, evens bool) bool {
	i := slices.IndexFunc(p.holds, func(o hold) bool { return o.vol == v })
	if i < 0 || p.holds[i].evens && !evens {
		return false
	}
	forNs, guess := p.holds[i].forNs, guessed(h, owner, nowNs)
	if !evens && (sanOf(h, owner, nowNs).notDead == 0 || losesFrames(h, v, owner, nowNs) ||
		guess && !p.holds[i].loses) {
		forNs = p.holds[i].urgentNs
	} else if guess {
		forNs = min(forNs, guessHoldMaxNs)
	}
	return nowNs-p.holds[i].since < forNs
}

// moved starts the volume's hold-off, twice as long as the previous one. The urgent hold-off grows
// only while handoffs follow each other immediately: then every owner seems unreachable, and
// handoffs do not help.
func (p *Planner) moved(v raid.VolumeID, nowNs int64, evens, loses bool) {
	for i := range p.holds {
		if o := &p.holds[i]; o.vol == v {
			urgent := int64(urgentHoldMinNs)
			if nowNs-o.since < o.urgentNs+urgentAgainNs {
				urgent = backoff.New[int64](urgentHoldMinNs, handoffHoldMinNs).Next(o.urgentNs)
			}
			forNs := backoff.New[int64](handoffHoldMinNs, handoffHoldMaxNs).Next(o.forNs)
			*o = hold{v, nowNs, forNs, evens, urgent, loses}
			return
		}
	}
	p.holds = append(p.holds, hold{v, nowNs, handoffHoldMinNs, evens, urgentHoldMinNs, loses})
}

// moreDisks is the rule for a volume that is suspended because its owner cannot reach enough of its
// disks, while another node can.
func (p *Planner) moreDisks(s *membership.State, h *Health, v *membership.Volume,
	o *membership.Node, owned map[raid.NodeID]int, nowNs int64) (*membership.Node, string) {
	oh := h.node(o.ID)
	if !h.volume(v.Data.ID).Suspended || oh == nil || oh.ReachAll || v.Data.Suffices(v.Whole().And(oh.Reach)) {
		return nil, ""
	}
	n := best(s, h, v, o, owned, nowNs, func(*membership.Node) bool { return true })
	if n == nil || nowNs-found(&p.cutOff, v.Data.ID, nowNs) < cutOffNs {
		return nil, ""
	}
	return n, "its owner reaches too few of its disks"
}

// betterSAN is the rule for an owner whose SAN paths are dead, or that has fewer working paths than
// another node (B: L1, L14).
func (p *Planner) betterSAN(s *membership.State, h *Health, v *membership.Volume,
	o *membership.Node, owned map[raid.NodeID]int, nowNs int64) (*membership.Node, string) {
	own := sanOf(h, o.ID, nowNs)
	n := best(s, h, v, o, owned, nowNs, func(n *membership.Node) bool {
		return !n.Draining && !p.lostAt(v.Data.ID, n.ID, nowNs) && more(sanOf(h, n.ID, nowNs), own)
	})
	if n == nil && own.notDead == 0 { // any node that hosts might reach is better
		n = best(s, h, v, o, owned, nowNs, func(n *membership.Node) bool {
			it := sanOf(h, n.ID, nowNs)
			return it.recent > 0 && more(it, own)
		})
	}
	if n == nil {
		p.doubts = slices.DeleteFunc(p.doubts, func(d doubt) bool { return d.vol == v.Data.ID })
		return nil, ""
	}
	oh := h.node(o.ID) // an owner that has never reported cannot object
	if oh != nil && !p.sure(v.Data.ID, oh.HeartbeatNs, nowNs) {
		return nil, ""
	}
	return n, "that node has more working SAN paths"
}

// doubt records since when an owner has continuously had worse SAN connectivity, or reached fewer
// disks, than another node.
type doubt struct {
	vol             raid.VolumeID
	sinceNs, seenNs int64
}

const (
	doubtGapNs    = 100e6 // an interruption of this length restarts it
	doubtFlightNs = 10e6  // a heartbeat arrives within this time
	cutOffNs      = 1e9   // a returning disk is reached by its own node first
)

// sure reports whether the owner's heartbeat at toldNs was sent after another node was found to be
// better connected. When a switch fails or returns, some node reports it before the others.
func (p *Planner) sure(v raid.VolumeID, toldNs, nowNs int64) bool {
	return toldNs > found(&p.doubts, v, nowNs)+doubtFlightNs
}

// found adds a volume to a list, and returns since when it has been there without interruption.
func found(list *[]doubt, v raid.VolumeID, nowNs int64) int64 {
	*list = slices.DeleteFunc(*list, func(d doubt) bool { return nowNs-d.seenNs > doubtGapNs })
	i := slices.IndexFunc(*list, func(d doubt) bool { return d.vol == v })
	if i < 0 {
		*list = append(*list, doubt{v, nowNs, nowNs})
		return nowNs
	}
	(*list)[i].seenNs = nowNs
	return (*list)[i].sinceNs
}

// offDraining is the rule for a draining owner. No volume goes to a node that hosts cannot reach,
// from where it would have to come back.
func (p *Planner) offDraining(s *membership.State, h *Health, v *membership.Volume,
	o *membership.Node, owned map[raid.NodeID]int, nowNs int64) (*membership.Node, string) {
	if !o.Draining {
		return nil, ""
	}
	may := func(n *membership.Node) bool { return !n.Draining && !cutOffBeside(h, n.ID, o.ID, nowNs) }
	n := best(s, h, v, o, owned, nowNs, func(n *membership.Node) bool { return may(n) && !p.weak.shuns(n.ID, nowNs) })
	if n == nil {
		n = best(s, h, v, o, owned, nowNs, may)
	}
	return n, "the owner is draining"
}

// balanceOwners is the rule for an owner that serves the most volumes, and at least two more than
// the target. Volumes that an operator has placed stay. A volume that each node in turn fails to
// serve does not count, or the others would follow it around.
func (p *Planner) balanceOwners(s *membership.State, h *Health, v *membership.Volume,
	o *membership.Node, owned map[raid.NodeID]int, nowNs int64) (*membership.Node, string) {
	if p.opt.NoOwnerBalance || v.Placed == o.ID || nowNs-h.LeadNs < handoffHoldMinNs {
		return nil, ""
	}
	owned = maps.Clone(owned)
	for _, x := range s.Volumes {
		if s.OwnerLives(x.Data) && !x.Data.Active {
			owned[x.Data.Owner]--
		}
	}
	for i := range s.Nodes {
		if owned[s.Nodes[i].ID] > owned[o.ID] {
			return nil, ""
		}
	}
	own := sanOf(h, o.ID, nowNs)
	return search{}.best(s, h, v, o, owned, nowNs, func(n *membership.Node) bool {
		return owned[o.ID]-owned[n.ID] >= 2 && settled(h.node(n.ID), nowNs) && !p.weak.shuns(n.ID, nowNs) &&
			p.mayGet(h, v, n, own, nowNs)
	}), "that node owns fewer volumes"
}

// mayGet reports whether hosts would reach a volume on node n at least as well as on its owner,
// whose SAN connectivity is own.
func (p *Planner) mayGet(h *Health, v *membership.Volume, n *membership.Node, own sanView, nowNs int64) bool {
	return !n.Draining && !p.lostAt(v.Data.ID, n.ID, nowNs) && !more(own, sanOf(h, n.ID, nowNs))
}

// settled reports whether a node has held its term for a while. A node that has just returned is
// left alone: its disks are resyncing, and it may fail again.
func settled(h *NodeHealth, nowNs int64) bool { return h != nil && nowNs-h.TermNs >= balanceSettleNs }

// best returns the eligible node other than o that satisfies ok and has the fewest volumes. It
// prefers nodes on other machines.
func best(s *membership.State, h *Health, v *membership.Volume, o *membership.Node,
	owned map[raid.NodeID]int, nowNs int64, ok func(*membership.Node) bool) *membership.Node {
	return search{avoid: o}.best(s, h, v, o, owned, nowNs, ok)
}

// search is a search for a volume's next owner.
type search struct {
	avoid *membership.Node // its machine is the last choice; may be nil
}

func (q search) best(s *membership.State, h *Health, v *membership.Volume, o *membership.Node,
	owned map[raid.NodeID]int, nowNs int64, ok func(*membership.Node) bool) *membership.Node {
	var out *membership.Node
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if n.ID == o.ID || !ok(n) || !eligible(s, h, v, n, nowNs) { // eligible scans all shards, so it comes last
			continue
		}
		if out == nil || cmp.Or(elsewhere(n, q.avoid)-elsewhere(out, q.avoid), owned[n.ID]-owned[out.ID],
			ownedOnMachine(membership.Machines(s.Nodes), n, owned)-
				ownedOnMachine(membership.Machines(s.Nodes), out, owned)) < 0 {
			out = n
		}
	}
	return out
}
