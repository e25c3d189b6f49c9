package lease

import (
	"errors"
	"testing"

	"clade/membership"
	"clade/membership/consensus"
	"clade/raid"
)

// alone returns the state of a single-node cluster.
func alone(term raid.Term, held bool) *membership.State {
	return &membership.State{Nodes: []membership.Node{{ID: 1, Term: term, Held: held}}, Voters: membership.Voters{Cur: []raid.NodeID{1}, LV: 1}}
}

// A process may serve only while it holds a lease for its own term.
func TestTermLifecycle(t *testing.T) {
	now := second
	l := New(now, VoterOptions{Node: 1}, nil, 0)
	if ask, held := l.Step(now, alone(4, true)); ask == nil || ask.Proof || held != 4 {
		t.Fatalf("boot request %+v, held term %d", ask, held)
	}
	if began, refused := l.Booted(&membership.Result{Err: membership.ErrHeld}); began || refused != nil {
		t.Fatalf("while the previous term is held: began %v, refused: %v", began, refused)
	}
	if ask, held := l.Step(now, alone(4, true)); ask != nil || held != 4 {
		t.Fatalf("boot request %+v before the previous term has ended", ask)
	}
	if ask, held := l.Step(now, alone(5, false)); ask == nil || ask.Term != 5 || held != 0 {
		t.Fatalf("boot request %+v after the previous term has ended", ask)
	}
	if began, _ := l.Booted(&membership.Result{Term: 6}); !began {
		t.Fatal("no term has begun")
	}
	l.StoreTerm(70)
	s := alone(6, true)
	if l.TermStored(71, s.Voters) || l.Begun() || !l.TermStored(70, s.Voters) || !l.Begun() {
		t.Fatal("the term must begin exactly when its own write is stored")
	}
	if beat, end := l.Due(now, 50*ms); !beat || end != nil || l.Valid(now) {
		t.Fatalf("no heartbeat is due, or the lease is valid too early: %+v", end)
	}
	ack, ok := l.Heartbeat(now, s, l.Beat(now))
	if !ok || l.Ack(now, ack) || !l.Valid(now) || l.Valid(l.EndNs()) {
		t.Fatalf("after the only voter's promise %+v the lease ends at %d", ack, l.EndNs())
	}
	if l.Ended(s) || !l.Ended(alone(7, false)) {
		t.Fatal("the end of the term is not detected correctly")
	}
	if l.End(); l.Valid(now) || l.Begun() || l.Term() != 0 {
		t.Fatal("the lease has outlived its term")
	}
}

func TestAProofOfDeathIsUsedOnce(t *testing.T) {
	l := New(second, VoterOptions{Node: 1}, nil, 4)
	if ask, held := l.Step(second, alone(4, true)); ask == nil || !ask.Proof || held != 0 {
		t.Fatalf("boot request %+v, held term %d", ask, held)
	}
	if began, _ := l.Booted(&membership.Result{Term: 5}); !began {
		t.Fatal("no term has begun")
	}
	l.End()
	if ask, held := l.Step(second, alone(4, true)); ask != nil || held != 4 {
		t.Fatalf("unexpected boot request %+v", ask)
	}
}

func TestARepeatedRefusalIsReportedOnce(t *testing.T) {
	l := New(second, VoterOptions{Node: 1}, nil, 0)
	for i, err := range []error{membership.ErrExists, membership.ErrExists, membership.ErrFeature} {
		if _, refused := l.Booted(&membership.Result{Err: err}); (refused != nil) != (i != 1) || !errors.Is(l.Refused(), err) {
			t.Errorf("answer %d: new: %v, in all: %v", i, refused, l.Refused())
		}
	}
}

func TestALogHangsWhenNoWriteEnds(t *testing.T) {
	var g Log
	g.Begun(second, []consensus.StorageWrite{{Seq: 1}, {Seq: 2}})
	g.Ended(5*second, 1)
	if g.Hangs(second + logHangsNs) {
		t.Error("the log counts as hung although a write has completed")
	}
	if !g.Hangs(5*second+logHangsNs) || !g.MayHang(5*second+logHangsNs) {
		t.Error("the log does not count as hung although a write is stuck")
	}
	g.Ended(20*second, 2)
	if g.Hangs(90*second) || g.MayHang(90*second) {
		t.Error("an idle log counts as hung or slow")
	}
}
