package core

import (
	"slices"
	"testing"

	"clade/aoe"
	"clade/cluster/core/front"
	"clade/membership"
	"clade/raid"
)

// takeoverOf kills the owner of slot 1 with proof, and runs until its successor is where at says.
func (l *lab) takeoverOf(at func(v *volume) bool) (next *box) {
	l.t.Helper()
	old := l.server(1)
	old.kill()
	old.proveDeath()
	l.until("a successor is there", func() bool {
		for _, b := range l.boxes {
			if b.node != nil {
				for _, v := range b.node.vols {
					if v.Owner != nil && at(v) {
						next = b
						return true
					}
				}
			}
		}
		return false
	})
	return next
}

// TestFramesOfTheTakeoverAreExecutedAtOnce: what comes in after the end of the former term is executed when the volume opens, in
// order, without a retransmission (A.4.12).
func TestFramesOfTheTakeoverAreExecutedAtOnce(t *testing.T) {
	states := map[string]func(v *volume) bool{
		"while fencing":              func(v *volume) bool { return v.Owner.State() == raid.OwnerFencing },
		"before the disks' chains":   func(v *volume) bool { return v.Owner.State() == raid.OwnerActive && !v.Owner.Admitting() },
		"when it has just been open": func(v *volume) bool { return v.Owner.Admitting() },
	}
	for name, at := range states {
		t.Run(name, func(t *testing.T) {
			l := runningLab(t, 3)
			l.create(1, 2, 1)
			s := l.station(1)
			s.put(1, 0, 1)
			l.takeoverOf(at)
			from := l.now
			frames := [][]byte{s.write(1, 0, 2), s.write(1, 0, 3), s.write(1, 0, 4)}
			for _, f := range frames {
				l.transmit(nil, f)
				l.pass(ms / 10)
			}
			if !l.run(20*ms, func() bool {
				return s.answer(frames[0]) != nil && s.answer(frames[1]) != nil && s.answer(frames[2]) != nil
			}) {
				t.Fatalf("not all of the writes were answered in %d ms without a retransmission", (l.now-from)/ms)
			}
			if got := s.read(1, 0); got != 4 {
				t.Errorf("read %#x, the last write put 4", got)
			}
		})
	}
}

// TestAFrameFromBeforeTheTakeoverIsNotExecuted: the former owner may have executed and answered it, and later ones after it
// (B: C31). It has waited in the successor's socket until that was active.
func TestAFrameFromBeforeTheTakeoverIsNotExecuted(t *testing.T) {
	l := runningLab(t, 3)
	l.create(1, 2, 1)
	s := l.station(1)
	late := s.write(1, 0, 1)
	rxNs := l.now
	s.put(1, 0, 2)
	next := l.takeoverOf(func(v *volume) bool { return v.Owner.Admitting() })
	if l.now-rxNs > front.IntakeAgeNs {
		t.Fatal("the takeover was too slow: the frame is too old in any case")
	}
	next.input(func(now int64) { next.node.Frames(now, []front.SANFrame{{RxNs: rxNs, Data: late}}) })
	l.pass(50 * ms)
	if s.answer(late) != nil {
		t.Error("it was answered")
	}
	s.expectSector(1, 0, 2)
}

func TestFramesThatHaveWaitedAreDropped(t *testing.T) {
	l := runningLab(t, 3)
	l.create(1, 2, 1)
	s := l.station(1)
	s.put(1, 0, 1)
	l.pass(second)
	owner := l.server(1)
	old, young := s.write(1, 0, 2), s.readRequest(1, 0)
	at := l.now
	owner.input(func(now int64) {
		owner.node.Frames(now, []front.SANFrame{{RxNs: now - front.IntakeAgeNs - 1, Data: old}, {RxNs: now - front.IntakeAgeNs, Data: young}})
	})
	l.pass(50 * ms)
	if s.answer(old) != nil || s.answer(young) == nil {
		t.Errorf("answered: the frame of 100 ms %v, the older one %v", s.answer(young) != nil, s.answer(old) != nil)
	}
	if ids := l.answersSince(at, 1); len(ids) == 0 {
		t.Error("nobody has answered at all")
	}
}

