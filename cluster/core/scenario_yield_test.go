package core

import (
	"fmt"
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// imageSystemDisks returns a function that cuts the power of all machines, in which the given ones
// lose what they write to their system disks from now on.
func (l *lab) imageSystemDisks(ids ...raid.NodeID) (cutPower func()) {
	var restores []func()
	for _, id := range ids {
		b := l.box(id)
		log, revoked, term := b.log.Clone(), slices.Clone(b.revoked), b.fileTerm
		restores = append(restores, func() { b.log, b.revoked, b.fileTerm = log, revoked, term })
	}
	return func() {
		for _, b := range l.boxes {
			b.kill()
		}
		for _, restore := range restores {
			restore()
		}
		l.pass(second)
	}
}

// boot starts machines together, and lets them run without the others for a while.
func (l *lab) boot(ids ...raid.NodeID) {
	for _, id := range ids {
		l.box(id).start(false)
	}
	l.pass(5 * second)
}

// writeUntilFloor writes to volume 1 until a node has applied another floor.
func (s *station) writeUntilFloor(at raid.NodeID, fill byte) {
	state := s.lab.box(at).node.State()
	for before := state.Floor(1); state.Floor(1) == before; s.lab.pass(500 * ms) {
		s.put(1, 0, fill)
	}
}

// expectReunited checks that the cluster is healthy with one history, and which nodes have yielded.
func (l *lab) expectReunited(want ...raid.NodeID) {
	l.t.Helper()
	l.until("all nodes are healthy", func() bool {
		return !slices.ContainsFunc(l.boxes, func(b *box) bool { return !b.node.leaseValidAt(l.now) }) &&
			l.box(1).status().Health == "healthy"
	})
	l.commitBarriers(1, 1)
	l.pass(100 * ms)
	var yielded []raid.NodeID
	for _, b := range l.boxes {
		if b.node.State().History().Diverges(l.box(1).node.State().History()) {
			l.t.Errorf("node %d has another history", b.id)
		}
		if slices.ContainsFunc(b.events, func(e Event) bool { return e.Kind == EventYielded }) {
			yielded = append(yielded, b.id)
		}
	}
	if !slices.Equal(yielded, want) {
		l.t.Errorf("nodes %v have yielded, want %v", yielded, want)
	}
}

func TestLostFloorsHaltNothingInAnyBootOrder(t *testing.T) {
	for _, c := range []struct {
		down    raid.NodeID // since before the lost entries
		lose    []raid.NodeID
		boots   [][]raid.NodeID
		yielded []raid.NodeID
	}{
		{0, []raid.NodeID{2, 3}, [][]raid.NodeID{{2, 3}, {1}}, []raid.NodeID{1}},
		{0, []raid.NodeID{2, 3}, [][]raid.NodeID{{1, 2, 3}}, nil},
		{0, []raid.NodeID{2, 3}, [][]raid.NodeID{{2}, {1}, {3}}, nil},
		{0, []raid.NodeID{1, 2}, [][]raid.NodeID{{1}, {2}, {3}}, []raid.NodeID{3}},
		{0, []raid.NodeID{1, 2, 3}, [][]raid.NodeID{{3, 1}, {2}}, nil},
		{3, []raid.NodeID{2}, [][]raid.NodeID{{2, 3}, {1}}, []raid.NodeID{1}},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			l := runningLab(t, 3)
			l.create(1, 2, 1)
			if c.down != 0 {
				l.stopNodes(c.down)
			}
			host := l.station(1)
			host.writeUntilFloor(1, 1)
			cutPower := l.imageSystemDisks(c.lose...)
			host.writeUntilFloor(1, 2)
			host.writeUntilFloor(1, 3)
			cutPower()
			for _, ids := range c.boots {
				l.boot(ids...)
			}
			l.expectReunited(c.yielded...)
			host.expectSector(1, 0, 3)
		})
	}
}

// The node that yields has the longer log, and has seen more lease terms and elections.
func TestLostBootsAndElectionsHaltNothing(t *testing.T) {
	l := runningLab(t, 3, 3)
	l.create(1, 1, 1)
	l.moveTo(1, 1, 1)
	host := l.station(1)
	host.put(1, 0, 1)
	cutPower := l.imageSystemDisks(2, 3)
	for range 3 {
		l.stopNodes(3)
		l.boot(3)
		leader, _ := l.box(1).node.group.Leader()
		l.box(leader).node.group.StepAside(3)
		l.commitBarriers(1, 30)
	}
	cutPower()
	l.boot(2, 3)
	host.put(1, 0, 2)
	l.boot(1)
	l.expectReunited(1)
	l.stopNodes(2, 3) // n1's voter has revoked the lease terms that n3 gets now
	l.boot(3)
	host.expectSector(1, 0, 2)
}

