package lease

import (
	"slices"
	"testing"

	"clade/membership"
	"clade/raid"
)

// A voter that was restored from a backup has forgotten its revocations.
func TestAVoterPromisesNothingToATermThatMayHaveEnded(t *testing.T) {
	l := New(0, VoterOptions{Node: 2}, nil, 0)
	old := Heartbeat{Node: 1, Term: 5}
	if ack, ok := l.Heartbeat(second, alone(5, true), old); ok {
		t.Errorf("before it has caught up: %+v", ack)
	}
	l.Booted(&membership.Result{Term: 1})
	if ack, ok := l.Heartbeat(second, alone(0, false), old); !ok || ack.Nack {
		t.Errorf("for a term that is newer than its state: %+v", ack)
	}
	if ack, _ := l.Heartbeat(second, alone(6, false), old); !ack.Nack {
		t.Errorf("after the term's end: %+v", ack)
	}
}

func TestARevocationIsConfirmedOnlyByItsOwnWrite(t *testing.T) {
	l := holding(t)
	for _, node := range []raid.NodeID{2, 3} {
		_, _, write := l.Revoke(2*second, RevokeRequest{Node: node, Term: 1})
		l.StoreRevoked(10*uint64(node), write, 7)
	}
	if to, reply, ok := l.Stored(30); !ok || to != 7 || reply != (RevokeReply{From: 1, Node: 3, Term: 1, Yes: true}) {
		t.Errorf("node %d gets %+v", to, reply)
	}
	for _, q := range []RevokeRequest{{Node: 2, Term: 1}, {Node: 4}} {
		if reply, ok, _ := l.Revoke(2*second, q); ok {
			t.Errorf("%+v is answered with %+v", q, reply)
		}
	}
}

func TestAFullVoterIgnoresFurtherNodes(t *testing.T) {
	v := NewVoter(0, VoterOptions{}, nil)
	for node := range raid.NodeID(maxLeaseNodes + 1) {
		v.Ended(node, 1)
		_, promised := v.Heartbeat(second, Heartbeat{Node: node, Term: 1})
		_, answered, _ := v.Revoke(second, RevokeRequest{Node: node, Term: 1})
		if want := node < maxLeaseNodes; promised != want || answered != want {
			t.Fatalf("node %d: promised: %v, answered: %v", node, promised, answered)
		}
	}
}

func TestAVoterListensAfterEachPause(t *testing.T) {
	l := holding(t)
	for _, now := range []int64{5 * second, 5*second + wokeEveryNs} {
		l.Passed(now, pauseNs)
		if reply, _, _ := l.Revoke(now, RevokeRequest{Node: 2, Term: 1}); reply.RemainingNs != wokeListenNs {
			t.Errorf("at %d: %+v", now, reply)
		}
	}
}

func TestAVoteCountsOnlyForItsOwnRevocation(t *testing.T) {
	var r Revocations
	voters := alone(1, true).Voters
	all := []RevokeRequest{{2, 1}, {3, 1}, {2, 2}}
	for _, q := range all {
		r.Start(q.Node, q.Term)
	}
	r.Reply(0, RevokeReply{From: 1, Node: 2, Term: 1, Yes: true})
	if done := r.Done(voters); len(done) != 1 || done[0].Node != 2 || done[0].Term != 1 {
		t.Errorf("revoked: %+v", done)
	}
	for i, q := range all {
		if missing := r.Missing(q, voters); len(missing) != min(i, 1) {
			t.Errorf("%+v lacks the votes of %v", q, missing)
		}
	}
}

func TestVotersAreAskedAgainWhenTheirPromisesExpire(t *testing.T) {
	var r Revocations
	r.Start(2, 1)
	r.Start(3, 1)
	r.Due(ms)
	r.Reply(ms, RevokeReply{From: 1, Node: 3, Term: 1, RemainingNs: 10 * ms})
	expect := func(atNs int64, node raid.NodeID) {
		t.Helper()
		next, early, due := r.NextNs(), r.Due(atNs-1), r.Due(atNs)
		if next != atNs || len(early) > 0 || !slices.Equal(due, []RevokeRequest{{node, 1}}) {
			t.Errorf("next at %d, want %d; due before: %v, then: %v", next, atNs, early, due)
		}
	}
	expect(11*ms, 3)
	expect(ms+revokeResendNs, 2)
}
