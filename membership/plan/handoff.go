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
	// concerns reports whether the rule might apply to any volume of an owner. It spares a healthy
	// cluster the scan of its volumes.
	concerns func(*membership.Node) bool
	choose   func(*membership.State, *Health, *membership.Volume, *membership.Node,
		map[raid.NodeID]int, int64) (*membership.Node, string)
	flaps bool
	evens bool // it only balances counts, so it must not delay a handoff from a failing SAN
	waves bool // it hands off many volumes simultaneously
	san   bool // it applies only to volumes that need the SAN
}

// handoffRules returns the rules, the most urgent first.
func (p *Planner) handoffRules(s *membership.State, h *Health, nowNs int64) []handoffRule {
	troubled := map[raid.NodeID]bool{} // owners of suspended or unreachable volumes
	for _, x := range h.Volumes {
		v := s.Volume(x.Vol)
		if v != nil && (x.Suspended || x.Unreached) {
			troubled[v.Data.Owner] = true
		}
	}
	type node = *membership.Node
	return []handoffRule{
		{choose: p.moreDisks, concerns: func(o node) bool { return troubled[o.ID] }},
		{choose: p.moreHosts, concerns: func(o node) bool { return p.stranded.owners[o.ID] }, waves: true},
		{choose: p.reachable, concerns: func(o node) bool { return troubled[o.ID] }, flaps: true, san: true},
		{choose: p.betterSAN, concerns: func(o node) bool { return outdone(s, h, o, nowNs) }, flaps: true, san: true},
		{choose: p.otherPort, concerns: func(o node) bool { return guessed(h, o.ID, nowNs) }, flaps: true, san: true},
		{choose: p.offDraining, concerns: func(o node) bool { return o.Draining }, waves: true},
		{choose: p.offWeak, concerns: func(o node) bool { return p.weak.ailing(o.ID) }},
		{choose: p.balanceOwners, concerns: func(o node) bool { return p.overloaded(s, o, nowNs) },
			flaps: true, evens: true, waves: true},
	}
}

// planHandoff hands off one volume or one wave at a time, for the most urgent reason. Only volumes
// that no host can reach do not wait for other handoffs.
func (p *Planner) planHandoff(s *membership.State, h *Health, nowNs int64) []Decision {
	p.forgetOutdated(s, h, nowNs)
	owned := maps.Clone(p.census.owned)
	switch out, full := p.rescue(s, h, owned, nowNs); {
	case len(out) > 0:
		return out
	case full:
		return p.recall(s, h, nowNs)
	}
	for _, v := range p.census.unsettled {
		if p.moving(s, h, v, owned, nowNs) {
			return p.recall(s, h, nowNs)
		}
	}
	for i, cause := range p.handoffRules(s, h, nowNs) {
		if nowNs < p.rescanNs[i] {
			continue
		}
		volumes := p.concerned(s, cause)
		out, wanted := p.handOffSome(cause, volumes, s, h, nowNs)
		if wanted {
			return out
		}
		if cause.waves && len(p.census.overNVMe) > 0 {
			p.rescanNs[i] = nowNs + int64(len(volumes))*rescanPerVolumeNs
		}
	}
	return nil
}

// concerned returns the volumes whose owners a rule concerns.
func (p *Planner) concerned(s *membership.State, cause handoffRule) []*membership.Volume {
	var owners []raid.NodeID
	counts := p.census.owned
	if cause.san {
		counts = p.census.onSAN
	}
	for i := range s.Nodes {
		if o := &s.Nodes[i]; counts[o.ID] > 0 && cause.concerns(o) {
			owners = append(owners, o.ID)
		}
	}
	if len(owners) == 0 {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(s.Volumes), func(v *membership.Volume) bool {
		return !slices.Contains(owners, v.Data.Owner)
	})
}

// forgetOutdated ends the hold-offs of volumes that have long served their hosts without a gap, and
// the suspicions that no longer apply.
func (p *Planner) forgetOutdated(s *membership.State, h *Health, nowNs int64) {
	for _, x := range h.Volumes {
		if x.CalmNs >= handoffCalmNs && nowNs-p.holds[x.Vol].since >= p.holds[x.Vol].forNs {
			delete(p.holds, x.Vol)
		}
	}
	maps.DeleteFunc(p.losing, func(id raid.VolumeID, _ bool) bool {
		return s.Volume(id) == nil || !losesLarge(h, s.Volume(id).Data.Owner)
	})
	maps.DeleteFunc(p.doubts, func(id raid.VolumeID, _ doubt) bool {
		o := s.Node(s.Volume(id).Data.Owner)
		return o == nil || !o.Held || !outdone(s, h, o, nowNs)
	})
}

