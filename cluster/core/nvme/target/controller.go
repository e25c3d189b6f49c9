package target

import (
	"cmp"
	"slices"

	"clade/cluster/core/nvme"
)

// controller is one path from a host to a subsystem.
type controller struct {
	subsystem   *subsystem // nil: a discovery controller
	id          uint16
	hostNQN     string
	hostID      [16]byte
	keepAliveNs int64
	config      uint32 // the property

	admin    *conn
	io       *conn
	ioEnded  bool
	commands []*command // of the I/O queue

	ioSinceNs int64
	heardNs   int64 // of the last admin command

	challengedNs int64
	readOnly     bool // a write has failed for lack of a proof, and no grant has followed

	events     events
	ana        nvme.ANAState
	anaChanges uint64
	resized    bool // since the host last read the log of changed namespaces

	listedVolumes bool // the host has read nvme.LogVolumes
}

func (s *subsystem) controller(id uint16) *controller {
	for _, c := range s.controllers {
		if c.id == id {
			return c
		}
	}
	return nil
}

func (c *controller) ready() bool {
	return c.config&(nvme.ConfigEnable|nvme.ConfigShutdown) == nvme.ConfigEnable
}

// takesIOQueue lets a host reopen its I/O queue, as SPDK does, even before the previous one's close
// has arrived. Another route would mean another controller, whose id dates from before a restart.
func (c *controller) takesIOQueue(q *conn) bool {
	return c.ready() && (c.io == nil || c.io.sameRoute(q))
}

// startIO first ends the previous I/O connection, because a proof on the admin queue could not tell
// the two apart (N3).
func (t *Target) startIO(c *controller, q *conn) {
	t.stopIO(c)
	c.io = q
	c.ioEnded = false
	c.ioSinceNs = t.now
	s := c.subsystem
	t.presence.touch(s)
	t.reviewLogin(s)
	t.supersede(s)
	if c.outranks(s.preferred) {
		t.prefer(s, c)
	}
}

func (t *Target) keepAlive(c *controller) {
	t.timers.set(&c.admin.expiry, t.now+c.keepAliveNs)
	if c.live() {
		t.heardFrom(c)
	}
}

// stopIO ends a controller's I/O queue, its commands and its grant (N4).
func (t *Target) stopIO(c *controller) {
	c.ioEnded = true
	if c.events.requested && (!c.ready() || c.admin.closed) { // aborted, without an answer
		c.events.requested = false
		c.admin.unanswered--
	}
	if c.io == nil {
		return
	}
	t.presence.touch(c.subsystem)
	if timedOut := c.admin.expiry.atNs <= t.now; !timedOut {
		c.subsystem.rivals.winnerUntilNs = 0
	}
	for len(c.commands) > 0 {
		t.forget(c.commands[0])
	}
	if c.subsystem.grant.controller == c {
		t.revoke(c.subsystem)
	}
	t.close(c.io)
	if c.subsystem.preferred == c {
		t.preferAnother(c.subsystem)
	}
}

func (t *Target) anaState(c *controller) nvme.ANAState {
	switch {
	case c.subsystem.ended: // the host must send its I/O in order to see it fail
		return nvme.Optimized
	case !c.subsystem.volume.Owner || !t.leased:
		return nvme.Inaccessible
	case !c.isPreferred():
		return nvme.NonOptimized
	}
	return nvme.Optimized
}

func (t *Target) updateANA(s *subsystem) {
	for _, c := range s.controllers {
		if state := t.anaState(c); state != c.ana {
			c.ana = state
			c.anaChanges++
			t.notify(c, nvme.EventANA)
		}
	}
}

// leastUseful returns a controller without an I/O queue, or else the one that would expire first.
func (s *subsystem) leastUseful() *controller {
	if i := slices.IndexFunc(s.controllers, func(c *controller) bool { return !c.live() }); i >= 0 {
		return s.controllers[i]
	}
	return slices.MinFunc(s.controllers, func(a, b *controller) int {
		return cmp.Compare(a.admin.expiry.atNs, b.admin.expiry.atNs)
	})
}
