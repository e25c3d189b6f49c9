package plan

import (
	"fmt"
	"maps"
	"slices"

	"clade/membership"
)

const (
	// cutAfterNs is how long both rooms must report a cut before a winner is chosen.
	cutAfterNs = 300e6
	// WinnerPatienceNs is how long the losing room waits for a winner that cannot serve. Without
	// it, a restart in the winning room would divide the volumes.
	WinnerPatienceNs = 3e9
)

// roomCut is whether the leader sees a cut between the rooms, and since when that has been so.
type roomCut struct {
	cut     bool
	sinceNs int64
}

// planRooms chooses the room that continues during a cut, and moves the volumes there.
func (p *Planner) planRooms(s *membership.State, h *Health, nowNs int64) []Decision {
	cut := h.Rooms != nil && h.apart(s, &h.Rooms[0], nowNs) && h.apart(s, &h.Rooms[1], nowNs)
	if cut != p.rooms.cut || p.rooms.sinceNs == 0 {
		p.rooms = roomCut{cut: cut, sinceNs: nowNs}
	}
	winner := s.Rooms.Winner
	lastedNs := nowNs - p.rooms.sinceNs
	over := !cut && lastedNs >= WinnerPatienceNs
	switch {
	case winner == "" && (!cut || lastedNs < cutAfterNs):
	case !p.once(nowNs, keyOf("rooms", winner)): // what follows visits every volume
	case winner == "":
		name := h.chooseRoom(s, nowNs).Name
		return []Decision{{Propose: &membership.SetWinner{Rack: name}, Why: fmt.Sprintf(
			"racks %s and %s do not reach each other: rack %s continues", h.Rooms[0].Name, h.Rooms[1].Name, name)}}
	case over || h.Rooms.Named(winner) == nil:
		return []Decision{{Propose: &membership.SetWinner{Was: winner},
			Why: "the racks reach each other again, or one of them is down"}}
	default:
		return p.gather(s, h, nowNs)
	}
	return nil
}

// apart reports whether a room has live nodes, and none of them hears the other room.
func (h *Health) apart(s *membership.State, room *membership.Room, nowNs int64) (apart bool) {
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if n.Rack != room.Name || !alive(n, h.node(n.ID), nowNs) {
			continue
		}
		if !h.node(n.ID).Apart {
			return false
		}
		apart = true
	}
	return apart
}

// chooseRoom returns the winner of a cut.
func (h *Health) chooseRoom(s *membership.State, nowNs int64) *membership.Room {
	first, second := &h.Rooms[0], &h.Rooms[1]
	if slices.Compare(h.merits(s, second, nowNs), h.merits(s, first, nowNs)) > 0 {
		return second
	}
	return first
}

// merits returns the reasons to choose a room, the most important first; higher is better.
func (h *Health) merits(s *membership.State, room *membership.Room, nowNs int64) []int {
	var servable, owned int
	for _, v := range s.Volumes {
		inBothRooms := !v.Data.Disks().SubsetOf(room.Disks)
		servable += boolRank(inBothRooms && h.CanServe(s, room, v, nowNs))
		owned += boolRank(membership.Racks(s.Nodes).Name(v.Data.Owner) == room.Name)
	}
	var inService, hearsHosts, connected bool
	busy := func(p PathHealth) bool { return p.InitiatorNs != 0 && nowNs-p.InitiatorNs <= seenRecentNs }
	for i := range s.Nodes {
		if n := &s.Nodes[i]; n.Rack == room.Name && !n.Witness && alive(n, h.node(n.ID), nowNs) {
			inService = inService || !n.Draining
			hearsHosts = hearsHosts || slices.ContainsFunc(h.node(n.ID).Paths, busy)
			connected = connected || len(h.node(n.ID).Controllers) > 0
		}
	}
	preferred := room.Name == s.Rooms.Preferred
	return []int{servable, boolRank(inService), boolRank(preferred), boolRank(hearsHosts), boolRank(connected), owned}
}

// CanServe reports whether a node of a room could serve a volume from the room's disks alone.
func (h *Health) CanServe(s *membership.State, room *membership.Room, v *membership.Volume, nowNs int64) bool {
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if n.Rack != room.Name || obstacle(s, h, v, n, nowNs) != "" {
			continue
		}
		reached := *room // Reach includes the other room until its connections have timed out
		if nh := h.node(n.ID); !nh.ReachAll {
			reached.Disks = room.Disks.And(nh.Reach)
		}
		if reached.Suffices(v) {
			return true
		}
	}
	return false
}

// wrongRoom reports whether a cut separates a node from the room that should serve a volume. That
// is the winner if it can, and otherwise the loser if it can.
func (h *Health) wrongRoom(s *membership.State, v *membership.Volume, n *membership.Node, nowNs int64) bool {
	winner := h.Rooms.Named(s.Rooms.Winner)
	if winner == nil || h.node(n.ID) == nil || !h.node(n.ID).Apart {
		return false
	}
	if h.CanServe(s, winner, v, nowNs) {
		return n.Rack != winner.Name
	}
	return n.Rack == winner.Name && h.CanServe(s, h.Rooms.Opposite(winner.Name), v, nowNs)
}

// gather hands off all volumes whose owners are in the wrong room. As in rescue, their hosts are
// waiting already, so only idle volumes wait for other handoffs.
func (p *Planner) gather(s *membership.State, h *Health, nowNs int64) (out []Decision) {
	owned := maps.Clone(p.census.owned)
	moving := 0
	for _, v := range p.census.unsettled {
		moving += boolRank(v.Handoff != 0)
	}
	for _, v := range h.inUseFirst(s.Volumes) {
		if moving+len(out) >= takeoverVolumes && !h.inUse(v) {
			break
		}
		o := s.Node(v.Data.Owner)
		if v.Handoff != 0 || !s.OwnerLives(v.Data) || !h.wrongRoom(s, v, o, nowNs) {
			continue
		}
		n := p.candidate(s, h, v, owned, nowNs)
		if n == nil || !p.oncePerEpoch(nowNs, "handoff", v) {
			continue
		}
		owned[n.ID]++
		out = append(out, Decision{
			Propose: &membership.Handoff{Vol: v.ID(), Epoch: v.Data.Epoch, Target: n.ID, Auto: true},
			Why:     fmt.Sprintf("volume %s is handed off to node %s: rack %s is cut off", v.Name, n.Name, o.Rack)})
	}
	return out
}
