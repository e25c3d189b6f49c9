package core

import (
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// histories notices when this node and a peer have applied different commands. Nodes send their
// history first on each connection, and again whenever it gets a mark. So a peer halts or yields
// before it receives anything that depends on the other history.
type histories struct {
	peers      map[raid.NodeID]*wire.History // as last received on the present connections
	upgraded   map[raid.NodeID]bool          // whether a peer had CapHistories when it connected
	announced  uint64                        // the index of the newest mark that peers were sent
	divergence *membership.Divergence        // nil: none is known

	// estranged has the connected peers that are ignored until they or this node have yielded. The
	// value says that this node yields, and has asked for the peer's state.
	estranged map[raid.NodeID]bool
}

// Divergence returns why this node has halted, or nil. Only a recovery ends that.
func (n *Node) Divergence() *membership.Divergence { return n.histories.divergence }

// History returns what this node tells others about its history.
func (n *Node) History() *wire.History {
	view := n.group.View()
	self := view.Member(n.opt.ID)
	h := &wire.History{Own: sideOf(n.State(), n.opt.ID), Voter: self != nil && !self.Learner,
		Divergence: n.Divergence(), Term: n.group.AppliedTerm()}
	if !n.State().Has(membership.CapHistories) {
		h.LastEntry = n.group.EntrySum(n.State().Applied)
	}
	return h
}

func sideOf(s *membership.State, node raid.NodeID) membership.Side {
	side := membership.Side{History: s.History()}
	if row := s.Node(node); row != nil {
		side.Witness, side.Nodes = row.Public, []string{row.Name}
	}
	return side
}

// isReverted reports whether a peer has continued from an image that predates the upgrade to
// CapHistories. It has no marks, so only the log can tell, until that is compacted.
func (n *Node) isReverted(h *wire.History) bool {
	if h.LastEntry == 0 || !n.State().Has(membership.CapHistories) {
		return false
	}
	own := n.group.EntrySum(h.Own.History.Last.Index)
	return own != 0 && own != h.LastEntry
}

// mayUseDisks reports whether a peer may use this node's disks. A node that has missed the upgrade
// cannot tell whether it was reverted, and another history's owner would mark its disks damaged.
func (t *histories) mayUseDisks(s *membership.State, peer raid.NodeID) bool {
	return s.Has(membership.CapHistories) || !t.upgraded[peer]
}

func (n *Node) sendHistory(to ...raid.NodeID) {
	h := n.History()
	for _, id := range to {
		n.peers.send(id, &wire.PeerMessage{History: h})
	}
}

// announceHistory is called when commands have applied, before the node sends anything else.
func (n *Node) announceHistory() {
	t, own := &n.histories, n.State().History()
	if last := len(own.Marks) - 1; last >= 0 && own.Marks[last].Index != t.announced {
		t.announced = own.Marks[last].Index
		n.sendHistory(n.peers.conn...)
	}
}

// recheckHistories is called when this node has advanced. Below CapHistories it announces nothing,
// so peers that are ahead cannot notice if it takes another course.
func (n *Node) recheckHistories() {
	for _, id := range n.peers.conn {
		if h := n.histories.peers[id]; h != nil {
			n.compareHistory(id, h)
		}
	}
}

// compareHistory checks a connected peer's history. If the peer is ahead, the check is repeated as
// this node advances.
func (n *Node) compareHistory(from raid.NodeID, h *wire.History) {
	delete(n.histories.peers, from)
	if _, known := n.histories.upgraded[from]; !known {
		n.histories.upgraded[from] = len(h.Own.History.Marks) > 0
	}
	s := n.State()
	row := s.Node(from)
	gone := s.Former(from) || (row != nil && row.Successor != 0)
	if gone {
		return
	}
	yields := n.settleByYielding(from, h)
	h.Term = 0 // entries that reach this node from now on come from the present leader
	if yields {
		n.histories.peers[from] = h
		return
	}
	n.judgeHistory(h)
	if h.Own.History.Last.Index > s.Applied {
		n.histories.peers[from] = h
		if h.Voter && h.Divergence == nil {
			n.group.VoterApplied(from, h.Own.History.Last.Index)
		}
	}
}

// MeetHistory checks the history of a local disk, or of a node for which a member has vouched.
func (n *Node) MeetHistory(nowNs int64, h *wire.History) {
	n.tick(nowNs)
	n.judgeHistory(h)
	n.takeGroup()
}

// judgeHistory halts this node if another one has a different history, or has evidence of one.
func (n *Node) judgeHistory(h *wire.History) {
	s, d := n.State(), n.Divergence()
	switch told := h.Divergence; {
	case d != nil:
	case n.group.Stopped() != nil || n.group.Replacing(): // the state may be incomplete
		return
	case s.History().Diverges(h.Own.History), n.isReverted(h):
		d = membership.NewDivergence(n.History().Own, h.Own)
	case told != nil && !s.Retired(told.Restored.Witness) && !s.Retired(told.Original.Witness):
		d = told.With(s.History(), n.History().Own.Nodes...)
	default:
		return
	}
	d = d.With(h.Own.History, h.Own.Nodes...)
	if told := h.Divergence; told != nil {
		d = d.With(told.Restored.History, told.Restored.Nodes...)
		d = d.With(told.Original.History, told.Original.Nodes...)
	}
	if d == n.Divergence() {
		return
	}
	n.halt(d)
	n.ready.Meta = append(n.ready.Meta, MetaWrite{ID: n.ready.ids.next(), Divergence: d.Encode()})
	n.sendHistory(n.peers.conn...)
}

// halt stops Raft, and gives up the lease and all volumes.
func (n *Node) halt(d *membership.Divergence) {
	n.histories.divergence = d
	n.group.Halt()
	n.giveUpTerm()
	n.ready.event(Event{Kind: EventRefused, Text: report.Diverged(d).What})
}

func (n *Node) giveUpTerm() {
	if n.lease.Term() != 0 {
		n.termEnded()
	}
	n.ready.Flush = true
}

// SignLedger proposes this node's signature. The caller repeats it until the state has it.
func (n *Node) SignLedger(k membership.LedgerKey) {
	if n.lease.Begun() { // until then, the state may be outdated
		n.ready.proposeRepeated(&membership.SignLedger{LedgerKey: k})
		n.takeGroup()
	}
}
