package mapped

// callLifeNs is how long a call outlives the last repetition of its request: it must not take
// effect long after its operator has stopped waiting.
const callLifeNs = 2 * second

// repeated notes that the operator still waits. A call that waits for the block map continues,
// because a new one would take as long again. Any other call expires, and its successor repeats the
// proposal that may have been lost.
func (c *snapshotCall) repeated() {
	if c.next == nil {
		c.untilNs = c.node.now + callLifeNs
	}
}

// expired reports whether the call has to end without an answer.
func (c *snapshotCall) expired() bool { return c.node.now > c.untilNs }
