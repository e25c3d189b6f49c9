package owner_test

import (
	"slices"
	"testing"

	. "clade/raid"
)

func init() {
	stories = append(stories,
		story{"OLD_CONFIRMATION", aPausedOwnerAnswersNoRead},
		story{"RUN_UNCONFIRMED", oneDiskDoesNotConfirmALongRead},
		story{"CONFIRM_OVERDUE", aSilentMirrorDiskIsDropped})
}

func strictTrace(t testing.TB) (*trace, *tracedOwner) {
	tr := newTrace(t, Layout{K: 2, M: 1, UnitBytes: longBlocks * BlockBytes})
	tr.strict = true
	w := tr.serve()
	w.write(0, 1)
	w = w.restart()
	w.o.SetCacheBytes(4 << 20)
	return tr, w
}

// aPausedOwnerAnswersNoRead tests C18: what the disks have confirmed before a pause says nothing
// about a read that arrives after it.
func aPausedOwnerAnswersNoRead(t testing.TB) {
	tr, o := strictTrace(t)
	o.mustRead(0, 1)
	o.paused = true
	tr.serve().write(0, 2)
	o.paused, o.cutOff = false, true
	o.held = func(DiskRequest) bool { return true }
	if o.ends(o.beginRead(0, 1)) == DoneRead {
		t.Fatal("the previous owner serves its cache")
	}
}

// oneDiskDoesNotConfirmALongRead: a later owner may have fenced B and C, and left A behind.
func oneDiskDoesNotConfirmALongRead(t testing.TB) {
	tr, o := strictTrace(t)
	o.paused = true
	n := tr.takeover()
	n.cut(diskA)
	tr.until("the takeover ends", func() bool { return tr.v.Active })
	n.write(0, 2)
	o.paused, o.cutOff = false, true
	o.held = to[DiskRequest](diskB, diskC)
	if o.ends(o.beginTransfer(0, longBlocks)) == DoneRead {
		t.Fatal("the previous owner serves the old data of A")
	}
}

func strictMirror(t testing.TB) (*trace, *tracedOwner) {
	tr := newTrace(t, Layout{K: 1, M: 1, UnitBytes: BlockBytes})
	tr.strict = true
	w := tr.serve()
	w.write(0, 1)
	tr.pass(60 * second) // so that no commit point or in-sync list is due
	return tr, w
}

// B hangs, or its node is paused, so its connection stays open. Hosts only read.
func aSilentMirrorDiskIsDropped(t testing.TB) {
	tr, w := strictMirror(t)
	w.held = to[DiskRequest](diskB)
	read := w.beginRead(0, 1)
	if tr.pass(20 * second); w.done[read].Kind != DoneRead {
		t.Fatal("the read waits for B permanently")
	}
}

// Either disk may be the one that returns, so neither may become stale (B: C17).
func TestNoDiskIsDroppedWhileAllAreSilent(t *testing.T) {
	for _, lost := range []DiskID{diskA, diskB} {
		tr, w := strictMirror(t)
		w.held = to[DiskRequest](diskA, diskB)
		w.beginRead(0, 1)
		tr.pass(20 * second)
		expect(t, "disks in sync", len(tr.v.InSync()), 2)
		w.held = to[DiskRequest](lost)
		tr.pass(20 * second)
		expect(t, "a later read", w.ends(w.beginRead(0, 1)), DoneRead)
	}
}

func TestADiskThatRefusesAStrictReadIsNotSilent(t *testing.T) {
	tr, w := strictTrace(t)
	tr.pass(60 * second)
	w.held = to[DiskRequest](diskA, diskB, diskC)
	read := w.beginRead(0, 1)
	tr.pass(60 * ms)
	w.nack(take[*ReqRead](w, diskA)[0], NackRefused)
	w.held = nil
	expect(t, "the read", w.ends(read), DoneRead)
	tr.pass(20 * second)
	dropped := func(e OwnerEvent) bool { return e.Kind == EventDropped }
	expect(t, "a disk was dropped", slices.ContainsFunc(w.events, dropped), false)
}

func TestAMirrorDiskThatConfirmsLateStaysInSync(t *testing.T) {
	tr, w := strictMirror(t)
	for range 5 {
		w.held = to[DiskRequest](diskB)
		read := w.beginRead(0, 1)
		tr.pass(500 * ms)
		w.held = nil
		expect(t, "the read", w.ends(read), DoneRead)
		tr.pass(10 * second)
	}
	expect(t, "B is in sync", tr.v.Member(diskB).InSync && tr.v.Member(diskB).Since == tr.v.Member(diskA).Since, true)
}

