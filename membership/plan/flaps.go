package plan

import (
	"slices"

	"clade/membership"
	"clade/raid"
	"clade/raid/backoff"
)

// A volume's MACs move with it. By default an EVPN switch takes a MAC that moves five times in
// 180 s for a duplicate (RFC 7432, 15.1), and may freeze it until an operator acts. Two rules keep
// a flapping cable from causing that, and neither delays a volume that hosts cannot reach:
//
//   - A node whose SAN link has failed is on hold: it gets volumes only as the last choice.
//   - A volume that has recently moved several times, for any reason, makes no optional move.

const (
	// The hold begins when the link works again, and doubles with each failure.
	linkHoldMinNs = 30e9
	linkHoldMaxNs = 3600e9
	// linkForgivenNs after the end of a hold, the next one is short again.
	linkForgivenNs = 3600e9
	// sameFailureNs is how long a link must work before it can count as having failed again.
	sameFailureNs = 2e9

	macMovesNs = 180e9
	// An optional move is at most the fourth in that time. Balancing stops one earlier, because its
	// target may be the node that keeps failing.
	macMovesMax = 4
)

// LinkHold describes a node whose SAN link has failed. The leader's heartbeats carry it, for status
// and for the next leader.
type LinkHold struct {
	Node     raid.NodeID
	Failures int
	LeftNs   int64 // until the hold ends; negative: it has ended, but is not forgiven yet
}

// linkRecord is the history of one node's SAN links.
type linkRecord struct {
	node     raid.NodeID
	losses   int // NodeHealth.CarrierLosses as last seen; negative: not seen yet
	failures int
	failedNs int64 // when a link was last seen to be down
	darkNs   int64 // when a link was last seen without a carrier
	untilNs  int64 // the end of the hold
}

type linkRecords []linkRecord

// of returns a node's record, which it adds if necessary.
func (all *linkRecords) of(n raid.NodeID) *linkRecord {
	i := slices.IndexFunc(*all, func(r linkRecord) bool { return r.node == n })
	if i < 0 {
		i = len(*all)
		*all = append(*all, linkRecord{node: n, losses: -1})
	}
	return &(*all)[i]
}

// onHold reports whether one of a node's links has failed too recently.
func (all *linkRecords) onHold(n raid.NodeID, nowNs int64) bool {
	return slices.ContainsFunc(*all, func(r linkRecord) bool { return r.node == n && nowNs < r.untilNs })
}

// fail notes that one of the node's links is down.
func (r *linkRecord) fail(nowNs int64) {
	if r.failures == 0 || nowNs-r.failedNs >= sameFailureNs {
		r.failures++
	}
	r.failedNs = nowNs
	r.untilNs = nowNs + backoff.New[int64](linkHoldMinNs, linkHoldMaxNs).After(r.failures-1)
}

// fallBehind notes that other nodes have more working links. When a switch returns, that happens to
// the node whose carrier comes back last, and is no new failure.
func (r *linkRecord) fallBehind(nowNs int64) {
	r.failedNs = max(r.failedNs, r.darkNs)
	r.fail(nowNs)
}

// follow starts and extends holds. A node counts its own carrier losses, because it sends no
// heartbeats meanwhile if the cluster network shares the cable. A link that fails with its carrier
// up goes on hold when it costs the node a volume (betterSAN).
func (all *linkRecords) follow(s *membership.State, h *Health, nowNs int64) {
	*all = slices.DeleteFunc(*all, func(r linkRecord) bool { return s.Node(r.node) == nil })
	for i := range h.Nodes {
		nh := &h.Nodes[i]
		n := s.Node(nh.Node)
		if n == nil {
			continue
		}
		r := all.of(n.ID)
		if nowNs-r.untilNs >= linkForgivenNs {
			r.failures = 0
		}
		lost := r.losses >= 0 && nh.CarrierLosses > r.losses
		r.losses = nh.CarrierLosses
		watched := nowNs < r.untilNs && alive(n, nh, nowNs) && settled(nh, nowNs)
		switch {
		case lost:
			r.fail(nowNs)
		case watched && outdone(s, h, n, nowNs):
			r.fallBehind(nowNs)
		}
		if slices.ContainsFunc(nh.Paths, func(p PathHealth) bool { return !p.Carrier }) {
			r.darkNs = nowNs
		}
	}
}

// LinkHolds lists the nodes whose link failures are not forgiven yet.
func (p *Planner) LinkHolds(nowNs int64) (out []LinkHold) {
	for _, r := range p.links {
		if r.failures > 0 {
			out = append(out, LinkHold{Node: r.node, Failures: r.failures, LeftNs: r.untilNs - nowNs})
		}
	}
	return out
}

// AdoptLinkHolds continues the holds that an earlier leader has reported at a time.
func (p *Planner) AdoptLinkHolds(holds []LinkHold, atNs int64) {
	for _, x := range holds {
		if r := p.links.of(x.Node); r.failures == 0 || atNs+x.LeftNs > r.untilNs {
			r.failures, r.failedNs, r.untilNs = x.Failures, atNs, atNs+x.LeftNs
		}
	}
}

// shuns reports whether a node should get a volume only if no other node can take it.
func (p *Planner) shuns(n raid.NodeID, nowNs int64) bool {
	return p.weak.shuns(n, nowNs) || p.links.onHold(n, nowNs)
}

// cutOffFromHosts reports whether hosts may have no working path to a volume's owner. A handoff is
// then necessary. Otherwise the owner has only lost one of several paths.
func cutOffFromHosts(h *Health, v raid.VolumeID, owner raid.NodeID, nowNs int64) bool {
	if sanOf(h, owner, nowNs).notDead == 0 || losesFrames(h, v, owner, nowNs) {
		return true
	}
	used := func(p PathHealth) bool { return p.InitiatorNs != 0 }
	usable := func(p PathHealth) bool {
		return used(p) && p.Carrier && p.MTUOK && nowNs-max(p.BeaconNs, p.InitiatorNs) <= seenDeadNs
	}
	paths := h.node(owner).Paths
	return slices.ContainsFunc(paths, used) && !slices.ContainsFunc(paths, usable)
}

// ownerChanges remembers when each volume that AoE hosts use last changed its owner.
type ownerChanges map[raid.VolumeID]*ownerHistory

type ownerHistory struct {
	owner raid.NodeID
	atNs  []int64 // at most macMovesMax, oldest first
}

// note takes the node that serves a volume now.
func (all ownerChanges) note(v *raid.Volume, nowNs int64) {
	switch x := all[v.ID]; {
	case x == nil:
		all[v.ID] = &ownerHistory{owner: v.Owner}
	case x.owner != v.Owner:
		x.owner = v.Owner
		x.atNs = append(x.atNs[max(len(x.atNs)+1-macMovesMax, 0):], nowNs)
	}
}

// recent returns how often a volume has moved within macMovesNs, up to macMovesMax.
func (all ownerChanges) recent(v raid.VolumeID, nowNs int64) (count int) {
	if x := all[v]; x != nil {
		for _, ns := range x.atNs {
			count += boolRank(nowNs-ns <= macMovesNs)
		}
	}
	return count
}
