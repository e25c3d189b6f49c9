package core

import (
	"slices"
	"testing"

	"clade/membership"
	"clade/raid"
)

// TestALogThatHangs: the heartbeats of a node need no disk, but it applies nothing that its log does not hold.
func TestALogThatHangs(t *testing.T) {
	for _, c := range []struct {
		name   string
		nodes  int
		owner  raid.NodeID // node 1 leads
		happen func(l *lab)
	}{
		{"the leader's, and an owner dies", 5, 2, func(l *lab) { l.box(1).hung = true; l.box(2).kill() }},
		{"an owner's, and a disk is pulled", 3, 2, func(l *lab) { l.box(2).hung = true; l.box(3).pull(true) }},
		{"the leader's, which is the owner, and a disk is pulled", 3, 1, func(l *lab) { l.box(1).hung = true; l.box(3).pull(true) }},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := runningLab(t, c.nodes)
			l.create(1, 2, 1)
			if v := l.box(1).node.State().Slot(1); v.Data.Owner != c.owner {
				l.must(1, &membership.Handoff{Vol: v.Data.ID, Epoch: v.Data.Epoch, Target: c.owner})
			}
			l.until("it is where it shall be", func() bool { b := l.server(1); return b != nil && b.id == c.owner })
			if !l.box(1).node.group.IsLeader() {
				t.Fatal("node 1 does not lead")
			}
			c.happen(l)
			l.pass(100 * ms)
			l.station(1).put(1, 0, 1)
			for _, b := range l.boxes {
				b.unhang()
			}
			l.until("all that live have a lease again", func() bool {
				return !slices.ContainsFunc(l.boxes, func(b *box) bool { return b.node != nil && !b.node.leaseValidAt(l.now) })
			})
		})
	}
}

// TestLogsThatHangEverywhere: nobody could take anything over, so all go on with what they have.
func TestLogsThatHangEverywhere(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		l := runningLab(t, nodes)
		l.create(1, nodes-nodes/2, nodes/2)
		for _, b := range l.boxes {
			b.hung = true
		}
		l.box(1).input(func(int64) { _, _ = l.box(1).node.ready.propose(&membership.SetDraining{Node: 1}) }) // something to write
		s := l.station(1)
		for i := range byte(100) {
			f := s.write(1, 0, i)
			if l.transmit(nil, f); !l.run(100*ms, func() bool { return s.answer(f) != nil }) {
				t.Fatalf("%d nodes: no answer after %d ms", nodes, 100*int(i))
			}
			l.pass(100 * ms)
		}
	}
}

// TestLogsThatHangOneAfterTheOther: the owner hears the others, but they cannot write down that they take its volumes over.
func TestLogsThatHangOneAfterTheOther(t *testing.T) {
	for _, owner := range []raid.NodeID{1, 2} { // node 1 leads
		l := runningLab(t, 3)
		l.create(1, 2, 1)
		if v := l.box(1).node.State().Slot(1); v.Data.Owner != owner {
			l.must(1, &membership.Handoff{Vol: v.Data.ID, Epoch: v.Data.Epoch, Target: owner})
		}
		l.until("it is where it shall be", func() bool { b := l.server(1); return b != nil && b.id == owner })
		l.box(owner).hung = true
		l.box(owner).input(func(int64) { _, _ = l.box(owner).node.ready.propose(&membership.SetDraining{Node: 1}) }) // something to write
		l.pass(1000 * ms)
		for _, b := range l.boxes {
			b.hung = true
		}
		s, served := l.station(1), l.now
		for i, end := byte(0), l.now+60*second; l.now < end; i++ {
			f := s.write(1, 0, i)
			if l.transmit(nil, f); l.run(100*ms, func() bool { return s.answer(f) != nil }) {
				served = l.now
			}
			if l.now-served > 5*second {
				t.Fatalf("node %d has served, and nobody does any more", owner)
			}
			l.pass(100 * ms)
		}
	}
}

// TestLogsThatAreSlowEverywhere, as on storage that they share: nobody could take anything over any sooner.
func TestLogsThatAreSlowEverywhere(t *testing.T) {
	l := runningLab(t, 3)
	l.create(1, 2, 1)
	unserved := 0
	for i := range 1200 {
		for _, b := range l.boxes {
			if i%80 == 0 {
				b.unhang()
				b.hung = true
			}
		}
		if i%5 == 0 {
			l.box(3).input(func(int64) { _, _ = l.box(3).node.ready.propose(&membership.SetDraining{Node: 1}) }) // something to write
		}
		if l.pass(100 * ms); l.server(1) == nil {
			unserved++
		}
	}
	if unserved > 0 {
		t.Errorf("nobody serves for %d ms of two minutes", 100*unserved)
	}
}
