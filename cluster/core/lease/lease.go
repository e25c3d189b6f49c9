// Package lease decides whether this process may answer initiators now (A.2). It obtains a term,
// renews the lease of that term, and votes on the leases of all nodes. It is pure: the time, votes
// and the applied state come in, and commands to propose and replies to send come out.
//
// A process has one Lease, however many groups its volumes are divided into. Code that answers for
// volumes gets a pointer to the Lease's Record, and calls Valid when its replies are complete,
// because the lease may begin or end within one burst of frames.
//
// Read the protocol first: messages.go, then its two sides in voter.go and holder.go, then
// revoke.go, in which the leader ends a term. lease.go combines them for one process. beat.go
// times heartbeats, need.go decides how long a promise to ask for, record.go is what the data path
// checks, and log.go detects a Raft log that hangs.
//
// When the leader starts to revoke a lease is decided in membership/plan/failover.go.
package lease

import (
	"cmp"
	"errors"

	"clade/membership"
	"clade/raid"
)

const (
	ms     = int64(1_000_000)
	second = 1000 * ms

	retryNs = 300 * ms // a command that has not applied by then is proposed again
)

// Lease is this process as a lease holder and as a lease voter.
type Lease struct {
	Log Log // a node whose log hangs lets its lease run out

	Record

	node   raid.NodeID
	voter  *Voter
	term   raid.Term // the term that our own NodeBoot began; 0: none
	boot   boot
	writes []voterWrite
	beatNs int64  // last heartbeat
	lv     uint64 // see version
	slew   int64  // see Slewed
	need   need
	nowNs  int64 // see Passed
	wokeNs int64 // see WokeNs
}

// boot is how this process obtains a term.
type boot struct {
	proof   raid.Term // there is a proof of death for this term of the previous process; 0: none
	proven  bool      // the proof has been used
	refused error     // why our last NodeBoot was rejected for a lasting reason; nil: it was not
	current bool      // everything that was agreed before this process began has applied here
	final   bool      // see Final
	askedNs int64     // when NodeBoot was last proposed; 0: it is due
	write   uint64    // id of the write that makes the new term durable; 0: none is under way
}

// voterWrite makes a promise of the voter durable.
type voterWrite struct {
	id    uint64
	voter uint64 // its id for the voter
	to    raid.NodeID
}

// New returns the Lease of a process that has no term yet. revoked is what earlier processes have
// made durable, and proof the term of the previous process for which there is a proof of death, 0
// for none.
func New(nowNs int64, opt VoterOptions, revoked []Revoked, proof raid.Term) Lease {
	return Lease{node: opt.Node, voter: NewVoter(nowNs, opt, revoked), boot: boot{proof: proof},
		need: need{mostNs: cmp.Or(opt.PromiseNs, DefaultPromiseNs), sinceNs: nowNs}}
}

// LeastNs returns how close this term came to losing its lease; 0: it was never renewed in time.
func (l *Lease) LeastNs() int64 {
	if l.holder == nil {
		return 0
	}
	return l.holder.LeastNs()
}

// Term returns the term that this process has got; 0: none.
func (l *Lease) Term() raid.Term { return l.term }

// Begun reports whether the term is durable too, so that there can be a lease.
func (l *Lease) Begun() bool { return l.holder != nil }

// Refused returns why the cluster does not admit this node; nil if it does, or has not answered.
func (l *Lease) Refused() error { return l.boot.refused }

// Step returns the NodeBoot to propose, nil if none is due; the caller adds what the cluster shall
// know of the node. If the previous process's term is still held and there is no proof of its
// death, that term has to be revoked first: held is that term, otherwise 0.
func (l *Lease) Step(nowNs int64, s *membership.State) (ask *membership.NodeBoot, held raid.Term) {
	b := &l.boot
	if l.term != 0 || (b.askedNs != 0 && nowNs-b.askedNs < retryNs) {
		return nil, 0
	}
	row := s.Node(l.node)
	if row == nil || b.final {
		return nil, 0
	}
	proof := row.Held && !b.proven && b.proof == row.Term
	if row.Held && !proof {
		held = row.Term
		if b.current {
			return nil, held
		}
	}
	b.askedNs = nowNs
	return &membership.NodeBoot{Node: l.node, Term: row.Term, Proof: proof}, held
}

