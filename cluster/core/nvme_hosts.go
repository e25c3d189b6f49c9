package core

import (
	"fmt"
	"iter"
	"maps"
	"slices"

	"clade/cluster/core/nvme"
	"clade/cluster/core/nvme/target"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/raid"
)

// This file tells the other nodes and the event log which NVMe hosts are connected to this node.

// The parts of a node's reportSet that describe its NVMe hosts.
type (
	controllerSet = volumeLists[string]
	sessionSet    = volumeLists[nvme.Session]
)

// volumeLists holds a list for each volume.
type volumeLists[T any] struct {
	byVolume map[raid.VolumeID][]T
	shared   bool // a heartbeat or a view refers to the map, so it must not change
}

func (c *volumeLists[T]) apply(changes map[raid.VolumeID][]T) {
	if len(changes) == 0 {
		return
	}
	if c.byVolume == nil {
		c.byVolume = map[raid.VolumeID][]T{}
	} else if c.shared {
		c.byVolume = maps.Clone(c.byVolume)
	}
	c.shared = false
	for id, list := range changes {
		if len(list) == 0 {
			delete(c.byVolume, id)
		} else {
			c.byVolume[id] = list
		}
	}
}

func (c *volumeLists[T]) snapshot() map[raid.VolumeID][]T {
	c.shared = true
	return c.byVolume
}

// liveHosts returns the sorted names of the hosts with a live session.
func liveHosts(sessions []nvme.Session) (hosts []string) {
	for _, x := range sessions {
		if x.State == nvme.SessionLive {
			hosts = append(hosts, x.Host)
		}
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

// addSessions adds changes of this node's sessions to what refresh has returned.
func (t *ownReports) addSessions(sync *wire.ReportSync, changes wire.Sessions) {
	if len(changes) == 0 {
		return
	}
	controllers := wire.Controllers{}
	for id, sessions := range changes {
		controllers[id] = liveHosts(sessions)
	}
	t.controllers.apply(controllers)
	t.sessions.apply(changes)
	t.events.changed = true
	t.seq = sync.Changes.From + 1
	sync.Seq = t.seq
	sync.Changes.Controllers = controllers
	sync.Changes.Sessions = changes
}

// silentPeerNs is how long the last report of a failed node keeps other machines out. A host that
// was connected only to that node needs 10 s to reconnect.
const silentPeerNs = 15 * second

// PeerSessions implements target.Node. The owner ranks first, and then the nodes by their ids.
// Outdated reports rank last, so that they disconnect nobody.
func (x *nvmeFront) PeerSessions(id raid.VolumeID) iter.Seq2[[]nvme.Session, bool] {
	const ownerRank, lowerIDRank, higherIDRank, outdatedRank = 0, 1, 2, 3
	var owner raid.NodeID
	if v := x.out.group.State().Volume(id); v != nil {
		owner = v.Data.Owner
	}
	rankOf := func(peer *peerRow) int {
		switch {
		case peer.reports.unknown || x.out.now-peer.heard >= report.NodeDownNs:
			return outdatedRank
		case peer.id == owner:
			return ownerRank
		case peer.id < x.out.self:
			return lowerIDRank
		}
		return higherIDRank
	}
	return func(yield func([]nvme.Session, bool) bool) {
		for rank := range outdatedRank + 1 {
			for i := range x.book.rows {
				peer := &x.book.rows[i]
				if peer.id == x.out.self || x.out.now-peer.heard > silentPeerNs || rankOf(peer) != rank {
					continue
				}
				if !yield(peer.reports.sessions.byVolume[id], rank < higherIDRank && owner != x.out.self) {
					return
				}
			}
		}
	}
}

// reportHosts is called for each heartbeat. The target is nil if this node does not listen.
func (b *peerBook) reportHosts(tg *target.Target, sync *wire.ReportSync, out *outlet) {
	if tg == nil {
		return
	}
	t := &b.own
	changes := tg.ChangedSessions()
	for id := range changes {
		b.hosts.connected(out.now, id, t.controllers.byVolume[id])
	}
	t.addSessions(sync, changes)
	sync.ShutDown = tg.TakeShutdowns()
	t.events.connections(t.controllers.byVolume, out)
	t.events.refusals(tg, out)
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

func (e *hostEvents) refusals(tg *target.Target, out *outlet) {
	if out.now < e.refusalsDueNs {
		return
	}
	last := tg.TakeRefusals()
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
