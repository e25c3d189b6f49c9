package membership

import (
	"fmt"
	"slices"
)

// The largest supported cluster. Proposers enforce these limits, and Apply only the higher MaxNodes
// and MaxDisks: a full cluster has to add a replacement before it removes the old node or disk, and
// earlier releases accepted larger clusters.
const (
	SupportedNodes        = 32
	SupportedDisksPerNode = 60
)

// CheckLimit refuses a new node in a full cluster, unless it can replace a node that is down or
// drained.
func (c *NodeJoin) CheckLimit(nodes []Node) error {
	exempts := func(n Node) bool {
		repeated := n.Name == c.Name
		down := n.Term > 0 && !n.Held
		return repeated || down || n.Draining || n.Retires || n.Leaving
	}
	if len(nodes) < SupportedNodes || slices.ContainsFunc(nodes, exempts) {
		return nil
	}
	return fmt.Errorf("a cluster has at most %d nodes: %w; to replace a node, drain it first: clade drain NODE",
		SupportedNodes, ErrNoSpace)
}
