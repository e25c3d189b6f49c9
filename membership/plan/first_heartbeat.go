package plan

import (
	"clade/membership"
	"clade/raid"
	"clade/raid/backoff"
)

// A node sends the first heartbeat of a term only after it has written the term to its Raft log and
// to its state file. With a slow system disk, each of its terms would be revoked before that.
// Waiting delays no failover, because a node gets no volume before its first heartbeat.
const (
	firstHeartbeatWrites = 5
	firstHeartbeatMaxNs  = 60e9
)

// unheardTerms has the nodes whose last terms were suspected before their first heartbeat.
type unheardTerms map[raid.NodeID]unheardTerm

type unheardTerm struct {
	term   raid.Term // the last one
	nextNs int64     // how long to wait in the next term
}

// awaits reports whether the first heartbeat of a node's term may still come. The leader's own log
// gives the first estimate.
func (u unheardTerms) awaits(h *Health, n *membership.Node, nowNs int64) bool {
	nh, last := h.node(n.ID), u[n.ID]
	if nh == nil || nh.Resets || last.term == n.Term {
		return false
	}
	if nh.Term >= n.Term {
		delete(u, n.ID)
		return false
	}
	return nowNs-nh.TermNs < max(last.nextNs, firstHeartbeatWrites*h.LogWriteNs)
}

// suspected doubles the wait for a node's next term, if the present one has sent no heartbeat.
func (u unheardTerms) suspected(h *Health, n *membership.Node) {
	nh, last := h.node(n.ID), u[n.ID]
	if nh != nil && !nh.Resets && nh.Term < n.Term && last.term != n.Term {
		u[n.ID] = unheardTerm{n.Term, backoff.New[int64](1e9, firstHeartbeatMaxNs).Next(last.nextNs)}
	}
}
