package front

import (
	"testing"

	"clade/cluster/core/hostio"
	"clade/cluster/core/lease"
)

// loseLease lets the lease expire. It returns when votersSilent is cleared.
func (n *node) loseLease() {
	n.votersSilent = true
	n.run(lease.DefaultPromiseNs)
}

// jumpClock tells the node that its clock may have been paused. The voters do not answer yet.
func (n *node) jumpClock() {
	n.votersSilent = true
	n.fr.ClockJumped(n.lease.ClockJumped(n.fr.now))
}

func TestRequestsWaitWhileTheClockIsInDoubt(t *testing.T) {
	for name, c := range map[string]struct {
		votersNs int64
		want     string
		status   hostio.Status
	}{
		"no time was lost":         {5 * ms, success, hostio.Done},
		"the voters do not answer": {30 * ms, silence, hostio.Dropped},
	} {
		n := newNode(t)
		n.ask(n.write(0, 1, 7))
		read, command := n.send(n.read(0)), n.submit(Request{Op: OpRead, Bytes: 512})
		n.jumpClock()
		write, refused := n.send(n.write(8, 1, 8)), n.submit(Request{Op: OpWrite, Bytes: 512})
		n.run(4 * ms)
		if n.outcome(read) != silence || len(n.results) > 0 || !n.joined[read.dst()] {
			t.Errorf("%s: in doubt, a read has %s; results: %v, joined: %v", name, n.outcome(read), n.results, n.joined)
		}
		n.run(c.votersNs - 4*ms)
		n.votersSilent = false
		n.run(10 * ms)
		n.expect(name+", an earlier read", read, c.want)
		n.expect(name+", a write in doubt", write, c.want)
		if n.result(command).Status != c.status || n.result(refused).Status != hostio.Dropped {
			t.Errorf("%s: results: %+v", name, n.results)
		}
		if c.want == success && n.replies(read)[0][len(read)] != 7 {
			t.Errorf("%s: the read has lost its data", name)
		}
	}
}

func TestALimitKeepsItsQueueWhileTheClockIsInDoubt(t *testing.T) {
	n := newNode(t)
	n.limit()
	n.send(n.read(0))
	waiting := n.send(n.write(8, 1, 1))
	n.run(55 * ms)
	n.jumpClock()
	n.run(10 * ms)
	n.votersSilent = false
	n.run(20 * ms)
	n.expect("the waiting write", waiting, success)
}

// A single node has no voter whose clock could tell how long it was paused.
func TestAnUnverifiedClockJumpDropsWhatCameBefore(t *testing.T) {
	n := newNode(t)
	n.limit()
	n.diskStuck = true
	admitted, waiting := n.submit(Request{Op: OpRead, Bytes: 512}), n.send(n.write(8, 1, 1))
	n.run(5 * ms)
	n.fr.ClockJumped(false)
	n.diskStuck = false
	query := n.query()
	n.sendLate(query, ms)
	n.run(200 * ms)
	n.expect("a frame from the kernel's queue", query, silence)
	n.expect("a write that has waited for the limit", waiting, silence)
	if n.result(admitted).Status != hostio.Dropped || n.fr.Stats.Writes > 0 || n.ask(n.query()) != success {
		t.Errorf("results: %+v, %+v", n.results, n.fr.Stats)
	}
}

func TestAWriteInFlightIsAnsweredOnlyAfterAShortLossOfTheLease(t *testing.T) {
	for name, c := range map[string]struct {
		lose func(n *node)
		want string
	}{
		"no loss":      {func(n *node) { n.run(longSilenceNs + 200*ms) }, success},
		"a short loss": {(*node).loseLease, success},
		"a long loss": {func(n *node) {
			n.loseLease()
			n.run(longSilenceNs + 200*ms)
		}, silence},
		"a pause of unknown length": {func(n *node) {
			n.jumpClock()
			n.run(30 * ms)
		}, silence},
	} {
		n := newNode(t)
		n.moveTo(n.create(2), 2)
		n.diskStuck = true
		write := n.send(n.write(0, 8, 1))
		c.lose(n)
		n.votersSilent, n.diskStuck = false, false
		n.run(10 * ms)
		n.expect(name, write, c.want)
	}
}

func TestANodeWithoutALeaseLeavesTheSAN(t *testing.T) {
	n := newNode(t)
	remote := n.create(2)
	n.moveTo(remote, 2)
	n.run(2 * second)
	n.votersSilent = true
	n.run(450 * ms)
	n.limit()
	n.diskStuck = true
	inFlight, waiting := n.send(n.write(0, 8, 1)), n.send(n.write(8, 1, 1))
	n.run(100 * ms)
	n.diskStuck = false
	n.run(10 * ms)
	mac := inFlight.dst()
	if len(n.replies(inFlight)) > 0 || n.ask(n.query()) != silence || n.joined[mac] || n.fr.Stats.DropLease == 0 {
		t.Errorf("the node still serves: joined: %v, %+v", n.joined[mac], n.fr.Stats)
	}
	n.votersSilent = false
	n.run(20 * ms)
	if !n.joined[mac] || n.joined[remote.MACs()[0][0]] || len(n.announcements(n.v)) == 0 {
		t.Errorf("after the lease has returned: joined: %v, announced at %v", n.joined, n.announcements(n.v))
	}
	n.run(200 * ms)
	if n.outcome(waiting) != silence || n.fr.Stats.Writes != 1 {
		t.Error("a write has waited for the limit across the loss")
	}
}

func TestAnAnswerDoesNotOutliveItsOwner(t *testing.T) {
	n := newNode(t)
	query := n.send(n.query())
	n.moveTo(n.v, 2)
	n.turn()
	n.expect("a query just before the failover", query, silence)
}

func TestARequestThatIsDroppedAfterASecondCountsAsExpired(t *testing.T) {
	for name, c := range map[string]struct {
		waitNs  int64
		dropped bool
		want    uint64
	}{
		"dropped early": {100 * ms, true, 0},
		"dropped late":  {second, true, 1},
		"answered late": {second, false, 0},
	} {
		n := newNode(t)
		n.diskStuck = true
		n.send(n.write(0, 8, 1))
		n.run(c.waitNs)
		if c.dropped {
			n.fr.Mute()
		}
		n.diskStuck = false
		n.run(10 * ms)
		if got := n.fr.Latencies.Expired; got != c.want {
			t.Errorf("%s: %d expired requests", name, got)
		}
	}
}
