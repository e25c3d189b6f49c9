package membership

// AwaitNodes says how many machines a new cluster was created for. Until that many nodes have
// started, there is no default layout, because it could lack parity.
type AwaitNodes struct {
	Count int `json:"count"`
}

// CommandType returns the tag on the wire.
func (*AwaitNodes) CommandType() string { return "await_nodes" }

func (*AwaitNodes) needs() Capability { return capAwaitNodes }

func (c *AwaitNodes) apply(s *State, _ Header) Result {
	if err := FitsLevel(c, s.FeatureLevel); err != nil {
		return Result{Err: err}
	}
	if c.Count < 0 || c.Count > MaxNodes {
		return void("%d nodes: %w", c.Count, ErrInvalid)
	}
	s.Defaults.AwaitedNodes = c.Count
	return Result{}
}

// AwaitedNodes returns how many nodes have yet to start for the first time. An operator ends the
// wait by creating a volume with an explicit layout.
func AwaitedNodes(s *State) int {
	if s.NextVolume > 1 {
		return 0
	}
	return s.Defaults.AwaitedNodes
}
