package lease

import (
	"cmp"
	"slices"

	"clade/membership"
	"clade/raid"
)

// Lease times (A.2).
const (
	DefaultPromiseNs   = 500e6 // D
	MaxPromiseNs       = 1e9   // Dmax: the largest D that may ever be configured
	DefaultHeartbeatNs = 50e6
	driftPercent       = 1   // ρ
	marginNs           = 5e6 // subtracted from each lease
	maxLeaseNodes      = 4 * membership.MaxNodes
)

// leaseNs returns the length of a lease, L = D·(1−2ρ) − 5 ms, for a voter's promise D. The voter's
// clock may run fast and the holder's slow, by ρ each. slewPercent is how much more than ρ the
// holder's clock is being slewed.
func leaseNs(promiseNs, slewPercent int64) int64 {
	return promiseNs/100*(100-2*driftPercent-slewPercent) - marginNs
}

// Revoked is a voter's durable promise to reject all terms of Node up to Term.
type Revoked struct {
	Node raid.NodeID
	Term raid.Term
}

// RevokeWrite must be durable before Voter.Stored(ID) is called. If the write fails, the node must
// stop.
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

// Voter is the lease voter of one process (A.2). It promises every live term a duration D, and
// agrees to end a term only when all promises to that term have expired, including those that an
// earlier process may have made.
type Voter struct {
	opt     VoterOptions
	silence int64 // until then, promises of this node's previous process may be in force
	slew    int64 // see Slewed
	wokeNs  int64 // see Woke
	rows    []voterRow
	nextID  uint64
}

type voterRow struct {
	node    raid.NodeID
	revoked raid.Term // durably revoked, here or in the applied state
	writing raid.Term // its revocation is being written, so it gets no more promises
	writeID uint64
	until   int64
}

// NewVoter creates the voter of a starting process. revoked lists the durable revocations of
// earlier processes.
func NewVoter(nowNs int64, opt VoterOptions, revoked []Revoked) *Voter {
	opt.PromiseNs = cmp.Or(opt.PromiseNs, DefaultPromiseNs)
	opt.MaxPromiseNs = max(cmp.Or(opt.MaxPromiseNs, MaxPromiseNs), opt.PromiseNs)
	v := &Voter{opt: opt, silence: nowNs + opt.MaxPromiseNs}
	for _, r := range revoked { // may exceed the limit of row; ForgetFormer shrinks the table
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

// row returns the row of a node, adding it if needed, or nil if the table is full.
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

// Ended records that all terms of a node before t have ended in the applied state, so they get no
// more promises.
func (v *Voter) Ended(n raid.NodeID, t raid.Term) {
	if r := v.row(n); r != nil && t > 0 {
		r.revoked = max(r.revoked, t-1)
	}
}

// ForgetFormer drops the rows of nodes that have left the cluster. Node ids are never reused.
func (v *Voter) ForgetFormer(s *membership.State) {
	v.rows = slices.DeleteFunc(v.rows, func(r voterRow) bool { return s.Former(r.node) })
}

// Slewed sets the percentage beyond ρ by which the host's clock is now being slewed. A fast clock
// makes promises expire too early, so they are lengthened, including those already given.
func (v *Voter) Slewed(nowNs, percent int64) {
	if more := percent - v.slew; more > 0 {
		v.silence += max(v.silence-nowNs, 0) / 100 * more
		for i := range v.rows {
			v.rows[i].until += max(v.rows[i].until-nowNs, 0) / 100 * more
		}
	}
	v.slew = percent
}

// After a pause, a voter listens for wokeListenNs before it ends a term. It does so at most once
// per wokeEveryNs, or a starved voter would never end any.
const (
	wokeListenNs = 100e6
	wokeEveryNs  = 1e9
)

// Woke records that this process was paused. Heartbeats may be waiting to be read, and if the whole
// machine was paused, they have yet to be sent.
func (v *Voter) Woke(nowNs int64) {
	if v.wokeNs == 0 || nowNs-v.wokeNs >= wokeEveryNs {
		v.wokeNs, v.silence = nowNs, max(v.silence, nowNs+wokeListenNs)
	}
}

// Heartbeat returns the reply to a heartbeat, or false if there must be none.
func (v *Voter) Heartbeat(nowNs int64, hb Heartbeat) (HeartbeatAck, bool) {
	ack := HeartbeatAck{From: v.opt.Node, Node: hb.Node, Term: hb.Term, ID: hb.ID, ClockNs: nowNs}
	r := v.row(hb.Node)
	switch {
	case r == nil:
		return ack, false
	case hb.Term <= r.revoked:
		ack.Nack = true
		return ack, true
	case hb.Term <= r.writing: // undecided until the write completes
		return ack, false
	}
	ack.PromiseNs = v.opt.PromiseNs
	if hb.NeedNs > 0 {
		ack.PromiseNs = min(ack.PromiseNs, hb.NeedNs)
	}
	r.until = max(r.until, nowNs+ack.PromiseNs/100*(100+v.slew))
	return ack, true
}

// Revoke handles the leader's request. If it returns a write, Stored returns the reply once that is
// durable. Otherwise reply is valid if ok is true.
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
		return reply, false, nil // Stored returns the reply
	}
	if until := max(r.until, v.silence); nowNs < until {
		reply.RemainingNs = until - nowNs
		return reply, true, nil
	}
	v.nextID++
	r.writing, r.writeID = q.Term, v.nextID
	return reply, false, &RevokeWrite{ID: v.nextID, Revoked: Revoked(q)}
}

// Stored records that the write with the given id is durable, and returns the Yes that may now be
// sent.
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
