package core

import (
	"slices"

	"clade/membership"
	"clade/membership/plan"
	"clade/raid"
)

// This file is a node's part in a cut between two rooms (docs/dev/racks.md). It reaches the other
// room through the witness, and does not drop that room's disks unless its own room has won.

// cutSpreadNs is how much later the other nodes of a room may notice the same cut.
const cutSpreadNs = second

// withholdMaxNs bounds the wait for a winner, which may look able to serve a volume and yet fail to
// take it over. Divided volumes are better than stopped ones.
const withholdMaxNs = 15 * second

// roomWatch is what a node knows about the rooms.
type roomWatch struct {
	pair        membership.RoomPair
	own         string           // this node's rack
	other       *membership.Room // nil: this node is in no room
	heartbeatNs int64            // this node's interval
	togetherNs  int64            // when this node was last found not to be apart
	health      *plan.Health     // as of healthNs; saves computing it for each waiting volume
	healthNs    int64
}

// follow updates the rooms from the applied state.
func (w *roomWatch) follow(s *membership.State, self raid.NodeID) {
	w.pair = membership.RoomsOf(s)
	w.own = membership.Racks(s.Nodes).Name(self)
	w.other = w.pair.Opposite(w.own)
}

// hears reports whether a peer's heartbeats arrive over its own connection. TCP takes seconds to
// report a cut, which is longer than a lease.
func (p *peerTable) hears(id raid.NodeID) bool {
	everyNs := p.rooms.heartbeatNs
	if h := p.book.last(id); h != nil && h.hb != nil && h.hb.Settings != nil {
		everyNs = max(everyNs, h.hb.Settings.Heartbeat)
	}
	recent := func(b peerBeat) bool { return b.id == id && p.out.now-b.heard <= everyNs*3/2 }
	return p.up(id) && slices.ContainsFunc(p.beats, recent)
}

// apart reports whether this node is in a room, and hears no node of the other room.
func (p *peerTable) apart(s *membership.State) bool {
	if p.rooms.other == nil {
		return false
	}
	for i := range s.Nodes {
		if n := &s.Nodes[i]; n.Rack == p.rooms.other.Name && p.hears(n.ID) {
			p.rooms.togetherNs = p.out.now
			return false
		}
	}
	return true
}

// detour returns a peer outside the rooms that relays messages to a silent node of the other room,
// or 0 if no detour is needed or possible.
func (p *peerTable) detour(s *membership.State, to raid.NodeID) raid.NodeID {
	racks := membership.Racks(s.Nodes)
	if p.rooms.other == nil || racks.Name(to) != p.rooms.other.Name || p.hears(to) {
		return 0
	}
	for _, via := range p.conn {
		h := p.book.last(via)
		outside := p.rooms.pair.Named(racks.Name(via)) == nil
		if outside && h.connectedTo(to) && p.out.now-h.heard < plan.SuspectNs {
			return via
		}
	}
	return 0
}

// undecided reports whether the leader is about to choose a winner, given that this node is apart.
// It is not if the other room is down, or if another node of this room still hears that room.
func (p *peerTable) undecided(s *membership.State) bool {
	var otherUp, partial bool
	for i := range s.Nodes {
		n := &s.Nodes[i]
		h := p.book.last(n.ID)
		switch {
		case !n.Held || (h != nil && h.resets):
		case n.Rack == p.rooms.other.Name:
			otherUp = true
		case n.Rack == p.rooms.own && h != nil && h.hb != nil && !h.hb.Apart:
			partial = true
		}
	}
	return otherUp && (!partial || p.out.now-p.rooms.togetherNs < cutSpreadNs)
}

// canServe reports whether a room could serve a volume alone, by its heartbeats.
func (p *peerTable) canServe(s *membership.State, room *membership.Room, v *membership.Volume) bool {
	w := &p.rooms
	if w.health == nil || p.out.now-w.healthNs >= planEveryNs {
		w.health = &plan.Health{}
		w.healthNs = p.out.now
		p.book.judge(w.health, s)
	}
	return w.health.CanServe(s, room, v, p.out.now)
}

// withheld is an owner's proposal to drop disks of the other room, while that room may win. To the
// owner it looks like a proposal that Raft is slow to apply.
type withheld struct {
	command *raid.VolumeCommand // nil: none
	sinceNs int64
	ableNs  int64 // when the wait began, or the other room could last serve the volume
}

// proposeFor passes an owner's proposals on to Raft, except one that must wait for the winner.
func (p *peerTable) proposeFor(s *membership.State, v *volume, proposals []raid.VolumeCommand) {
	w := &v.withheld
	if c := w.command; c != nil && (c.Ver != v.Conf.Data.Ver || !p.apart(s)) {
		w.command = nil // the owner repeats it if the disk is still missing
	}
	for _, c := range proposals {
		if !p.abandonsOtherRoom(s, v.Conf, &c) {
			w.command = nil
			p.out.proposeRepeated(&membership.VolumeCommand{VolumeCommand: c}) // if it is lost the owner repeats it
			continue
		}
		if w.command == nil {
			*w = withheld{sinceNs: p.out.now, ableNs: p.out.now}
		}
		w.command = &c
	}
	if w.command != nil && p.mayContinueAlone(s, v) {
		p.out.proposeRepeated(&membership.VolumeCommand{VolumeCommand: *w.command})
		w.command = nil
	}
}

// abandonsOtherRoom reports whether a command drops a disk of a silent room that could continue the
// volume itself.
func (p *peerTable) abandonsOtherRoom(s *membership.State, v *membership.Volume, c *raid.VolumeCommand) bool {
	if !p.apart(s) {
		return false
	}
	theirs := v.Whole().And(p.rooms.other.Disks)
	drops := (c.Kind == raid.CmdStale && theirs.Has(c.Disk)) || (c.Kind == raid.CmdActivate && !theirs.SubsetOf(c.F))
	return drops && p.rooms.other.Suffices(v)
}

// mayContinueAlone reports whether a withheld proposal may be made now.
func (p *peerTable) mayContinueAlone(s *membership.State, v *volume) bool {
	winner := p.rooms.pair.Named(s.Rooms.Winner)
	switch {
	case p.out.now-v.withheld.sinceNs >= withholdMaxNs:
		return true
	case winner == nil:
		return !p.undecided(s)
	case winner != p.rooms.other && p.canServe(s, winner, v.Conf):
		return true
	case p.canServe(s, p.rooms.other, v.Conf):
		v.withheld.ableNs = p.out.now
	}
	return p.out.now-v.withheld.ableNs >= plan.WinnerPatienceNs
}
