package core

import (
	"errors"
	"slices"

	"clade/cluster/core/lease"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/membership/plan"
	"clade/raid"
)

// bootStep proposes NodeBoot until this process has a term. If the previous process's term has to
// be revoked first, the leader does so automatically, as no heartbeats come for it. If this node
// leads, it begins here.
func (n *Node) bootStep() {
	ask, held := n.lease.Step(n.now, n.group.State())
	if held != 0 && n.group.IsLeader() {
		n.leader.revoke.Start(n.opt.ID, held)
	}
	if ask != nil {
		ask.Info = n.opt.Info.At(n.group.State().FeatureLevel)
		ask.Physical = !n.opt.Virtual && n.group.State().Has(membership.CapAutoStrict)
		n.ready.proposeRepeated(ask)
	}
	n.book.machine.step(&n.ready, n.front, n.lease.Term(), n.opt.Info.Machine)
	n.nvme.recordListeners(n.lease.Term(), n.opt.NVMe.Listeners)
}

// termApplied is called when NodeBoot, NodeDead or NodeRevoke has applied. The id of a NodeBoot
// tells whether this process proposed it.
func (n *Node) termApplied(r *membership.Result) {
	if r.Type == "node_boot" && r.By == n.opt.ID && n.ready.ids.made(r.ID) && n.Divergence() == nil {
		began, refused := n.lease.Booted(r)
		if refused != nil {
			n.ready.event(Event{Kind: EventRefused, Text: "the cluster does not admit this node: " + refused.Error()})
		}
		if began {
			id := n.ready.ids.next()
			n.lease.StoreTerm(id)
			n.ready.Meta = append(n.ready.Meta, MetaWrite{ID: id, Term: r.Term})
			n.ready.event(Event{Kind: EventBooted, Node: n.opt.ID})
		}
	}
	if r.OK() {
		n.nodeTermMoved(r.Node)
	}
}

// whyRefused says why the cluster does not admit this node and what to do about it; nil if it does,
// or has not answered.
func whyRefused(removed bool, err error) *report.Problem {
	p := &report.Problem{Key: report.RefusedKey}
	switch {
	case removed:
		p.What = "this node was removed from the cluster"
		p.Do = "to use this machine again, join with a new data directory: clade join"
		return p
	case err == nil:
		return nil
	case errors.Is(err, membership.ErrExists):
		p.Do = "give it an address of its own (advertise in config.toml, or clade serve --advertise), " +
			"and restart it; if the other node is moving too, restart that node at its new address"
	case errors.Is(err, membership.ErrFeature):
		p.Do = "install the release that the other nodes run, and restart this node"
	default:
		p.Do = "correct config.toml, and restart this node"
	}
	p.What = "the cluster does not admit this node: " + err.Error()
	return p
}

// termEnded discards everything that depends on the term. The same process may then ask for a new
// one (A.2).
func (n *Node) termEnded() {
	n.lease.End()
	n.ready.event(Event{Kind: EventTermEnded, Node: n.opt.ID})
	n.checkOwners(n.vols)
}

// MetaStored says that a MetaWrite is durable.
func (n *Node) MetaStored(nowNs int64, id uint64) {
	n.tick(nowNs)
	if n.lease.TermStored(id, n.group.State().Voters) {
		n.beatAfter(n.opt.HeartbeatNs)
		n.checkOwners(n.vols)
		return
	}
	if to, reply, ok := n.lease.Stored(id); ok {
		n.sendRevokeReply(to, reply)
	}
}

