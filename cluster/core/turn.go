package core

import "clade/raid/rule"

// clockErrorNs exceeds the error with which a driver derives CLOCK_BOOTTIME from another clock.
const clockErrorNs = ms

// Turn lets the node do what is due, and returns the effects since the last call. nowNs must have
// been read after the last input returned: for every answer and announcement the serving rule of
// A.2 is evaluated here, when its content is complete; nothing is checked after that.
func (n *Node) Turn(nowNs int64) *Effects {
	if !rule.Assert(nowNs >= n.now-clockErrorNs, "the clock is read after the last input") {
		nowNs = n.now
	}
	n.tick(nowNs)
	n.Frames(n.now, n.front.Begin(n.ready.last.sent.mayReuse()))
	n.nvme.proposeBarrier()
	n.nvme.expireKeys(&n.lease)
	n.runOwners()
	n.ready.Frames = n.front.Turn(nowNs, n.ready.Frames)
	if valid, changed := n.front.FollowLease(); changed {
		text := "the lease is valid"
		if !valid {
			text = "the lease is not valid: this node answers no host"
		}
		n.ready.event(Event{Kind: EventLease, Text: text})
		for v := range n.vols.ready(n.front) {
			if v.Owner != nil && !valid {
				n.runOwner(v) // the owner keeps running, so its requests and proposals must be sent
			}
		}
	}
	n.nvme.turn(n.vols, n.lease.Term())
	n.takeFront()
	n.book.own.stale = n.front.Schedule.Retire(n.book.own.stale)
	n.front.HandOver()
	out := n.ready.flush()
	out.Stop = n.group.Stopped()
	if n.lease.Valid(n.now) {
		out.UntilNs = n.lease.EndNs()
	}
	out.NextNs = n.nextNs()
	out.RestNs = n.front.RestNs()
	return out
}

// nextNs returns when the driver should call Tick. Only a Tick postpones it, never Turn itself, or
// a node that is always busy would never get a Tick. Writes that wait for group commit are the
// exception: their time is exact.
func (n *Node) nextNs() int64 {
	t := min(n.group.NextTickNs(), n.lease.NextNs(n.opt.HeartbeatNs))
	l := &n.leader
	following := n.lease.Begun() && l.was != 0 && l.was != n.opt.ID
	if following && len(l.deaths) == 0 && len(n.admin.open) == 0 {
		// This node follows a leader and has nothing to repeat, so Raft's ticks can wait for the
		// next heartbeat or beacon.
		t = min(n.group.RestNs(), n.lease.NextNs(n.opt.HeartbeatNs), n.san.NextNs())
		if end := n.lease.EndNs(); end > n.now {
			t = min(t, end)
		}
	}
	if at := l.leaderDeadlineNs(n.group.State(), &n.lease); at != 0 {
		t = min(t, at)
	}
	tick, form := n.front.NextNs()
	t = min(t, tick)
	if r := n.leader.revoke.NextNs(); r != 0 {
		t = min(t, r)
	}
	t = max(t, n.tickedNs+ms/2)
	if form != 0 {
		t = min(t, form)
	}
	return n.nvme.nextNs(t)
}
