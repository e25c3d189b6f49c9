package front

import (
	"slices"
	"testing"

	"clade/aoe"
	"clade/cluster/core/hostio"
	"clade/membership"
	"clade/raid"
)

// newAoESubmitter returns a volume that is open to all hosts, with a lease that outlasts the test.
func newAoESubmitter(t *testing.T) *submitter {
	s := newSubmitter(t)
	*s.lease = *leased(t, 100*second)
	s.openToAll()
	s.expect() // sends the announcements
	return s
}

// frame sends an AoE request for sector 0. A write fills the sector with value.
func (s *submitter) frame(tag, command, value byte) {
	frame := s.v.request(0, command)
	frame[aoe.HeaderBytes-1] = tag
	if command == aoe.ATAWriteExt {
		copy(frame[aoe.ATAHeaderBytes:], filled(value))
	}
	s.fr.Frame(&SANFrame{RxNs: s.fr.now, Data: frame})
}

// framesToHost ends a turn, and returns its frames for aoeHost.
func (s *submitter) framesToHost() []TxFrame {
	return slices.DeleteFunc(s.fr.Turn(s.fr.now, nil), func(f TxFrame) bool { return aoe.MAC(f.Header) != aoeHost })
}

// stall lets time pass while the disk does nothing.
func (s *submitter) stall(ns int64) { s.fr.Tick(s.fr.now + ns) }

func (s *submitter) makeStrict() { s.change(func(c *membership.Volume) { c.Strict = true }) }

// A write that is taken over ends as dropped, which tells its host that it is no longer in flight.
func TestWhichRequestTakesOverATimedOutWrite(t *testing.T) {
	var s *submitter
	var first, retry Request
	submit := func(r Request) { s.fr.Submit(s.v.ID, s.v.Epoch, r) }
	for name, c := range map[string]struct {
		before, meanwhile func()
		adopts            bool
	}{
		"its retry":             {adopts: true},
		"another host's write":  {before: func() { retry.Host = db }},
		"a shorter write":       {before: func() { retry.Bytes, retry.Data = 512, retry.Data[:512] }},
		"an allocating write":   {before: func() { retry.Allocate = true }},
		"a read":                {before: func() { retry.Op = OpRead }},
		"zeros after data":      {before: func() { retry.Zeros = true }},
		"data after zeros":      {before: func() { first.Zeros = true }},
		"on a strict volume":    {meanwhile: func() { s.makeStrict() }},
		"after a later write":   {meanwhile: func() { s.write(9, db, 9) }},
		"after a later read":    {meanwhile: func() { s.read(9, db) }, adopts: true},
		"after an older write":  {before: func() { s.write(9, db, 9) }, adopts: true},
		"beside another volume": {meanwhile: func() { s.admitElsewhere(first) }, adopts: true},
		"beside another range": {adopts: true, meanwhile: func() {
			submit(Request{Host: db, Op: OpWrite, Zeros: true, Offset: 1 << 20, Bytes: 512, Handle: 9})
		}},
	} {
		s = newAoESubmitter(t)
		first = Request{Host: web, Op: OpWrite, Bytes: SubmitBytesMax, Data: filled(0), Handle: 1}
		retry = first
		retry.Handle = 2
		if c.before != nil {
			c.before()
		}
		s.stall(ms)
		submit(first)
		s.stall(windowShrinkNs + ms)
		s.fr.Withdraw(s.v.ID, 1)
		if c.meanwhile != nil {
			c.meanwhile()
		}
		submit(retry)
		s.pass(20 * ms)
		got := s.statuses()
		if got[2] != hostio.Done || (got[1] == hostio.Dropped) != c.adopts {
			t.Errorf("%s: results %v, want adoption: %v", name, got, c.adopts)
		}
	}
}

