package membership

import (
	"cmp"
	"slices"

	"clade/raid"
)

// Lease times (A.2).
const (
	DefaultPromiseNs   = 500e6 // D
	MaxPromiseNs       = 1e9   // Dmax: the largest D that may ever be configured
	DefaultHeartbeatNs = 50e6
	driftPercent       = 1   // ρ
	marginNs           = 5e6 // taken off each lease
	maxLeaseNodes      = 4 * MaxNodes
)

// leaseNs returns the length of a lease, L = D·(1−2ρ) − 5 ms, for a voter's promise D. The voter's clock may run fast and the holder's slow, by ρ
// each. slewPercent is how much more than ρ the holder's clock is being slewed.
func leaseNs(promiseNs, slewPercent int64) int64 {
	return promiseNs/100*(100-2*driftPercent-slewPercent) - marginNs
}

// Heartbeat asks every node for a promise (A.2). It goes to all members, not only to voters: a new voter must know the holders before VotersBegin (B:
// C6).
type Heartbeat struct {
	Node raid.NodeID
	Term raid.Term
	ID   uint64
	LV   uint64 // version of the lease voters by which the holder has computed its lease

	NeedNs int64 `json:",omitempty"` // a promise of this length is enough for the holder; 0: as long as the voter gives
}

// HeartbeatAck is a voter's promise. With Nack it refuses the term for ever.
type HeartbeatAck struct {
	From      raid.NodeID // the voter
	Node      raid.NodeID
	Term      raid.Term
	ID        uint64
	Nack      bool
	PromiseNs int64 // D
	ClockNs   int64 // the voter's clock when it answered
}

// RevokeRequest asks a voter to end a term.
type RevokeRequest struct {
	Node raid.NodeID
	Term raid.Term
}

// RevokeReply is a voter's answer. Yes binds it for ever; otherwise RemainingNs says how long its promise lasts.
type RevokeReply struct {
	From        raid.NodeID // the voter
	Node        raid.NodeID
	Term        raid.Term
	Yes         bool
	RemainingNs int64
}

// Revoked is a voter's durable promise to refuse all terms of Node up to Term.
type Revoked struct {
	Node raid.NodeID
	Term raid.Term
}

// RevokeWrite must be durable before Voter.Stored(ID) is called. A write that fails ends the node.
type RevokeWrite struct {
	ID uint64
	Revoked
}

// VoterOptions configures a Voter; zero fields get the defaults.
type VoterOptions struct {
	Node         raid.NodeID
	PromiseNs    int64 // D
	MaxPromiseNs int64 // Dmax
}

// Voter is the lease voter of one process (A.2). It promises every living term a time D, and agrees to end a term only when all promises to it have
// run out, including those that an earlier process may have made.
type Voter struct {
	opt     VoterOptions
	silence int64 // until then promises of this node's former process may be in force
	slew    int64 // see Slewed
	wokeNs  int64 // see Woke
	rows    []voterRow
	nextID  uint64
}

type voterRow struct {
	node    raid.NodeID
	revoked raid.Term // durable, here or in the applied state
	writing raid.Term // being written to disk: it gets no more promises
	writeID uint64
	until   int64
}

// NewVoter starts a voter when its process starts. revoked is what earlier processes have made durable.
func NewVoter(nowNs int64, opt VoterOptions, revoked []Revoked) *Voter {
	opt.PromiseNs = cmp.Or(opt.PromiseNs, DefaultPromiseNs)
	opt.MaxPromiseNs = max(cmp.Or(opt.MaxPromiseNs, MaxPromiseNs), opt.PromiseNs)
	v := &Voter{opt: opt, silence: nowNs + opt.MaxPromiseNs}
	if mutated("FORGET_PROMISE") {
		v.silence = nowNs
	}
	if mutated("FORGET_REVOKE") {
		revoked = nil
	}
	for _, r := range revoked { // even beyond the bound of row: ForgetFormer makes room
		i, ok := v.index(r.Node)
		if !ok {
			v.rows = slices.Insert(v.rows, i, voterRow{node: r.Node})
		}
		v.rows[i].revoked = max(v.rows[i].revoked, r.Term)
	}
	return v
}

func (v *Voter) index(n raid.NodeID) (int, bool) {
	return slices.BinarySearchFunc(v.rows, n, func(r voterRow, n raid.NodeID) int { return cmp.Compare(r.node, n) })
}

// row returns the row of a node, and adds it if needed; nil if the table is full.
func (v *Voter) row(n raid.NodeID) *voterRow {
	i, ok := v.index(n)
	if !ok {
		if len(v.rows) >= maxLeaseNodes {
			return nil
		}
		v.rows = slices.Insert(v.rows, i, voterRow{node: n})
	}
	return &v.rows[i]
}

// Ended says that all terms of a node before t are over in the applied state, so they get no more promises.
func (v *Voter) Ended(n raid.NodeID, t raid.Term) {
	if r := v.row(n); r != nil && t > 0 {
		r.revoked = max(r.revoked, t-1)
	}
}

