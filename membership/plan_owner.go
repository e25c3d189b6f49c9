package membership

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"clade/raid"
)

// forgottenEpochs is more than the number of epochs since a disk got its last copy of the control state. If a missing disk had started the same epoch as a new owner, it
// would not be compared with the volume's history.
const forgottenEpochs = 1 << 10

// planTakeover gives each volume without a living owner to the best candidate. The target of a handoff comes first. A node that released a volume
// without having been active has to wait, longer each time (B: L7).
func (p *Planner) planTakeover(s *State, h *Health, nowNs int64) []Decision {
	var out []Decision
	owned := ownedCounts(s)
	for _, v := range s.Volumes {
		if s.OwnerLives(v.Data) {
			if v.Data.Active {
				p.tries = slices.DeleteFunc(p.tries, func(t try) bool { return t.vol == v.Data.ID })
			}
			continue
		}
		if v.Resting() {
			continue
		}
		p.noteFailure(v, nowNs)
		if opening(s, h, v, nowNs) {
			continue
		}
		n := p.candidate(s, h, v, owned, nowNs)
		if n == nil || !p.once(nowNs, keyOf("takeover", v.Data.ID, v.Data.Epoch)) {
			continue
		}
		fenced := h.volume(v.Data.ID).FenceSeen
		if p.opt.Restored {
			fenced = max(fenced, v.Data.Epoch+forgottenEpochs)
		}
		next := v.Data.NextEpoch(fenced)
		owned[n.ID]++
		p.tried(v.Data.ID, n.ID, next)
		out = append(out, Decision{
			Propose: &Takeover{Vol: v.Data.ID, Epoch: v.Data.Epoch, Next: next, Node: n.ID, Term: n.Term},
			Why:     fmt.Sprintf("volume %s has no living owner: node %s takes it over", v.Name, n.Name)})
	}
	return out
}

// opening reports whether all nodes that are heard have just started while a volume lacks disks that may appear in a moment. An owner would do
// without them until they are refilled (B: L6).
func opening(s *State, h *Health, v *Volume, nowNs int64) bool {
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
	for i := range p.tries {
		if p.tries[i].vol == v && p.tries[i].node == n {
			return &p.tries[i]
		}
	}
	return nil
}

func (p *Planner) tried(v raid.VolumeID, n raid.NodeID, e raid.Epoch) {
	t := p.tryOf(v, n)
	if t == nil {
		p.tries = append(p.tries, try{vol: v, node: n})
		t = &p.tries[len(p.tries)-1]
	}
	t.epoch = e
}

// noteFailure counts the release of an epoch that was never active as a failure of its node.
func (p *Planner) noteFailure(v *Volume, nowNs int64) {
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
		return // counted already, or the next takeover has yet to apply
	}
	t.epoch = 0
	t.failed++
	t.until = nowNs + backoff(takeoverRetryNs, takeoverRetryMax, t.failed)
}

// backoff returns first·2^(n−1), at most limit.
func backoff(first, limit int64, n int) int64 {
	d := first
	for range n - 1 {
		if d >= limit/2 {
			return limit
		}
		d *= 2
	}
	return min(d, limit)
}

func ownedCounts(s *State) map[raid.NodeID]int {
	out := make(map[raid.NodeID]int, len(s.Nodes))
	for _, v := range s.Volumes {
		if s.OwnerLives(v.Data) {
			out[v.Data.Owner]++
		}
	}
	return out
}

