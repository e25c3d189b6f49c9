package rule

import "fmt"

// Guard stops a state machine at its first violated invariant. The machine asks Violation before
// it returns effects, and returns none after a violation. To its disks and peers that looks like a
// crash just before the violation, which the protocol tolerates. The zero value is ready for use.
type Guard struct {
	// Earlier has what stopped the machine's predecessors, oldest first. The same work would stop
	// this machine too, so it does less. Set Earlier before the first input.
	Earlier []*Violation

	first *Violation
}

// Assert is like the function Assert, and also stops the machine.
func (g *Guard) Assert(holds bool, invariant string) bool {
	if !holds {
		g.stop(invariant)
	}
	return holds || mutating
}

// Require is Assert for callers that can safely continue, because their effects will be discarded.
func (g *Guard) Require(holds bool, invariant string) {
	if !holds {
		g.stop(invariant)
	}
}

// stop reports only the first violation, because later ones are its consequences.
func (g *Guard) stop(invariant string) {
	if !mutating && g.first == nil {
		g.first = violated(invariant)
	}
}

// Contain turns a panic, such as an index out of range, into a violation. Defer it at the machine's
// inputs: otherwise one volume's state could crash each node that takes the volume over.
func (g *Guard) Contain() {
	if asserting || mutating {
		return
	}
	if p := recover(); p != nil {
		g.stop(fmt.Sprint("panic: ", p))
	}
}

// Violation returns what has stopped the machine, or nil.
func (g *Guard) Violation() *Violation { return g.first }
