package membership

import (
	"crypto/sha256"
	"fmt"

	"clade/raid"
)

// MaxStopReasonBytes limits StopRequest.Waits.
const MaxStopReasonBytes = 1024

// StopRequest records that a node's process was told to stop. It expires with the lease term.
type StopRequest struct {
	Term  raid.Term `json:"term"`
	Waits string    `json:"waits,omitempty"` // why it keeps serving, for people; empty: it stops
}

// Stopping reports whether the node is about to exit, so that no other node may count on it.
func (n *Node) Stopping() bool { return n.Held && n.Stop == StopRequest{Term: n.Term} }

// StopWaits returns why a node that was told to stop keeps serving, or "".
func (n *Node) StopWaits() string {
	if !n.Held || n.Stop.Term != n.Term {
		return ""
	}
	return n.Stop.Waits
}

// NodeStop records a StopRequest. Whether a node can be spared depends on heartbeats, so the
// proposer judges that. Apply only checks that the replicated facts have not changed since.
type NodeStop struct {
	Node raid.NodeID `json:"node"`
	StopRequest
	Basis Hash `json:"basis,omitzero"` // the StopBasis that was judged; zero: unconditional
}

// CommandType returns the tag on the wire.
func (*NodeStop) CommandType() string { return "node_stop" }

func (*NodeStop) needs() Capability { return capStopWait }

func (c *NodeStop) apply(s *State, _ Header) Result {
	if err := FitsLevel(c, s.FeatureLevel); err != nil {
		return Result{Err: err}
	}
	n := s.Node(c.Node)
	switch {
	case n == nil:
		return void("node %d: %w", c.Node, ErrNotFound)
	case !n.Held || n.Term != c.Term:
		return void("node %q does not hold term %d: %w", n.Name, c.Term, ErrTerm)
	case len(c.Waits) > MaxStopReasonBytes:
		return void("a reason of %d bytes: %w", len(c.Waits), ErrInvalid)
	case n.Stopping(): // a delayed command must not withdraw the permission
		return Result{Node: n.ID}
	case c.Basis != Hash{} && c.Basis != StopBasis(s):
		return void("node %q may be %w: the cluster has changed", n.Name, ErrInUse)
	}
	n.Stop = c.StopRequest
	return Result{Node: n.ID}
}

// StopBasis returns a digest of the voters, lease terms, permissions to stop, and in-sync sets.
func StopBasis(s *State) Hash {
	digest := sha256.New()
	fmt.Fprintf(digest, "%d %t", s.Voters.LV, s.Voters.Joint())
	for i := range s.Nodes {
		n := &s.Nodes[i]
		fmt.Fprintf(digest, " %d %d %t", n.ID, n.Term, n.Stopping())
	}
	for _, v := range s.Volumes {
		fmt.Fprintf(digest, " %d %d", v.ID(), v.Whole())
	}
	return Hash(digest.Sum(nil))
}
