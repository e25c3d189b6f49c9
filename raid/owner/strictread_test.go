package owner_test

import (
	"testing"

	. "clade/raid"
)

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
	later := confirm()
	expect(t, "questions during a round", sentWithin[*ReqVerify](w, 0), "")
	answer := intercept[*ReqVerify](w, diskB)
	unasked := *answer
	unasked.ID++
	w.deliver(&unasked)
	expect(t, "an answer to no question", w.done[first].Kind, 0)
	w.deliver(answer)
	expect(t, "two disks have answered", w.done[first].Kind, DoneRead)
	expect(t, "a request that came after the question", w.done[later].Kind, 0)
	w.cut(diskC)
	w.held = nil
	expect(t, "questions of a repeated round", sent[*ReqVerify](w, func() { tr.run(); confirm() }), "A B")
}

func TestAStaleDiskConfirmsNoEpoch(t *testing.T) {
	tr, w := leftC(t)
	tr.restore(diskC)
	tr.run()
	w.held = to[*ReqVerify](diskB)
	expect(t, "questions", sent[*ReqVerify](w, func() { w.o.Confirm(tr.now, 99) }), "A B")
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
			w.held = to[*ReqVerify](c.silent...)
			expect(t, "the read", w.ends(w.beginRead(lastBlock+1, 1)), c.want)
		})
	}
}

func TestAnUnansweredRoundIsRepeatedAndLateAnswersCount(t *testing.T) {
	tr, w := writtenTrace(t)
	w.held = is[*ReqVerify]
	w.o.Confirm(tr.now, 98)
	late := intercept[*ReqVerify](w, diskA)
	w.o.Confirm(tr.now, 99)
	expect(t, "questions", sentWithin[*ReqVerify](w, 100*ms), "A B C")
	w.deliver(intercept[*ReqVerify](w, diskA))
	w.deliver(late)
	w.held = to[*ReqVerify](diskC)
	expect(t, "the first request", w.ends(98), DoneRead)
	expect(t, "the second", w.ends(99), DoneRead)
}
