package target

import (
	"slices"

	"clade/cluster/core/nvme"
	"clade/raid/rule"
)

// When Linux abandons a controller, it immediately retries the open writes through another one. The
// first copies may still arrive, and would overwrite newer data. So at most one controller of an
// attachment may write, and only after proving that the host still uses it.
//
// The proof is an Asynchronous Event Request. The host has one at a time, and renews it after each
// notice, but never on an abandoned controller. If the host abandons the controller after that, its
// retries need another grant, which ends this one. docs/model/grant.pml checks the argument.

// pauseMaxNs bounds how long a write may wait in this node before it is submitted. After longer,
// its host may have been reset, and another host may have taken over its work (N4).
const pauseMaxNs = 100 * ms

type grantState uint8

const (
	grantWanted grantState = iota + 1 // the notice has not been sent yet
	grantAsked                        // the next event request is the proof
	grantHeld
)

type grant struct {
	controller *controller
	state      grantState
}

func (c *controller) grantIs(state grantState) bool {
	return c.subsystem != nil && c.subsystem.grant == grant{c, state}
}

// challenge asks a controller for its proof. The previous grant or challenge ends first: if another
// controller could write in between, the proof would be outdated when it arrives (N3).
func (t *Target) challenge(c *controller) {
	s := c.subsystem
	if !rule.Assert(t.leased && s.volume.Epoch != 0 && !s.ended, "only the active owner challenges") {
		return
	}
	if s.grant.controller == c {
		return
	}
	t.revoke(s)
	s.grant = grant{c, grantWanted}
	t.grants++
	t.notify(c, nvme.EventANA)
}

// checkProof is called for each event request, and gives the grant if the request follows a notice.
func (t *Target) checkProof(c *controller) {
	switch {
	case c.grantIs(grantAsked):
	case rule.Off("N3_ANY_AER") && c.grantIs(grantWanted):
	case rule.Off("N3_CHALLENGE") && c.subsystem.grant.state == grantHeld:
	default:
		return
	}
	s := c.subsystem
	s.grant = grant{c, grantHeld}
	for _, older := range slices.Clone(s.controllers[:slices.Index(s.controllers, c)]) {
		if older.admin.listener == c.admin.listener { // the host has reconnected, and its close was lost
			t.close(older.admin)
		}
	}
	t.retryDropped(c)
}

// retryDropped ends the delay of a controller's path errors, because a retry can now succeed.
func (t *Target) retryDropped(c *controller) {
	for _, cmd := range slices.Clone(c.commands) {
		if cmd.dropped {
			t.finish(cmd, nvme.InternalPathError)
		}
	}
}

// revoke ends an attachment's grant or challenge, and withdraws what has not been admitted (N5).
func (t *Target) revoke(s *subsystem) {
	c := s.grant.controller
	if c == nil || (rule.Off("N4_CHALLENGE") && s.grant.state == grantAsked) {
		return
	}
	s.grant = grant{}
	t.grants--
	if rule.Off("N5_REVOKE") {
		return
	}
	for _, cmd := range c.commands {
		if cmd.discard != nil {
			t.drop(cmd)
		} else if cmd.op == OpWrite {
			t.withdraw(cmd) // if it has been admitted, it can still succeed
		}
	}
}

func (t *Target) revokeAll() {
	if t.grants > 0 {
		t.eachSubsystem(t.revoke)
	}
	if !rule.Assert(t.grants == 0, "an ended subsystem has no grant") {
		t.grants = 0 // an ended subsystem admits no write, so only the count is wrong
	}
}

// ClockJumped says that the machine may have been paused without its clock showing it (N4).
func (t *Target) ClockJumped() {
	if !rule.Off("N4_JUMP") {
		t.revokeAll()
	}
}
