package core

import (
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// replicationNews is the leader's latest report on replication to other clusters. Only the leader
// talks to those clusters, but every node reports the status.
type replicationNews report.News

// take keeps news that comes from the leader. The leader itself also forwards it.
func (t *replicationNews) take(nowNs int64, r wire.AdminRequest, lead raid.NodeID, p *peerTable, s *membership.State) {
	if r.From != lead {
		return
	}
	t.JSON, t.AtNs = r.Body, nowNs
	for i := range s.Nodes {
		if to := s.Nodes[i].ID; lead == p.self && to != p.self {
			p.control(s, to, &wire.PeerMessage{Admin: &r})
		}
	}
}
