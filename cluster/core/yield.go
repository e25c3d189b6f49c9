package core

import (
	"go.etcd.io/raft/v3/raftpb"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// Two histories need no operator if one has only bookkeeping that the other lacks: see
// membership.ErrYielded. A node with that history asks a peer for its state, stores it, and
// restarts. Until then the two nodes are estranged: each ignores the other's messages. The restart
// ends their connection, so no stream continues with a gap.

// yieldsTo reports whether this node has to replace its log with the state of a peer, whose history
// ends in the given Raft term.
func (n *Node) yieldsTo(peer membership.History, term uint64) bool {
	if own := n.State().History(); own.Diverges(peer) {
		return own.YieldsTo(peer)
	}
	return n.group.TailConflicts(peer, term)
}

// mayYield reports whether this node may still take part in yielding, on either side.
func (n *Node) mayYield() bool {
	return n.Divergence() == nil && n.group.Stopped() == nil && !n.group.Replacing()
}

// estrangedFrom reports whether this node ignores a peer's messages.
func (n *Node) estrangedFrom(peer raid.NodeID) bool {
	_, estranged := n.histories.estranged[peer]
	return estranged || n.group.Replacing()
}

// settleByYielding reports whether this node or a connected peer will give up its history. The peer
// may have judged an earlier state of this node, so it gets the present one with each new verdict.
func (n *Node) settleByYielding(from raid.NodeID, h *wire.History) bool {
	if !n.mayYield() || h.Divergence != nil {
		return false
	}
	own, peer := n.State().History(), h.Own.History
	yields := n.yieldsTo(peer, h.Term)
	peerYields := own.Diverges(peer) && peer.YieldsTo(own)
	if !yields && !peerYields {
		return false
	}
	if asked, known := n.histories.estranged[from]; !known || asked != yields {
		n.histories.estranged[from] = yields
		verdict := n.History()
		verdict.WantsState = yields
		n.peers.send(from, &wire.PeerMessage{History: verdict})
	}
	return true
}

// offerState answers a peer that yields.
func (n *Node) offerState(to raid.NodeID) {
	if n.mayYield() && n.State().Node(to) != nil {
		n.peers.send(to, &wire.PeerMessage{Raft: n.group.Offer(to)})
	}
}

// takeOffer takes a message of an estranged peer. If that is the state for which this node has
// asked, it replaces the log. Both sides may have advanced since, so the node judges again.
func (n *Node) takeOffer(from raid.NodeID, m *wire.PeerMessage) {
	isOffer := m.Relay == nil && m.Raft.GetType() == raftpb.MsgSnap
	if !isOffer || !n.histories.estranged[from] || !n.mayYield() {
		return
	}
	theirs, err := n.group.Offered(m.Raft)
	if err != nil {
		n.bad("node %d: %v", from, err)
		return
	}
	own := n.State()
	h := &wire.History{Own: sideOf(theirs, from), Term: m.Raft.GetSnapshot().GetMetadata().GetTerm()}
	switch {
	case !n.yieldsTo(h.Own.History, h.Term):
		delete(n.histories.estranged, from)
		n.compareHistory(from, h)
	case own.History().Diverges(h.Own.History) && own.ProvesLossIn(theirs):
		n.judgeHistory(h)
	default:
		n.group.Replace(m.Raft)
		n.giveUpTerm()
		n.ready.event(Event{Kind: EventYielded, Node: from, Text: yieldedText, Bad: true})
	}
	n.takeGroup()
}

const yieldedText = "its Raft log differed from that of other nodes, because system disks lost their last writes " +
	"in a power cut or a restore. Only bookkeeping differed, so the node takes the others' log and restarts"
