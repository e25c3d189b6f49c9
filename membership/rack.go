package membership

import (
	"fmt"
	"slices"

	"clade/raid"
)

// A rack is any group of machines that can fail together: a cabinet, a room, a power feed. It
// exists as long as a node has its name. The nodes of a machine always share their rack, and a
// machine without a rack counts as a rack of its own. So a cluster without named racks behaves as
// it did before capRacks.

// CheckRackName returns what is wrong with the name of a rack. The empty name means no rack.
func CheckRackName(name string) error {
	if name != "" && !validName(name) {
		return fmt.Errorf("rack name %.80q: letters, digits, '-', '_' and '.', at most %d: %w",
			name, MaxNameBytes, ErrInvalid)
	}
	return nil
}

// InRackOf reports whether two nodes are in the same rack. It is true for a node and itself, and
// false if either is nil.
func (n *Node) InRackOf(o *Node) bool {
	sameRack := n != nil && o != nil && n.Rack != "" && n.Rack == o.Rack
	return sameRack || n.Beside(o)
}

// Racks answers questions about the racks of a State's nodes.
type Racks []Node

// Named reports whether some node has a rack.
func (r Racks) Named() bool {
	for i := range r {
		if r[i].Rack != "" {
			return true
		}
	}
	return false
}

// Of returns the lowest node id in a node's rack. That id represents the rack until the state
// changes.
func (r Racks) Of(id raid.NodeID) raid.NodeID {
	n := Machines(r).node(id)
	if n == nil || n.Rack == "" {
		return Machines(r).Of(id)
	}
	return r[slices.IndexFunc(r, func(o Node) bool { return o.Rack == n.Rack })].ID
}

// With returns the nodes in a node's rack, itself included.
func (r Racks) With(id raid.NodeID) (out []raid.NodeID) {
	n := Machines(r).node(id)
	for i := range r {
		if r[i].InRackOf(n) {
			out = append(out, r[i].ID)
		}
	}
	return out
}

// Name returns the name of a node's rack, or "" if it has none.
func (r Racks) Name(id raid.NodeID) string {
	if n := Machines(r).node(id); n != nil {
		return n.Rack
	}
	return ""
}

// CountNamed returns the number of named racks that the given nodes are in.
func (r Racks) CountNamed(nodes []raid.NodeID) int {
	names := map[string]bool{}
	for _, id := range nodes {
		names[r.Name(id)] = true
	}
	delete(names, "")
	return len(names)
}

// Down reports whether a node is in a named rack of which all nodes are down.
func (r Racks) Down(id raid.NodeID) bool {
	name := r.Name(id)
	return name != "" && !slices.ContainsFunc(r, func(n Node) bool { return n.Rack == name && n.Held })
}

// label puts a node's machine into a rack.
func (r Racks) label(n *Node, rack string) {
	for i := range r {
		if r[i].Beside(n) {
			r[i].Rack = rack
			r[i].NeedsRack = r[i].NeedsRack && rack == ""
		}
	}
}

// ofNeighbours returns the rack of the other nodes on a node's machine, or "".
func (r Racks) ofNeighbours(n *Node) string {
	for i := range r {
		if o := &r[i]; o.ID != n.ID && o.Beside(n) && o.Rack != "" {
			return o.Rack
		}
	}
	return ""
}

// SetRack puts the machine of a node into a rack. It migrates no data: see acceptRacks.
type SetRack struct {
	Node raid.NodeID `json:"node"`
	Rack string      `json:"rack"` // empty: the machine counts as a rack of its own again
}

// CommandType returns the tag on the wire.
func (*SetRack) CommandType() string { return "set_rack" }

func (*SetRack) needs() Capability { return capRacks }

// Text is the command line.
func (c *SetRack) Text(s *State) string {
	return fmt.Sprintf("node set %s --rack %q", s.NodeName(c.Node), c.Rack)
}

