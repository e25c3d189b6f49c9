package core

import (
	"errors"
	"testing"

	"clade/membership"
)

func TestANodeIsReplacedAfterAMinuteOfSilenceOrOnConfirmation(t *testing.T) {
	l := runningLab(t, 3)
	n1, name := l.box(1).node, l.box(1).node.State().Node(3).Name
	join := membership.NodeJoin{Name: name, Key: membership.UUID{9}, Public: membership.PublicKey{9},
		Node: l.box(3).info()}
	expect := func(claim membership.NodeClaim, want error) *membership.NodeReplace {
		t.Helper()
		c, err := n1.PlanReplacement(l.now, join, claim)
		if !errors.Is(err, want) {
			t.Fatalf("with %+v: %v, want %v", claim, err, want)
		}
		return c
	}
	var unconfirmed membership.NodeClaim
	expect(unconfirmed, membership.ErrHeld)
	l.box(3).kill()
	l.until("n3 has lost its lease", func() bool { return !n1.State().Node(3).Held })
	expect(membership.NodeClaim{Confirmed: 3}, nil)
	l.pass(n1.book.seen[3] + ReplaceSilenceNs - second - l.now)
	expect(unconfirmed, ErrRecentlyHeard)
	l.pass(second)
	n1.ready.proposeRepeated(expect(unconfirmed, nil))
	l.until("n3 is replaced", func() bool { return n1.State().NodeNamed(name).ID != 3 })
	expect(unconfirmed, nil) // the machine has missed the answer

	join.Name = "unknown"
	expect(unconfirmed, membership.ErrNotFound)
	l.box(2).kill()
	l.until("n1 has lost its lease", func() bool { return !n1.leaseValidAt(l.now) })
	expect(unconfirmed, ErrNoQuorum)
}

func TestANodeThatHasJustStartedReplacesNoNode(t *testing.T) {
	l := runningLab(t, 2)
	b := l.box(1)
	b.kill()
	b.start(true)
	_, err := b.node.PlanReplacement(l.now, membership.NodeJoin{Name: "n2"}, membership.NodeClaim{Confirmed: 2})
	if !errors.Is(err, ErrNoQuorum) {
		t.Errorf("got %v", err)
	}
}
