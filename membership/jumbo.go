package membership

// The largest requests, in sectors, that fit standard frames and jumbo frames.
const (
	StandardSectors = 2
	JumboSectors    = 16
)

// SetJumboFrames changes the largest request that volumes advertise. A node whose SAN interface is
// too small for that size stops serving, so the proposer first checks that jumbo frames pass.
// Lowering the size is safe at any time: nodes accept every request that fits their MTU.
type SetJumboFrames struct {
	On bool `json:"on"`
}

// CommandType returns the tag on the wire.
func (*SetJumboFrames) CommandType() string { return "set_jumbo_frames" }

func (*SetJumboFrames) needs() Capability { return capJumboFrames }

// Text is the command line.
func (c *SetJumboFrames) Text(*State) string {
	if c.On {
		return "jumbo-frames on"
	}
	return "jumbo-frames off"
}

func (c *SetJumboFrames) apply(s *State, _ Header) Result {
	if err := FitsLevel(c, s.FeatureLevel); err != nil {
		return Result{Err: err}
	}
	if c.On {
		s.SectorCount = max(s.SectorCount, JumboSectors)
	} else {
		s.SectorCount = min(s.SectorCount, StandardSectors)
	}
	return Result{}
}
