package core

import (
	"cmp"
	"fmt"
	"slices"

	"clade/cluster/core/groups"
	"clade/cluster/core/replication"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// groupDuty connects the coordinator of groups, which runs on the leader, with operators, Raft and
// the members' owners.
type groupDuty struct {
	coordinator *groups.Coordinator // nil: this node does not lead
	busy        bool                // run is in progress
}

// follow starts or ends the coordinator after an election.
func (d *groupDuty) follow(leads bool, s *membership.State, out *outlet) {
	switch {
	case !leads:
		d.coordinator = nil
	case d.coordinator == nil:
		d.coordinator = groups.New(fmt.Sprint(s.ID(), out.self, out.ids.last, out.now))
	}
}

func groupsNow(nowNs int64, book *peerBook, s *membership.State) groups.Now {
	return groups.Now{Ns: nowNs, Clock: book.readClock(nowNs), State: s}
}

// ask passes an operator's request to the leader.
func (d *groupDuty) ask(n *Node, r wire.AdminRequest, lead raid.NodeID) {
	switch {
	case d.coordinator != nil:
		d.coordinator.Start(groupsNow(n.now, &n.book, n.State()), r.ID, *r.Group, r.DryRun)
		if progressesSlowly(n) {
			d.coordinator.Renew(r.ID)
		}
		d.run(n)
	case r.From == n.opt.ID:
		n.peers.control(n.State(), lead, &wire.PeerMessage{Admin: &r})
	default:
		n.admin.forgetForwardedGroupRequests(n.opt.ID)
	}
}

// forgetForwardedGroupRequests is for a node that does not lead. The next leader executes or
// refuses such a request, so this node must not execute it after a later election.
func (t *adminTable) forgetForwardedGroupRequests(self raid.NodeID) {
	t.open = slices.DeleteFunc(t.open, func(a adminOpen) bool {
		return a.req.Kind == wire.KindGroup && a.req.From != self
	})
}

// step lets the coordinator follow the time and the applied state.
func (d *groupDuty) step(n *Node) {
	if d.coordinator != nil {
		if d.coordinator.IsReplica == nil {
			d.coordinator.IsReplica = func(id raid.VolumeID) bool {
				return n.vols.isReplica(n.now, &n.book, n.State().Volume(id))
			}
		}
		d.coordinator.Step(groupsNow(n.now, &n.book, n.State()))
		d.run(n)
	}
}

// isReplica reports whether the owner of a volume has last said that it is a replica.
func (l volumes) isReplica(nowNs int64, book *peerBook, conf *membership.Volume) bool {
	pool := cmp.Or(book.reported(nowNs, conf.Data), &wire.VolumeReport{}).Pool
	if v := l.of(conf.ID()); v != nil && v.Owner != nil {
		pool = v.Space
	}
	return pool != nil && pool.Replication != nil && pool.Replication.Role == replication.Replica
}

// report brings an owner's report to the coordinator on a node, which may be this one.
func (d *groupDuty) report(n *Node, to raid.NodeID, r groups.Report) {
	switch {
	case to != n.opt.ID:
		n.peers.control(n.State(), to, &wire.PeerMessage{GroupReport: &r})
	case d.coordinator != nil:
		d.coordinator.Report(groupsNow(n.now, &n.book, n.State()), r)
		d.run(n)
	}
}

// run executes the coordinator's effects. Owners on this node answer immediately, which causes
// further effects.
func (d *groupDuty) run(n *Node) {
	if d.busy {
		return
	}
	d.busy = true
	for more := true; more; {
		fx := d.coordinator.Take()
		more = len(fx.Orders) > 0
		for _, o := range fx.Orders {
			if o.To == n.opt.ID {
				d.obey(n, o.To, o.Order)
			} else {
				n.peers.control(n.State(), o.To, &wire.PeerMessage{GroupOrder: &o.Order})
			}
		}
		for _, c := range fx.Commands {
			n.ready.proposeRepeated(c)
		}
		for _, e := range fx.Events {
			event := Event{Kind: EventVolume, Volume: e.Vol, Text: e.Text, Bad: e.Failed, Deletes: e.Deletes}
			if v := n.State().Volume(e.Vol); v != nil {
				event.Slot = v.Slot
			}
			n.ready.event(event)
		}
		for _, r := range fx.Results {
			d.answer(n, r)
		}
	}
	d.busy = false
}

// answer ends an operator's request. A set that a recovery would forget is not reported yet (G9).
func (d *groupDuty) answer(n *Node, r groups.Result) {
	out := wire.AdminReply{Set: r.Set}
	if r.Err != nil {
		out = wire.Failed(r.Err)
	}
	out.Applied = n.group.Applied()
	end := func() {
		i := slices.IndexFunc(n.admin.open, func(a adminOpen) bool { return a.req.ID == r.Request })
		if i >= 0 {
			n.adminEnd(n.admin.open[i].req, out)
		}
	}
	if r.Set == nil || r.Set.Kind.Internal() {
		end()
		return
	}
	parity := 0
	for _, m := range r.Set.Members {
		if v := n.State().Volume(m.Vol); v != nil {
			parity = max(parity, v.MaxParity())
		}
	}
	n.front.Copies.After(n.now, n.State().Applied, parity, end)
}

// obey passes an order to the volume's owner, if that is here. A thick volume first gets its pool.
func (d *groupDuty) obey(n *Node, from raid.NodeID, o groups.Order) {
	v := n.vols.of(o.Vol)
	if v == nil || !v.Serving() || v.Epoch != o.Epoch || !n.lease.Valid(n.now) {
		return
	}
	if v.Map != nil {
		row := n.State().Groups.Begun(o.Set)
		if o.Step == groups.Prepare && row != nil && row.Kind == membership.SetBackup {
			v.pool.noteTightness(n.State(), v.Volume)
		}
		v.Map.Member.Obey(from, o)
		n.takeFront()
		return
	}
	if o.Step != groups.Prepare {
		return
	}
	v.Wake()
	if err := planFirstPart(v, n.State(), n.reach(), &n.ready); err != nil {
		d.report(n, from, o.Answer(err))
	}
}
