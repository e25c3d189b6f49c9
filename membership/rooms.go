package membership

import (
	"fmt"
	"slices"
	"strings"

	"clade/raid"
)

// If all disks of a cluster are in two named racks, these are its rooms. When the network between
// them is cut and both still reach a witness, each room could continue a mirrored volume alone.
// One room is chosen for all volumes, so that a host never needs both (docs/dev/racks.md).

// Rooms says which room continues during a cut. Feature level 12.
type Rooms struct {
	Preferred string `json:"preferred,omitempty"` // by an operator
	Winner    string `json:"winner,omitempty"`    // by the leader; empty: there is no cut
}

// Room is one of the two racks that hold all disks.
type Room struct {
	Name  string
	Disks raid.DiskSet
}

// Suffices reports whether a volume could continue with the room's disks alone.
func (r *Room) Suffices(v *Volume) bool { return v.Data.EveryExtentKeeps(v.Whole().And(r.Disks)) }

// RoomPair is a cluster's two rooms, sorted by name, or nil if it has none.
type RoomPair []Room

// RoomsOf returns the rooms of a cluster. Disks of machines without a rack belong to no room.
func RoomsOf(s *State) (rooms RoomPair) {
	racks := Racks(s.Nodes)
	if !s.Has(capRooms) || !racks.Named() {
		return nil
	}
	for i := range s.Disks {
		name := racks.Name(s.Disks[i].Node)
		if name == "" {
			continue
		}
		if rooms.Named(name) == nil {
			rooms = append(rooms, Room{Name: name})
		}
		room := rooms.Named(name)
		room.Disks = append(room.Disks, s.Disks[i].ID)
	}
	if len(rooms) != 2 {
		return nil
	}
	slices.SortFunc(rooms, func(a, b Room) int { return strings.Compare(a.Name, b.Name) })
	return rooms
}

// Named returns the room with a name, or nil.
func (p RoomPair) Named(name string) *Room {
	for i := range p {
		if p[i].Name == name {
			return &p[i]
		}
	}
	return nil
}

// Opposite returns the other room, or nil if no room has the name.
func (p RoomPair) Opposite(name string) *Room {
	for i := range p {
		if p[i].Name == name {
			return &p[1-i]
		}
	}
	return nil
}

// PreferRack names the room that continues during a cut if both are equally able to.
type PreferRack struct {
	Rack string `json:"rack"` // empty: neither
}

// CommandType returns the tag on the wire.
func (*PreferRack) CommandType() string { return "prefer_rack" }

func (*PreferRack) needs() Capability { return capRooms }

// Text is the command line.
func (c *PreferRack) Text(*State) string {
	if c.Rack == "" {
		return "rack prefer --none"
	}
	return fmt.Sprintf("rack prefer %.80q", c.Rack)
}

func (c *PreferRack) apply(s *State, _ Header) Result {
	if err := FitsLevel(c, s.FeatureLevel); err != nil {
		return Result{Err: err}
	}
	switch rooms := RoomsOf(s); {
	case c.Rack == "":
	case rooms == nil:
		return void("a rack can be preferred only if exactly two racks have disks; see clade rack list: %w", ErrInvalid)
	case rooms.Named(c.Rack) == nil:
		return void("rack %.80q has no disks; choose %s or %s: %w", c.Rack, rooms[0].Name, rooms[1].Name, ErrInvalid)
	}
	s.Rooms.Preferred = c.Rack
	return Result{}
}

// SetWinner begins or ends a cut. The leader proposes it.
type SetWinner struct {
	Was  string `json:"was"`  // the present winner, so that a second choice for one cut has no effect
	Rack string `json:"rack"` // empty: the cut is over
}

// CommandType returns the tag on the wire.
func (*SetWinner) CommandType() string { return "set_winner" }

func (*SetWinner) needs() Capability { return capRooms }

func (c *SetWinner) apply(s *State, _ Header) Result {
	switch {
	case !s.Has(capRooms):
		return Result{Err: FitsLevel(c, s.FeatureLevel)}
	case c.Was != s.Rooms.Winner:
		return void("the winner is %q, not %.80q: %w", s.Rooms.Winner, c.Was, raid.ErrVersion)
	case c.Rack != "" && RoomsOf(s).Named(c.Rack) == nil:
		return void("rack %.80q: %w", c.Rack, ErrNotFound)
	}
	s.Rooms.Winner = c.Rack
	return Result{}
}