func TestOnlyASlowWriteIsTakenOverAndOnlyOnce(t *testing.T) {
	s := newAoESubmitter(t)
	s.write(1, web, 1)
	s.fr.Withdraw(s.v.ID, 1)
	s.write(2, web, 1)
	s.expect()
	s.pass(5 * ms)
	s.statuses()

	s.write(3, web, 1)
	s.stall(windowShrinkNs + ms)
	s.fr.Withdraw(s.v.ID, 3)
	s.fr.Withdraw(s.v.ID, 3)
	s.write(4, web, 1)
	s.write(5, web, 1)
	s.expect(hostio.Result{Handle: 3, Status: hostio.Dropped})
	s.pass(5 * ms)
	s.statuses()

	s.write(6, web, 1) // the volume is now known to be slow
	s.fr.Withdraw(s.v.ID, 6)
	s.write(7, web, 1)
	s.expect(hostio.Result{Handle: 6, Status: hostio.Dropped})
}

func TestWhichAoEWritesCountAsRetransmissions(t *testing.T) {
	for name, c := range map[string]struct {
		values   []byte
		apartNs  int64
		executed uint64
	}{
		"the same data":       {[]byte{1, 1}, repeatNs, 1},
		"too early":           {[]byte{1, 1}, repeatNs - 1, 2},
		"other data":          {[]byte{1, 2}, repeatNs, 2},
		"the first data last": {[]byte{1, 2, 1}, repeatNs, 3},
	} {
		for _, first := range []string{"is admitted", "passes a limit", "waits for a limit"} {
			s := newAoESubmitter(t)
			if first != "is admitted" {
				s.limit()
			}
			if first == "waits for a limit" {
				s.read(1, db)
			}
			for i, value := range c.values {
				s.frame(byte(i), aoe.ATAWriteExt, value)
				s.stall(c.apartNs)
			}
			s.pass(400 * ms)
			if got := s.firstByte(); got != c.values[len(c.values)-1] || s.fr.Stats.Writes != c.executed {
				t.Errorf("%s, the first %s: %d writes leave %d", name, first, s.fr.Stats.Writes, got)
			}
		}
	}
}

func (s *submitter) firstByte() byte {
	s.statuses()
	s.read(99, db)
	s.pass(200 * ms)
	s.fr.Turn(s.fr.now, nil)
	return s.fr.Results(nil)[0].Data[0]
}

func TestARetransmittedWriteFollowsAnotherHostsWaitingWrite(t *testing.T) {
	s := newAoESubmitter(t)
	s.limit()
	s.read(1, db)
	s.frame(1, aoe.ATAWriteExt, 1)
	s.write(2, db, 2)
	s.stall(repeatNs)
	s.frame(2, aoe.ATAWriteExt, 1)
	s.pass(400 * ms)
	if got := s.firstByte(); got != 1 {
		t.Errorf("the volume holds %d", got)
	}
}

func TestEveryRecentRetransmissionIsAnswered(t *testing.T) {
	const frames = beforeMax + 2
	for strict, executed := range map[bool]uint64{false: 2, true: frames} {
		s := newAoESubmitter(t)
		if strict {
			s.makeStrict()
		}
		for tag := range byte(frames) {
			s.frame(tag, aoe.ATAWriteExt, 1)
			s.stall(repeatNs)
		}
		s.pass(5 * ms)
		answers := len(s.framesToHost())
		if answers != frames || s.fr.Stats.Writes != executed {
			t.Errorf("strict: %v, %d answers from %d writes", strict, answers, s.fr.Stats.Writes)
		}
	}
}

// Requests are looked up by a hash, which ignores the high bytes of the sector and of the address.
func TestAHashCollisionIsNoRetransmission(t *testing.T) {
	s := newAoESubmitter(t)
	frame := s.v.request(0, aoe.ATAWriteExt)
	for range 2 {
		s.fr.Frame(&SANFrame{RxNs: s.fr.now, Data: frame})
		s.stall(repeatNs)
		frame[7]++ // another host
	}
	if s.fr.Stats.Writes != 2 {
		t.Error("the writes of two hosts were merged")
	}
	r := Request{}
	r.setFrame(s.v, &SANFrame{Data: frame, RxNs: s.fr.now}, &aoe.Action{Kind: aoe.ActionRead, Sectors: 1})
	s.admitElsewhere(r)
	*s.fr.tokens.tags.of(&r) = len(s.fr.tokens.rows)
	if s.fr.repeats(s.v, &r) {
		t.Error("a read is merged with that of another volume")
	}
}

