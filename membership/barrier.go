package membership

// Barrier changes nothing. A node replies to a command after applying it and all earlier ones, so a
// status that is read after the reply includes everything that was committed before the request.
type Barrier struct{}

// CommandType returns the tag on the wire.
func (*Barrier) CommandType() string { return "barrier" }

func (*Barrier) needs() Capability { return capBarrier }

// Text is empty, which keeps the command out of the audit log.
func (*Barrier) Text(*State) string { return "" }

func (c *Barrier) apply(s *State, _ Header) Result { return Result{Err: FitsLevel(c, s.FeatureLevel)} }
