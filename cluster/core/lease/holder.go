package lease

import (
	"cmp"
	"slices"

	"clade/membership"
	"clade/raid"
)

// maxSent is the number of heartbeats that a holder remembers: at the usual rate, all that can
// still grant a lease.
const maxSent = 64

// doubtNs is how long to wait for the voters to show whether the clock has lost time.
const doubtNs = 20e6

// Holder is the lease of one process (A.2). Call Valid when the content of a reply is complete, and
// check nothing after that.
type Holder struct {
	node     raid.NodeID
	term     raid.Term
	voters   membership.Voters
	sent     []sentHeartbeat // by id
	nextID   uint64
	leaseEnd int64
	sinceNs  int64  // see SinceNs
	slew     int64  // see Slewed
	leastNs  int64  // see LeastNs
	over     string // why this term will never be valid again
	clocks   []voterClock
	void     uint64 // heartbeats up to this id grant no lease: our clock may have stopped since
	doubtEnd int64  // see InDoubt
}

type sentHeartbeat struct {
	id   uint64
	atNs int64 // taken before sending
	acks []heartbeatAck
}

type heartbeatAck struct {
	from      raid.NodeID
	promiseNs int64
}

type voterClock struct {
	node    raid.NodeID
	sentNs  int64 // when the acknowledged heartbeat was sent, by our clock
	clockNs int64 // the voter's clock when it replied
}

// NewHolder creates the holder for a term that the process got from its own NodeBoot. It has no
// lease yet.
func NewHolder(node raid.NodeID, term raid.Term, voters membership.Voters) *Holder {
	return &Holder{node: node, term: term, voters: voters.Clone()}
}

// Term returns the term that the lease belongs to.
func (h *Holder) Term() raid.Term { return h.term }

// Send returns the next heartbeat, which must go to every member, including this node. nowNs counts
// as its send time, so it must be read before sending.
func (h *Holder) Send(nowNs int64) Heartbeat {
	h.nextID++
	h.sent = slices.DeleteFunc(h.sent, func(s sentHeartbeat) bool { return nowNs-s.atNs > 2*MaxPromiseNs })
	if len(h.sent) >= maxSent {
		h.sent = slices.Delete(h.sent, 0, len(h.sent)-maxSent+1)
	}
	h.sent = append(h.sent, sentHeartbeat{id: h.nextID, atNs: nowNs})
	return Heartbeat{Node: h.node, Term: h.term, ID: h.nextID, LV: h.voters.LV}
}

// Ack handles a voter's reply. It reports whether the lease has become void, so that the next
// heartbeat should be sent immediately.
func (h *Holder) Ack(nowNs int64, a HeartbeatAck) (again bool) {
	if a.Node != h.node || a.Term != h.term {
		return false
	}
	if a.Nack {
		h.end("a voter has revoked the term")
		return false
	}
	i, ok := slices.BinarySearchFunc(h.sent, a.ID, func(s sentHeartbeat, id uint64) int {
		return cmp.Compare(s.id, id)
	})
	if !ok || a.PromiseNs <= 0 || a.PromiseNs > MaxPromiseNs {
		return false
	}
	s := &h.sent[i]
	if slices.ContainsFunc(s.acks, func(o heartbeatAck) bool { return o.from == a.From }) ||
		len(s.acks) >= maxLeaseNodes {
		return false
	}
	s.acks = append(s.acks, heartbeatAck{a.From, a.PromiseNs})
	if h.clockStopped(nowNs, s.atNs, a) {
		h.void, h.doubtEnd = h.nextID, 0
		h.compute()
		return true
	}
	end := h.endOf(s)
	if left := h.leaseEnd - nowNs; end > h.leaseEnd && left > 0 && (h.leastNs == 0 || left < h.leastNs) {
		h.leastNs = left
	}
	h.leaseEnd = max(h.leaseEnd, end)
	if end != 0 {
		h.sinceNs = max(h.sinceNs, s.atNs)
	}
	return false
}

// SinceNs returns the send time of the newest heartbeat that a majority has acknowledged, or 0.
func (h *Holder) SinceNs() int64 { return h.sinceNs }

