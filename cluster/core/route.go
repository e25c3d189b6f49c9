package core

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"clade/cluster/core/wire"
	"clade/raid"
	"clade/raid/owner"
	"clade/raid/rule"
)

// PeerUp says that a peer is connected.
func (n *Node) PeerUp(nowNs int64, id raid.NodeID) {
	n.tick(nowNs)
	if !rule.Assert(!n.peers.up(id), "PeerDown precedes the next PeerUp") {
		n.PeerDown(nowNs, id, false) // messages may have been lost, so the disks' streams must restart
	}
	i, _ := slices.BinarySearch(n.peers.conn, id)
	n.peers.conn = slices.Insert(n.peers.conn, i, id)
	n.front.Known.Peers = n.peers.conn
	n.sendHistory(id)
	n.vols.connected(n.now, n.group.State().DisksOf(id), true)
	n.vols.alive(n.now, n.peers.alive(n.disks.open, n.group.State()))
	if id == n.leader.silent {
		n.leader.silent = 0
	}
	n.lease.BeatNow()
	n.beatAfter(n.opt.HeartbeatNs)
}

// PeerDown says that the connection to a peer has broken. reset says that the peer's kernel closed
// it, or refuses new ones. That proves no death, but is reason enough to ask the voters immediately
// (B: C4).
func (n *Node) PeerDown(nowNs int64, id raid.NodeID, reset bool) {
	n.tick(nowNs)
	if i, ok := slices.BinarySearch(n.peers.conn, id); ok {
		n.peers.conn = slices.Delete(n.peers.conn, i, i+1)
		n.front.Known.Peers = n.peers.conn
	}
	n.front.Schedule.Yield()
	n.vols.connected(n.now, n.group.State().DisksOf(id), false)
	n.vols.alive(n.now, n.peers.alive(n.disks.open, n.group.State()))
	n.group.Unreachable(id)
	delete(n.histories.peers, id)
	delete(n.histories.upgraded, id)
	delete(n.histories.estranged, id)
	if reset {
		if h := n.book.last(id); h != nil { // last does not create a row: that of a removed node would stay forever
			h.resets = true
		}
		n.leaderLost(id)
	}
	n.takeGroup()
	n.plan()
}

// diskMoved tells every owner to look for a disk again, as it may be attached to another node now.
func (n *Node) diskMoved(d raid.DiskID) {
	row := n.group.State().Disk(d)
	if row == nil {
		return
	}
	up := n.peers.up(row.Node)
	if row.Node == n.opt.ID {
		up = n.disks.open.Has(d)
	}
	n.vols.tell(d, func(o *owner.Owner) { o.Connected(n.now, d, up) })
}

// reach returns the disks that this node can use now.
func (n *Node) reach() raid.DiskSet { return n.peers.reach(n.disks.open, n.group.State()) }

// DiskHasSpace says that a local disk may now have space for shards that it has refused. If volumes
// do without the disk at the moment, they ask it when it is used again.
func (n *Node) DiskHasSpace(nowNs int64, d raid.DiskID) {
	n.tick(nowNs)
	if n.disks.open.Has(d) {
		n.disks.sendAll(n.group.State(), d)
	}
}

// DiskState says that a local disk can be used, or no longer can. has says what it holds.
func (n *Node) DiskState(nowNs int64, d raid.DiskID, up bool, has []raid.Holding, why string) {
	n.tick(nowNs)
	if up {
		n.disks.open = n.disks.open.With(d)
	} else {
		n.disks.open = n.disks.open.Without(d)
	}
	n.ready.event(Event{Kind: EventDisk, Disk: d, Text: why, Bad: !up})
	if row := n.group.State().Disk(d); row == nil || row.Node == n.opt.ID {
		// Otherwise its number belongs to a disk of another node by now.
		n.vols.tell(d, func(o *owner.Owner) { o.Connected(n.now, d, up) })
	}
	n.disks.odd = slices.DeleteFunc(n.disks.odd, func(o strayShards) bool { return o.disk == d })
	for _, v := range n.vols {
		v.making = slices.DeleteFunc(v.making, func(m making) bool { return m.disk == d })
	}
	if !up {
		for _, r := range n.disks.lost(d) {
			n.routeReply(r)
		}
		// Requests that are still queued for the disk must not reach it if it is opened again
		// immediately: its owners have been told that it is gone, and would not expect the answers.
		n.ready.Disk = slices.DeleteFunc(n.ready.Disk, func(r raid.DiskRequest) bool { return r.Env().Disk == d })
		return
	}
	n.countCopies() // the disk is among those that take backups
	for _, h := range has {
		if n.State().Discarded(d, h.Vol, h.Start) && !n.State().Orphaned(d, &h) {
			n.disks.deleteOn(d, h.Vol)
			continue
		}
		n.disks.odd = append(n.disks.odd, strayShards{disk: d, Holding: h})
	}
	n.disks.sendAll(n.group.State(), d)
	n.disks.settle(n.group.State())
}

