package core

import (
	"slices"
	"strings"
	"testing"

	"clade/aoe"
	"clade/cluster/core/front"
	"clade/cluster/core/report"
	"clade/membership"
)

// changeFilter changes which frames the box's card takes.
func (b *box) changeFilter(c front.LinkChange) {
	apply := func() {
		b.all = b.all || c.All
		b.joined = slices.DeleteFunc(b.joined, func(m aoe.MAC) bool { return m == c.MAC })
		if c.Join {
			b.joined = append(b.joined, c.MAC)
		}
	}
	if b.lateNs == 0 {
		apply()
		return
	}
	b.lab.after(b.lateNs, apply)
}

// other returns the first node that is none of these.
func (l *lab) other(than ...*box) *box {
	return l.boxes[slices.IndexFunc(l.boxes, func(b *box) bool { return !slices.Contains(than, b) })]
}

func (l *lab) handOffTo(target *box) {
	v := target.node.State().Slot(1).Data
	l.must(target.id, &membership.Handoff{Vol: v.ID, Epoch: v.Epoch, Target: target.id})
	l.until("the handoff ends", func() bool { return l.server(1) == target })
}

func TestAHandoffStaysWithASlowCard(t *testing.T) {
	for _, smallFilter := range []bool{false, true} {
		l, owner := reachLab(t)
		target := l.other(owner)
		target.lateNs, target.filters = 2*second, smallFilter
		l.handOffTo(target)
		for range 50 {
			l.pass(100 * ms)
			if s := owner.status(); l.server(1) != target || len(s.Problems) > 0 {
				t.Fatalf("small filter: %t: the volume has moved, or there are problems: %+v", smallFilter, s.Problems)
			}
		}
		l.station(1).put(1, 0, 7)
	}
}

// The wait for a slow card delays this once for each port.
func TestAHandoffToAPortThatRejectsItsMACsIsUndone(t *testing.T) {
	l, owner := reachLab(t)
	target := l.other(owner)
	target.dropped = target.droppedTo(l.servingMAC(1))
	for _, limitNs := range []int64{3500 * ms, second} {
		l.handOffTo(target)
		if ns := l.moved(target); ns > limitNs {
			t.Errorf("the volume has left after %d ms", ns/ms)
		}
		l.pass(5 * second)
	}
}

func TestANodeWithAFlappingCableGetsNoVolumesBack(t *testing.T) {
	l := runningLab(t, 3)
	for slot := range membership.Slot(3) {
		l.create(slot+1, 2, 1)
	}
	l.pass(8 * second)
	leader := l.box(l.boxes[0].status().Leader)
	flapping := l.other(leader)
	observer := l.other(leader, flapping)
	owns := func() int { return observer.status().Node(flapping.id).Owns }
	if owns() != 1 {
		t.Fatalf("it begins with %d volumes", owns())
	}
	for range 2 {
		flapping.plug(false)
		l.pass(second)
		flapping.plug(true)
		l.pass(4 * second)
	}
	leader.pause(3 * second) // the next leader continues the hold
	l.pass(20 * second)
	var said string
	for _, p := range observer.status().Notices {
		said += p.What
	}
	if owns() != 0 || !strings.Contains(said, "it has failed 2 times. The node gets no volumes back") {
		t.Errorf("it has %d volumes; status: %s", owns(), said)
	}
	l.pass(40 * second)
	if owns() != 1 {
		t.Errorf("after its hold, it has %d volumes", owns())
	}
}

func TestStatusSuspectsTheSwitchIfLinksOfSeveralNodesFail(t *testing.T) {
	l := runningLab(t, 3)
	l.create(1, 2, 1)
	l.pass(8 * second)
	flap := func(boxes []*box) report.Finding {
		t.Helper()
		for _, plugged := range []bool{false, true} {
			for _, b := range boxes {
				b.plug(plugged)
			}
			l.pass(3 * second)
		}
		// Findings merges the notices as for an alert.
		holds := slices.DeleteFunc(report.Findings(l.boxes[0].status().Notices), func(f report.Finding) bool {
			return !strings.Contains(f.What, "no volumes back")
		})
		if len(holds) != 1 {
			t.Fatalf("want one finding about holds: %+v", holds)
		}
		return holds[0]
	}
	if f := flap(l.boxes[:1]); !strings.HasPrefix(f.Do, "check its cable") {
		t.Errorf("one node: %+v", f)
	}
	f := flap(l.boxes)
	for _, want := range []string{"check the switch", "n1 (2 failures, ", "n2 (1 failure, ", "n3 (1 failure, "} {
		if !strings.Contains(f.What+f.Do, want) {
			t.Errorf("all nodes: want %q: %s; %s", want, f.What, f.Do)
		}
	}
}
