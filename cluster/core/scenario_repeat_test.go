package core

import (
	"testing"

	"clade/cluster/core/front"
	"clade/membership"
	"clade/raid"
)

// holdUp stops the process of another disk than the owner's, so that writes wait until it is out.
func (l *lab) holdUp(owner *box) {
	for _, b := range l.boxes {
		if b != owner {
			b.pause(2 * second)
			return
		}
	}
}

// TestOfAWriteThatIsSentAgainOnlyTheNewestCopyIsAnswered: a disk's node stands still, and an initiator repeats its write every 100 ms
// under a new tag. It is executed once. Answers to the older tags would ruin the initiator's estimate of the round trip.
func TestOfAWriteThatIsSentAgainOnlyTheNewestCopyIsAnswered(t *testing.T) {
	l := runningLab(t, 3)
	l.create(1, 1, 2)
	s := l.station(1)
	s.put(1, 0, 1)
	owner := l.server(1)
	l.holdUp(owner)
	before := owner.node.Stats()
	var copies [][]byte
	answered := func() (n int) {
		for _, f := range copies {
			if s.answer(f) != nil {
				n++
			}
		}
		return n
	}
	for answered() == 0 && len(copies) < 50 {
		copies = append(copies, s.write(1, 0, 2))
		l.transmit(nil, copies[len(copies)-1])
		l.run(101*ms, func() bool { return answered() > 0 })
	}
	l.pass(200 * ms)
	if len(copies) < 4 {
		t.Fatalf("the write was held up for %d copies only", len(copies))
	}
	if n := answered(); n != 1 || s.answer(copies[len(copies)-1]) == nil {
		t.Errorf("%d of %d copies were answered, the newest: %v", n, len(copies), s.answer(copies[len(copies)-1]) != nil)
	}
	if n := owner.node.Stats().Writes - before.Writes; n != 1 {
		t.Errorf("the write was executed %d times", n)
	}
	s.expectSector(1, 0, 2)
}

// TestACopyFromDuringAPauseIsTheOneThatIsAnswered: the owner stands still, too, longer than its lease lasts. What comes meanwhile is too old, or
// comes when it has no lease, and is not let in; but the initiator waits for an answer to the newest copy.
func TestACopyFromDuringAPauseIsTheOneThatIsAnswered(t *testing.T) {
	for _, ageNs := range []int64{20 * ms, 150 * ms} { // of the newest copy, when the owner goes on
		l := runningLab(t, 3)
		l.create(1, 1, 2)
		s := l.station(1)
		s.put(1, 0, 1)
		owner := l.server(1)
		l.holdUp(owner)
		copies := [][]byte{s.write(1, 0, 2)}
		l.transmit(nil, copies[0])
		l.pass(20 * ms)
		owner.pause(700*ms + ageNs)
		for range 7 {
			l.pass(100 * ms)
			copies = append(copies, s.write(1, 0, 2))
			l.transmit(nil, copies[len(copies)-1])
		}
		l.pass(2 * second)
		for i, c := range copies {
			if got := s.answer(c) != nil; got != (i == len(copies)-1) {
				t.Errorf("the newest copy is %d ms old: of %d, number %d is answered: %v", ageNs/ms, len(copies), i+1, got)
			}
		}
	}
}

// TestAWriteThatIsSentAgainNeedsNoRoom: an initiator has as many frames in flight as it may, and repeats one. Without an answer to that copy it
// would wait for one more time-out after all others are answered.
func TestAWriteThatIsSentAgainNeedsNoRoom(t *testing.T) {
	l := runningLab(t, 3)
	l.create(1, 1, 2)
	s := l.station(1)
	s.put(1, 0, 1)
	l.holdUp(l.server(1))
	var first []byte
	for i := range 64 {
		f := s.write(1, uint64(8*i), 2)
		if l.transmit(nil, f); i == 0 {
			first = f
		}
	}
	l.pass(100 * ms)
	again := s.write(1, 0, 2)
	l.transmit(nil, again)
	l.pass(2 * second)
	if s.answer(first) != nil || s.answer(again) == nil {
		t.Errorf("answered: the first copy %v, the second %v", s.answer(first) != nil, s.answer(again) != nil)
	}
}

