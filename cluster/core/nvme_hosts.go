package core

import (
	"fmt"
	"maps"
	"slices"

	"clade/cluster/core/nvme/target"
	"clade/cluster/core/wire"
)

// This file tells the other nodes and the event log which NVMe hosts are connected to this node.

// controllerSet holds the live controllers of one node. It is part of that node's reportSet.
type controllerSet struct {
	byVolume wire.Controllers
	shared   bool // a heartbeat or a view refers to the map, so it must not change
}

func (c *controllerSet) apply(changes wire.Controllers) {
	if len(changes) == 0 {
		return
	}
	if c.byVolume == nil {
		c.byVolume = wire.Controllers{}
	} else if c.shared {
		c.byVolume = maps.Clone(c.byVolume)
	}
	c.shared = false
	for id, hosts := range changes {
		if len(hosts) == 0 {
			delete(c.byVolume, id)
		} else {
			c.byVolume[id] = hosts
		}
	}
}

func (c *controllerSet) snapshot() wire.Controllers {
	c.shared = true
	return c.byVolume
}

// addControllers adds changes of this node's controllers to what refresh has returned.
func (t *ownReports) addControllers(sync *wire.ReportSync, changes wire.Controllers) {
	if len(changes) == 0 {
		return
	}
	t.controllers.apply(changes)
	t.events.changed = true
	t.seq = sync.Changes.From + 1
	sync.Seq = t.seq
	sync.Changes.Controllers = changes
}

// reportHosts is called for each heartbeat. The target is nil if this node does not listen.
func (t *ownReports) reportHosts(nvme *target.Target, sync *wire.ReportSync, out *outlet) {
	if nvme == nil {
		return
	}
	t.addControllers(sync, nvme.ChangedHosts())
	t.events.connections(t.controllers.byVolume, out)
	t.events.refusals(nvme, out)
}

// These intervals keep a flapping host, or a stranger, from displacing the cluster's history.
const (
	connectionEventsNs = 10 * second
	refusalEventsNs    = 300 * second
)

// hostEvents makes events for hosts, however many controllers each has.
type hostEvents struct {
	connected map[string]bool // according to the events so far
	changed   bool            // the controllers, since then

	connectionsDueNs, refusalsDueNs int64
}

func (e *hostEvents) connections(controllers wire.Controllers, out *outlet) {
	if !e.changed || out.now < e.connectionsDueNs {
		return
	}
	connected := map[string]bool{}
	for _, hosts := range controllers {
		for _, host := range hosts {
			connected[host] = true
		}
	}
	tell := func(hosts, except map[string]bool, what string) {
		for _, host := range slices.Sorted(maps.Keys(hosts)) {
			if !except[host] {
				out.event(Event{Kind: EventHost, Text: "host " + host + " " + what})
			}
		}
	}
	tell(connected, e.connected, "has connected over NVMe/TCP")
	tell(e.connected, connected, "is no longer connected over NVMe/TCP")
	e.connected = connected
	e.changed = false
	e.connectionsDueNs = out.now + connectionEventsNs
}

func (e *hostEvents) refusals(nvme *target.Target, out *outlet) {
	if out.now < e.refusalsDueNs {
		return
	}
	last := nvme.TakeRefusals()
	if last.Count == 0 {
		return
	}
	text := fmt.Sprintf("an NVMe/TCP login from %s was refused: %s", last.From, last.Why)
	if last.Count > 1 {
		text += fmt.Sprintf(" (the last of %d failed logins)", last.Count)
	}
	out.event(Event{Kind: EventHost, Text: text, Bad: true})
	e.refusalsDueNs = out.now + refusalEventsNs
}