// burst sends many writes, and returns how many of them are admitted. These then take tookNs.
func (s *submitter) burst(tookNs int64) uint64 {
	before := s.fr.Stats.Writes
	for i := range uint64(64) {
		s.fr.Submit(s.v.ID, s.v.Epoch, Request{Host: web, Op: OpWrite, Zeros: true, Bytes: raid.BlockBytes, Handle: i})
	}
	admitted := s.fr.Stats.Writes - before
	s.stall(tookNs)
	s.v.Owner.Tick(s.fr.now)
	s.work()
	for i := range uint64(64) {
		s.fr.Withdraw(s.v.ID, i)
	}
	return admitted
}

func TestTheWindowFollowsTheLatency(t *testing.T) {
	s := newAoESubmitter(t)
	s.makeStrict()
	s.fr.Submit(s.v.ID, s.v.Epoch, Request{Host: web}) // its refusal waits for the disk, without admission
	s.frame(1, aoe.ATAWriteExt, 1)                     // AoE has no deadline
	s.stall(5 * second)
	s.pass(5 * ms)
	for i, step := range []struct {
		admitted uint64
		tookNs   int64
	}{{64, 5 * second}, {4, 2 * second}, {4, 5 * ms}, {8, 5 * ms}, {16, 5 * second}, {4, 5 * ms}} {
		if got := s.burst(step.tookNs); got != step.admitted {
			t.Fatalf("burst %d: %d requests are admitted, want %d", i, got, step.admitted)
		}
	}
}

func TestOnlyCommandsBehindAWindowExpire(t *testing.T) {
	limited, slow := newAoESubmitter(t), newAoESubmitter(t)
	limited.limit()
	limited.read(1, web)
	limited.pass(5 * ms)
	limited.write(2, web, 7)
	slow.burst(5 * second)
	for i := range uint64(windowMin) {
		slow.write(i, web, 1)
	}
	slow.frame(1, aoe.ATAWriteExt, 7)
	for name, s := range map[string]*submitter{"a command behind a limit": limited, "a frame behind a window": slow} {
		s.stall(windowWaitMaxNs + ms)
		s.pass(50 * ms)
		if s.firstByte() != 7 {
			t.Errorf("%s was not executed", name)
		}
	}
}

func TestRetransmittedReadsWaitForALimitTogether(t *testing.T) {
	s := newAoESubmitter(t)
	s.limit()
	s.write(1, db, 1)
	s.frame(0, aoe.ATAReadExt, 0)
	s.write(2, db, 2)
	for tag := range byte(beforeMax + 1) { // the last one exceeds the bound
		s.stall(repeatNs)
		s.frame(1+tag, aoe.ATAReadExt, 0)
	}
	if s.pass(400 * ms); s.fr.Stats.Reads != 2 {
		t.Errorf("%d reads were executed", s.fr.Stats.Reads)
	}
}

// Frames have no handle, which must not be confused with handle 0.
func TestATimedOutWriteIsFoundAmongOtherRequests(t *testing.T) {
	s := newAoESubmitter(t)
	s.admitElsewhere(Request{})
	s.frame(1, aoe.ATAReadExt, 0)
	s.write(0, web, 1)
	s.stall(windowShrinkNs + ms)
	s.fr.Withdraw(s.v.ID, 0)
	s.fr.finish(s.v, raid.Completion{Token: 1, Kind: raid.DoneDropped}) // the frame
	s.write(1, web, 1)
	s.expect(hostio.Result{Handle: 0, Status: hostio.Dropped})
}
