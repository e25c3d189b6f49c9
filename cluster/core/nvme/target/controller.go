package target

import (
	"clade/cluster/core/nvme"
	"clade/raid/rule"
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

	events     events
	ana        nvme.ANAState
	anaChanges uint64
	resized    bool // since the host last read the log of changed namespaces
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

// awaitsIOQueue is true only until the first I/O connection. A proof on the admin queue could not
// tell a second connection from an abandoned one (N3).
func (c *controller) awaitsIOQueue() bool {
	return c.ready() && ((c.io == nil && !c.ioEnded) || rule.Off("N3_ONCE"))
}

func (t *Target) keepAlive(c *controller) {
	if !rule.Off("N4_KEEP_ALIVE") {
		t.timers.set(&c.admin.expiry, t.now+c.keepAliveNs)
	}
}

// stopIO permanently ends a controller's I/O queue, its commands and its grant (N4).
func (t *Target) stopIO(c *controller) {
	c.ioEnded = true
	if c.io == nil || rule.Off("N4_CLOSE") {
		return
	}
	t.presence.touch(c.subsystem)
	for len(c.commands) > 0 {
		t.forget(c.commands[0])
	}
	if c.subsystem.grant.controller == c {
		t.revoke(c.subsystem)
	}
	t.close(c.io)
}

func (t *Target) anaState(c *controller) nvme.ANAState {
	switch {
	case c.subsystem.ended: // the host must send its I/O in order to see it fail
		return nvme.Optimized
	case !c.subsystem.volume.Owner || !t.leased:
		return nvme.Inaccessible
	case c.admin.listener > 0: // a host that alternated between paths would keep moving the grant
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