// ForgetFormer drops the rows of nodes that have left the cluster. Node ids are never reused.
func (v *Voter) ForgetFormer(s *State) {
	v.rows = slices.DeleteFunc(v.rows, func(r voterRow) bool { return s.Former(r.node) })
}

// Slewed says by how many percent beyond ρ the host's clock is being slewed from now on. By a fast clock a promise runs out too early, so promises
// are lengthened, those already given too.
func (v *Voter) Slewed(nowNs, percent int64) {
	if more := percent - v.slew; more > 0 {
		v.silence += max(v.silence-nowNs, 0) / 100 * more
		for i := range v.rows {
			v.rows[i].until += max(v.rows[i].until-nowNs, 0) / 100 * more
		}
	}
	v.slew = percent
}

// A voter that has stood still listens for wokeListenNs before it ends a term. It does so at most once in wokeEveryNs, or one that is starved
// would never end any.
const (
	wokeListenNs = 100e6
	wokeEveryNs  = 1e9
)

// Woke says that this process has stood still. Heartbeats may be waiting to be read, and on a machine that was paused as a whole they have yet to be sent.
func (v *Voter) Woke(nowNs int64) {
	if (v.wokeNs == 0 || nowNs-v.wokeNs >= wokeEveryNs) && !mutated("WAKE_REVOKES") {
		v.wokeNs, v.silence = nowNs, max(v.silence, nowNs+wokeListenNs)
	}
}

// Heartbeat answers a heartbeat; false: no answer.
func (v *Voter) Heartbeat(nowNs int64, hb Heartbeat) (HeartbeatAck, bool) {
	ack := HeartbeatAck{From: v.opt.Node, Node: hb.Node, Term: hb.Term, ID: hb.ID, ClockNs: nowNs}
	r := v.row(hb.Node)
	switch {
	case r == nil:
		return ack, false
	case hb.Term <= r.revoked:
		ack.Nack = true
		return ack, true
	case hb.Term <= r.writing: // unknown until the write is done
		return ack, false
	}
	if ack.PromiseNs = v.opt.PromiseNs; hb.NeedNs > 0 {
		ack.PromiseNs = min(ack.PromiseNs, hb.NeedNs)
	}
	if mutated("SHORTEN_PROMISE") {
		r.until = 0
	}
	r.until = max(r.until, nowNs+ack.PromiseNs/100*(100+v.slew))
	return ack, true
}

// Revoke answers the leader. If it returns a write, the answer comes from Stored when that is durable. Otherwise reply is the answer, if ok.
func (v *Voter) Revoke(nowNs int64, q RevokeRequest) (reply RevokeReply, ok bool, write *RevokeWrite) {
	reply = RevokeReply{From: v.opt.Node, Node: q.Node, Term: q.Term}
	r := v.row(q.Node)
	switch {
	case r == nil || q.Term == 0:
		return reply, false, nil
	case r.revoked >= q.Term:
		reply.Yes = true
		return reply, true, nil
	case r.writing >= q.Term:
		return reply, false, nil // Stored answers
	}
	if until := max(r.until, v.silence); nowNs < until {
		reply.RemainingNs = until - nowNs
		return reply, true, nil
	}
	if mutated("NOT_BINDING") {
		reply.Yes = true
		return reply, true, nil
	}
	v.nextID++
	r.writing, r.writeID = q.Term, v.nextID
	return reply, false, &RevokeWrite{ID: v.nextID, Revoked: Revoked(q)}
}

// Stored says that the write of that id is durable; it returns the Yes that it allows.
func (v *Voter) Stored(id uint64) (reply RevokeReply, ok bool) {
	for i := range v.rows {
		r := &v.rows[i]
		if r.writing != 0 && r.writeID == id {
			r.revoked = max(r.revoked, r.writing)
			return RevokeReply{From: v.opt.Node, Node: r.node, Term: r.writing, Yes: true}, true
		}
	}
	return RevokeReply{}, false
}

// maxSent is how many heartbeats a holder remembers: at the usual pace, all that can still carry a lease.
const maxSent = 64

// Holder is the lease of one process (A.2). Call Valid when the content of an answer is complete, and check nothing after that.
type Holder struct {
	node     raid.NodeID
	term     raid.Term
	voters   Voters
	sent     []sentHeartbeat // by id
	nextID   uint64
	leaseEnd int64
	sinceNs  int64  // see SinceNs
	slew     int64  // see Slewed
	leastNs  int64  // the shortest time that was left when the lease was renewed; 0: never renewed in time
	over     string // why this term will never be valid again
	clocks   []voterClock
	void     uint64 // heartbeats up to this id carry no lease, because our clock may have stood still since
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
	clockNs int64 // the voter's clock when it answered
}

// NewHolder starts the lease of a term that the process got by its own NodeBoot. There is no lease yet.
func NewHolder(node raid.NodeID, term raid.Term, voters Voters) *Holder {
	return &Holder{node: node, term: term, voters: voters.Clone()}
}

