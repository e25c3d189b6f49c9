package membership

import (
	"fmt"

	"clade/raid"
)

// Several nodes may run on one machine to use its cores. They lose power together, so the cluster
// must know which nodes share a machine: for placement (domain.go), votes (plan/voters.go) and
// owners. The state records machines from feature level 9 on. Below it, each node counts as a
// separate machine.

// Machine is what a node reports about its machine. The zero value means unknown.
type Machine struct {
	Name  string `json:"name"`            // set by an operator, or else the firmware's UUID
	Named bool   `json:"named,omitempty"` // an operator has set Name
	Boot  string `json:"boot,omitempty"`  // with a UUID: the kernel's boot id, which tells clones apart; may be empty
}

// Valid returns what is wrong with the name of a machine.
func (m Machine) Valid() error {
	if (m != (Machine{}) && !validName(m.Name)) || (m.Boot != "" && !validName(m.Boot)) {
		return fmt.Errorf("machine name %q: letters, digits, '-', '_' and '.', at most %d: %w",
			m.Name, MaxNameBytes, ErrInvalid)
	}
	return nil
}

func (m Machine) needs() Capability {
	if m != (Machine{}) {
		return capMachines
	}
	return capBase
}

func (c *NodeBoot) needs() Capability {
	if c.Physical {
		return CapAutoStrict
	}
	return c.Info.Machine.needs()
}

// At returns the part of i that may be proposed at a feature level.
func (i NodeInfo) At(level int) NodeInfo {
	if !capMachines.At(level) {
		i.Machine = Machine{}
	}
	return i
}

// Beside reports whether two nodes run on the same machine. It is true for a node and itself, and
// false if either is nil.
func (n *Node) Beside(o *Node) bool {
	if n == nil || o == nil {
		return false
	}
	sameMachine := n.Machine.Name != "" && n.Machine.Name == o.Machine.Name && n.Clone == o.Clone
	return n.ID == o.ID || sameMachine
}

// MachineID returns the name of a node's machine, made unique among clones, or "" if it is unknown.
func (n *Node) MachineID() string {
	if n.Clone != 0 {
		return fmt.Sprintf("%s.%d", n.Machine.Name, n.Clone)
	}
	return n.Machine.Name
}

// Machines answers questions about the machines of a State's nodes.
type Machines []Node

func (m Machines) node(id raid.NodeID) *Node { return (&State{Nodes: m}).Node(id) }

// Of returns the lowest node id on a node's machine. That id represents the machine until the state
// changes.
func (m Machines) Of(id raid.NodeID) raid.NodeID {
	n := m.node(id)
	for i := 0; n != nil && n.Machine.Name != "" && i < len(m); i++ {
		if m[i].Beside(n) {
			return m[i].ID
		}
	}
	return id
}

// With returns the nodes on a node's machine, itself included.
func (m Machines) With(id raid.NodeID) (out []raid.NodeID) {
	n := m.node(id)
	for i := range m {
		if m[i].Beside(n) {
			out = append(out, m[i].ID)
		}
	}
	return out
}

// Shared reports whether some machine has several nodes.
func (m Machines) Shared() bool {
	for i := range m {
		if m.Of(m[i].ID) != m[i].ID {
			return true
		}
	}
	return false
}

// Name returns the display name of a node's machine: the name that an operator gave it, or else a
// host name.
func (m Machines) Name(id raid.NodeID) string {
	first := m.node(m.Of(id))
	switch {
	case first == nil:
		return fmt.Sprint(id)
	case first.Machine.Named:
		return first.Machine.Name
	}
	for i := range m {
		if o := &m[i]; first.Host == "" ||
			(!o.Beside(first) && (o.Host == first.Host || o.Machine.Name == first.Host)) {
			return first.Name // the host name is missing or ambiguous
		}
	}
	return first.Host
}