// TestAClockThatWasSetCostsNothing: the voters say that no time was lost, and what came meanwhile is answered a moment later.
func TestAClockThatWasSetCostsNothing(t *testing.T) {
	l := runningLab(t, 3)
	vol := l.create(1, 2, 1)
	s := l.station(1)
	s.put(1, 0, 1)
	l.pass(second)
	owner := l.server(1)
	epoch, dropped := owner.node.State().Volume(vol).Data.Epoch, owner.node.Stats()
	for range 20 {
		write, before, after := s.write(1, 8, 2), s.readRequest(1, 0), s.readRequest(1, 0)
		owner.input(func(now int64) { owner.node.Frames(now, []front.SANFrame{{RxNs: now, Data: write}}) })
		owner.input(func(now int64) { owner.node.ClockJumped(now) })
		owner.input(func(now int64) {
			owner.node.Frames(now, []front.SANFrame{{RxNs: now - ms, Data: before}, {RxNs: now, Data: after}})
		})
		l.pass(5 * ms)
		for _, f := range [][]byte{write, before, after} {
			if s.answer(f) == nil {
				t.Fatal("a request was not answered when the clock was set")
			}
		}
		l.pass(45 * ms)
	}
	now := owner.node.Stats()
	if now.DropLease != dropped.DropLease || now.DropOld != dropped.DropOld || owner.node.State().Volume(vol).Data.Epoch != epoch {
		t.Errorf("epoch %d, not %d; dropped %+v, before %+v", owner.node.State().Volume(vol).Data.Epoch, epoch, now, dropped)
	}
}

// TestAClockThatIsInDoubtAnswersNothing: nobody can say whether it has stood still, so the node is as one that has lost its lease.
func TestAClockThatIsInDoubtAnswersNothing(t *testing.T) {
	l := runningLab(t, 3)
	l.create(1, 2, 1)
	s := l.station(1)
	s.put(1, 0, 1)
	l.pass(second)
	owner := l.server(1)
	l.isolate(owner, true)
	owner.input(func(now int64) { owner.node.ClockJumped(now) })
	read := s.readRequest(1, 0)
	owner.input(func(now int64) { owner.node.Frames(now, []front.SANFrame{{RxNs: now, Data: read}}) })
	l.pass(100 * ms)
	if s.answer(read) != nil || owner.node.leaseValidAt(l.now) {
		t.Error("it was answered by a lease that may have run out")
	}
}

// No other clock can tell whether the frame has waited through a pause.
func TestASingleNodeDropsAFrameFromBeforeAClockJump(t *testing.T) {
	l := runningLab(t, 1)
	l.create(1, 1, 0)
	s, owner := l.station(1), l.box(1)
	s.put(1, 0, 1)
	l.pass(100 * ms)
	before := front.SANFrame{RxNs: l.now - ms, Data: s.write(1, 0, 2)}
	owner.input(func(now int64) { owner.node.ClockJumped(now) })
	owner.input(func(now int64) { owner.node.Frames(now, []front.SANFrame{before}) })
	l.pass(50 * ms)
	s.expectSector(1, 0, 1)
}

// TestAnInitiatorHasAtMostBufcntFramesQueued: the rest is dropped, and what is queued is answered.
func TestAnInitiatorHasAtMostBufcntFramesQueued(t *testing.T) {
	l := runningLab(t, 3)
	l.create(1, 2, 1)
	s, other := l.station(1), l.station(2)
	owner := l.server(1)
	var sent [][]byte
	var burst []front.SANFrame
	for i := range 100 {
		f := s.write(1, uint64(8*i), 1)
		sent = append(sent, f)
		burst = append(burst, front.SANFrame{Data: f})
	}
	single := other.write(1, 8000, 1)
	burst = append(burst, front.SANFrame{Data: single})
	owner.input(func(now int64) {
		for i := range burst {
			burst[i].RxNs = now
		}
		owner.node.Frames(now, burst)
	})
	l.pass(100 * ms)
	answered := 0
	for _, f := range sent {
		if s.answer(f) != nil {
			answered++
		}
	}
	if answered != 64 {
		t.Errorf("%d of 100 frames were answered, bufcnt is 64", answered)
	}
	if other.answer(single) == nil {
		t.Error("another initiator's frame was dropped as well")
	}
}