// routeRequest sends an owner's request to the node that has the disk.
func (n *Node) routeRequest(r raid.DiskRequest) {
	row := n.group.State().Disk(r.Env().Disk)
	switch {
	case row == nil:
	case row.Node == n.opt.ID:
		n.localRequest(n.opt.ID, r)
	default:
		n.peers.send(row.Node, &wire.PeerMessage{Request: r})
	}
}

// localRequest hands a request to a local disk, or answers that the disk is gone.
func (n *Node) localRequest(from raid.NodeID, r raid.DiskRequest) {
	e := r.Env()
	e.From = from
	open := n.disks.open.Has(e.Disk) && !n.disks.keeps(n.group.State(), e.Disk, e.Vol) &&
		n.histories.mayUseDisks(n.State(), from)
	switch r := r.(type) {
	case *raid.ReqPrepare:
		if !r.Late && (from == n.opt.ID || n.peers.prompt(from, n.now)) {
			n.peers.receipts.note(r, n.now)
		}
	case *raid.ReqStart:
		if open && from != n.opt.ID {
			n.disks.opened(r)
		}
	}
	if open {
		n.ready.Disk = append(n.ready.Disk, r)
		return
	}
	gone := &raid.DiskReply{Kind: raid.RepNack, Nack: raid.NackGone, Vol: e.Vol, Disk: e.Disk, Epoch: e.Epoch,
		Stream: e.Stream,
		ID:     e.ID, To: from, Err: "the disk is not open on this node"}
	if from == n.opt.ID { // the owner is running just now and cannot take an answer: runOwners delivers it later
		n.disks.gone = append(n.disks.gone, gone)
		return
	}
	n.routeReply(gone)
}

// DiskReplies takes the answers of local disks.
func (n *Node) DiskReplies(nowNs int64, replies []raid.DiskReply) {
	n.tick(nowNs)
	for i := range replies {
		r := &replies[i]
		if r.Kind == raid.RepShards || r.Kind == raid.RepNack {
			v := n.vols.of(r.Vol)
			if v != nil && r.Nack == raid.NackNewer {
				n.floors.noteFork(r.Vol, r.Fork())
				v.keptTo = max(v.keptTo, v.Conf.Data.LastActive+1)
			}
			made, why := n.disks.shardsMade(n.now, n.group.State(), v, r)
			if why != "" {
				n.ready.event(Event{Kind: EventVolume, Volume: v.ID, Slot: v.Conf.Slot, Epoch: v.Conf.Data.Epoch,
					Disk: r.Disk,
					Text: "cannot make its new shards: " + why, Bad: true})
			}
			if v != nil && r.Kind == raid.RepShards && r.Fence != 0 {
				v.keptTo = max(v.keptTo, r.Fence)
				n.disks.sendKept(n.group.State(), v)
			}
			if made || r.Kind == raid.RepShards {
				continue
			}
		}
		if r.To != n.opt.ID { // it is queued for a peer, so it needs a copy; owners here do not keep the reply itself
			c := *r
			r = &c
		}
		n.routeReply(r)
	}
}

// routeReply brings a disk's answer to the owner that asked.
func (n *Node) routeReply(r *raid.DiskReply) {
	if r.To != n.opt.ID {
		n.peers.send(r.To, &wire.PeerMessage{Reply: r})
		return
	}
	n.takeReply(r)
}

// takeReply takes a disk's answer to a request of this node.
func (n *Node) takeReply(r *raid.DiskReply) {
	if !n.admin.surveyed(r) {
		n.vols.reply(n.now, r)
	}
}