// candidate returns the node that should own v, or nil if none can now. The last choices are draining nodes, nodes that initiators cannot reach,
// nodes that have just failed, and weak ones. Those that have failed have to wait first.
func (p *Planner) candidate(s *State, h *Health, v *Volume, owned map[raid.NodeID]int, nowNs int64) *Node {
	var best *Node
	var bestRank [8]int
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if !eligible(s, h, v, n, nowNs) {
			continue
		}
		t := p.tryOf(v.Data.ID, n.ID)
		if t != nil && nowNs < t.until {
			continue
		}
		deaf := p.lostAt(v.Data.ID, n.ID, nowNs) || sanOf(h, n.ID, nowNs).notDead == 0
		rank := [8]int{boolRank(n.Draining), boolRank(n.ID != v.Handoff), boolRank(deaf), 0, boolRank(p.weak.shuns(n.ID, nowNs)),
			elsewhere(n, s.Node(v.Data.Owner)), owned[n.ID], Machines(s.Nodes).ownedBeside(n, owned)}
		if t != nil {
			rank[3] = t.failed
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

// eligible reports whether a node could serve v now: it holds a term, was heard lately, has a working SAN path, and reaches enough complete disks of
// every extent. A witness never is, and no node if the volume is lost.
func eligible(s *State, h *Health, v *Volume, n *Node, nowNs int64) bool {
	return Obstacle(h, v, n, nowNs) == ""
}

// Obstacle returns why a node could not serve v now, as far as the leader knows; "" if it could.
func Obstacle(h *Health, v *Volume, n *Node, nowNs int64) string {
	nh, whole := h.node(n.ID), v.Whole()
	if v.Data.Unsure { // the disks tell when they are fenced
		whole = v.Data.Disks()
	}
	switch {
	case n.Witness || n.Leaving:
		return "it is a witness, or leaves the cluster"
	case !alive(n, nh, nowNs) || nh.Resets:
		return "it is not heard"
	case v.Lost():
		return "the volume has lost its data"
	case !slices.ContainsFunc(nh.Paths, func(p PathHealth) bool { return p.Carrier && p.MTUOK }):
		return "none of its SAN paths works"
	case !nh.ReachAll && !v.Data.Suffices(whole.And(nh.Reach)):
		return "it reaches too few of the volume's disks"
	}
	return ""
}

// handoffRule is a reason to move a volume. Moves that may flap wait for the volume's hold-off, and lengthen it (B: L14). Those away from draining and
// weak nodes do neither, as these nodes get no volume back.
type handoffRule struct {
	choose func(*State, *Health, *Volume, *Node, map[raid.NodeID]int, int64) (*Node, string)
	flaps  bool
	evens  bool // it only evens out numbers, which must not delay a later move away from a failing SAN side
}

// planHandoff moves at most one volume of the cluster at a time, by the most urgent reason. Only those that no host can reach move together.
func (p *Planner) planHandoff(s *State, h *Health, nowNs int64) []Decision {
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
			return p.recall(s, h, nowNs) // one move at a time
		}
	}
	for _, rule := range []handoffRule{{choose: p.moreDisks}, {choose: p.reachable, flaps: true}, {choose: p.betterSAN, flaps: true},
		{choose: p.otherPort, flaps: true}, {choose: p.offDraining}, {choose: p.offWeak}, {choose: p.spread, flaps: true, evens: true}} {
		for _, v := range s.Volumes {
			if out, wanted := p.handOff(rule, s, h, v, owned, nowNs); wanted {
				return out
			}
		}
	}
	return nil
}

// handOff applies a rule to a volume. wanted says whether the rule moves it; there is no decision if that was just proposed. owned counts the volume
// at its new owner, too.
func (p *Planner) handOff(rule handoffRule, s *State, h *Health, v *Volume, owned map[raid.NodeID]int, nowNs int64) (out []Decision, wanted bool) {
	d, o := v.Data, s.Node(v.Data.Owner)
	if o == nil || v.Resting() || !s.OwnerLives(d) || !d.Active || rule.flaps && p.held(h, d.ID, o.ID, nowNs, rule.evens) {
		return nil, false
	}
	target, why := rule.choose(s, h, v, o, owned, nowNs)
	if target == nil || !p.once(nowNs, keyOf("handoff", d.ID, d.Epoch)) {
		return nil, target != nil
	}
	if rule.flaps {
		p.moved(d.ID, nowNs, rule.evens, losesLarge(h, o.ID))
	}
	owned[target.ID]++
	return []Decision{{Propose: &Handoff{Vol: d.ID, Epoch: d.Epoch, Target: target.ID, Auto: true},
		Why: fmt.Sprintf("volume %s moves to node %s: %s", v.Name, target.Name, why)}}, true
}

