package front

import (
	"testing"

	"clade/cluster/core/hostio"
	"clade/cluster/core/wire"
)

// overloaded returns a volume whose window is full, and behind which the write 100 waits.
func overloaded(t *testing.T) *submitter {
	s := newSubmitter(t)
	*s.lease = *leased(t, 100*second)
	s.write(1, web, 1)
	s.fr.Tick(s.fr.now + windowShrinkNs + ms)
	s.pass(5 * ms)
	s.expect(hostio.Result{Handle: 1, Status: hostio.Done})
	for i := range uint64(windowMin) {
		s.write(2+i, web, 2)
	}
	s.write(100, web, 3)
	if len(s.v.limiter.held) != 1 {
		t.Fatalf("%d requests wait for the window %+v", len(s.v.limiter.held), s.v.limiter.window)
	}
	return s
}

// statuses ends a turn, and returns its results by handle.
func (s *submitter) statuses() map[uint64]hostio.Status {
	s.fr.Turn(s.fr.now, nil)
	byHandle := map[uint64]hostio.Status{}
	for _, r := range s.fr.Results(nil) {
		byHandle[r.Handle] = r.Status
	}
	return byHandle
}

func TestTheWindowEndsWithTheOverload(t *testing.T) {
	s := overloaded(t)
	for i := range uint64(60) {
		s.write(200+i, web, byte(i))
	}
	s.pass(100 * ms)
	if got := s.statuses(); len(got) != windowMin+61 || got[259] != hostio.Done {
		t.Fatalf("results: %v", got)
	}
	for range 64 {
		s.read(300, db)
		s.pass(ms)
		s.expect(hostio.Result{Handle: 300, Status: hostio.Done, Data: filled(59)})
	}
	if s.v.limiter.on() || s.v.Throttle(s.fr.now) != (wire.Throttle{}) {
		t.Errorf("window %+v, reported as QoS: %+v", s.v.limiter.window, s.v.Throttle(s.fr.now))
	}
}

func TestACommandIsNotAdmittedShortlyBeforeItsDeadline(t *testing.T) {
	s := overloaded(t)
	s.fr.Tick(s.fr.now + windowWaitMaxNs + ms)
	s.pass(50 * ms)
	if status, found := s.statuses()[100]; !found || status != hostio.Dropped {
		t.Fatalf("status %d, found: %v", status, found)
	}
	s.write(101, web, 3)
	s.pass(retryWaitNs)
	s.expect(hostio.Result{Handle: 101, Status: hostio.Done})
}

func TestStuckRequestsDoNotKeepTheWindowClosed(t *testing.T) {
	s := overloaded(t)
	s.fr.Tick(s.fr.now + windowLifeNs + ms)
	if s.fr.Open(s.v); len(s.v.limiter.held) > 0 {
		t.Error("a request still waits")
	}
}

func TestAFenceDropsWritesThatWaitForTheWindow(t *testing.T) {
	s := overloaded(t)
	s.attach("db")
	s.pass(50 * ms)
	s.statuses()
	s.read(101, db)
	s.pass(20 * ms)
	s.expect(hostio.Result{Handle: 101, Status: hostio.Done, Data: filled(2)})
}

func TestARetryTakesOverItsAdmittedWrite(t *testing.T) {
	for _, c := range []struct {
		name      string
		abandoned []byte // the values of the admitted writes
		executed  uint64
	}{{"equal", []byte{1}, 1}, {"other data", []byte{2}, 2}, {"overwritten", []byte{1, 2}, 3}} {
		t.Run(c.name, func(t *testing.T) {
			s := newSubmitter(t)
			*s.lease = *leased(t, 100*second)
			for i, value := range c.abandoned {
				s.write(uint64(1+i), web, value)
			}
			s.fr.Tick(s.fr.now + windowShrinkNs + ms)
			for i := range c.abandoned {
				s.fr.Withdraw(s.v.ID, uint64(1+i))
			}
			s.write(10, web, 1)
			s.pass(50 * ms)
			got := s.statuses()
			if len(got) != len(c.abandoned)+1 || got[10] != hostio.Done || s.fr.Stats.Writes != c.executed {
				t.Fatalf("%d writes were executed, with the results %v", s.fr.Stats.Writes, got)
			}
			s.read(11, db)
			s.pass(20 * ms)
			s.expect(hostio.Result{Handle: 11, Status: hostio.Done, Data: filled(1)})
			if left := s.v.limiter.window.orphans; len(left) > 0 {
				t.Errorf("orphans are left: %v", left)
			}
		})
	}
}

