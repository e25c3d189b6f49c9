package membership

import (
	"fmt"

	"clade/raid"
)

// Several nodes may run on one machine, to use its processors. They lose power together, so the cluster has to know which they are: for placement
// (domain.go), votes (plan_votes.go) and owners. The state knows it from feature level 9 on; before, each node counts as a machine of its own.

// Machine is what a node says of the machine that it runs on. The zero value says nothing.
type Machine struct {
	Name  string `json:"name"`            // as an operator has named it, or else the UUID that its firmware reports
	Named bool   `json:"named,omitempty"` // by an operator
	Boot  string `json:"boot,omitempty"`  // with a UUID: the id of the running kernel, which tells clones apart; empty: not known
}

// Valid returns what is wrong with the name of a machine.
func (m Machine) Valid() error {
	if m != (Machine{}) && !validName(m.Name) || m.Boot != "" && !validName(m.Boot) {
		return fmt.Errorf("machine name %q: letters, digits, '-', '_' and '.', at most %d: %w", m.Name, MaxNameBytes, ErrInvalid)
	}
	return nil
}

func (m Machine) needs() Capability {
	if m != (Machine{}) {
		return CapMachines
	}
	return capBase
}

func (c *NodeBoot) needs() Capability { return c.Info.Machine.needs() }

// At returns the part of i that a cluster at a feature level may be told.
func (i NodeInfo) At(level int) NodeInfo {
	if !CapMachines.At(level) {
		i.Machine = Machine{}
	}
	return i
}

// Beside reports whether two nodes run on one machine. That includes a node and itself; a nil node is beside none.
func (n *Node) Beside(o *Node) bool {
	return n != nil && o != nil && (n.ID == o.ID || n.Machine.Name != "" && n.Machine.Name == o.Machine.Name && n.Clone == o.Clone)
}

// MachineID returns the name of a node's machine, which differs between clones; "" if it is not known.
func (n *Node) MachineID() string {
	if n.Clone != 0 {
		return fmt.Sprintf("%s.%d", n.Machine.Name, n.Clone)
	}
	return n.Machine.Name
}

// Machines are the nodes of a State, as far as their machines are concerned.
type Machines []Node

func (m Machines) node(id raid.NodeID) *Node { return (&State{Nodes: m}).Node(id) }

// Of returns the lowest id among the nodes on a node's machine. It stands for that machine as long as the state does not change.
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

// Name returns what people call a node's machine: the name that an operator gave it, or else a host name.
func (m Machines) Name(id raid.NodeID) string {
	first := m.node(m.Of(id))
	switch {
	case first == nil:
		return fmt.Sprint(id)
	case first.Machine.Named:
		return first.Machine.Name
	}
	for i := range m {
		if o := &m[i]; first.Host == "" || !o.Beside(first) && (o.Host == first.Host || o.Machine.Name == first.Host) {
			return first.Name // that host name would stand for two machines
		}
	}
	return first.Host
}

// NodeMachine says on which machine a node runs. NodeBoot says the same; a node proposes this one if it has booted below feature level 9.
type NodeMachine struct {
	Node    raid.NodeID `json:"node"`
	Term    raid.Term   `json:"term"` // a late proposal of a former process has no effect
	Machine Machine     `json:"machine"`
}

// CommandType returns the tag on the wire.
func (*NodeMachine) CommandType() string { return "node_machine" }

func (*NodeMachine) needs() Capability { return CapMachines }

func (c *NodeMachine) apply(s *State, _ Header) Result {
	n := s.Node(c.Node)
	switch {
	case !s.Has(CapMachines):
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

// Due reports whether the command would tell the cluster anything new.
func (c *NodeMachine) Due(s *State) bool {
	n := s.Node(c.Node)
	return s.Has(CapMachines) && n != nil && n.Held && n.Term == c.Term && !n.knows(c.Machine)
}

// knows reports whether m is no news. Only root can ask the firmware, so a node that says nothing stays on the machine on which it has joined.
func (n *Node) knows(m Machine) bool { return n.Machine == m || m == (Machine{}) && !n.Machine.Named }

// runsOn records the machine of node n, a row of s.
func (n *Node) runsOn(s *State, m Machine) {
	if !s.Has(CapMachines) || n.knows(m) {
		return
	}
	was := *n
	n.Clone = n.cloneOf(s, m)
	n.Machine = m
	if was.MachineID() != n.MachineID() {
		n.lowerDomains(s)
	}
}

// cloneOf tells machines apart whose firmware reports the same UUID, as that of copied virtual machines does. Nodes under one running kernel share
// a machine; a node that appears while another with its UUID runs under a different kernel does not. In doubt they count as one machine: that can
// only keep more shards apart than is needed.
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
		elsewhere = elsewhere || o.Held && m.Boot != "" && o.Machine.Boot != ""
	}
	switch {
	case n.Machine.Name == m.Name: // its machine has restarted, and the neighbours have yet to say so
		return n.Clone
	case elsewhere:
		return n.ID
	case first != nil:
		return first.Clone
	}
	return 0
}

func (c *SetDraining) needs() Capability {
	if c.Machine {
		return CapMachines
	}
	return capBase
}

// applyToMachine marks all nodes of a machine in one step. One by one, a volume could move to each of them before it leaves the machine.
func (c *SetDraining) applyToMachine(s *State) Result {
	if !s.Has(CapMachines) {
		return void("set_draining of a machine: %w", ErrNotRelease)
	}
	for _, id := range Machines(s.Nodes).With(c.Node) {
		if n := s.Node(id); !n.Leaving && !n.Retires {
			n.Draining = c.On
		}
	}
	return Result{Node: c.Node}
}
