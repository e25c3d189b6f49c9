package core

import (
	"testing"

	"clade/cluster/core/wire"
	"clade/raid"
	"clade/raid/rule"
)

// violatedBy runs f as production would, and returns how many violations it has reported.
func violatedBy(f func()) (count int) {
	rule.Observe(func(rule.Violation) { count++ })
	defer rule.Observe(func(rule.Violation) {})
	rule.WithoutAssertions(f)
	return count
}

func TestARequestAfterPeerDownReachesNoDisk(t *testing.T) {
	for _, connected := range []bool{true, false} {
		r := following(t)
		if !connected {
			r.disconnect(3, false)
		}
		fence := &raid.ReqFence{Envelope: raid.Envelope{Vol: 1, Disk: 1}}
		r.expect("no violation", violatedBy(func() { r.from(3, wire.PeerMessage{Request: fence}) }) == 0, connected)
		r.expect("the disk gets it", len(r.out.Disk) > 0, connected)
	}
}

func TestASecondPeerUpRestartsTheStreams(t *testing.T) {
	r := servedBy(t, 1)
	r.forget()
	r.expect("violations", violatedBy(func() { r.n.PeerUp(r.now, 2) }), 1)
	r.pass(100 * ms)
	isStart := func(m *wire.PeerMessage) bool { _, ok := m.Request.(*raid.ReqStart); return ok }
	r.expect("new streams", r.receivers(isStart), nodes{2})
}

func TestATurnReportsAClockThatWasReadBeforeAnInput(t *testing.T) {
	r := following(t)
	r.expect("violations after a rounding error", violatedBy(func() { r.n.Turn(r.now - 20_000) }), 0)
	r.expect("violations after a pause", violatedBy(func() { r.n.Turn(r.now - 50*ms) }), 1)
}

func TestOnlyAWriteInProgressBecomesDurable(t *testing.T) {
	r := following(t)
	r.hung = true
	r.create()
	last := r.unsaved
	r.expect("violations before it has begun", violatedBy(func() { r.n.RaftStored(r.now, last+1) }), 1)
	r.expect("violations in order", violatedBy(func() { r.n.RaftStored(r.now, last) }), 0)
	r.expect("violations after a later one", violatedBy(func() { r.n.RaftStored(r.now, last-1) }), 1)
}
