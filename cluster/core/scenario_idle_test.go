package core

import (
	"slices"
	"testing"

	"clade/cluster/core/wire"
)

// asleep reports whether no running node has a volume to visit.
func (l *lab) asleep() bool {
	return !slices.ContainsFunc(l.boxes, func(b *box) bool {
		return b.node != nil && len(slices.Collect(b.node.front.Schedule.Ready())) > 0
	})
}

// The lab fails a test as soon as a sleeping volume has work, so this test only has to cause some.
func TestIdleVolumesSleepAndWake(t *testing.T) {
	l := runningLab(t, 3)
	l.create(1, 2, 1)
	l.mustSnap(l.createThin(2, 8<<20), wire.SnapshotCreate, "first")
	l.until("all volumes sleep", l.asleep)

	sinceNs := l.now
	l.pass(6 * second)
	if len(l.answersSince(sinceNs, 1)) == 0 {
		t.Error("a sleeping volume is not announced")
	}

	s := l.station(1)
	for value := range byte(3) {
		s.put(1, 0, value)
		s.put(2, 0, value)
		l.pass(100 * ms)
	}
	l.pass(second)
	l.until("they sleep after writes", l.asleep)

	owner := l.server(1)
	other := l.boxes[int(owner.id)%3]
	inSync := func() int { return len(owner.node.State().Slot(1).Data.InSync()) }
	other.pull(true)
	l.until("the disk is out of sync", func() bool { return inSync() == 2 })
	l.until("degraded volumes sleep", l.asleep)
	other.pull(false)
	l.until("the disk is resynced", func() bool { return inSync() == 3 })
	other.kill()
	l.pass(5 * second)
	l.until("they sleep while a node is down", l.asleep)
	if s.read(1, 0) != 2 || s.read(2, 0) != 2 {
		t.Error("the volumes have lost their last writes")
	}
}

// A read of an inherited block waits for the parent only for a second, counted from its arrival.
func TestARequestToASleepingCloneIsNew(t *testing.T) {
	l, _, _, s := cloneLab(t)
	for block := range int64(3) { // a timer wakes the clone once a second, so try several moments
		l.until("all volumes sleep", l.asleep)
		l.pass((block + 1) * 300 * ms)
		l.box(2).loses = func(m *wire.PeerMessage) bool { return m.Fetch != nil }
		read := s.readRequest(2, 8*uint64(block))
		l.transmit(nil, read)
		l.pass(600 * ms)
		l.box(2).loses = nil
		l.pass(350 * ms)
		if s.answer(read) == nil {
			t.Errorf("the read of block %d was dropped as too old", block)
		}
	}
}