// FollowStop notes whether the applied state permits this process to stop.
func (l *Lease) FollowStop(s *membership.State) {
	if row := s.Node(l.node); row != nil && row.Term == l.term && row.Stopping() {
		l.boot.final = true
	}
}

// Final reports whether this process has had permission to stop. It then begins no other term,
// because the other nodes would count on it again.
func (l *Lease) Final() bool { return l.boot.final }

// AskAgain makes the next NodeBoot due immediately, because the last one may be lost.
func (l *Lease) AskAgain() { l.boot.askedNs = 0 }

// Booted takes the result of a NodeBoot of this process. Any of them may be the one that took
// effect, also one that seemed lost. began reports that it has begun a term, which the caller has
// to make durable: see StoreTerm. refused is why the cluster does not admit this node, if that is
// new.
func (l *Lease) Booted(r *membership.Result) (began bool, refused error) {
	b := &l.boot
	b.current = true
	switch {
	case l.term != 0:
		return false, nil
	case r.OK():
		l.term, b.proven, b.refused = r.Term, true, nil
		return true, nil
	case errors.Is(r.Err, membership.ErrTerm) || errors.Is(r.Err, membership.ErrHeld):
		b.askedNs = 0 // propose again, with the current term
		return false, nil
	}
	if b.refused == nil || b.refused.Error() != r.Err.Error() { // proposals repeat, the refusal is reported once
		refused = r.Err
	}
	b.refused = r.Err
	return false, refused
}

// StoreTerm says which write makes the new term durable.
func (l *Lease) StoreTerm(id uint64) { l.boot.write = id }

// TermStored begins the lease if the write with that id has made the term durable. A heartbeat is
// due then.
func (l *Lease) TermStored(id uint64, v membership.Voters) bool {
	if id != l.boot.write || l.term == 0 {
		return false
	}
	l.boot.write = 0
	l.lv = version(v)
	l.holder = NewHolder(l.node, l.term, v)
	l.holder.Slewed(l.slew)
	l.beatNs, l.need.fromNs = 0, 0
	return true
}

// Ended reports whether the applied state has ended our term: by a command, in a snapshot, or
// because this node was removed.
func (l *Lease) Ended(s *membership.State) bool {
	if l.term == 0 {
		return false
	}
	row := s.Node(l.node)
	return row == nil || row.Term > l.term
}

// End ends the term. The same process may then ask for a new one.
func (l *Lease) End() {
	if l.holder != nil {
		l.need.waited(l.nowNs, l.nowNs-l.holder.SinceNs()) // a longer promise might have saved the term
		l.holder.TermBumped()
	}
	l.term, l.holder, l.boot.askedNs, l.boot.write = 0, nil, 0, 0
}

// SetVoters follows the lease voters of the applied state.
func (l *Lease) SetVoters(v membership.Voters) {
	if l.holder != nil && l.lv != version(v) {
		l.lv = version(v)
		l.holder.SetVoters(v)
	}
}

// version distinguishes the voters during a change from those after it.
func version(v membership.Voters) uint64 {
	if v.Joint() {
		return v.LV*2 + 1
	}
	return v.LV * 2
}

// Slewed says by how many percent, beyond the 1 % that leases allow for, the host's clock is being
// made to run fast or slow from now on.
func (l *Lease) Slewed(nowNs, percent int64) {
	l.slew = percent
	l.voter.Slewed(nowNs, percent)
	if l.holder != nil {
		l.holder.Slewed(percent)
	}
}

// ClockJumped says that the lease clock may have been paused. A heartbeat should be sent
// immediately, to ask the voters. It returns false if there is no lease to ask about.
func (l *Lease) ClockJumped(nowNs int64) bool {
	if l.holder == nil {
		return false
	}
	l.holder.ClockJumped(nowNs)
	return true
}