// Only the node that went on alone has a decision, so the majority yields.
func TestAMajorityThatHasDecidedNothingYields(t *testing.T) {
	l := runningLab(t, 3)
	cutPower := l.imageSystemDisks(2, 3)
	l.box(3).kill()
	l.pass(2 * second) // its revocation gets a mark, which records the last decision
	l.must(1, &membership.SetAutoDefragment{})
	decided := l.box(1).node.State().History().Decided
	cutPower()
	l.boot(2, 3)
	l.boot(1)
	l.expectReunited(2, 3)
	if l.box(3).node.State().History().Decided != decided {
		t.Error("the decision is lost")
	}
}

// n1 has entries that it does not know to be committed. The others forget them with the election
// before them, and use its term again.
func TestEntriesOfAForgottenTermAreDropped(t *testing.T) {
	l := runningLab(t, 3)
	l.create(1, 1, 2)
	for _, b := range l.boxes {
		b.kill()
	}
	cutPower := l.imageSystemDisks(2, 3)
	for _, id := range []raid.NodeID{2, 3} {
		l.box(id).loses = func(m *wire.PeerMessage) bool { return m.Raft.GetType() == raftpb.MsgAppResp }
	}
	for _, b := range l.boxes {
		b.start(true)
	}
	l.pass(200 * ms)
	cutPower()
	l.box(2).loses, l.box(3).loses = nil, nil
	l.boot(2, 3)
	l.station(1).put(1, 0, 2)
	l.boot(1)
	l.expectReunited(1)
}

func TestANodeIgnoresAPeerThatHasYetToYield(t *testing.T) {
	l := runningLab(t, 3)
	l.create(1, 1, 2)
	cutPower := l.imageSystemDisks(2, 3)
	l.commitBarriers(1, 3)
	cutPower()
	l.boot(2, 3)
	n1, n2 := l.box(1), l.box(2)
	n1.loses = func(m *wire.PeerMessage) bool { return m.History != nil && m.History.WantsState }
	n1.start(false)
	l.pass(5 * ms)
	fence := &raid.ReqFence{Envelope: raid.Envelope{Vol: 1, Disk: 2, Epoch: 99}}
	n1.send(n2, &wire.PeerMessage{Request: fence})
	l.pass(5 * ms)
	if n2.volumes[volumeAt{2, 1}].Fence() >= fence.Epoch {
		t.Fatal("the other history has used a disk of n2")
	}
	l.station(1).put(1, 0, 2)
}

// The images lack less than floors cover, so only n1's disk knows of the lost writes.
func TestAVolumeForksWhenItsNodeHasYielded(t *testing.T) {
	m := &imagedMirror{lab: runningLab(t, 3, 3)}
	m.vol, m.host = m.create(1, 1, 1), m.station(1)
	m.host.put(1, 0, 1)
	restore2, cutPower := m.box(2).takeImage(), m.imageSystemDisks(3)
	m.host.put(1, 0, 2)
	m.commitBarriers(1, 1)
	m.pass(100 * ms)
	cutPower()
	restore2()
	m.boot(2, 3)
	m.host.put(1, 8, 3)
	m.boot(1)
	m.expectStopped("disk 1 (n1) has newer writes", "--dry-run")
	m.keep(false)
	m.host.shut()
	m.host.expectSector(1, 0, 2)
}

// All disks of the volume went back, so yielding would discard the only evidence. The manual
// promises that for a write that is 15 s old, wherever it falls in the period of floors.
func TestFloorsThatProveALossAreNotDropped(t *testing.T) {
	for waitNs := int64(0); waitNs < floorsEveryNs; waitNs += second {
		l := runningLab(t, 3)
		l.must(1, &membership.Create{Slot: 1, Name: "v1", SizeBytes: 4 << 20, Disks: raid.DiskSet{2, 3},
			Layout: raid.Layout{K: 1, M: 1, UnitBytes: 4096}, Identity: membership.Identity{MACs: 1}})
		host := l.station(1)
		host.put(1, 0, 1)
		l.pass(waitNs)
		restore2, restore3 := l.box(2).takeImage(), l.box(3).takeImage()
		host.put(1, 0, 2)
		l.pass(15 * second)
		l.imageSystemDisks()()
		restore2()
		restore3()
		l.boot(2, 3)
		l.boot(1)
		l.expectHalted()
	}
}

// Each side has served the mirror alone, in an epoch with the same number.
func TestALostActivationHalts(t *testing.T) {
	l := runningLab(t, 3, 3)
	l.create(1, 1, 1)
	l.moveTo(1, 1, 2)
	l.pass(second)
	cutPower, host := l.imageSystemDisks(3), l.station(1)
	l.stopNodes(2)
	host.put(1, 0, 2)
	cutPower()
	l.boot(2, 3)
	host.put(1, 0, 3)
	l.boot(1)
	l.expectHalted()
}