func TestAStrictReadAsksOnlyTheDisksThatItNeeds(t *testing.T) {
	_, w := strictTrace(t)
	read := func() { w.mustRead(0, 1) }
	expect(t, "questions beside a Read of A", sent[*ReqVerify](w, read), "B")
	expect(t, "questions for a cached block", sent[*ReqVerify](w, read), "A B")
	readBoth := func() { w.ends(w.beginRead(1, longBlocks)) }
	expect(t, "questions beside Reads of A and B", sent[*ReqVerify](w, readBoth), "")
}

// As in a stream, whose reads find their data, but cause long Reads further ahead.
func TestAStrictReadDoesNotWaitForTheLongReadsOfOthers(t *testing.T) {
	const unit = 128
	tr := newTrace(t, Layout{K: 2, M: 1, UnitBytes: unit * BlockBytes})
	tr.strict = true
	w := tr.serve()
	w.o.SetCacheBytes(16 << 20)
	w.write(0, 1)
	w.held = is[*ReqRead]
	cached, long := w.beginRead(0, 1), w.beginTransfer(unit/2, unit)
	tr.run()
	expect(t, "the cached read", w.done[cached].Kind, DoneRead)
	expect(t, "the long read", w.done[long].Kind, 0)
}

func TestASlowDiskDelaysOnlyTheFirstStrictRead(t *testing.T) {
	tr, w := strictTrace(t)
	w.held = to[*ReqVerify](diskB)
	first := w.beginRead(0, 1)
	expect(t, "the first read, at first", w.ends(first), 0)
	tr.pass(40 * ms)
	expect(t, "the first read", w.done[first].Kind, DoneRead)
	w.deliver(intercept[*ReqVerify](w, diskB))
	expect(t, "the next read", w.ends(w.beginRead(1, 1)), DoneRead)
	tr.pass(2 * second)
	expect(t, "later questions", sent[*ReqVerify](w, func() { w.beginRead(2, 1) }), "B")
}

func TestWhenTheDisksHaveConfirmedTheEpoch(t *testing.T) {
	tr, w := writtenTrace(t)
	confirm := func() uint64 {
		tr.tokens++
		w.o.Confirm(tr.now, tr.tokens)
		return tr.tokens
	}
	w.held = to[*ReqVerify](diskB, diskC)
	first := confirm()
	expect(t, "one disk of three has answered", w.ends(first), 0)
	answer := intercept[*ReqVerify](w, diskB)
	unasked := *answer
	unasked.ID++
	w.deliver(&unasked)
	expect(t, "an answer to no question", w.done[first].Kind, 0)
	later := confirm()
	w.deliver(answer)
	expect(t, "two disks have answered", w.done[first].Kind, DoneRead)
	expect(t, "a request that came after the question", w.done[later].Kind, 0)
	w.cut(diskB)
	expect(t, "questions after B's stream has broken", sentWithin[*ReqVerify](w, 0), "C")
}

func TestAStaleDiskConfirmsNoEpoch(t *testing.T) {
	tr, w := leftC(t)
	tr.restore(diskC)
	tr.run()
	w.held = to[*ReqVerify](diskB)
	expect(t, "questions", sent[*ReqVerify](w, func() { w.o.Confirm(tr.now, 99) }), "A")
	expect(t, "the confirmation", w.done[99].Kind, DoneRead)
}

// A later owner needs k disks of every extent, so m+1 answers from the read's extent exclude it.
func TestWhichDisksMustConfirmAStrictRead(t *testing.T) {
	for name, c := range map[string]struct {
		silent DiskSet
		want   DoneKind
	}{
		"one of its extent is silent": {DiskSet{4}, DoneRead},
		"two are":                     {DiskSet{4, 5}, 0},
		"another extent's are silent": {DiskSet{diskA, diskB, diskC}, DoneRead},
	} {
		t.Run(name, func(t *testing.T) {
			tr := newTrace21(t)
			tr.addExtent()
			tr.strict = true
			w := tr.serve()
			w.read(lastBlock + 1) // from now on it is cached
			w.held = to[*ReqVerify](c.silent...)
			read := w.beginRead(lastBlock+1, 1)
			tr.pass(50 * ms)
			expect(t, "the read", w.ends(read), c.want)
		})
	}
}

func TestAnUnansweredQuestionIsRepeatedAndLateAnswersCount(t *testing.T) {
	tr, w := writtenTrace(t)
	w.held = is[*ReqVerify]
	w.o.Confirm(tr.now, 99)
	late, lost := intercept[*ReqVerify](w, diskA), intercept[*ReqVerify](w, diskB)
	expect(t, "questions", sentWithin[*ReqVerify](w, 110*ms), "C A B")
	again := intercept[*ReqVerify](w, diskB)
	expect(t, "B is asked again", again.ID > lost.ID, true)
	w.deliver(late)
	w.deliver(again)
	expect(t, "the request", w.ends(99), DoneRead)
}