// LeastNs returns the shortest time that was left when a reply renewed the lease: how close this
// term came to losing it. It is 0 if the lease was never renewed in time.
func (h *Holder) LeastNs() int64 { return h.leastNs }

// clockStopped compares the time between two replies of one voter on its clock and on ours. From
// sending the first heartbeat to receiving the second reply, at least as much time has passed as
// between the two replies (B: C18). If our clock shows less, it has stopped, or the voter has moved
// to a machine whose clock is ahead. Either way, earlier heartbeats no longer grant a lease. If the
// term was revoked meanwhile, the voters will say so.
func (h *Holder) clockStopped(nowNs, sentNs int64, a HeartbeatAck) bool {
	for i := range h.clocks {
		c := &h.clocks[i]
		if c.node != a.From {
			continue
		}
		voter, own := a.ClockNs-c.clockNs, nowNs-c.sentNs
		stopped := voter > 0 && own >= 0 && voter > own+own/100*(2*driftPercent+h.slew)+marginNs
		if stopped || sentNs > c.sentNs {
			c.sentNs, c.clockNs = sentNs, a.ClockNs
		}
		return stopped
	}
	if len(h.clocks) < maxLeaseNodes {
		h.clocks = append(h.clocks, voterClock{a.From, sentNs, a.ClockNs})
	}
	return false
}

// endOf returns when the lease of a heartbeat ends, 0 if no majority has acknowledged it.
func (h *Holder) endOf(s *sentHeartbeat) int64 {
	least := int64(MaxPromiseNs)
	counts := func(id raid.NodeID) bool {
		i := slices.IndexFunc(s.acks, func(a heartbeatAck) bool { return a.from == id })
		if i >= 0 {
			least = min(least, s.acks[i].promiseNs)
		}
		return i >= 0
	}
	if s.id <= h.void || !h.voters.Majority(counts) {
		return 0
	}
	return s.atNs + leaseNs(least, h.slew)
}

// SetVoters is called when a change of the lease voters has applied. The lease is recomputed, and
// possibly shortened, before any heartbeat reports the new lv: promises of the old majority alone
// no longer count (B: C6).
func (h *Holder) SetVoters(v membership.Voters) {
	h.voters = v.Clone()
	h.compute()
}

// compute recomputes the lease, which may become shorter.
func (h *Holder) compute() {
	h.leaseEnd = 0
	for i := range h.sent {
		h.leaseEnd = max(h.leaseEnd, h.endOf(&h.sent[i]))
	}
}

// Slewed sets the percentage beyond ρ by which the host's clock is now being slewed. With a slow
// clock, a lease would outlast the voters' promises, so it is shortened.
func (h *Holder) Slewed(percent int64) {
	if h.slew != percent {
		h.slew = percent
		h.compute()
	}
}

// ClockJumped records that the host's wall clock has moved relative to the lease clock: the wall
// clock was set, or the lease clock has stopped. Earlier heartbeats no longer grant a lease, and
// the next one should be sent immediately. Ack compares the clocks when the replies arrive.
func (h *Holder) ClockJumped(nowNs int64) {
	if h.Valid(nowNs) {
		h.doubtEnd = min(h.leaseEnd, nowNs+doubtNs)
	}
	h.void = h.nextID
	h.compute()
}

// InDoubt reports whether the lease was valid when the clock jumped, and the voters have yet to
// show whether time was lost. Until then no reply may be sent, but none has to be dropped either.
func (h *Holder) InDoubt(nowNs int64) bool {
	return h.over == "" && nowNs < h.doubtEnd && !h.Valid(nowNs)
}

// TermBumped records that the end of the term has applied.
func (h *Holder) TermBumped() { h.end("the term has ended") }

func (h *Holder) end(why string) {
	h.over = cmp.Or(h.over, why)
}

// Valid reports whether the node may send a reply (A.2 Serving rule). nowNs must be read when the
// reply's content is complete.
func (h *Holder) Valid(nowNs int64) bool { return h.over == "" && nowNs < h.leaseEnd }

// EndNs returns when the lease ends unless it is renewed.
func (h *Holder) EndNs() int64 { return h.leaseEnd }

// Over returns why the term can never be valid again, or "".
func (h *Holder) Over() string { return h.over }
