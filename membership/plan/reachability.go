package plan

import (
	"slices"

	"clade/membership"
	"clade/raid"
	"clade/raid/backoff"
)

const (
	// unreachedNs is how long a volume avoids a node where frames to its serving MACs were lost.
	unreachedNs = 600e9
	// The time is shorter if the current owner loses them too and no other node is left. It doubles
	// each time.
	unreachedAgainNs    = 8e9
	unreachedAgainMaxNs = 120e9
)

// unreached records a node that frames to a volume's serving MACs did not reach.
type unreached struct {
	node  raid.NodeID
	epoch raid.Epoch // the last epoch in which that happened
	times int        // the number of such epochs
	atNs  int64      // when it was last reported
}

// smallOnly reports whether a path exchanges small frames with other nodes, but full-size frames
// with none.
func (p PathHealth) smallOnly() bool { return p.SmallOnly > 0 && p.Full == 0 && p.Clients <= 0 }

// narrow reports whether a node's own port carries only small frames, as shown by other nodes that
// exchange full-size ones. With two nodes, only their clients can show which port is at fault.
func narrow(h *Health, id raid.NodeID, path int, p PathHealth, nowNs int64) bool {
	return p.smallOnly() && (p.Clients < 0 || slices.ContainsFunc(h.Nodes, func(w NodeHealth) bool {
		return w.Node != id && path < len(w.Paths) && (w.Paths[path].Full > 0 || w.Paths[path].Clients > 0) &&
			nowNs-w.HeartbeatNs <= seenRecentNs
	}))
}

const (
	guessAfterNs   = 250e6 // by then, busy hosts have shown whether large frames reach the owner
	guessHoldMaxNs = 60e9  // the longest wait for a host that begins to write meanwhile
)

// losesLarge reports whether large frames are lost between a node and some other, whichever port is
// at fault.
func losesLarge(h *Health, id raid.NodeID) bool {
	o := h.node(id)
	return o != nil && slices.ContainsFunc(o.Paths, func(p PathHealth) bool { return p.SmallOnly > 0 })
}

// guessed reports whether a volume's owner loses large frames while it is unknown whether its own
// port or that of the only other node is at fault.
func guessed(h *Health, owner raid.NodeID, nowNs int64) bool {
	o := h.node(owner)
	return o != nil && slices.ContainsFunc(o.Paths, func(p PathHealth) bool {
		return p.smallOnly() && p.SmallOnly == 1
	}) && !losesOn(h, o, nowNs)
}

// otherPort is the rule for large frames that are lost between the owner's port and another, while
// no client has shown which port is at fault. Lost large writes leave no trace, so another node
// tries. The clients' behaviour then decides, or the next attempt does.
func (p *Planner) otherPort(s *membership.State, h *Health, v *membership.Volume,
	o *membership.Node, owned map[raid.NodeID]int, nowNs int64) (*membership.Node, string) {
	if !guessed(h, o.ID, nowNs) || nowNs-p.guesses.since(v.Data.ID, nowNs) < guessAfterNs {
		return nil, ""
	}
	own := sanOf(h, o.ID, nowNs)
	return best(s, h, v, o, owned, nowNs, func(n *membership.Node) bool { return p.mayGet(s, h, v, n, own, nowNs) }),
		"large frames are lost between its owner and others, and this may be the owner's port"
}

// losesFrames reports whether some initiator frames to a volume's owner are lost on a path that
// seems to work.
func losesFrames(h *Health, v raid.VolumeID, owner raid.NodeID, nowNs int64) bool {
	o := h.node(owner)
	return o != nil && (h.volume(v).Unreached || losesOn(h, o, nowNs))
}

// losesOn reports whether one of a node's paths carries small frames only.
func losesOn(h *Health, o *NodeHealth, nowNs int64) bool {
	for i, p := range o.Paths {
		if narrow(h, o.Node, i, p, nowNs) {
			return true
		}
	}
	return false
}

// reachable is the rule for an owner that receives frames, but not those to the volume's serving
// MACs. The cause may be a NIC's filter, or a switch that limits addresses.
func (p *Planner) reachable(s *membership.State, h *Health, v *membership.Volume,
	o *membership.Node, owned map[raid.NodeID]int, nowNs int64) (*membership.Node, string) {
	if !h.volume(v.Data.ID).Unreached {
		return nil, ""
	}
	own := sanOf(h, o.ID, nowNs)
	p.noteUnreached(v, nowNs)
	n := best(s, h, v, o, owned, nowNs, func(n *membership.Node) bool { return p.mayGet(s, h, v, n, own, nowNs) })
	if n == nil {
		again := backoff.New[int64](unreachedAgainNs, unreachedAgainMaxNs)
		n = best(s, h, v, o, owned, nowNs, func(n *membership.Node) bool {
			u := p.unreachedAt(v.Data.ID, n.ID)
			return u != nil && nowNs-u.atNs >= again.After(u.times-1) &&
				!n.Draining && !more(own, sanOf(h, n.ID, nowNs))
		})
	}
	return n, "frames to its serving MACs do not reach its owner"
}

