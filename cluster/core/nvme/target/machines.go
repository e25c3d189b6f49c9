package target

import (
	"fmt"
	"slices"

	"clade/cluster/core/nvme"
	"clade/raid/rule"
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
		if !slices.Contains(sessions, x) {
			sessions = append(sessions, x)
		}
	}
	return sessions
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
	if len(connected) == 0 && !rule.Off("N13_PEERS") {
		connected, _ = t.peerSessions(s)
	}
	if len(connected) == 0 && t.now < s.rivals.winnerUntilNs && !rule.Off("N13_STALL") {
		connected = []nvme.Session{s.rivals.winner}
	}
	x := c.session(q, nvme.SessionLive)
	if len(connected) == 0 || slices.ContainsFunc(connected, x.SameMachine) || rule.Off("N13_MACHINE") {
		return true
	}
	t.recordRival(c, q, connected[0])
	return false
}

// yieldToPeers disconnects this node's machine if a node of higher rank has another.
func (t *Target) yieldToPeers(s *subsystem) {
	winners, outranks := t.peerSessions(s)
	wins := func(x nvme.Session) bool { return slices.ContainsFunc(winners, x.SameMachine) }
	if !outranks || s.ended || slices.ContainsFunc(s.sessions(), wins) || rule.Off("N13_YIELD") {
		return
	}
	for _, c := range s.controllers {
		if c.live() {
			t.recordRival(c, c.io, winners[0])
			t.stopIO(c)
		}
	}
}

// heardFrom keeps a clone that retries constantly from winning when the original stalls.
func (t *Target) heardFrom(c *controller) {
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
