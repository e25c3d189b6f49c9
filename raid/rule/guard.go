package rule

// Guard stops a state machine at its first violated invariant. The machine asks Violation before
// it returns effects, and returns none after a violation. To its disks and peers that looks like a
// crash just before the violation, which the protocol tolerates. The zero value is ready for use.
type Guard struct{ first *Violation }

// Assert is like the function Assert, and also stops the machine.
func (g *Guard) Assert(holds bool, invariant string) bool {
	if !holds && g.first == nil {
		g.first = violated(invariant)
	}
	return holds
}

// Require is Assert for callers that can safely continue, because their effects will be discarded.
func (g *Guard) Require(holds bool, invariant string) {
	if !holds && g.first == nil {
		g.first = violated(invariant)
	}
}

// Violation returns what has stopped the machine, or nil.
func (g *Guard) Violation() *Violation { return g.first }
