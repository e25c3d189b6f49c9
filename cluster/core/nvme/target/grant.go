package target

import (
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

const (
	// pauseMaxNs bounds how long a write may wait in this node without a new proof. After longer,
	// its host may have been reset, and another host may have taken over its work (N4).
	pauseMaxNs = 100 * ms
	// silenceMaxNs after a host's last admin command, its writes need a new proof. The keep-alive
	// timer would bound a dead host's writes too, but hosts choose it, and some choose minutes.
	silenceMaxNs = 5 * second
	// proofMaxNs bounds the age of a proof that releases held writes, for the same reason (N1).
	// SPDK needs a second or two, because it polls for notices.
	proofMaxNs = silenceMaxNs
	// challengeMinNs is how long a challenge lasts while another controller waits for the grant.
	challengeMinNs = 500 * ms
	// grantMinNs is how long a busy controller keeps the grant while another one waits for it.
	grantMinNs = 20 * ms
)

type grantState uint8

const (
	grantWanted grantState = iota + 1 // the notice has not been sent yet
	grantAsked                        // the next event request is the proof
	grantHeld
)

type grant struct {
	controller *controller
	state      grantState
	sinceNs    int64 // when the challenge or the grant began
}

func (c *controller) grantIs(state grantState) bool {
	return c.subsystem != nil && c.subsystem.grant.controller == c && c.subsystem.grant.state == state
}

// protectedUntilNs keeps two controllers from ending each other's challenges forever.
func (g *grant) protectedUntilNs() int64 {
	switch {
	case g.controller == nil || len(g.controller.commands) == 0:
		return 0
	case g.state == grantHeld:
		return g.sinceNs + grantMinNs
	}
	return g.sinceNs + challengeMinNs
}

// arbitrateSoon runs arbitrate before the next input or output.
func (t *Target) arbitrateSoon(s *subsystem) {
	s.arbitration.fire = func() { t.arbitrate(s) }
	t.timers.set(&s.arbitration, t.now)
}

// arbitrate challenges the controllers with held writes in turn. It skips those without an event
// request, so an abandoned controller delays the others only once.
func (t *Target) arbitrate(s *subsystem) {
	var next *controller
	for _, c := range s.controllers {
		waits := c.events.requested && c != s.grant.controller && c.holdsWrites()
		if waits && (next == nil || c.challengedNs < next.challengedNs) {
			next = c
		}
	}
	switch dueNs := s.grant.protectedUntilNs(); {
	case next == nil:
	case dueNs > t.now:
		t.timers.set(&s.arbitration, min(dueNs, t.now+grantMinNs))
	default:
		t.challenge(next)
	}
}

// challenge asks a controller for its proof. The previous grant or challenge ends first: if another
// controller could write in between, the proof would be outdated when it arrives (N3).
func (t *Target) challenge(c *controller) {
	s := c.subsystem
	if !rule.Assert(t.leased && s.volume.Epoch != 0 && !s.ended, "only the active owner challenges") {
		return
	}
	t.revoke(s)
	s.grant = grant{c, grantWanted, t.now}
	c.challengedNs = t.now
	t.arbitrateSoon(s)
	t.grants++
	t.notify(c, nvme.EventANA)
}

// checkProof is called for each event request, and gives the grant if the request follows a notice.
func (t *Target) checkProof(c *controller) {
	s := c.subsystem
	if s == nil {
		return
	}
	t.arbitrateSoon(s)
	switch {
	case c.grantIs(grantAsked):
	default:
		return
	}
	if late := t.now-s.grant.sinceNs > proofMaxNs; late {
		t.dropHeld(c)
	}
	t.setReadOnly(c, false)
	s.grant = grant{c, grantHeld, t.now}
	t.followGrant(c)
	t.retryDropped(c)
	t.releaseHeld(c)
}

// setReadOnly lets status name a host that cannot get the grant.
func (t *Target) setReadOnly(c *controller, readOnly bool) {
	if c.readOnly != readOnly {
		c.readOnly = readOnly
		t.presence.touch(c.subsystem)
	}
}

// revoke ends an attachment's grant or challenge, and withdraws what has not been admitted (N5).
// Those writes wait for the next grant.
func (t *Target) revoke(s *subsystem) {
	c := s.grant.controller
	if c == nil {
		return
	}
	s.grant = grant{}
	t.grants--
	t.arbitrateSoon(s)
	for _, cmd := range c.commands {
		if cmd.discard != nil {
			t.drop(cmd)
		} else if cmd.request.needsGrant() {
			t.takeBack(cmd)
		}
	}
}

// interrupt is revoke for events after which this node may be unable to give another grant.
func (t *Target) interrupt(s *subsystem) {
	t.revoke(s)
	for _, c := range s.controllers {
		t.dropHeld(c)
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
	t.revokeAll()
}