// handOff applies a rule to a volume. wanted says whether the rule calls for a handoff; there is no
// decision if one was just proposed. The volume counts for its new owner in owned.
func (p *Planner) handOff(cause handoffRule, s *membership.State, h *Health, v *membership.Volume,
	owned map[raid.NodeID]int, nowNs int64) (out []Decision, wanted bool) {
	d, o := v.Data, s.Node(v.Data.Owner)
	served := o != nil && !v.Resting() && s.OwnerLives(d) && d.Active
	if !served || (cause.san && !needsSAN(s, v)) || (cause.flaps && p.held(h, d.ID, o.ID, nowNs, cause.evens)) {
		return nil, false
	}
	if h.volume(d.ID).Halted && !o.Draining { // a handoff resumes it, which is the operator's decision
		return nil, false
	}
	target, why := cause.choose(s, h, v, o, owned, nowNs)
	if target == nil || !p.oncePerEpoch(nowNs, "handoff", v) {
		return nil, target != nil
	}
	if cause.flaps {
		p.moved(d.ID, nowNs, cause.evens, losesLarge(h, o.ID))
	}
	owned[o.ID]--
	owned[target.ID]++
	return []Decision{{Propose: &membership.Handoff{Vol: d.ID, Epoch: d.Epoch, Target: target.ID, Auto: true},
		Why: fmt.Sprintf("volume %s is handed off to node %s: %s", v.Name, target.Name, why)}}, true
}

// moving reports whether a volume is changing its owner. A volume that no node can serve does not
// count: it may lack a disk for days, and must not block the others. Nor does a volume that a node
// has released since it was last served, because the next node may do the same.
func (p *Planner) moving(s *membership.State, h *Health, v *membership.Volume,
	owned map[raid.NodeID]int, nowNs int64) bool {
	if slices.ContainsFunc(p.tries[v.ID()], func(t try) bool { return t.failed > 0 }) {
		return false
	}
	if !s.OwnerLives(v.Data) {
		return p.candidate(s, h, v, owned, nowNs) != nil
	}
	return v.Handoff != 0 || (!v.Data.Active && eligible(s, h, v, s.Node(v.Data.Owner), nowNs))
}

// recall cancels the handoffs whose target can no longer take over, while the owner still serves.
func (p *Planner) recall(s *membership.State, h *Health, nowNs int64) (out []Decision) {
	for _, v := range p.census.unsettled {
		if v.Handoff == 0 || !s.OwnerLives(v.Data) {
			continue
		}
		n := s.Node(v.Handoff)
		if (n == nil || !eligible(s, h, v, n, nowNs)) && p.oncePerEpoch(nowNs, "recall", v) {
			out = append(out, Decision{Propose: &membership.Handoff{Vol: v.Data.ID, Epoch: v.Data.Epoch, Auto: true},
				Why: fmt.Sprintf("handoff of volume %s is cancelled: node %d cannot serve it", v.Name, v.Handoff)})
		}
	}
	return out
}

// held reports whether a volume is in its hold-off. The hold-off is short if the owner is
// unreachable, because an unsuccessful handoff costs only tens of milliseconds. It is also short
// for the first guess at which port loses large frames.
func (p *Planner) held(h *Health, v raid.VolumeID, owner raid.NodeID, nowNs int64, evens bool) bool {
	o, ok := p.holds[v]
	if !ok || (o.evens && !evens) {
		return false
	}
	forNs, guess := o.forNs, guessed(h, owner, nowNs)
	if !evens && (sanOf(h, owner, nowNs).notDead == 0 || losesFrames(h, v, owner, nowNs) || (guess && !p.losing[v])) {
		forNs = o.urgentNs
	} else if guess {
		forNs = min(forNs, guessHoldMaxNs)
	}
	return nowNs-o.since < forNs
}

// moved starts the volume's hold-off, twice as long as the previous one. The urgent hold-off grows
// only while handoffs follow each other immediately: then every owner seems unreachable, and
// handoffs do not help.
func (p *Planner) moved(v raid.VolumeID, nowNs int64, evens, loses bool) {
	next := hold{since: nowNs, forNs: handoffHoldMinNs, evens: evens, urgentNs: urgentHoldMinNs}
	last, again := p.holds[v]
	if again {
		next.forNs = backoff.New[int64](handoffHoldMinNs, handoffHoldMaxNs).Next(last.forNs)
	}
	if again && nowNs-last.since < last.urgentNs+urgentAgainNs {
		next.urgentNs = backoff.New[int64](urgentHoldMinNs, handoffHoldMinNs).Next(last.urgentNs)
	}
	p.holds[v] = next
	delete(p.losing, v)
	if loses {
		p.losing[v] = true
	}
}

