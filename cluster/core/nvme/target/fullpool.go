package target

import "slices"

// A write that finds no space is dropped, and Linux resends it with its data as soon as it gets the
// path error. So only one write of a controller gets that error soon. It probes for space, and its
// slot in the queue lets reads and discards through. The others get theirs when there is space.

// fullDelayNs bounds the wait for the path error, in case the probe is not retried.
const fullDelayNs = 5 * second

func (t *Target) dropForSpace(cmd *command) {
	c := cmd.controller
	probes := func(x *command) bool { return x.dropped && x.deadline.atNs <= t.now+retryDelayNs }
	if !slices.ContainsFunc(c.commands, probes) {
		t.drop(cmd)
		return
	}
	atNs := min(cmd.deadline.atNs, t.now+fullDelayNs)
	t.drop(cmd)
	t.timers.set(&cmd.deadline, atNs)
	c.io.awaitsSpace = true
}

// endWaitForSpace is called when a retry would no longer be dropped for lack of space.
func (t *Target) endWaitForSpace(c *controller) {
	if c.io.awaitsSpace {
		c.io.awaitsSpace = false
		t.retryDropped(c)
	}
}
