package lease

import (
	"testing"

	"clade/membership"
	"clade/raid"
)

// holding returns node 1, which is the only voter, and got a lease for term 6 after one second.
func holding(t *testing.T) *Lease {
	t.Helper()
	l := New(0, VoterOptions{Node: 1}, nil, 0)
	l.Booted(&membership.Result{Term: 6})
	l.StoreTerm(1)
	l.TermStored(1, alone(6, true).Voters)
	l.renew(second)
	if !l.Valid(second) {
		t.Fatal("the node has no lease")
	}
	return &l
}

func (l *Lease) renew(nowNs int64) (void bool) { return l.Ack(nowNs, ackOf(1, l.Beat(nowNs), nowNs)) }

func TestAProcessWithoutATermHasNoLease(t *testing.T) {
	l := New(0, VoterOptions{Node: 1}, nil, 0)
	s := alone(6, true)
	l.SetVoters(s.Voters)
	l.Slewed(second, 5)
	l.Ack(second, ackOf(1, Heartbeat{Node: 1}, second))
	beat, end := l.Due(second, ms)
	for what, got := range map[string]bool{
		"sends heartbeats": beat || end != nil || l.NextNs(ms) < 1000*second || l.ClockJumped(second),
		"has a lease":      l.Valid(second) || l.InDoubt(second) || l.EndNs() != 0 || l.LeastNs() != 0,
		"has a term":       l.Ended(s) || l.TermStored(0, s.Voters),
	} {
		if got {
			t.Errorf("the process %s", what)
		}
	}
}

func TestOnlyAPromiseForThisHeartbeatRenewsALease(t *testing.T) {
	for name, spoil := range map[string]func(*HeartbeatAck){
		"another node":        func(a *HeartbeatAck) { a.Node++ },
		"a forgotten request": func(a *HeartbeatAck) { a.ID-- },
		"no duration":         func(a *HeartbeatAck) { a.PromiseNs = 0 },
		"too long":            func(a *HeartbeatAck) { a.PromiseNs = MaxPromiseNs + 1 },
	} {
		const now = 9 * second
		l := holding(t)
		good := ackOf(1, l.Beat(now), now)
		bad := good
		spoil(&bad)
		if l.Ack(now, bad); l.Valid(now) {
			t.Errorf("%s: the lease is renewed", name)
		}
		if l.Ack(now, good); !l.Valid(now) {
			t.Errorf("%s: a correct promise no longer counts", name)
		}
	}
}

func TestALeaseFollowsBothStepsOfAVoterChange(t *testing.T) {
	l := holding(t)
	l.SetVoters(membership.Voters{Cur: []raid.NodeID{2}, Prev: []raid.NodeID{1}, LV: 2})
	if l.Valid(second) {
		t.Error("the previous voter alone grants a lease")
	}
	l.SetVoters(membership.Voters{Cur: []raid.NodeID{2}, LV: 2})
	if l.Ack(second, ackOf(2, l.Beat(second), 0)); !l.Valid(second) {
		t.Error("the previous voter is still needed")
	}
}

func TestSlewingShortensARunningLease(t *testing.T) {
	l := holding(t)
	last := l.EndNs() - 1
	if l.Slewed(second, 10); l.Valid(last) {
		t.Error("the lease is as long as before")
	}
}

func TestAStoppedClockIsNoticedAfterALongUptime(t *testing.T) {
	l := holding(t)
	const now = 1000 * second // the permitted drift since the start would hide the stop
	l.renew(now)
	if void := l.Ack(now+ms, ackOf(1, l.Beat(now), now+second)); !void || l.Valid(now+ms) {
		t.Fatal("the lease has survived a stop of one second")
	}
	if l.Ack(now+ms, ackOf(1, l.Beat(now+ms), now+second)); !l.Valid(now + ms) {
		t.Error("the next heartbeat grants no lease")
	}
}

func TestARevokedHolderProposesItsOwnEnd(t *testing.T) {
	l := holding(t)
	expect := func(nowNs int64, wantBeat, wantEnd bool) {
		t.Helper()
		if beat, end := l.Due(nowNs, 50*ms); beat != wantBeat || (end != nil) != wantEnd {
			t.Errorf("at %d ms: heartbeat: %v, command %v", nowNs/ms, beat, end)
		}
	}
	expect(second, true, false)
	expect(second+49*ms, false, false)
	now := second + 50*ms
	expect(now, true, false)
	l.ClockJumped(now)
	if l.Ack(now, HeartbeatAck{Node: 1, Term: 6, Nack: true}); l.InDoubt(now) {
		t.Error("requests still wait for a term that is revoked")
	}
	expect(now+retryNs, false, false)
	expect(now+retryNs+1, false, true)
}

func TestSlowRenewalsAreReportedAndLengthenThePromise(t *testing.T) {
	l := holding(t)
	length := l.EndNs() - second
	now := 3 * second // the first lease has expired
	for _, step := range []struct{ afterNs, leastNs, needNs int64 }{
		{0, 0, needLeastNs},
		{50 * ms, length - 50*ms, needLeastNs},
		{100 * ms, length - 100*ms, 350 * ms},
		{50 * ms, length - 100*ms, 350 * ms},
	} {
		now += step.afterNs
		l.renew(now)
		if need := l.Beat(now).NeedNs; l.LeastNs() != step.leastNs || need != step.needNs {
			t.Errorf("%+v: %d ns were left, and it needs %d", step, l.LeastNs(), need)
		}
	}
	now += 140 * ms
	l.Ack(now, ackOf(2, l.Beat(now), now))
	if l.LeastNs() != length-100*ms || l.Beat(now).NeedNs != 350*ms {
		t.Error("a reply without a majority counts as a renewal")
	}
}

func TestWhenAProcessAsksForATerm(t *testing.T) {
	l := New(0, VoterOptions{Node: 1}, nil, 4)
	s, removed := alone(4, false), &membership.State{}
	expect := func(when string, nowNs int64, s *membership.State, want bool) {
		t.Helper()
		l.FollowStop(s)
		if ask, _ := l.Step(nowNs, s); (ask != nil) != want || (want && ask.Proof) {
			t.Errorf("%s: %+v", when, ask)
		}
	}
	expect("as no member", ms, removed, false)
	expect("at first", ms, s, true)
	expect("while it waits", retryNs, s, false)
	expect("without an answer", second, s, true)
	l.Booted(&membership.Result{Err: membership.ErrTerm})
	expect("after an outdated request", second, s, true)
	l.Booted(&membership.Result{Term: 5})
	expect("with a term", 2*second, alone(5, false), false)
	if began, _ := l.Booted(&membership.Result{Term: 6}); began || !l.Ended(removed) {
		t.Error("a second term has begun, or the term outlasts the node's removal")
	}
	l.End()
	expect("after its term", 3*second, alone(6, false), true)
}

// The other nodes would count on the process again.
func TestAProcessThatMayStopBeginsNoFurtherTerm(t *testing.T) {
	for term, asks := range map[raid.Term]bool{5: true, 6: false} {
		l, s := holding(t), alone(term, true)
		s.Nodes[0].Stop.Term = term
		l.FollowStop(s)
		l.End()
		if ask, _ := l.Step(second, alone(7, false)); (ask != nil) != asks {
			t.Errorf("after term %d was permitted to stop: %+v", term, ask)
		}
	}
}