// moreDisks is the rule for a volume that is suspended because its owner cannot reach enough of its
// disks, while another node can.
func (p *Planner) moreDisks(s *membership.State, h *Health, v *membership.Volume,
	o *membership.Node, owned map[raid.NodeID]int, nowNs int64) (*membership.Node, string) {
	oh := h.node(o.ID)
	if !h.volume(v.Data.ID).Suspended || oh == nil || oh.ReachAll || v.Data.Suffices(v.Whole().And(oh.Reach)) {
		return nil, ""
	}
	n := search{avoid: o, stalled: true}.best(s, h, v, o, owned, nowNs, func(*membership.Node) bool { return true })
	if n == nil || nowNs-p.cutOff.since(v.Data.ID, nowNs) < cutOffNs {
		return nil, ""
	}
	return n, "its owner reaches too few of its disks"
}

// betterSAN is the rule for an owner whose SAN paths are dead, or that has fewer working paths than
// another node (B: L1, L14).
func (p *Planner) betterSAN(s *membership.State, h *Health, v *membership.Volume,
	o *membership.Node, owned map[raid.NodeID]int, nowNs int64) (*membership.Node, string) {
	own := sanOf(h, o.ID, nowNs)
	if p.changes.recent(v.ID(), nowNs) >= macMovesMax && !cutOffFromHosts(h, v.ID(), o.ID, nowNs) {
		return nil, ""
	}
	better := func(n *membership.Node) bool {
		return !n.Draining && !p.lostAt(v.Data.ID, n.ID, nowNs) && more(sanOf(h, n.ID, nowNs), own)
	}
	n := best(s, h, v, o, owned, nowNs, func(n *membership.Node) bool {
		return better(n) && !p.links.onHold(n.ID, nowNs)
	})
	if n == nil {
		n = best(s, h, v, o, owned, nowNs, better)
	}
	if n == nil && own.notDead == 0 { // any node that hosts might reach is better
		n = best(s, h, v, o, owned, nowNs, func(n *membership.Node) bool {
			it := sanOf(h, n.ID, nowNs)
			return it.recent > 0 && more(it, own)
		})
	}
	if n == nil {
		delete(p.doubts, v.ID())
		return nil, ""
	}
	oh := h.node(o.ID) // an owner that has never reported cannot object
	if oh != nil && !p.sure(v.Data.ID, oh, own, h.lags(s, oh, nowNs), nowNs) {
		return nil, ""
	}
	if oh != nil && len(oh.Paths) > 0 && settled(oh, nowNs) { // a new process has yet to hear the SAN
		p.links.of(o.ID).fallBehind(nowNs)
	}
	return n, "that node has more working SAN paths"
}

// doubt records since when an owner has continuously had worse SAN connectivity, or reached fewer
// disks, than another node.
type doubt struct {
	sinceNs, seenNs int64
}

type doubts map[raid.VolumeID]doubt

const (
	doubtGapNs    = 100e6 // an interruption of this length restarts it
	doubtFlightNs = 10e6  // a heartbeat arrives within this time
	cutOffNs      = 1e9   // a returning disk is reached by its own node first
)

// sure reports whether the owner's last heartbeat was sent after another node was found to be
// better connected. When a switch fails or returns, some node reports it before the others. A node
// that lags sends and reads beacons late, so it gets time to catch up.
func (p *Planner) sure(v raid.VolumeID, owner *NodeHealth, san sanView, lags bool, nowNs int64) bool {
	waitNs := int64(doubtFlightNs)
	if lags && san.carriers == len(owner.Paths) {
		waitNs = 2 * seenDeadNs
	}
	return owner.HeartbeatNs > p.doubts.since(v, nowNs)+waitNs
}

// since notes that a volume is in doubt now, and returns since when it has been without
// interruption.
func (all doubts) since(v raid.VolumeID, nowNs int64) int64 {
	d, ok := all[v]
	if !ok || nowNs-d.seenNs > doubtGapNs {
		d.sinceNs = nowNs
	}
	d.seenNs = nowNs
	all[v] = d
	return d.sinceNs
}