func TestAnEqualWriteElsewhereIsNoRetry(t *testing.T) {
	s := newSubmitter(t)
	*s.lease = *leased(t, 100*second)
	s.write(10, web, 7)
	s.fr.Tick(s.fr.now + windowShrinkNs + ms)
	s.fr.Withdraw(s.v.ID, 10)
	r := Request{Host: web, Op: OpWrite, Offset: SubmitBytesMax, Bytes: SubmitBytesMax, Data: filled(7), Handle: 11}
	s.fr.Submit(s.v.ID, s.v.Epoch, r)
	s.pass(50 * ms)
	s.statuses()
	s.fr.Submit(s.v.ID, s.v.Epoch, Request{Host: db, Op: OpRead, Offset: r.Offset, Bytes: r.Bytes, Handle: 12})
	s.pass(20 * ms)
	s.expect(hostio.Result{Handle: 12, Status: hostio.Done, Data: filled(7)})
}

func TestARetryDoesNotOvertakeAnotherHostsWaitingWrite(t *testing.T) {
	s := newSubmitter(t)
	*s.lease = *leased(t, 100*second)
	s.limit()
	s.write(1, web, 1)
	s.write(2, db, 2)
	s.fr.Tick(s.fr.now + windowShrinkNs + ms)
	s.fr.Withdraw(s.v.ID, 1)
	s.write(3, web, 1)
	s.pass(300 * ms)
	s.statuses()
	s.read(4, db)
	s.pass(200 * ms)
	s.expect(hostio.Result{Handle: 4, Status: hostio.Done, Data: filled(1)})
}

func TestAFullWindowIsNotReportedAsALimit(t *testing.T) {
	s := overloaded(t)
	s.stall(2 * limitPauseNs)
	if s.fr.Open(s.v) || s.v.Throttle(s.fr.now).Waiting != 0 {
		t.Errorf("the write is admitted, or counts as throttled: %+v", s.v.Throttle(s.fr.now))
	}
	s.limit()
	if got := s.v.Throttle(s.fr.now); got.Waiting != 1 {
		t.Errorf("with a limit too: %+v", got)
	}
}

func TestASuspensionOpensTheWindowForReads(t *testing.T) {
	s := overloaded(t)
	s.read(101, db)
	s.v.Owner.Turn() // the disk never gets these requests
	s.v.Owner.Connected(s.fr.now, 1, false)
	s.stall(second)
	s.fr.Step(s.v)
	s.v.Owner.Turn()
	s.fr.Open(s.v)
	if s.fr.Stats.Reads != 1 {
		t.Errorf("the read still waits; suspended: %v", s.v.Owner.Suspended())
	}
}

func TestSlowReadsOfAnExportCloseNoWindow(t *testing.T) {
	n, export := newExport(t)
	n.moveTo(n.v, 1)
	n.run(10 * ms)
	n.v = export
	n.submit(Request{Op: OpRead, Bytes: 512})
	n.skip(windowShrinkNs + ms)
	n.run(10 * ms)
	for range 2 * windowMin {
		n.submit(Request{Op: OpRead, Bytes: 512})
	}
	if got := n.fr.Stats.Reads; got != 1+2*windowMin {
		t.Errorf("%d reads are admitted", got)
	}
}