// Term returns the term whose lease this is.
func (h *Holder) Term() raid.Term { return h.term }

// Send returns the next heartbeat, which must go to every member, this node included. nowNs counts as its send time, so it must be read before
// sending.
func (h *Holder) Send(nowNs int64) Heartbeat {
	h.nextID++
	h.sent = slices.DeleteFunc(h.sent, func(s sentHeartbeat) bool { return nowNs-s.atNs > 2*MaxPromiseNs })
	if len(h.sent) >= maxSent {
		h.sent = slices.Delete(h.sent, 0, len(h.sent)-maxSent+1)
	}
	h.sent = append(h.sent, sentHeartbeat{id: h.nextID, atNs: nowNs})
	return Heartbeat{Node: h.node, Term: h.term, ID: h.nextID, LV: h.voters.LV}
}

// Ack takes a voter's answer. It reports whether the lease has become void, so that the next heartbeat should be sent at once.
func (h *Holder) Ack(nowNs int64, a HeartbeatAck) (again bool) {
	if a.Node != h.node || a.Term != h.term {
		return false
	}
	if a.Nack {
		h.end("a voter has revoked the term")
		return false
	}
	i, ok := slices.BinarySearchFunc(h.sent, a.ID, func(s sentHeartbeat, id uint64) int { return cmp.Compare(s.id, id) })
	if !ok || a.PromiseNs <= 0 || a.PromiseNs > MaxPromiseNs {
		return false
	}
	s := &h.sent[i]
	if slices.ContainsFunc(s.acks, func(o heartbeatAck) bool { return o.from == a.From }) || len(s.acks) >= maxLeaseNodes {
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
	if h.leaseEnd = max(h.leaseEnd, end); end != 0 {
		h.sinceNs = max(h.sinceNs, s.atNs)
	}
	return false
}

// SinceNs returns when the newest heartbeat was sent that a majority has answered; 0: none was.
func (h *Holder) SinceNs() int64 { return h.sinceNs }

// LeastNs returns the shortest time that was left when an answer renewed the lease: how close this term came to losing it. 0: it was never renewed in
// time.
func (h *Holder) LeastNs() int64 { return h.leastNs }

// clockStopped compares the time between two answers of one voter by its clock and by ours. From sending the first heartbeat to receiving the second
// answer, at least as much time has passed as between the two answers (B: C18). If our clock shows less, it has stood still, or the voter has moved
// to a machine whose clock is ahead. Either way earlier heartbeats carry no lease any more. If the term was revoked meanwhile, the voters will say
// so.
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

// SetVoters is called when a change of the lease voters has applied. The lease is computed anew, possibly shorter, before any heartbeat reports the
// new lv: promises of the old majority alone no longer count (B: C6).
func (h *Holder) SetVoters(v Voters) {
	h.voters = v.Clone()
	if mutated("KEEP_OLD_LEASE") {
		return
	}
	h.compute()
}

// compute computes the lease anew. It may become shorter.
func (h *Holder) compute() {
	h.leaseEnd = 0
	for i := range h.sent {
		h.leaseEnd = max(h.leaseEnd, h.endOf(&h.sent[i]))
	}
}

// Slewed says by how many percent beyond ρ the host's clock is being slewed from now on. By a slow clock a lease would outlast the voters' promises,
// so it is shortened.
func (h *Holder) Slewed(percent int64) {
	if h.slew != percent {
		h.slew = percent
		h.compute()
	}
}

// doubtNs is how long to wait for the voters to say whether time was lost.
const doubtNs = 20e6

// ClockJumped says that the host's wall clock has moved against the clock of leases: it was set, or the latter has stood still. Earlier heartbeats
// carry no lease any more, and the next one should be sent at once. Ack compares the clocks when its answers come.
func (h *Holder) ClockJumped(nowNs int64) {
	if mutated("TRUST_CLOCK") {
		return
	}
	if h.Valid(nowNs) {
		h.doubtEnd = min(h.leaseEnd, nowNs+doubtNs)
	}
	h.void = h.nextID
	h.compute()
}

// InDoubt reports whether the lease was valid when the clock jumped, and the voters have yet to say whether time was lost. Until then nothing may be
// answered, but nothing has to be dropped either.
func (h *Holder) InDoubt(nowNs int64) bool {
	return h.over == "" && nowNs < h.doubtEnd && !h.Valid(nowNs)
}

// TermBumped says that the end of the term has applied.
func (h *Holder) TermBumped() { h.end("the term has ended") }

func (h *Holder) end(why string) {
	h.over = cmp.Or(h.over, why)
}

// Valid reports whether the node may send an answer (A.2 Serving rule). nowNs must be read when the answer's content is complete.
func (h *Holder) Valid(nowNs int64) bool { return h.over == "" && nowNs < h.leaseEnd }

// EndNs returns when the lease ends unless it is renewed.
func (h *Holder) EndNs() int64 { return h.leaseEnd }

// Over returns why the term can never be valid again, or "".
func (h *Holder) Over() string { return h.over }
