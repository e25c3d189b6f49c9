package membership

import (
	"net/netip"
	"strings"

	"clade/raid"
)

// MaxListeners limits the NVMe/TCP addresses of one node.
const MaxListeners = 4

// Listeners are the addresses at which hosts reach a node over NVMe/TCP, separated by commas. They
// are a string so that a Node can be copied and compared.
type Listeners string

// List returns the addresses. Hosts prefer the first.
func (l Listeners) List() (out []netip.AddrPort) {
	if l == "" {
		return nil
	}
	for text := range strings.SplitSeq(string(l), ",") {
		if address, err := netip.ParseAddrPort(text); err == nil {
			out = append(out, address)
		}
	}
	return out
}

func (l Listeners) valid() bool {
	count := strings.Count(string(l), ",") + 1
	return l == "" || (count <= MaxListeners && len(l.List()) == count)
}

// NodeListeners records a node's NVMe/TCP addresses.
type NodeListeners struct {
	Node raid.NodeID `json:"node"`
	Term raid.Term   `json:"term"` // a late proposal of an earlier process has no effect
	NVMe Listeners   `json:"nvme"`
}

// CommandType returns the tag on the wire.
func (*NodeListeners) CommandType() string { return "node_listeners" }

func (*NodeListeners) needs() Capability { return capNVMe }

// Due reports whether the command would change the state.
func (c *NodeListeners) Due(s *State) bool {
	n := s.Node(c.Node)
	return s.Has(capNVMe) && n != nil && n.Held && n.Term == c.Term && n.NVMe != c.NVMe
}

func (c *NodeListeners) apply(s *State, _ Header) Result {
	if err := FitsLevel(c, s.FeatureLevel); err != nil {
		return Result{Err: err}
	}
	n := s.Node(c.Node)
	switch {
	case n == nil:
		return void("node %d: %w", c.Node, ErrNotFound)
	case n.Term != c.Term:
		return void("node %q is at term %d, not %d: %w", n.Name, n.Term, c.Term, ErrTerm)
	case !c.NVMe.valid():
		return void("NVMe/TCP addresses %.300q: %w", c.NVMe, ErrInvalid)
	}
	n.NVMe = c.NVMe
	return Result{Node: n.ID}
}