// cutOffBeside reports whether a node's SAN paths are dead, while the owner's work or have heard a
// host more recently. Where nodes never hear each other, as on isolated switch ports, a node
// without volumes hears nothing, which proves nothing.
func cutOffBeside(h *Health, id, owner raid.NodeID, nowNs int64) bool {
	last := func(id raid.NodeID) (beaconNs, anyNs int64) {
		if n := h.node(id); n != nil {
			for _, p := range n.Paths {
				beaconNs, anyNs = max(beaconNs, p.BeaconNs), max(anyNs, p.BeaconNs, p.InitiatorNs)
			}
		}
		return beaconNs, anyNs
	}
	itsBeacon, its := last(id)
	ownBeacon, own := last(owner)
	return max(itsBeacon, ownBeacon) != 0 && sanOf(h, id, nowNs).notDead == 0 &&
		(sanOf(h, owner, nowNs).notDead > 0 || own > its+seenDeadNs)
}

// rescue hands off all volumes of owners whose SAN paths are all dead. Their hosts are already
// waiting, and waiting for other handoffs would delay the last ones by seconds. Only idle volumes
// wait while takeoverVolumes are moving; full says that they do.
func (p *Planner) rescue(s *membership.State, h *Health, owned map[raid.NodeID]int,
	nowNs int64) (out []Decision, full bool) {
	cause := handoffRule{choose: p.betterSAN, flaps: true, san: true}
	for i := range s.Nodes {
		o := &s.Nodes[i]
		if p.census.onSAN[o.ID] == 0 || sanOf(h, o.ID, nowNs).notDead > 0 || !outdone(s, h, o, nowNs) {
			continue
		}
		moving := 0
		for _, v := range p.census.unsettled {
			moving += boolRank(p.moving(s, h, v, owned, nowNs))
		}
		for _, v := range s.Volumes {
			if v.Data.Owner == o.ID && v.Handoff == 0 && (moving < takeoverVolumes || h.inUse(v)) {
				move, wanted := p.handOff(cause, s, h, v, owned, nowNs)
				out = append(out, move...)
				moving += boolRank(wanted || p.made[epochKey("handoff", v)] != nil)
			}
		}
		full = full || moving >= takeoverVolumes
	}
	return out, full
}

// noteUnreached records that frames to a volume's serving MACs do not reach its owner.
func (p *Planner) noteUnreached(v *membership.Volume, nowNs int64) {
	id := v.ID()
	p.unreached[id] = slices.DeleteFunc(p.unreached[id], func(u unreached) bool { return nowNs-u.atNs >= unreachedNs })
	if p.unreachedAt(id, v.Data.Owner) == nil {
		p.unreached[id] = append(p.unreached[id], unreached{node: v.Data.Owner})
	}
	u := p.unreachedAt(id, v.Data.Owner)
	u.times += boolRank(u.epoch != v.Data.Epoch)
	u.epoch, u.atNs = v.Data.Epoch, nowNs
}

func (p *Planner) unreachedAt(v raid.VolumeID, n raid.NodeID) *unreached {
	i := slices.IndexFunc(p.unreached[v], func(u unreached) bool { return u.node == n })
	if i >= 0 {
		return &p.unreached[v][i]
	}
	return nil
}

// lostAt reports whether frames to a volume's serving MACs were recently lost at a node.
func (p *Planner) lostAt(v raid.VolumeID, n raid.NodeID, nowNs int64) bool {
	u := p.unreachedAt(v, n)
	return u != nil && nowNs-u.atNs < unreachedNs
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

// mute reports whether a node's path hears other nodes but is heard by none of them: its
// transmitter is dead although the link is up. Initiators get no replies there, so the path counts
// as dead (B: L1). A path that hears no node is not judged, because the SAN may be partitioned with
// the initiators on its side.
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

// hears reports whether a node has recently received anything on its SAN.
func hears(h *NodeHealth, nowNs int64) bool {
	return slices.ContainsFunc(h.Paths, func(p PathHealth) bool {
		seen := max(p.BeaconNs, p.InitiatorNs)
		return p.Carrier && seen != 0 && nowNs-seen <= seenRecentNs
	})
}

// more reports whether target's SAN connectivity is strictly better than owner's (B: L14): a frame
// in the last 0.3 s against none in 0.5 s, or carrier against none, and no worse in the other
// respect. If they are equal the volume stays, because with a dead switch all nodes look alike.
func more(target, owner sanView) bool {
	return (target.recent > owner.notDead && target.carriers >= owner.carriers) ||
		(target.carriers > owner.carriers && target.recent >= owner.notDead)
}

// outdone reports whether some node has better SAN connectivity than o.
func outdone(s *membership.State, h *Health, o *membership.Node, nowNs int64) bool {
	own := sanOf(h, o.ID, nowNs)
	return slices.ContainsFunc(s.Nodes, func(n membership.Node) bool { return more(sanOf(h, n.ID, nowNs), own) })
}