// moving reports whether a volume is changing its owner. A volume that no node can serve does not count: it may lack a disk for days, and must not
// block the others. Nor does one that a node has given up since it was last served, as the next node may do so too.
func (p *Planner) moving(s *State, h *Health, v *Volume, owned map[raid.NodeID]int, nowNs int64) bool {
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
func (p *Planner) recall(s *State, h *Health, nowNs int64) []Decision {
	for _, v := range s.Volumes {
		if v.Handoff == 0 || v.Resting() || !s.OwnerLives(v.Data) {
			continue
		}
		n := s.Node(v.Handoff)
		if (n == nil || !eligible(s, h, v, n, nowNs)) && p.once(nowNs, keyOf("recall", v.Data.ID, v.Data.Epoch)) {
			return []Decision{{Propose: &Handoff{Vol: v.Data.ID, Epoch: v.Data.Epoch, Auto: true}, Why: fmt.Sprintf("volume %s stays: node %d cannot take it", v.Name, v.Handoff)}}
		}
	}
	return nil
}

// held reports whether a volume has to stay with its owner for now. If the owner cannot be reached the time is short: an unsuccessful move costs only
// some tens of milliseconds. It is short for the first guess at a port that loses large frames, too.
func (p *Planner) held(h *Health, v raid.VolumeID, owner raid.NodeID, nowNs int64, evens bool) bool {
	i := slices.IndexFunc(p.holds, func(o hold) bool { return o.vol == v })
	if i < 0 || p.holds[i].evens && !evens {
		return false
	}
	forNs, guess := p.holds[i].forNs, guessed(h, owner, nowNs)
	if !evens && (sanOf(h, owner, nowNs).notDead == 0 || losesFrames(h, v, owner, nowNs) || guess && !p.holds[i].loses) {
		forNs = p.holds[i].urgentNs
	} else if guess {
		forNs = min(forNs, guessHoldMaxNs)
	}
	return nowNs-p.holds[i].since < forNs
}

// moved starts the volume's hold-off, twice as long as the last one. The urgent one grows only while moves follow each other at once: then every
// owner seems unreachable, and moving does not help.
func (p *Planner) moved(v raid.VolumeID, nowNs int64, evens, loses bool) {
	for i := range p.holds {
		if o := &p.holds[i]; o.vol == v {
			urgent := int64(urgentHoldMinNs)
			if nowNs-o.since < o.urgentNs+urgentAgainNs {
				urgent = min(2*o.urgentNs, handoffHoldMinNs)
			}
			*o = hold{v, nowNs, min(2*o.forNs, handoffHoldMaxNs), evens, urgent, loses}
			return
		}
	}
	p.holds = append(p.holds, hold{v, nowNs, handoffHoldMinNs, evens, urgentHoldMinNs, loses})
}

// sanView summarises the SAN paths of a node.
type sanView struct{ carriers, recent, notDead int }

func sanOf(all *Health, id raid.NodeID, nowNs int64) sanView {
	var v sanView
	h := all.node(id)
	if h == nil {
		return v
	}
	for i, p := range h.Paths {
		if !p.Carrier || !p.MTUOK {
			continue
		}
		v.carriers++
		if mute(all, id, i, p, nowNs) || narrow(all, id, i, p, nowNs) {
			continue
		}
		seen := max(p.BeaconNs, p.InitiatorNs)
		if seen != 0 && nowNs-seen <= seenRecentNs {
			v.recent++
		}
		if seen != 0 && nowNs-seen <= deadNs(h.Heard...) {
			v.notDead++
		}
	}
	return v
}

// mute reports whether a node's path hears other nodes and is heard by none of them: its transmitter is dead although the link is up. Initiators get
// no answers there, so such a path counts as dead (B: L1). A path that hears no node is not judged: the SAN may have split, with the initiators on
// its side.
func mute(h *Health, id raid.NodeID, path int, p PathHealth, nowNs int64) bool {
	if p.BeaconNs == 0 || nowNs-p.BeaconNs > seenRecentNs {
		return false
	}
	witnesses := 0
	for i := range h.Nodes {
		w := &h.Nodes[i]
		if w.Node == id || w.HeartbeatNs == 0 || nowNs-w.HeartbeatNs > seenRecentNs || !hears(w, nowNs) {
			continue
		}
		for _, b := range w.Heard {
			if b.Node != id || b.Path != path {
				continue
			}
			if nowNs-b.AtNs <= deadNs(b) {
				return false
			}
			witnesses++
		}
	}
	return witnesses > 0
}

// hears reports whether a node has heard anything on its SAN lately.
func hears(h *NodeHealth, nowNs int64) bool {
	return slices.ContainsFunc(h.Paths, func(p PathHealth) bool {
		seen := max(p.BeaconNs, p.InitiatorNs)
		return p.Carrier && seen != 0 && nowNs-seen <= seenRecentNs
	})
}

// more reports whether target's SAN side shows strictly more than owner's (B: L14): a frame in the last 0.3 s against none in 0.5 s, or carrier
// against none, and nothing less in the other respect. If both are equal the volume stays: with a dead switch both sides look alike.
func more(target, owner sanView) bool {
	return target.recent > owner.notDead && target.carriers >= owner.carriers ||
		target.carriers > owner.carriers && target.recent >= owner.notDead
}

// moreDisks: the volume is suspended because its owner cannot reach enough of its disks, and another node can.
func (p *Planner) moreDisks(s *State, h *Health, v *Volume, o *Node, owned map[raid.NodeID]int, nowNs int64) (*Node, string) {
	oh := h.node(o.ID)
	if !h.volume(v.Data.ID).Suspended || oh == nil || oh.ReachAll || v.Data.Suffices(v.Whole().And(oh.Reach)) {
		return nil, ""
	}
	n := best(s, h, v, o, owned, nowNs, func(*Node) bool { return true })
	if n == nil || nowNs-found(&p.cutOff, v.Data.ID, nowNs) < cutOffNs {
		return nil, ""
	}
	return n, "its owner reaches too few of its disks"
}

// betterSAN: the owner's SAN side is dead or has fewer working paths than another node's (B: L1, L14).
func (p *Planner) betterSAN(s *State, h *Health, v *Volume, o *Node, owned map[raid.NodeID]int, nowNs int64) (*Node, string) {
	own := sanOf(h, o.ID, nowNs)
	n := best(s, h, v, o, owned, nowNs, func(n *Node) bool {
		return !n.Draining && !p.lostAt(v.Data.ID, n.ID, nowNs) && more(sanOf(h, n.ID, nowNs), own)
	})
	if n == nil && own.notDead == 0 { // any node that hosts may reach is better
		n = best(s, h, v, o, owned, nowNs, func(n *Node) bool {
			it := sanOf(h, n.ID, nowNs)
			return it.recent > 0 && more(it, own)
		})
	}
	if n == nil {
		p.doubts = slices.DeleteFunc(p.doubts, func(d doubt) bool { return d.vol == v.Data.ID })
		return nil, ""
	}
	oh := h.node(o.ID) // an owner that was never heard cannot object
	if oh != nil && !p.sure(v.Data.ID, oh.HeartbeatNs, nowNs) {
		return nil, ""
	}
	return n, "more of the SAN can be reached from there"
}

// doubt notes since when the planner has found, without interruption, that an owner's SAN side shows less, or that it reaches fewer disks, than
// another node.
type doubt struct {
	vol             raid.VolumeID
	sinceNs, seenNs int64
}

const (
	doubtGapNs    = 100e6 // an interruption of this length starts it anew
	doubtFlightNs = 10e6  // a heartbeat arrives within this time
	cutOffNs      = 1e9   // a returning disk is reached by its own node first
)

// sure reports whether the owner has sent a heartbeat, at toldNs, after another node was found to show more. When a switch dies or returns, one node
// reports it first.
func (p *Planner) sure(v raid.VolumeID, toldNs, nowNs int64) bool {
	return toldNs > found(&p.doubts, v, nowNs)+doubtFlightNs
}

// found returns since when a volume is on a list without interruption, and adds it.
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

// offDraining: the owner is draining. No volume goes to a node that hosts cannot reach, from where it would have to come back.
func (p *Planner) offDraining(s *State, h *Health, v *Volume, o *Node, owned map[raid.NodeID]int, nowNs int64) (*Node, string) {
	if !o.Draining {
		return nil, ""
	}
	may := func(n *Node) bool { return !n.Draining && !cutOffBeside(h, n.ID, o.ID, nowNs) }
	n := best(s, h, v, o, owned, nowNs, func(n *Node) bool { return may(n) && !p.weak.shuns(n.ID, nowNs) })
	if n == nil {
		n = best(s, h, v, o, owned, nowNs, may)
	}
	return n, "the owner is draining"
}

// spread: the owner serves at least two volumes more than the target, and no node serves more. Volumes that an operator has placed stay. One that each node
// in turn tries to serve in vain does not count: the others would follow it around.
func (p *Planner) spread(s *State, h *Health, v *Volume, o *Node, owned map[raid.NodeID]int, nowNs int64) (*Node, string) {
	if p.opt.NoSpread || v.Placed == o.ID || nowNs-h.LeadNs < handoffHoldMinNs {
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
	return search{}.best(s, h, v, o, owned, nowNs, func(n *Node) bool {
		return owned[o.ID]-owned[n.ID] >= 2 && settled(h.node(n.ID), nowNs) && !p.weak.shuns(n.ID, nowNs) && p.mayGet(h, v, n, own, nowNs)
	}), "it owns fewer volumes"
}

// mayGet reports whether a volume may move to a node, from an owner whose SAN side shows own: hosts would reach it there at least as well.
func (p *Planner) mayGet(h *Health, v *Volume, n *Node, own sanView, nowNs int64) bool {
	return !n.Draining && !p.lostAt(v.Data.ID, n.ID, nowNs) && !more(own, sanOf(h, n.ID, nowNs))
}

// settled reports whether a node has held its term for a while. A node that has just returned is left alone: its disks are being refilled, and it may
// fail again.
func settled(h *NodeHealth, nowNs int64) bool { return h != nil && nowNs-h.TermNs >= spreadSettleNs }

// best returns the eligible node other than o with the fewest volumes for which ok is true: on another machine, if there is one.
func best(s *State, h *Health, v *Volume, o *Node, owned map[raid.NodeID]int, nowNs int64, ok func(*Node) bool) *Node {
	return search{avoid: o}.best(s, h, v, o, owned, nowNs, ok)
}

// search is a search for a volume's next owner.
type search struct {
	avoid *Node // its machine comes last; nil: none does
}

func (q search) best(s *State, h *Health, v *Volume, o *Node, owned map[raid.NodeID]int, nowNs int64, ok func(*Node) bool) *Node {
	var out *Node
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if n.ID == o.ID || !ok(n) || !eligible(s, h, v, n, nowNs) { // eligible goes through all shards, so it comes last
			continue
		}
		if out == nil || cmp.Or(elsewhere(n, q.avoid)-elsewhere(out, q.avoid), owned[n.ID]-owned[out.ID],
			Machines(s.Nodes).ownedBeside(n, owned)-Machines(s.Nodes).ownedBeside(out, owned)) < 0 {
			out = n
		}
	}
	return out
}