// offDraining is the rule for a draining owner. No volume goes to a node that hosts cannot reach,
// from where it would have to come back.
func (p *Planner) offDraining(s *membership.State, h *Health, v *membership.Volume,
	o *membership.Node, owned map[raid.NodeID]int, nowNs int64) (*membership.Node, string) {
	if !o.Draining {
		return nil, ""
	}
	may := func(n *membership.Node) bool {
		return !n.Draining && (!needsSAN(s, v) || !cutOffBeside(h, n.ID, o.ID, nowNs))
	}
	n := best(s, h, v, o, owned, nowNs, func(n *membership.Node) bool { return may(n) && !p.shuns(n.ID, nowNs) })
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
	if v.Placed == o.ID || beingSalvaged(v) || nowNs-h.LeadNs < handoffHoldMinNs || p.awaitsResync(v, nowNs) {
		return nil, ""
	}
	if p.changes.recent(v.ID(), nowNs) >= macMovesMax-1 {
		return nil, ""
	}
	for i := range s.Nodes {
		if owned[s.Nodes[i].ID] > owned[o.ID] {
			return nil, ""
		}
	}
	own := sanOf(h, o.ID, nowNs)
	return search{}.best(s, h, v, o, owned, nowNs, func(n *membership.Node) bool {
		return owned[o.ID]-owned[n.ID] >= 2 && settled(h.node(n.ID), nowNs) && !p.shuns(n.ID, nowNs) &&
			p.mayGet(s, h, v, n, own, nowNs)
	}), "that node owns fewer volumes"
}

// resyncWaitNs is how long a stale disk delays the balancing of its volume.
const resyncWaitNs = 3600e9

// awaitsResync reports whether a volume should stay with its owner until a stale disk is back. Only
// the owner knows which blocks the disk has missed; another node would copy whole regions.
func (p *Planner) awaitsResync(v *membership.Volume, nowNs int64) bool {
	if !hasStaleDisk(v) {
		return false
	}
	if _, waiting := p.staleSinceNs[v.ID()]; !waiting {
		p.staleSinceNs[v.ID()] = nowNs
	}
	return nowNs-p.staleSinceNs[v.ID()] < resyncWaitNs
}

// hasStaleDisk reports whether a disk of the volume needs a resync, as opposed to a full rebuild.
func hasStaleDisk(v *membership.Volume) bool {
	return slices.ContainsFunc(v.Data.Members, func(m raid.Member) bool { return !m.InSync && m.Stale > 0 })
}

// beingSalvaged reports whether a volume was forced, and still has too few disks in sync. Only its
// owner knows which blocks the stale disks have missed. Another node would mark far more as lost.
func beingSalvaged(v *membership.Volume) bool {
	d := v.Data
	return len(d.GoneForGood) > 0 || (d.Holes && d.Short())
}

// overloaded reports whether a node serves at least two volumes more than one that could take them.
func (p *Planner) overloaded(s *membership.State, o *membership.Node, nowNs int64) bool {
	if p.opt.NoOwnerBalance || p.balancing.pending(s, nowNs) {
		return false
	}
	return slices.ContainsFunc(s.Nodes, func(n membership.Node) bool {
		return n.Held && !n.Witness && !n.Draining && !p.shuns(n.ID, nowNs) &&
			p.census.served[o.ID]-p.census.served[n.ID] >= 2
	})
}

// mayGet reports whether AoE hosts would reach a volume on node n at least as well as on its
// owner, whose SAN connectivity is own.
func (p *Planner) mayGet(s *membership.State, h *Health, v *membership.Volume, n *membership.Node, own sanView,
	nowNs int64) bool {
	if !needsSAN(s, v) {
		return !n.Draining
	}
	return !n.Draining && !p.lostAt(v.Data.ID, n.ID, nowNs) && !more(own, sanOf(h, n.ID, nowNs))
}

// settled reports whether a node has held its term for a while. A node that has just returned is
// left alone: its disks are resyncing, and it may fail again.
func settled(h *NodeHealth, nowNs int64) bool { return h != nil && nowNs-h.TermNs >= balanceSettleNs }

// best returns the eligible node other than o that satisfies ok and has the fewest volumes. It
// prefers nodes on other machines, and skips those that would cut off a host.
func best(s *membership.State, h *Health, v *membership.Volume, o *membership.Node,
	owned map[raid.NodeID]int, nowNs int64, ok func(*membership.Node) bool) *membership.Node {
	return search{avoid: o}.best(s, h, v, o, owned, nowNs, ok)
}

// search is a search for a volume's next owner.
type search struct {
	avoid   *membership.Node // its machine is the last choice; may be nil
	stalled bool             // no host is served now, so none can be cut off
}

func (q search) best(s *membership.State, h *Health, v *membership.Volume, o *membership.Node,
	owned map[raid.NodeID]int, nowNs int64, ok func(*membership.Node) bool) *membership.Node {
	var out *membership.Node
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if n.ID == o.ID || !ok(n) || (!q.stalled && h.cutsOff(s, v, n) != "") {
			continue
		}
		if !eligible(s, h, v, n, nowNs) { // eligible scans all shards, so it comes last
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

// successor returns the node that should own a released volume next, or 0. A volume that an
// invariant has stopped returns to its owner, which reloads it read-only.
func (h *Health) successor(v *membership.Volume) raid.NodeID {
	if v.Handoff == 0 && h.volume(v.ID()).Halted {
		return v.Data.Owner
	}
	return v.Handoff
}
