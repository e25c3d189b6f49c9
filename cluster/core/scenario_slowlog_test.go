package core

import (
	"slices"
	"strings"
	"testing"
	"testing/cryptotest"

	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/membership"
)

// slowLog makes each write to a box's system disk take ns. As in the daemon, one write contains
// everything that was queued during the previous one.
func (b *box) slowLog(ns int64) {
	b.hung = true
	var all Effects
	for _, r := range b.unsaved {
		all.Raft = append(all.Raft, r.Raft...)
		all.Meta = append(all.Meta, r.Meta...)
	}
	b.unsaved = nil
	if len(all.Raft)+len(all.Meta) == 0 {
		b.lab.after(ms, func() { b.slowLog(ns) })
		return
	}
	process := b.node
	b.lab.after(ns, func() {
		if b.node == process && process != nil {
			b.hung = false
			b.store(&all)
		}
		b.slowLog(ns)
	})
}

// leaderAndOthers returns the leader's box, and the others.
func (l *lab) leaderAndOthers() (*box, []*box) {
	i := slices.IndexFunc(l.boxes, func(b *box) bool { return b.node.group.IsLeader() })
	return l.boxes[i], slices.Delete(slices.Clone(l.boxes), i, i+1)
}

func TestFailoverWithSlowLogs(t *testing.T) {
	for _, writeMs := range [][]int64{{400, 400}, {1600, 1500}, {1, 1600}, {1600, 1}, {1, 700, 900, 1100}} {
		cryptotest.SetGlobalRandom(t, 1)
		l := runningLab(t, len(writeMs)+1)
		l.create(1, 2, 1)
		host := l.station(1)
		host.put(1, 0, 7)
		leader, others := l.leaderAndOthers()
		if l.server(1) != leader {
			t.Fatal("the leader does not own the volume")
		}
		for i, b := range others {
			b.slowLog(writeMs[i] * ms)
		}
		leader.kill()
		began := l.now
		if !l.run(30*slices.Max(writeMs)*ms, func() bool { return l.server(1) != nil }) {
			t.Fatalf("writes of %v ms: no failover in the time of 30 writes", writeMs)
		}
		t.Logf("writes of %v ms: served after %d ms", writeMs, (l.now-began)/ms)
		host.expectSector(1, 0, 7)
		l.pass(5 * second)
		applied := others[0].node.LastChange() // the floor of the new epoch may still follow
		l.pass(4 * second)
		if more := others[0].node.LastChange() - applied; more > 0 {
			t.Errorf("writes of %v ms: %d commands in an idle cluster", writeMs, more)
		}
	}
}

func TestANodeWithASlowLogGetsALease(t *testing.T) {
	l := runningLab(t, 3)
	_, others := l.leaderAndOthers()
	b := others[0]
	b.kill()
	b.slowLog(800 * ms)
	l.pass(second)
	b.start(true)
	l.until("it has a lease", func() bool { return b.node.leaseValidAt(l.now) })
	term := b.node.lease.Term()
	l.pass(5 * second)
	if b.node.lease.Term() != term || !b.node.leaseValidAt(l.now) {
		t.Error("it has lost its lease again")
	}
}

func TestStatusNamesSlowLogs(t *testing.T) {
	l := runningLab(t, 3)
	leader, others := l.leaderAndOthers()
	for _, b := range others {
		b.slowLog(1500 * ms)
	}
	says := func(list []report.Problem, text string) bool {
		return slices.ContainsFunc(list, func(p report.Problem) bool { return strings.Contains(p.What+p.Do, text) })
	}
	leader.kill()
	l.pass(2500 * ms)
	if p := others[0].status().Problems; !says(p, "no leader yet") || !says(p, "s on n3") ||
		says(p, "no quorum") || says(p, "clade recover") {
		t.Errorf("during the election: %+v", p)
	}
	l.pass(25 * second)
	if notices := others[0].status().Notices; !says(notices, "slow system disks") {
		t.Errorf("after the election: %+v", notices)
	}
}

func TestRepeatedProposalsBackOff(t *testing.T) {
	l := runningLab(t, 3)
	_, others := l.leaderAndOthers()
	b := others[0]
	proposals := func(lost bool) (count int) {
		b.loses = func(m *wire.PeerMessage) bool {
			count += len(m.Raft.GetEntries())
			return lost && len(m.Raft.GetEntries()) > 0
		}
		for range 40 {
			b.input(func(int64) { b.node.ready.proposeRepeated(&membership.NodeDead{Node: b.id}) })
			l.pass(100 * ms)
		}
		return count
	}
	if got := proposals(false); got != 40 {
		t.Errorf("%d of 40 commands were proposed, although each has applied", got)
	}
	if got := proposals(true); got != 8 {
		t.Errorf("%d proposals in 4 s, want 8", got)
	}
}
