package target

import (
	"bytes"
	"slices"

	"clade/cluster/core/nvme"
)

// A write without the grant is held until its controller's next proof. A path error would be
// simpler, but Linux does not retry fail-fast and passthrough commands. The proof shows that the
// host was still waiting for the write when it got the notice, so no retry has overtaken it (N2).
// The queue's depth bounds the memory, and the command's deadline the time.

// hold keeps a write for the next grant. The present grant is too old for it.
func (t *Target) hold(cmd *command, data []byte) {
	c := cmd.controller
	cmd.held = true
	cmd.request.Data = bytes.Clone(data)
	if c.grantIs(grantHeld) {
		t.revoke(c.subsystem)
	}
	t.arbitrateSoon(c.subsystem)
}

// takeBack holds a submitted write again. If it has been admitted, it completes as usual.
func (t *Target) takeBack(cmd *command) {
	if len(cmd.handles) == 0 {
		return
	}
	handle := cmd.handles[0] // only a discard has several
	if data, withdrawn := t.node.Withdraw(cmd.controller.subsystem.volume.ID, handle); withdrawn {
		delete(t.submitted, handle)
		cmd.handles = nil
		cmd.held = true
		cmd.request.Data = data
	}
}

func (c *controller) holdsWrites() bool {
	return slices.ContainsFunc(c.commands, func(cmd *command) bool { return cmd.held })
}

// unhold ends a command's wait for the grant, and returns its data.
func (cmd *command) unhold() []byte {
	data := cmd.request.Data
	cmd.request.Data = nil
	cmd.held = false
	return data
}

func (t *Target) releaseHeld(c *controller) {
	for _, cmd := range slices.Clone(c.commands) {
		if cmd.held {
			t.execute(cmd, cmd.unhold())
		}
	}
}

func (t *Target) dropHeld(c *controller) {
	for _, cmd := range c.commands {
		if cmd.held {
			t.drop(cmd)
		}
	}
}

// retryDropped ends the delay of a controller's path errors, because a retry can now succeed.
func (t *Target) retryDropped(c *controller) {
	for _, cmd := range slices.Clone(c.commands) {
		if cmd.dropped {
			t.finish(cmd, nvme.InternalPathError)
		}
	}
}