// NodeMachine records the machine on which a node runs. NodeBoot records it too, so a node proposes
// this command only if it booted below feature level 9.
type NodeMachine struct {
	Node    raid.NodeID `json:"node"`
	Term    raid.Term   `json:"term"` // a late proposal of an earlier process has no effect
	Machine Machine     `json:"machine"`
}

// CommandType returns the tag on the wire.
func (*NodeMachine) CommandType() string { return "node_machine" }

func (*NodeMachine) needs() Capability { return capMachines }

func (c *NodeMachine) apply(s *State, _ Header) Result {
	n := s.Node(c.Node)
	switch {
	case !s.Has(capMachines):
		return void("node_machine: %w", ErrNotRelease)
	case n == nil:
		return void("node %d: %w", c.Node, ErrNotFound)
	case n.Term != c.Term:
		return void("node %q is at term %d, not %d: %w", n.Name, n.Term, c.Term, ErrTerm)
	}
	if err := c.Machine.Valid(); err != nil {
		return Result{Err: err}
	}
	n.runsOn(s, c.Machine)
	return Result{Node: n.ID}
}

// Due reports whether the command would change the state.
func (c *NodeMachine) Due(s *State) bool {
	n := s.Node(c.Node)
	return s.Has(capMachines) && n != nil && n.Held && n.Term == c.Term && !n.knows(c.Machine)
}

// knows reports whether m would not change the node's machine. Only root can query the firmware, so
// a node that reports nothing stays on the machine on which it joined.
func (n *Node) knows(m Machine) bool { return n.Machine == m || (m == (Machine{}) && !n.Machine.Named) }

// runsOn records the machine of node n, a row of s.
func (n *Node) runsOn(s *State, m Machine) {
	if !s.Has(capMachines) || n.knows(m) {
		return
	}
	was := *n
	n.Clone = n.cloneOf(s, m)
	n.Machine = m
	if was.MachineID() != n.MachineID() {
		n.shareRack(s)
		n.lowerDomains(s)
	}
}

// cloneOf distinguishes machines whose firmware reports the same UUID, as cloned virtual machines
// do. Nodes under one running kernel share a machine. A node that appears while another node with
// its UUID runs under a different kernel does not. In doubt, nodes count as one machine: at worst,
// that separates more shards than necessary.
func (n *Node) cloneOf(s *State, m Machine) raid.NodeID {
	if m.Named || m.Name == "" {
		return 0
	}
	var first *Node
	elsewhere := false
	for i := range s.Nodes {
		o := &s.Nodes[i]
		if o.ID == n.ID || o.Machine.Name != m.Name {
			continue
		}
		if m.Boot != "" && o.Machine.Boot == m.Boot {
			return o.Clone
		}
		if first == nil {
			first = o
		}
		elsewhere = elsewhere || (o.Held && m.Boot != "" && o.Machine.Boot != "")
	}
	switch {
	case n.Machine.Name == m.Name: // its machine has rebooted, and the other nodes have yet to report it
		return n.Clone
	case elsewhere:
		return n.ID
	case first != nil:
		return first.Clone
	}
	return 0
}

func (c *SetDraining) needs() Capability {
	switch {
	case c.Stopping:
		return CapReplace
	case c.Rack:
		return capRacks
	case c.Machine:
		return capMachines
	}
	return capBase
}

// applyToAll marks all nodes of a machine or rack in one step. If they were drained one by one, a
// volume could be handed to each of them before it left the machine or rack.
func (c *SetDraining) applyToAll(s *State) Result {
	nodes := Machines(s.Nodes).With(c.Node)
	switch {
	case c.Rack && !s.Has(capRacks):
		return Result{Err: FitsLevel(c, s.FeatureLevel)}
	case !s.Has(capMachines):
		return void("set_draining of a machine: %w", ErrNotRelease)
	case c.Rack:
		nodes = Racks(s.Nodes).With(c.Node)
	}
	var staying []*Node
	for _, id := range nodes {
		if n := s.Node(id); !n.Leaving && !n.Retires {
			staying = append(staying, n)
		}
	}
	c.mark(s, staying...)
	return Result{Node: c.Node}
}