// TestOnlyTheServingMACIsAnsweredFrom: every AoE response that any node ever sends has the serving MAC as its source.
func TestOnlyTheServingMACIsAnsweredFrom(t *testing.T) {
	l := runningLab(t, 3)
	l.create(1, 2, 1)
	l.create(2, 1, 1)
	s := l.station(1)
	s.put(1, 0, 1)
	s.put(2, 0, 1)
	l.takeoverOf(func(v *volume) bool { return v.Owner.Admitting() })
	s.put(1, 8, 1)
	for _, h := range l.air {
		if !h.response() {
			continue
		}
		if src := aoe.MAC(h.frame[6:12]); src != l.servingMAC(membership.Slot(h.frame[18])) {
			t.Errorf("node %d answered for slot %d from %s", h.from, h.frame[18], src)
		}
	}
	if len(l.air) == 0 {
		t.Error("no frames")
	}
}

// TestAnnouncementsFollowTheirTimes: at 0, 50, 200 ms, 1 s, then every 5 s, and when somebody else sends from our MAC (B: L3).
func TestAnnouncementsFollowTheirTimes(t *testing.T) {
	l := runningLab(t, 3)
	l.create(1, 2, 1)
	next := l.takeoverOf(func(v *volume) bool { return v.Owner.State() == raid.OwnerActive })
	from := l.now
	l.pass(12 * second)
	var at []int64
	announcements := func() {
		at = nil
		for _, h := range l.air {
			if h.atNs >= from && h.from == next.id && h.announces() {
				at = append(at, (h.atNs-from+5*ms)/(10*ms)*10)
			}
		}
	}
	announcements()
	want := []int64{0, 50, 200, 1000, 6000, 11000}
	if len(at) != len(want) {
		t.Fatalf("announcements after %v ms, want %v", at, want)
	}
	for i := range want {
		if d := at[i] - want[i]; d < 0 || d > 10 {
			t.Errorf("announcements after %v ms, want %v", at, want)
			break
		}
	}
	stray := aoe.AppendBeacon(nil, l.servingMAC(1), aoe.Broadcast, &aoe.Identity{Shelf: labShelf, Slot: 1}, &aoe.Control{})
	for range 3 {
		l.transmit(nil, stray)
	}
	l.pass(20 * ms)
	if announcements(); len(at) != len(want)+1 {
		t.Errorf("%d announcements after three stray frames from our MAC, want one", len(at)-len(want))
	}
}

// announces reports whether a frame tells everybody where a volume is.
func (h heard) announces() bool {
	return h.response() && aoe.MAC(h.frame[0:6]) == aoe.Broadcast
}

// response reports whether a frame is an AoE response. Nodes also send requests, to discover other targets.
func (h heard) response() bool {
	var r aoe.Response
	return aoe.ParseResponse(h.frame, &r) == nil
}

// TestAnAnnouncementFollowsTheReturnOfALink: the volume may have come here while it was down.
func TestAnAnnouncementFollowsTheReturnOfALink(t *testing.T) {
	l := runningLab(t, 3)
	l.create(1, 2, 1)
	l.pass(1500 * ms)
	owner := l.server(1)
	owner.plug(false)
	l.pass(10 * ms) // not for so long that another one takes the volume
	backNs := l.now
	owner.plug(true)
	l.pass(20 * ms)
	if !slices.ContainsFunc(l.air, func(h heard) bool { return h.atNs >= backNs && h.from == owner.id && h.announces() }) {
		t.Error("the owner says nothing")
	}
}

// TestAnAnnouncementFollowsTheReturnOfAStoppedNode: what its interface still sent may have led the switches back to it (B: L3).
func TestAnAnnouncementFollowsTheReturnOfAStoppedNode(t *testing.T) {
	l := runningLab(t, 3)
	l.create(1, 2, 1)
	old := l.server(1)
	old.pause(3 * second)
	wokeNs := l.now + 3*second
	l.until("it has a lease again", func() bool { return l.now > wokeNs && old.node.leaseValidAt(l.now) })
	l.pass(20 * ms)
	if !slices.ContainsFunc(l.air, func(h heard) bool { return h.atNs >= wokeNs && h.from != old.id && h.announces() }) {
		t.Error("the volume's new owner says nothing")
	}
}

