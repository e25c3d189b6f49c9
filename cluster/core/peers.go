package core

import (
	"cmp"
	"slices"

	"clade/cluster/core/front"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/membership/plan"
	"clade/raid"
)

// peerTable holds the peers that are connected.
type peerTable struct {
	self raid.NodeID
	out  *outlet
	book *peerBook

	conn  []raid.NodeID // sorted
	beats []peerBeat    // by node, in order of being heard first

	receipts receipts
	rooms    roomWatch
}

// peerBeat notes when a peer's heartbeats arrived without a relay, and when they resumed after a
// gap. A Prepare that arrives right after a gap may have waited in the connection as long, so its
// receipt is not noted (A.4.12).
type peerBeat struct {
	id         raid.NodeID
	heard, gap int64
}

func (p *peerTable) beat(id raid.NodeID, nowNs int64) {
	for i := range p.beats {
		if b := &p.beats[i]; b.id == id {
			if nowNs-b.heard > front.IntakeAgeNs {
				b.gap = nowNs
			}
			b.heard = nowNs
			return
		}
	}
	if len(p.beats) == membership.MaxNodes { // one of them has left the cluster
		silent := slices.MinFunc(p.beats, func(a, b peerBeat) int { return cmp.Compare(a.heard, b.heard) })
		p.beats = slices.DeleteFunc(p.beats, func(b peerBeat) bool { return b.id == silent.id })
	}
	p.beats = append(p.beats, peerBeat{id, nowNs, nowNs})
}

// prompt reports whether messages of a peer arrive without delay.
func (p *peerTable) prompt(id raid.NodeID, nowNs int64) bool {
	for _, b := range p.beats {
		if b.id == id {
			return nowNs-b.heard <= front.IntakeAgeNs && nowNs-b.gap > front.IntakeAgeNs
		}
	}
	return false
}

func (p *peerTable) up(id raid.NodeID) bool {
	_, ok := slices.BinarySearch(p.conn, id)
	return ok
}

// reach returns the disks that this node can use now, as their nodes report. The leader chooses
// owners by it.
func (p *peerTable) reach(own raid.DiskSet, s *membership.State) raid.DiskSet {
	out := slices.Clone(own)
	for _, id := range p.conn {
		row := s.Node(id)
		h := p.book.last(id)
		if row != nil && row.Held && h != nil && h.hb != nil && h.term == row.Term {
			out = append(out, h.hb.Disks...)
		}
	}
	return raid.NewDiskSet(out...)
}

// alive returns the disks of all nodes that answer, open or not. A takeover waits for those (B:
// L6), and their nodes say immediately which of them are missing.
func (p *peerTable) alive(own raid.DiskSet, s *membership.State) raid.DiskSet {
	out := slices.Clone(own)
	for _, id := range p.conn {
		if row := s.Node(id); row != nil && row.Held {
			out = append(out, s.DisksOf(id)...)
		}
	}
	return raid.NewDiskSet(out...)
}

// via returns the lowest connected peer that reports a connection to a node, otherwise the lowest
// connected peer, 0 if there is none.
func (p *peerTable) via(to raid.NodeID) raid.NodeID {
	for _, via := range p.conn {
		if p.book.last(via).connectedTo(to) {
			return via
		}
	}
	if len(p.conn) > 0 {
		return p.conn[0]
	}
	return 0
}

// send queues a message for a peer. Without a connection it is dropped, since a broken connection
// loses what was in flight anyway.
func (p *peerTable) send(to raid.NodeID, m *wire.PeerMessage) {
	if p.up(to) {
		p.out.Peers = append(p.out.Peers, PeerOut{To: to, Msg: m})
	}
}

// control is like send, for everything but disk requests and replies. Without a connection the
// message goes through a peer that has one, which relays it (B: L2).
func (p *peerTable) control(s *membership.State, to raid.NodeID, m *wire.PeerMessage) {
	detour := p.detour(s, to)
	if detour == 0 && p.up(to) {
		p.send(to, m)
		return
	}
	if m.Heartbeat != nil {
		p.send(to, m) // it shows when a silent connection works again
	}
	// A node that was away must be able to answer a Raft leader that its own log does not name yet:
	// that is how it learns of new members.
	row := s.Node(to)
	noMember := row == nil && (m.Raft == nil || s.Former(to))
	cannotAnswer := row != nil && !row.Held && m.Heartbeat != nil
	if noMember || cannotAnswer {
		return // the receiver is no member, or has no process that could answer a heartbeat
	}
	if via := cmp.Or(detour, p.via(to)); via != 0 {
		c := *m
		c.Relay = &wire.Relay{From: p.self, To: to}
		p.send(via, &c)
	}
}

// votersHeard reports whether this node's own voter may be asked to end a term: only if the other
// voters in missing that are heard, with those that have agreed already, make a majority. A leader
// that is cut off suspects every node. What its voter revoked then would stay revoked, and end all
// those terms when the connection returns.
func (p *peerTable) votersHeard(nowNs int64, voters membership.Voters, missing []raid.NodeID) bool {
	return voters.Majority(func(id raid.NodeID) bool {
		h := p.book.last(id)
		return id == p.self || !slices.Contains(missing, id) ||
			(h != nil && nowNs-max(h.heard, h.voteNs) < plan.SuspectNs)
	})
}

// receipts are the Prepares received recently.
type receipts struct {
	all  []receipt
	next int // where the next one goes once there are receiptsMax
}

const receiptsMax = 1024

// receipt notes when a Prepare arrived. Only a node that received it itself may answer its writes
// after a takeover (A.4.12).
type receipt struct {
	vol   raid.VolumeID
	epoch raid.Epoch
	seq   raid.Seq
	bid   uint64
	atNs  int64
}

func (t *receipts) note(r *raid.ReqPrepare, nowNs int64) {
	rec := receipt{r.Vol, r.Rec.Epoch, r.Rec.Seq, r.Rec.BID, nowNs}
	if len(t.all) < receiptsMax {
		t.all = append(t.all, rec)
		return
	}
	t.all[t.next] = rec
	t.next = (t.next + 1) % receiptsMax
}

// at returns when a record arrived.
func (t *receipts) at(vol raid.VolumeID, id raid.RecordID) (ns int64, ok bool) {
	for i := range t.all {
		if r := &t.all[i]; r.vol == vol && r.epoch == id.Epoch && r.seq == id.Seq && r.bid == id.BID {
			return r.atNs, true
		}
	}
	return 0, false
}