// beatAfter sends a heartbeat, which asks all members for a lease, if the last one is at least ns
// old. Its send time is the time of the last input, which was read before, as the lease requires.
func (n *Node) beatAfter(ns int64) {
	beat, end := n.lease.Due(n.now, ns)
	if end != nil {
		n.ready.proposeRepeated(end)
	}
	if !beat || n.standsAside() {
		return
	}
	m := &n.book.machine
	hb := &wire.Heartbeat{Heartbeat: n.lease.Beat(n.now), Release: n.opt.Release,
		LogHung: n.lease.Log.MayHang(n.now),
		Paths:   n.san.Report(n.now, n.group.State()), Silent: n.san.Silence(n.now, n.group.State()),
		Disks: n.disks.open, Reach: n.reach(), Copied: n.copies.own, Peers: slices.Clone(n.peers.conn),
		Sync: n.book.own.refresh(n.now, n.vols, n.front, &n.san), NoSpace: n.vols.noSpace(n.front),
		Clients: n.front.Clients.Reports(n.now), Load: n.book.load(n.now, n.opt.ID, n.front, n.vols, n.disks.notes),
		Space: m.LowSpace, WallMs: m.wallMs(n.now), Settings: m.Settings, Links: m.Links}
	hb.Duties, hb.Notices, hb.NoBackupAgent = m.Duties, m.Notices, m.NoBackupAgent
	hb.Violations = m.Violations[:min(len(m.Violations), violationsReported)]
	hb.ClusterMbit, hb.Physical = m.ClusterMbit, !n.opt.Virtual
	if n.leader.planner != nil {
		hb.LinkHolds = n.leader.planner.LinkHolds(n.now)
	}
	if hb.Load != nil {
		hb.Load.Log = n.lease.Log.Times(n.now)
	}
	hb.Apart = n.peers.apart(n.group.State())
	n.book.reportHosts(n.nvme.target, &hb.Sync, &n.ready)
	hb.Sync.Follows = n.book.followed()
	hb.Sync.Activity = n.front.Scheduler().Activity(n.now, n.disks.verdicts)
	n.heartbeatFrom(n.opt.ID, hb) // which adds the last fields
	mayComplete := n.book.own.mayComplete(n.now)
	for i := range n.group.State().Nodes {
		id := n.group.State().Nodes[i].ID
		if id == n.opt.ID {
			continue
		}
		form := hb
		if mayComplete {
			form = n.book.heartbeatFor(n.now, id, hb)
		}
		if mayComplete && form == hb && !n.peers.up(id) { // a relay of an earlier release would drop hb.Sync
			form = n.book.own.complete(hb)
		}
		n.peers.control(n.group.State(), id, &wire.PeerMessage{Heartbeat: form})
	}
}

// standsAside reports whether this node should give up leadership and volumes: its log hangs, and a
// majority of other nodes has working logs. If all logs hang, no node could take anything over.
func (n *Node) standsAside() bool {
	return n.lease.Log.Hangs(n.now) && n.group.State().Voters.Majority(func(id raid.NodeID) bool {
		h := n.book.last(id)
		return id != n.opt.ID && h != nil && h.hb != nil && !h.hb.LogHung && n.now-h.heard < plan.SuspectNs
	})
}

// heartbeatFrom answers a lease holder and notes the state of its node.
func (n *Node) heartbeatFrom(from raid.NodeID, hb *wire.Heartbeat) {
	if hb.Node != from {
		n.bad("heartbeat of node %d from node %d", hb.Node, from)
		return
	}
	if from != n.opt.ID {
		if h := n.book.last(hb.Node); (h == nil || h.term != hb.Term) && n.front.Clients.Remind(n.now) {
			// That node asks for its first lease, without which it cannot own a volume: so it hears
			// of them before.
			n.beatAfter(0)
		}
		n.front.Clients.Reported(n.now, hb.Clients)
		n.front.Scheduler().PeerActivity(n.now, hb.Sync.Activity)
	}
	if hb.Sync.Activity.ReportsFailingDisk() {
		n.front.Schedule.EndWaits()
	}
	n.noteHealth(from, hb)
	ack, ok := n.lease.Heartbeat(n.now, n.group.State(), hb.Heartbeat)
	if !ok {
		return
	}
	if from == n.opt.ID {
		n.lease.Ack(n.now, ack)
		return
	}
	n.peers.control(n.group.State(), from, &wire.PeerMessage{HeartbeatAck: &ack})
	// If half of the time until our own heartbeat has passed, it goes along with the answer. So all
	// nodes come to send heartbeats at the same time, and each wakes up once for several messages.
	n.beatAfter(n.opt.HeartbeatNs / 2)
}

// revokeFrom answers the leader's request to end a term.
func (n *Node) revokeFrom(from raid.NodeID, q lease.RevokeRequest) {
	reply, ok, write := n.lease.Revoke(n.now, q)
	if write != nil {
		id := n.ready.ids.next()
		n.lease.StoreRevoked(id, write, from)
		rev := write.Revoked
		n.ready.Meta = append(n.ready.Meta, MetaWrite{ID: id, Revoked: &rev})
	}
	if ok {
		n.sendRevokeReply(from, reply)
	}
}

func (n *Node) sendRevokeReply(to raid.NodeID, r lease.RevokeReply) {
	if to == n.opt.ID {
		n.leader.revoke.Reply(n.now, r)
		return
	}
	n.peers.control(n.group.State(), to, &wire.PeerMessage{RevokeReply: &r})
}

// ClockJumped says that the host's wall clock has moved against CLOCK_BOOTTIME: either it was set,
// or CLOCK_BOOTTIME was paused. The voters are asked immediately.
func (n *Node) ClockJumped(nowNs int64) {
	n.tick(nowNs)
	n.nvme.clockJumped()
	leased := n.lease.ClockJumped(n.now)
	if leased {
		n.beatAfter(0)
	}
	// If it is valid now, this node alone is a majority, so no other clock can tell.
	n.front.ClockJumped(leased && !n.lease.Valid(n.now))
}