// Peer takes a message from a connected peer.
func (n *Node) Peer(nowNs int64, from raid.NodeID, m *wire.PeerMessage) {
	n.tick(nowNs)
	ordered := m.Request != nil || m.Reply != nil || m.Passed != nil // the rest may take any route
	if ordered && !rule.Assert(n.peers.up(from), "no message follows its connection's PeerDown") {
		return
	}
	if m.History != nil && m.Relay == nil {
		n.compareHistory(from, m.History)
		if m.History.WantsState {
			n.offerState(from)
		}
		n.takeGroup()
		return
	}
	if n.estrangedFrom(from) {
		n.takeOffer(from, m)
		return
	}
	if n.Divergence() != nil {
		return
	}
	if m.Relay != nil {
		if m.Request != nil || m.Reply != nil { // a disk's stream must be one ordered connection
			n.bad("node %d relays a disk's message", from)
			return
		}
		if m.Relay.To != n.opt.ID {
			if m.Relay.From == from && n.peers.up(m.Relay.To) {
				n.peers.send(m.Relay.To, m)
			}
			return
		}
		from = m.Relay.From
		if from == n.opt.ID {
			n.bad("a relayed message claims to be this node's own")
			return
		}
	}
	s := n.group.State()
	// A new node may ask before this one has heard of it, a removed one may not.
	asks := m.Admin != nil || m.Raft.GetType() == raftpb.MsgProp
	membersOnly := m.Raft == nil && m.Dead == nil && m.Admin == nil
	outsider := s.Node(from) == nil && s.Initialised()
	if outsider && (membersOnly || (asks && s.Former(from))) {
		n.bad("message from node %d, which is not a member", from)
		return
	}
	n.dispatch(from, m)
}

func (n *Node) dispatch(from raid.NodeID, m *wire.PeerMessage) {
	switch {
	case m.Raft != nil:
		if err := n.group.Step(n.now, from, m.Raft); err != nil {
			n.bad("%v", err)
		}
		n.takeGroup()
	case m.Request != nil:
		n.localRequest(from, m.Request)
	case m.Reply != nil:
		taken := m.Taken // once the owner has taken the reply, m's memory may hold another message
		if row := n.group.State().Disk(m.Reply.Disk); row != nil && row.Node == from {
			n.takeReply(m.Reply)
		} else {
			n.bad("answer of disk %d from node %d, which does not have it", m.Reply.Disk, from)
		}
		if taken != nil {
			taken()
		}
	case m.Heartbeat != nil:
		if m.Relay == nil {
			n.peers.beat(from, n.now)
		}
		if n.peers.rooms.pair == nil || !n.book.last(from).knows(m.Heartbeat) { // between rooms it may come twice
			n.heartbeatFrom(from, m.Heartbeat)
		}
	case m.HeartbeatAck != nil:
		if m.HeartbeatAck.From == from && n.lease.Ack(n.now, *m.HeartbeatAck) {
			n.beatAfter(0)
			n.front.Mute() // their answers may be late by any time
		}
	case m.Revoke != nil:
		n.revokeFrom(from, *m.Revoke)
	case m.RevokeReply != nil:
		if m.RevokeReply.From == from {
			n.revokeReplyFrom(*m.RevokeReply)
		}
	case m.Dead != nil:
		if m.Dead.Node != from {
			// Only a node's own guardian can have seen its process end (A.2).
			n.bad("node %d speaks of the death of node %d", from, m.Dead.Node)
			return
		}
		n.deadFrom(*m.Dead)
	case m.Admin != nil:
		r := *m.Admin
		r.From = from
		n.adminFrom(r)
	case m.AdminReply != nil:
		switch r, ok := n.admin.ended(n.opt.ID, *m.AdminReply); {
		case ok && r.Kind == wire.KindLagCheck:
			countLogEnd(n, r, from, *m.AdminReply)
		case ok && m.AdminReply.Applied > n.group.Applied():
			n.admin.sent(n.now-adminRetryNs+askAgainNs, r, 0) // the leader then repeats its reply
		case ok:
			n.adminEnd(r, *m.AdminReply)
		}
	case m.GroupOrder != nil:
		n.leader.groups.obey(n, from, *m.GroupOrder)
	case m.GroupReport != nil:
		n.leader.groups.report(n, n.opt.ID, *m.GroupReport)
	case m.ReleaseVolume != nil:
		n.vols.release(n.now, *m.ReleaseVolume)
	case m.Fetch != nil:
		if parent := n.front.Mapped.MapOf(m.Fetch.Parent); parent != nil {
			parent.Fetches.Take(from, *m.Fetch)
		}
	case m.Fetched != nil:
		if clone := n.front.Mapped.MapOf(m.Fetched.Clone); clone != nil {
			clone.Origin.Fetched(m.Fetched)
		}
	case m.Passed != nil:
		if n.peers.prompt(from, n.now) {
			n.front.Passed(from, m.Passed)
		}
	}
}
