package target

import (
	"maps"
	"slices"

	"clade/cluster/core/nvme"
)

// events is a controller's Asynchronous Event Request, and the notices that wait for one.
type events struct {
	enabled, pending uint32   // bits such as nvme.EventANA
	vendor           []uint32 // notices, which a host cannot disable
	requested        bool
	requestID        uint16
}

// declinesANA reports whether the host has chosen its notices, and left out those that challenge
// it. Having chosen none yet is different: after a reconnect, Linux may send writes first.
func (e *events) declinesANA() bool { return e.enabled != 0 && e.enabled&nvme.EventANA == 0 }

func (t *Target) eventRequest(c *controller, id uint16) {
	if c.events.requested {
		// The next request of such a host would not prove that it has seen a notice.
		t.respond(c.admin, id, nvme.EventLimitExceeded, 0)
		t.close(c.admin)
		return
	}
	c.events.requested = true
	c.events.requestID = id
	t.checkProof(c)
	t.sendNotice(c)
}

func (t *Target) notify(c *controller, event uint32) {
	c.events.pending |= event
	t.sendNotice(c)
}

// NodeDied tells hosts to abandon their paths to the node with this Config.FirstController. They
// would otherwise wait for a keep-alive timeout. A false report costs them a reconnect.
func (t *Target) NodeDied(nowNs int64, firstController uint16) {
	t.advance(nowNs)
	if firstController != t.cfg.FirstController {
		t.tellHosts(nvme.NoticeDead(firstController / ControllerIDs))
	}
}

// tellHosts sends a vendor notice through one subsystem of each host, which may have thousands.
func (t *Target) tellHosts(notice uint32) {
	hasIO := func(c *controller) bool { return c.io != nil && !c.ioEnded }
	connected := func(s *subsystem) bool { return slices.ContainsFunc(s.controllers, hasIO) }
	for _, host := range slices.Sorted(maps.Keys(t.directory.byHost)) {
		subsystems := t.directory.byHost[host]
		i := slices.IndexFunc(subsystems, connected)
		if i < 0 {
			continue
		}
		for _, c := range subsystems[i].controllers {
			c.events.vendor = append(without(c.events.vendor, notice), notice)
			t.sendNotice(c)
		}
	}
}

// sendNotice departs from the specification in one way: it does not wait until the host has read
// the log page of the previous notice, because that would delay grants.
func (t *Target) sendNotice(c *controller) {
	e := &c.events
	if !e.requested {
		return
	}
	notice := e.takeNotice()
	if notice == 0 {
		return
	}
	e.requested = false
	if c.grantIs(grantWanted) {
		c.subsystem.grant.state = grantAsked
	}
	t.respond(c.admin, e.requestID, nvme.Success, uint64(notice))
}

// takeNotice returns the most urgent notice, or 0.
func (e *events) takeNotice() (notice uint32) {
	switch due := e.pending & e.enabled; {
	case due&nvme.EventANA != 0:
		notice = nvme.NoticeANA
		e.pending &^= nvme.EventANA
	case len(e.vendor) > 0:
		notice = e.vendor[0]
		e.vendor = e.vendor[1:]
	case due&nvme.EventNamespace != 0:
		notice = nvme.NoticeNamespace
		e.pending &^= nvme.EventNamespace
	case due&nvme.EventDiscovery != 0:
		notice = nvme.NoticeDiscovery
		e.pending &^= nvme.EventDiscovery
	}
	return notice
}
