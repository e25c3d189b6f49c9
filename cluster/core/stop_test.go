package core

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"clade/cluster/core/nvme"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/membership"
)

// The cluster still works, but depends on the third node as a relay.
func TestTwoNodesThatDoNotReachEachOtherAreAProblem(t *testing.T) {
	l := runningLab(t, 3)
	l.create(1, 2, 1)
	l.pass(2 * second)
	status := func() *report.Status { return l.box(3).status() }
	if s := status(); s.Health != "healthy" || !s.Nodes[0].Stop.May || !s.Nodes[1].Stop.May || !s.Nodes[2].Stop.May {
		t.Fatalf("%s, %+v, %+v", s.Health, s.Problems, s.Nodes)
	}
	l.setCut(1, 2, true)
	l.pass(10 * second)
	s := status()
	i := slices.IndexFunc(s.Problems, func(p report.Problem) bool { return p.Key == "apart-1-2" })
	if i < 0 || s.Health != "degraded" || !strings.Contains(s.Problems[i].Do, "n1 can be reached at n1:7, and n2 at n2:7") {
		t.Fatalf("%s: %+v", s.Health, s.Problems)
	}
	if x := &s.Nodes[2]; x.Stop.May || !strings.Contains(s.StopWarning(x), "before n1 and n2 reach each other: that would stop e7.1") {
		t.Errorf("%+v: %s", x.Stop, s.StopWarning(x))
	}
	l.setCut(1, 2, false)
	l.until("all is well", func() bool { return status().Health == "healthy" })
}

// The drained node serves no volumes, but still must not be stopped.
func TestAnotherNodeIsDrainedWhileOneIsDown(t *testing.T) {
	l := runningLab(t, 3)
	l.create(1, 2, 1)
	l.pass(2 * second)
	l.box(3).kill()
	l.until("the volume continues", func() bool { b := l.server(1); return b != nil && b.id != 3 })
	old := l.server(1)
	l.must(1, &membership.SetDraining{Node: old.id, On: true})
	l.until("the volume is elsewhere", func() bool { b := l.server(1); return b != nil && b != old })
	l.pass(report.NodeDownNs)
	s := l.server(1).status()
	x := s.Node(old.id)
	if want := "do not stop " + x.Name + " before n3 is back: that would stop e7.1 (v1)"; x.Owns != 0 ||
		s.StopWarning(x) != want {
		t.Errorf("%+v, %+v: %q, want %q", x, x.Stop, s.StopWarning(x), want)
	}
}

// The restarted nodes have no term, so they send no heartbeats.
func TestRunningNodesAreCountedWithoutALeader(t *testing.T) {
	l := runningLab(t, 5)
	l.pass(2 * second)
	for _, b := range l.boxes {
		b.kill()
	}
	l.pass(second)
	l.box(1).start(true)
	l.box(2).start(true)
	l.pass(5 * second)
	for _, b := range l.boxes[:2] {
		s := b.status()
		if len(s.Problems) == 0 || !strings.Contains(s.Problems[0].What, "2 of 5 nodes") || s.Nodes[0].State != "booting" ||
			s.Nodes[1].State != "booting" || s.Nodes[2].State != "down" {
			t.Errorf("node %d: %+v", b.id, s.Problems)
		}
	}
}

// Advice to start the nodes would not help, because they are running. The configuration lacks their
// addresses.
func TestAllNodesHaveNewAddresses(t *testing.T) {
	l := runningLab(t, 3)
	l.pass(2 * second)
	for _, b := range l.boxes {
		b.kill()
	}
	l.isolate(l.box(1), true)
	l.box(1).start(true)
	l.box(1).node.opt.Info.Addr = "10.9.0.1:7"
	l.pass(5 * second)
	s := l.box(1).status()
	i := slices.IndexFunc(s.Problems, func(p report.Problem) bool { return p.Key == "moved" })
	if i < 0 || !strings.Contains(s.Problems[i].Do, `peers = ["NEW-HOST-OF-n2:7", "NEW-HOST-OF-n3:7"]`) ||
		strings.Contains(fmt.Sprint(s.Problems), "clade serve") {
		t.Errorf("%+v", s.Problems)
	}
}

func TestAnNVMeHostCountsUntilItDisconnectsCleanly(t *testing.T) {
	l, vol, _ := nvmeLab(t)
	expect := func(when string, afterNs int64, want bool) {
		t.Helper()
		l.pass(afterNs)
		for _, b := range l.boxes[:2] {
			if got := b.node.StopView(l.now).InUse[vol]; got != want {
				t.Fatalf("%s: on node %d, in use is %t", when, b.id, got)
			}
		}
	}
	disconnect := func(p *nvmePath) { // as Linux does
		p.io.hangUp()
		l.pass(100 * ms)
		p.admin.await(p.admin.send(nvme.NewSetProperty(nvme.PropertyConfig, nvme.ConfigEnable|1<<14), nil))
		p.admin.hangUp()
	}
	expect("attached", 0, false)
	first, other := l.box(1).path(vol), l.box(3).path(vol)
	disconnect(first)
	expect("one idle path is left", 200*ms, true)
	disconnect(other)
	expect("disconnected", 200*ms, false)

	l.box(3).path(vol)
	l.pass(200 * ms)
	l.box(3).kill()
	expect("the node of its only path is down", 2*second, true)
	l.box(3).start(true)
	expect("that node has restarted", 2*second, true)

	broken := l.box(1).path(vol)
	l.pass(200 * ms)
	broken.admin.hangUp()
	expect("it may still reconnect", hostReturnNs-second, true)
	expect("it has not reconnected", 2*second, false)
}

func TestAParentIsInUseThroughItsClone(t *testing.T) {
	l, parent, _ := nvmeLab(t)
	l.mustSnap(parent, wire.SnapshotCreate, "base")
	clone := l.clone(parent, cloning("base", 2))
	l.must(1, attach(clone, "web"))
	l.pass(200 * ms)
	if used := l.box(1).node.StopView(l.now).InUse; len(used) > 0 {
		t.Fatalf("in use without a host: %v", used)
	}
	l.box(1).path(clone)
	l.pass(200 * ms)
	if used := l.box(1).node.StopView(l.now).InUse; !used[clone] || !used[parent] {
		t.Errorf("in use: %v, want volumes %d and %d", used, parent, clone)
	}
}
