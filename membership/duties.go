package membership

import "clade/raid"

// Duties is a set of optional services that a node's configuration turns on. The cluster records
// them, because the configuration is lost with the data directory. It does not record their values:
// those name local files, and may contain secrets.
type Duties uint8

// The duties, in the order of dutyKeys.
const (
	DutyAlerts Duties = 1 << iota
	DutyHTTPS
	DutyMetrics

	AllDuties = DutyAlerts | DutyHTTPS | DutyMetrics
)

var dutyKeys = [...]string{"notify", "admin.https", "admin.metrics"}

// Keys returns the duties' keys in config.toml.
func (d Duties) Keys() (keys []string) {
	for i, key := range dutyKeys {
		if d&(1<<i) != 0 {
			keys = append(keys, key)
		}
	}
	return keys
}

// NodeDuties records the duties of a node.
type NodeDuties struct {
	Node     raid.NodeID `json:"node"`
	Term     raid.Term   `json:"term"` // a late proposal of an earlier process has no effect
	Duties   Duties      `json:"duties"`
	Declined Duties      `json:"declined"` // explicitly turned off, so they do not count as lost
}

// CommandType returns the tag on the wire.
func (*NodeDuties) CommandType() string { return "node_duties" }

func (*NodeDuties) needs() Capability { return capDuties }

// Due reports whether the command would change the state.
func (c *NodeDuties) Due(s *State) bool {
	n := s.Node(c.Node)
	return s.Has(capDuties) && n != nil && n.Held && n.Term == c.Term &&
		(n.Duties != c.Duties || n.LostDuties&c.Declined != 0)
}

func (c *NodeDuties) apply(s *State, _ Header) Result {
	if err := FitsLevel(c, s.FeatureLevel); err != nil {
		return Result{Err: err}
	}
	if c.Due(s) {
		n := s.Node(c.Node)
		n.Duties = c.Duties
		n.LostDuties &^= c.Duties | c.Declined
	}
	return Result{Node: c.Node}
}
