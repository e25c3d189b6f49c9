package core

import (
	"slices"

	"clade/cluster/core/wire"
	"clade/raid"
)

// A lag check replaces a barrier on a node that is up to date, and writes nothing. The first
// committed entry that this node has not applied would be in the logs of a majority of the voters.
// So there is none if a majority's logs end within what this node has applied. Older releases
// refuse the request, and the check then fails.

// askLogEnds starts or repeats a lag check, or answers that of another node.
func askLogEnds(n *Node, r wire.AdminRequest) {
	view := n.group.View()
	own := wire.AdminReply{Applied: view.Last}
	if r.From != n.opt.ID {
		n.adminEnd(r, own)
		return
	}
	for _, m := range view.Members {
		if !m.Learner && m.Node != n.opt.ID {
			n.peers.control(n.group.State(), m.Node, &wire.PeerMessage{Admin: &r})
		}
	}
	countLogEnd(n, r, n.opt.ID, own)
}

func countLogEnd(n *Node, r wire.AdminRequest, from raid.NodeID, reply wire.AdminReply) {
	view := n.group.View()
	i := slices.IndexFunc(n.admin.open, func(a adminOpen) bool { return a.is(&r) })
	if i < 0 {
		return
	}
	if reply.Err != "" || reply.Applied > view.Applied {
		n.adminEnd(r, wire.AdminReply{Err: "this node may lag behind its cluster"})
		return
	}
	a := &n.admin.open[i]
	a.notAhead = append(a.notAhead, from)
	margin := 0
	for _, m := range view.Members {
		switch {
		case m.Learner:
		case slices.Contains(a.notAhead, m.Node):
			margin++
		default:
			margin--
		}
	}
	if margin > 0 {
		n.adminEnd(r, wire.AdminReply{})
	}
}
