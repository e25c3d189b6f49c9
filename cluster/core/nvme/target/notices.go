package target

import "clade/cluster/core/nvme"

// events is a controller's Asynchronous Event Request, and the notices that wait for one.
type events struct {
	enabled, pending uint32 // bits such as nvme.EventANA
	requested        bool
	requestID        uint16
}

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

// sendNotice departs from the specification in one way: it does not wait until the host has read
// the log page of the previous notice, because that would delay grants.
func (t *Target) sendNotice(c *controller) {
	e := &c.events
	due := e.pending & e.enabled
	if !e.requested || due == 0 {
		return
	}
	event, notice := uint32(nvme.EventANA), uint64(nvme.NoticeANA)
	if due&event == 0 {
		event, notice = nvme.EventNamespace, nvme.NoticeNamespace
	}
	e.pending &^= event
	e.requested = false
	if c.grantIs(grantWanted) {
		c.subsystem.grant.state = grantAsked
	}
	t.respond(c.admin, e.requestID, nvme.Success, notice)
}
