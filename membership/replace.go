package membership

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"clade/raid"
)

// ErrUnconfirmed rejects a replacement that only an operator can judge.
var ErrUnconfirmed = errors.New("an operator must confirm the replacement")

// NodeReplace gives the name, rack, drain and disks of a node to a machine that has lost the node's
// data directory (A.9). The successor has forgotten the node's votes and lease promises, so it gets
// a new id. The proposer has verified that the node is silent. The command can be repeated.
type NodeReplace struct {
	Old  NodeTerm `json:"old"`
	Join NodeJoin `json:"join"`
	NodeClaim
}

// NodeClaim is what a machine states in order to replace a node.
type NodeClaim struct {
	Disks     []ClaimedDisk `json:"disks,omitempty"`     // those of the node's disks that it has
	Confirmed raid.NodeID   `json:"confirmed,omitempty"` // an operator says that this node is gone
}

// ClaimedDisk is a disk and its path on the successor.
type ClaimedDisk struct {
	UUID  UUID   `json:"uuid"`
	Label string `json:"label"`
}

// CommandType returns the tag on the wire.
func (*NodeReplace) CommandType() string { return "node_replace" }

func (*NodeReplace) needs() Capability { return CapReplace }

// Repeats reports whether the machine has become node n already.
func (c *NodeJoin) Repeats(n *Node) bool {
	return c.Key != UUID{} && n.Key == c.Key && n.Name == c.Name && n.Public == c.Public
}

func (c *NodeReplace) apply(s *State, h Header) Result {
	old := s.NodeNamed(c.Join.Name)
	if old != nil && c.Join.Repeats(old) {
		return Result{Node: old.ID}
	}
	if err := cmp.Or(FitsLevel(c, s.FeatureLevel), c.check(s, old)); err != nil {
		return Result{Err: err}
	}
	was := *old
	// The row stays until the successor can take its vote.
	*old = Node{ID: was.ID, Name: fmt.Sprintf("%.32s.replaced%d", was.Name, was.ID), Term: was.Term, Rack: was.Rack,
		Witness: was.Witness, MaxFeature: was.MaxFeature, Leaving: true, Draining: true, Successor: s.NextNode}
	join := c.Join
	join.Rack, join.Node.Machine = "", Machine{} // inherited below
	result := join.apply(s, h)
	if result.Err != nil {
		*old = was
		return result
	}
	n := s.Node(result.Node)
	n.inherit(&was)
	if was.Term > 0 && s.Defaults.AwaitedNodes > 0 { // the machine must not count twice
		s.Defaults.AwaitedNodes++
	}
	for _, id := range s.DisksOf(was.ID) {
		c.moveDisk(s.Disk(id), n.ID)
	}
	n.runsOn(s, c.Join.Node.Machine)
	return result
}

func (c *NodeReplace) check(s *State, old *Node) error {
	badLabel := func(d ClaimedDisk) bool { return len(d.Label) > MaxAddrBytes || !printable(d.Label) }
	switch {
	case old == nil:
		return fmt.Errorf("node %.80q: %w", c.Join.Name, ErrNotFound)
	case slices.ContainsFunc(c.Disks, badLabel):
		return fmt.Errorf("disk label: %w", ErrInvalid)
	case old.Blocked:
		return fmt.Errorf("the name %q is %w by a blocked node; %s", old.Name, ErrExists, ifLost)
	case old.Leaving || old.Retires:
		return fmt.Errorf("the name %q is %w by a node that is being retired or removed; "+
			"join when it has left, or under another name and address", old.Name, ErrExists)
	case old.Witness != c.Join.Witness:
		return fmt.Errorf("%w: node %q was set up with --witness=%t", ErrInvalid, old.Name, old.Witness)
	case old.Held || c.Old != NodeTerm{old.ID, old.Term}:
		return fmt.Errorf("node %q is running at %s (%w); if this is another machine, give it a name of its own: "+
			"--node NAME", old.Name, old.Addr, ErrHeld)
	}
	if doubt := c.doubt(s, old); doubt != "" && c.Confirmed != old.ID {
		return fmt.Errorf("%w, because %s. If node %q is permanently gone, and no disk here is a copy, repeat "+
			"this command with --replace-id %d", ErrUnconfirmed, doubt, old.Name, old.ID)
	}
	return c.Join.Node.validate()
}

// doubt returns why the machine could do harm if it were only a copy of the node, or "".
func (c *NodeReplace) doubt(s *State, old *Node) string {
	if old.Addr != c.Join.Node.Addr {
		return "the node's address was " + old.Addr
	}
	disks := s.DisksOf(old.ID)
	for _, v := range s.Volumes {
		if len(v.Whole().And(disks)) > 0 {
			return fmt.Sprintf("volume %q relies on the node's disks being up to date", v.Name)
		}
	}
	return ""
}

// inherit omits the drain of a stop, which only the lost data directory would have ended.
func (n *Node) inherit(old *Node) {
	n.Machine, n.Clone = old.Machine, old.Clone
	n.Rack, n.NeedsRack = old.Rack, old.NeedsRack
	n.NVMe = old.NVMe
	n.LostDuties = old.Duties | old.LostDuties
	n.Drains = old.Drains &^ drainOfStop
	n.Draining = old.Draining && old.Drains != drainOfStop
}

// moveDisk marks a disk that the machine lacks as failed, so that a spare replaces it in time.
func (c *NodeReplace) moveDisk(d *Disk, to raid.NodeID) {
	d.Node = to
	d.AttachGen++
	if i := slices.IndexFunc(c.Disks, func(x ClaimedDisk) bool { return x.UUID == d.UUID }); i >= 0 {
		d.Label = c.Disks[i].Label
	} else if d.State == DiskOK {
		d.State = DiskFailed
	}
}
