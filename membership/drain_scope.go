package membership

import "slices"

// DrainScopes is a set of the drains that cover a node. Maintenance of a rack can overlap with that
// of one of its nodes, and ending the former must not put that node back into service.
type DrainScopes uint8

// The scopes, from the narrowest to the widest.
const (
	drainOfNode DrainScopes = 1 << iota
	drainOfMachine
	drainOfRack

	drainOfStop // as narrow as drainOfNode: see SetDraining.Stopping
)

func (c *SetDraining) scope() DrainScopes {
	switch {
	case c.Rack:
		return drainOfRack
	case c.Machine:
		return drainOfMachine
	case c.Stopping && c.On:
		return drainOfStop
	}
	return drainOfNode
}

// mark begins or ends the drain of the nodes in the command's scope. Narrower drains continue,
// unless they are all that there is to end: status shows a rack whose nodes were drained one by one
// as a drained rack.
func (c *SetDraining) mark(s *State, nodes ...*Node) {
	scope := c.scope()
	kept := scope - 1
	if scope != drainOfNode {
		kept |= drainOfStop
	}
	if !slices.ContainsFunc(nodes, func(n *Node) bool { return !n.Draining || n.Drains&scope != 0 }) {
		kept = 0
	}
	for _, n := range nodes {
		if !c.On {
			n.Drains &= kept
		} else if s.Has(capDrainScopes) {
			n.Drains |= scope
		}
		n.Draining = c.On || n.Drains != 0
	}
}

// DrainedToStop reports whether the node is drained only because its process was told to stop.
func (n *Node) DrainedToStop() bool { return n.Drains == drainOfStop }