// TestRequestsThatAreAlikeAreNotConfused: writes to one place with other data, and requests of others, are executed and answered for
// themselves, and so is what only looks like a copy.
func TestRequestsThatAreAlikeAreNotConfused(t *testing.T) {
	l := runningLab(t, 3)
	l.create(1, 1, 2)
	s, other := l.station(1), l.station(2)
	s.put(1, 0, 1)
	owner := l.server(1)
	l.holdUp(owner)
	first := s.write(1, 0, 2)
	l.transmit(nil, first)
	l.pass(50 * ms)
	if s.answer(first) != nil {
		t.Fatal("the write was not held up")
	}
	second, theirs := s.write(1, 0, 3), other.write(1, 0, 2)
	l.transmit(nil, second)
	l.transmit(nil, theirs)
	l.pass(ms)
	last := s.write(1, 0, 3)
	l.transmit(nil, last)
	l.until("the disk is out", func() bool { return s.answer(last) != nil })
	l.pass(10 * ms)
	if s.answer(first) == nil || s.answer(second) == nil || other.answer(theirs) == nil {
		t.Errorf("answered: the first %v, another after it %v, another initiator's %v", s.answer(first) != nil, s.answer(second) != nil,
			other.answer(theirs) != nil)
	}
	s.expectSector(1, 0, 3)
}

// TestOfAStrictVolumeNothingIsTakenForACopy: a machine stands still, and its clock with it, while what disks have answered it waits to be read.
// A request that comes afterwards may know of what the next owner has written: those answers are too old for it.
func TestOfAStrictVolumeNothingIsTakenForACopy(t *testing.T) {
	for what, request := range map[string]func(*station) []byte{
		"read":  func(s *station) []byte { return s.readRequest(1, 0) },
		"write": func(s *station) []byte { return s.write(1, 0, 3) },
	} {
		l := runningLab(t, 3)
		l.must(1, &membership.Create{Slot: 1, Name: "v", SizeBytes: 8 << 20, Layout: raid.Layout{K: 1, M: 2, UnitBytes: 4096}, Strict: true})
		l.until("the volume is served", func() bool { return l.server(1) != nil })
		s := l.station(1)
		s.put(1, 0, 1)
		owner := l.server(1)
		l.transmit(nil, request(s))
		l.pass(wireNs + linkNs)
		owner.paused = true
		stood := l.now
		l.pass(ms)
		waiting := owner.held
		s.put(1, 0, 2)
		again, now := request(s), l.now
		l.now = stood + 5*ms
		owner.paused, owner.held = false, nil
		owner.node.Frames(l.now, []front.SANFrame{{RxNs: l.now, Data: again}})
		for _, do := range waiting {
			do()
		}
		l.now = now
		if len(waiting) == 0 || len(l.answersSince(stood+ms, 1)) == 0 {
			t.Fatalf("%s: %d answers had come, and no other node serves the volume", what, len(waiting))
		}
		for _, h := range l.air {
			if h.from == owner.id && [4]byte(h.frame[20:24]) == [4]byte(again[20:24]) {
				t.Errorf("the former owner answers a %s as if nothing had been written since", what)
			}
		}
	}
}

// TestWritesThatWouldWaitHereAreLeftInTheKernel, but for a moment, and only while nobody asks for anything else.
func TestWritesThatWouldWaitHereAreLeftInTheKernel(t *testing.T) {
	l := runningLab(t, 3)
	l.create(1, 1, 2)
	l.create(2, 1, 2)
	s := l.station(1)
	s.put(1, 0, 1)
	s.put(2, 0, 1)
	owner := l.server(1)
	rests := func(when string, want bool) {
		t.Helper()
		if got := owner.node.front.RestNs() != 0; got != want {
			t.Errorf("%s: the SAN may rest: %v, want %v", when, got, want)
		}
	}
	l.holdUp(owner)
	l.pass(10 * ms)
	rests("idle", false)
	write := func(slot membership.Slot, block int) {
		l.transmit(nil, s.write(slot, uint64(8*block), 2))
		l.pass(ms / 10)
	}
	write(1, 0)
	write(1, 1)
	rests("two writes, both under way", false)
	for i := range 10 {
		write(1, 2+i)
	}
	rests("writes wait for others", true)
	l.transmit(nil, s.readRequest(1, 0))
	l.pass(ms / 10)
	rests("somebody reads", false)
	l.pass(2 * ms)
	write(1, 20)
	rests("only writes again", true)
}