func (c *SetRack) apply(s *State, _ Header) Result {
	n := s.Node(c.Node)
	switch {
	case !s.Has(capRacks):
		return Result{Err: FitsLevel(c, s.FeatureLevel)}
	case n == nil:
		return void("node %d: %w", c.Node, ErrNotFound)
	case CheckRackName(c.Rack) != nil:
		return Result{Err: CheckRackName(c.Rack)}
	case n.NeedsRack && !n.machineInUse(s): // as if it had joined with that rack
		Racks(s.Nodes).label(n, c.Rack)
	case n.Rack != c.Rack:
		// The previous racks, or their number, may have kept shards from being rebalanced.
		if Racks(s.Nodes).Named() && len(s.Volumes) > 0 {
			s.Moving.holdRebalancing()
		}
		Racks(s.Nodes).label(n, c.Rack)
		n.acceptRacks(s)
	}
	Racks(s.Nodes).stopAsking(n)
	Racks(s.Nodes).recordTolerance(s)
	return Result{Node: n.ID}
}

// shareRack restores the rule that the nodes of a machine share their rack, after node n has turned
// out to run on another machine. The machine's rack has priority over the node's.
func (n *Node) shareRack(s *State) {
	if !s.Has(capRacks) {
		return
	}
	racks := Racks(s.Nodes)
	if rack := racks.ofNeighbours(n); rack != "" {
		n.Rack = rack
	}
	racks.label(n, n.Rack)
	n.acceptRacks(s)
}

// acceptRacks makes the volumes on the machine of node n accept where their shards are, now that
// the machine's rack has changed. A typing error must not start migrations. The status names the
// volumes that a rack's failure would stop, and the command that spreads them.
func (n *Node) acceptRacks(s *State) {
	var disks raid.DiskSet
	for _, id := range Machines(s.Nodes).With(n.ID) {
		disks = disks.Union(s.DisksOf(id))
	}
	if len(disks) == 0 {
		return
	}
	space := s.Space()
	racks := DomainRack.Count(s, nodesWith(s.Disks, nil))
	for _, v := range s.Volumes {
		w, most := *v, space.MostInRack(v).Shards
		if len(v.Destinations()) > 0 { // slower, but it also counts where the shards will be
			most = v.Concentration(s, DomainRack).Shards
		}
		switch tooFew := racks < v.Data.Layout.Width(); {
		case v.Domain == DomainRack && ((most > 1 && !v.Separating) || tooFew):
			w.Domain, w.Choice.HadRackDomain = DomainMachine, true
		case v.Choice.HadRackDomain && most == 1 && !tooFew && !v.Choice.Busy():
			w.Domain, w.Choice.HadRackDomain = DomainRack, false
		}
		w.Choice.PerRack = 0
		if Racks(s.Nodes).Named() {
			w.Choice.PerRack = most
		}
		if w.Domain != v.Domain || w.Choice.PerRack != v.Choice.PerRack {
			s.putVolume(&w)
		}
	}
}

// checkRack returns why a node cannot join with the rack that it names.
func (c *NodeJoin) checkRack(s *State) error {
	if c.Rack == "" {
		return nil
	}
	if !s.Has(capRacks) {
		return FitsLevel(c, s.FeatureLevel)
	}
	n := &Node{ID: s.NextNode, Machine: c.Node.Machine}
	n.Clone = n.cloneOf(s, n.Machine)
	if rack := Racks(s.Nodes).ofNeighbours(n); rack != "" && rack != c.Rack {
		return fmt.Errorf("the other nodes on this machine are in rack %s, not %.80q: %w; join without --rack, "+
			"or if it is another machine, give it a name of its own: --machine NAME", rack, c.Rack, ErrInvalid)
	}
	return CheckRackName(c.Rack)
}

// recovered returns the rack of a node that takes part in a recovery, given the nodes of the lost
// cluster and the nodes that its disks were on. The node has a new id, and may have a new name.
func (r Racks) recovered(n *RecoveryNode, disksWereOn []raid.NodeID) string {
	for i := range r {
		if r[i].Name == n.Name {
			return r[i].Rack
		}
	}
	for _, id := range disksWereOn {
		if rack := r.Name(id); rack != "" {
			return rack
		}
	}
	return ""
}

// formerNodes returns the nodes that had the disks which a node of the recovery has found.
func (f *Recovery) formerNodes(s *State, node int) (out []raid.NodeID) {
	for i := range f.Disks {
		if d := s.DiskUUID(f.Disks[i].UUID); d != nil && f.Disks[i].Node == node {
			out = append(out, d.Node)
		}
	}
	return out
}
