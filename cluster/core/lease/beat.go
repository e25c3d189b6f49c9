package lease

import (
	"clade/membership"
	"clade/raid"
)

// NextNs returns when the next heartbeat is due at the given interval.
func (l *Lease) NextNs(every int64) int64 {
	if l.holder == nil {
		return 1 << 62
	}
	return l.beatNs + every
}

// BeatNow makes a heartbeat due immediately.
func (l *Lease) BeatNow() { l.beatNs = 0 }

// Due reports whether to send a heartbeat, as the last one is at least ns old. If the term can
// never be valid again, there is a command to propose instead: a living process may prove the end
// of its own term.
func (l *Lease) Due(nowNs, ns int64) (beat bool, end *membership.NodeDead) {
	if l.holder == nil || (l.beatNs != 0 && nowNs-l.beatNs < ns) {
		return false, nil
	}
	if l.holder.Over() != "" {
		if l.beatNs != 0 && nowNs-l.beatNs <= retryNs {
			return false, nil
		}
		l.beatNs = nowNs
		return false, &membership.NodeDead{Node: l.node, Term: l.term}
	}
	l.beatNs = nowNs
	return true, nil
}

// Beat returns the heartbeat that asks all members for a lease, this node included. nowNs counts as
// its send time, so it must have been read before.
func (l *Lease) Beat(nowNs int64) Heartbeat {
	hb := l.holder.Send(nowNs)
	hb.NeedNs = l.need.ns(nowNs)
	return hb
}

// BeatIn makes the next heartbeat due after ns at the latest, at the given interval.
func (l *Lease) BeatIn(nowNs, ns, every int64) { l.beatNs = min(l.beatNs, nowNs+ns-every) }

// Ack takes a voter's answer to a heartbeat. It reports whether the clock was paused, so that the
// lease is void and the next heartbeat should be sent immediately.
func (l *Lease) Ack(nowNs int64, a HeartbeatAck) (void bool) {
	if l.holder == nil {
		return false
	}
	since := l.holder.SinceNs()
	void = l.holder.Ack(nowNs, a)
	switch {
	case l.holder.SinceNs() == since:
	case since == 0:
		l.need.fromNs = nowNs + needBeginNs
	default:
		l.need.waited(nowNs, nowNs-since)
	}
	return void
}

// Heartbeat answers a lease holder as a voter; false: no answer. A voter that lost its directory,
// or runs on a backup of it, has forgotten what it revoked. So terms that have ended in the applied
// state count as revoked too, and it promises nothing until it has caught up with the log.
func (l *Lease) Heartbeat(nowNs int64, s *membership.State, hb Heartbeat) (ack HeartbeatAck, ok bool) {
	if !l.boot.current {
		return ack, false
	}
	if row := s.Node(hb.Node); row != nil {
		l.voter.Ended(hb.Node, row.Term)
	}
	return l.voter.Heartbeat(nowNs, hb)
}

// Revoke answers the leader's request to end a term, if ok. If there is a write, the caller has to
// make it durable, and the answer comes from Stored: see StoreRevoked.
func (l *Lease) Revoke(nowNs int64, q RevokeRequest) (reply RevokeReply, ok bool, write *RevokeWrite) {
	return l.voter.Revoke(nowNs, q)
}

// StoreRevoked says which write makes a promise of the voter durable, and who waits for it.
func (l *Lease) StoreRevoked(id uint64, w *RevokeWrite, to raid.NodeID) {
	l.writes = append(l.writes, voterWrite{id: id, voter: w.ID, to: to})
}

// Stored returns the answer that waited for a write, if ok, and the node that it goes to.
func (l *Lease) Stored(id uint64) (to raid.NodeID, reply RevokeReply, ok bool) {
	for i, w := range l.writes {
		if w.id == id {
			l.writes = append(l.writes[:i:i], l.writes[i+1:]...)
			reply, ok = l.voter.Stored(w.voter)
			return w.to, reply, ok
		}
	}
	return 0, reply, false
}

// ForgetFormer forgets the lease promises to nodes that have left the cluster.
func (l *Lease) ForgetFormer(s *membership.State) { l.voter.ForgetFormer(s) }
