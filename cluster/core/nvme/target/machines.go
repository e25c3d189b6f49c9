package target

import (
	"fmt"
	"net/netip"
	"slices"

	"clade/cluster/core/nvme"
)

// The clone of a virtual machine has the original's NQN and key, and would corrupt its file system.
// So a node gives I/O queues to only one machine of each attachment: the one that is connected
// here, or else to a peer. Two machines can still log in at different nodes before the reports have
// arrived. The node of lower rank then disconnects its machine (N13).

const (
	// reportsDueNs after a login, the heartbeats of the peers have shown any simultaneous one.
	reportsDueNs = 200 * ms
	// refusedShownNs is how long status shows a refused machine after the last attempt.
	refusedShownNs = 120 * second
	refusedMax     = 8
	// reconnectNs is how long a winner that has timed out keeps its place. Linux waits 10 s.
	reconnectNs = 15 * second
)

// rivals is an attachment's state for N13.
type rivals struct {
	refused []nvme.Session
	expiry  timer // of refused
	review  timer

	winner        nvme.Session // it was heard after a refusal, so the refused machine is not its reboot
	winnerUntilNs int64
}

// session describes a controller whose I/O queue is, or would be, q.
func (c *controller) session(q *conn, state nvme.SessionState) nvme.Session {
	s := c.subsystem
	return nvme.Session{Host: s.HostName, Attachment: s.Index, HostID: c.hostID, From: q.from.String(), State: state}
}

// sessions describes the live controllers.
func (s *subsystem) sessions() (sessions []nvme.Session) {
	state := nvme.SessionLive
	if s.ended {
		state = nvme.SessionEnded
	}
	for _, c := range s.controllers {
		if !c.live() {
			continue
		}
		x := c.session(c.io, state)
		x.OldKey = c.usesOldKey()
		x.Ambiguous = c.sharesListener()
		x.ReadOnly = c.readOnly
		if !slices.Contains(sessions, x) {
			sessions = append(sessions, x)
		}
	}
	return sessions
}

// sharesListener reports whether the host also uses c's listener from another address. Each must
// have been heard after the other's login, which rules out a host that has changed its address.
func (c *controller) sharesListener() bool {
	return slices.ContainsFunc(c.subsystem.controllers, func(other *controller) bool {
		simultaneous := min(c.heardNs, other.heardNs) > max(c.ioSinceNs, other.ioSinceNs)
		return simultaneous && other.live() && other.io.listener == c.io.listener && other.io.from != c.io.from
	})
}

// usedElsewhere reports whether an attachment is connected, but not from this address. A node
// cannot tell a clone with the same host ID from a second port, but the machine that asks can: it
// knows whether it has a path already.
func (t *Target) usedElsewhere(s *subsystem, from netip.Addr) bool {
	reported, _ := t.peerSessions(s)
	connected := append(s.sessions(), reported...)
	isAsker := func(x nvme.Session) bool { return x.From == from.String() }
	return len(connected) > 0 && !slices.ContainsFunc(connected, isAsker)
}

// peerSessions returns an attachment's live sessions on the highest-ranking peer that has any.
func (t *Target) peerSessions(s *subsystem) (sessions []nvme.Session, outranks bool) {
	for reported, outranks := range t.node.PeerSessions(s.volume.ID) {
		for _, x := range reported {
			if x.State == nvme.SessionLive && x.Attachment == s.Index && x.Host == s.HostName {
				sessions = append(sessions, x)
			}
		}
		if len(sessions) > 0 {
			return sessions, outranks
		}
	}
	return nil, false
}

// admitMachine decides whether q may become the I/O queue of c, and records a refusal. The admin
// queue has authenticated by then, so a stranger cannot raise the alarm.
func (t *Target) admitMachine(c *controller, q *conn) bool {
	s := c.subsystem
	t.yieldToPeers(s)
	connected := s.sessions()
	if len(connected) == 0 {
		connected, _ = t.peerSessions(s)
	}
	if len(connected) == 0 && t.now < s.rivals.winnerUntilNs {
		connected = []nvme.Session{s.rivals.winner}
	}
	x := c.session(q, nvme.SessionLive)
	if len(connected) == 0 || slices.ContainsFunc(connected, x.SameMachine) {
		return true
	}
	t.recordRival(c, q, connected[0])
	return false
}

// yieldToPeers disconnects this node's machine if a node of higher rank has another.
func (t *Target) yieldToPeers(s *subsystem) {
	winners, outranks := t.peerSessions(s)
	wins := func(x nvme.Session) bool { return slices.ContainsFunc(winners, x.SameMachine) }
	if !outranks || s.ended || slices.ContainsFunc(s.sessions(), wins) {
		return
	}
	for _, c := range s.controllers {
		if c.live() {
			t.recordRival(c, c.io, winners[0])
			t.stopIO(c)
		}
	}
}

// heardFrom is called for each admin command of a live controller.
func (t *Target) heardFrom(c *controller) {
	shared := c.sharesListener()
	c.heardNs = t.now
	if c.sharesListener() != shared {
		t.presence.touch(c.subsystem)
	}
	// A clone that retries constantly must not win when the original stalls.
	if r := &c.subsystem.rivals; len(r.refused) > 0 {
		r.winner = c.session(c.io, nvme.SessionLive)
		r.winnerUntilNs = t.now + c.keepAliveNs + reconnectNs
	}
	t.yieldToPeers(c.subsystem)
}

// reviewLogin looks for a simultaneous login. Keep Alive does so too, in case a report is late.
func (t *Target) reviewLogin(s *subsystem) {
	s.rivals.review.fire = func() { t.yieldToPeers(s) }
	t.timers.set(&s.rivals.review, t.now+reportsDueNs)
}

func (t *Target) recordRival(c *controller, q *conn, winner nvme.Session) {
	s := c.subsystem
	r := &s.rivals
	x := c.session(q, nvme.SessionRefused)
	r.refused = append(without(r.refused, x), x)
	r.refused = r.refused[max(len(r.refused)-refusedMax, 0):]
	r.expiry.fire = func() {
		r.refused = nil
		t.presence.touch(s)
	}
	t.timers.set(&r.expiry, t.now+refusedShownNs)
	t.presence.touch(s)
	t.presence.refuse(q, fmt.Sprintf("another machine, at %s, is connected as host %s", winner.From, s.HostName))
}