// TestAWriteThatIsRolledForwardIsAnsweredByTheSuccessor under its original tag, if it received the write's Prepare itself and
// lately; else never: tags recur (A.4.12).
func TestAWriteThatIsRolledForwardIsAnsweredByTheSuccessor(t *testing.T) {
	for _, c := range []struct {
		what   string
		waitNs int64
		want   bool
	}{{"at once", 0, true}, {"after 150 ms", 150 * ms, false}} {
		t.Run(c.what, func(t *testing.T) {
			l := runningLab(t, 3)
			l.create(1, 1, 2)
			s := l.station(1)
			s.put(1, 0, 1)
			l.pass(second)
			old := l.server(1)
			w := s.write(1, 0, 2)
			l.transmit(nil, w)
			prepared := func(b *box) bool {
				for _, r := range b.node.peers.receipts.all {
					if b != old && l.now-r.atNs < ms {
						return true
					}
				}
				return false
			}
			l.until("the others have the Prepare", func() bool {
				for _, b := range l.boxes {
					if b != old && !prepared(b) {
						return false
					}
				}
				return true
			})
			old.kill()
			l.pass(c.waitNs)
			old.proveDeath()
			l.until("another node serves", func() bool { return l.server(1) != nil })
			l.pass(50 * ms)
			if got := s.answer(w) != nil; got != c.want {
				t.Errorf("answered: %v", got)
			}
			if got := s.read(1, 0); got != 2 {
				t.Errorf("read %#x: a write on every disk was cut", got)
			}
		})
	}
}

// TestAWriteFromBeforeALongSuspensionIsAnsweredByNobody: the owner's own disk gets the Prepare only when it is back, and the volume has another epoch
// at once, as it is to grow. That node has received the Prepare just now, but the write is old (A.4.12).
func TestAWriteFromBeforeALongSuspensionIsAnsweredByNobody(t *testing.T) {
	l := runningLab(t, 3)
	const bytes = 8 << 20
	vol := l.must(1, &membership.Create{Slot: 1, Name: "v", SizeBytes: bytes - 4096, Layout: raid.Layout{K: 2, M: 1, UnitBytes: 4096}}).Volume
	l.until("the volume is served", func() bool { return l.server(1) != nil })
	s := l.station(1)
	s.put(1, 0, 1)
	owner := l.server(1)
	l.box(owner.id%3 + 1).pull(true)
	l.pass(second)
	owner.pull(true)
	l.pass(10 * ms)
	w := s.write(1, 0, 2)
	l.transmit(nil, w)
	l.pass(second)
	l.must(1, &membership.Grow{Vol: vol, SizeBytes: bytes})
	l.pass(growWaitNs)
	owner.pull(false)
	l.until("the volume has grown", func() bool { return owner.node.State().Volume(vol).Data.Size == bytes && l.server(1) != nil })
	l.pass(50 * ms)
	if s.answer(w) != nil {
		t.Error("it is answered after 11 s, when its tag may be another request's")
	}
	if got := s.read(1, 0); got != 2 {
		t.Errorf("read %#x: the write was not kept", got)
	}
}

// Node ids are not given twice: a process that lives long hears of more nodes than a cluster has at a time.
func TestAPeerIsHeardThoughManyHaveGone(t *testing.T) {
	var p peerTable
	last := raid.NodeID(membership.MaxNodes + 1)
	for id := raid.NodeID(1); id <= last; id++ {
		p.beat(id, int64(id)*second)
	}
	from := int64(last) * second
	for at := from; at <= from+3*front.IntakeAgeNs; at += front.IntakeAgeNs / 2 {
		p.beat(last, at)
	}
	if !p.prompt(last, from+3*front.IntakeAgeNs) {
		t.Error("nobody notes when its messages came")
	}
}
