package owner_test

import (
	"testing"

	. "clade/raid"
)

// Two disks are lost, and only one may be. The volume stands still either way, and goes on with whichever comes back: the other one may never do so.

func eitherWillDo(t *testing.T, back DiskID, lose func(*trace, *tracedOwner)) {
	tr, w := writtenTrace(t)
	w.write(1, 1)
	lose(tr, w)
	tr.pass(10 * second)
	tr.restore(back)
	tr.until("the volume goes on", w.o.Admitting)
	w.mustRead(0, 1)
	w.write(0, 2)
	tr.heal()
}

func TestEitherOfTwoLostDisksWillDo(t *testing.T) {
	for _, back := range []DiskID{diskA, diskC} {
		eitherWillDo(t, back, func(tr *trace, w *tracedOwner) {
			tr.lose(diskA)
			tr.lose(diskC)
		})
	}
}

// The second one goes, or answers no more, before the first is given up.
func TestEitherOfTwoDisksLostInTurnWillDo(t *testing.T) {
	eitherWillDo(t, diskA, func(tr *trace, w *tracedOwner) {
		w.cut(diskA)
		tr.pass(100 * ms)
		w.cut(diskC)
	})
	eitherWillDo(t, diskA, func(tr *trace, w *tracedOwner) {
		w.mute = silent(diskC)
		w.begin(0, 1)
		tr.pass(300 * ms)
		tr.lose(diskA)
	})
}

// A disk is away while nobody writes, as its node is started anew, and another one is lost meanwhile. All data are there when the first is back.
func TestADiskThatHasMissedNothingStandsInForALostOne(t *testing.T) {
	for _, killed := range []bool{false, true} { // the owner, with A
		for _, written := range []bool{false, true} { // something of A's, while it is away
			tr, w := writtenTrace(t)
			w.write(1, 1)
			tr.pass(second)
			if killed {
				w.kill()
			}
			if tr.lose(diskA); killed {
				w = tr.serve()
			}
			tr.until("A is stale", func() bool { return tr.inSync(diskB, diskC) })
			if written {
				w.write(0, 2)
			}
			w.write(1, 2) // this is for B and C
			tr.pass(second)
			tr.lose(diskC)
			tr.pass(second)
			tr.restore(diskA)
			if tr.pass(20 * second); w.o.Admitting() == written {
				t.Fatalf("owner killed: %v, written to: %v: the volume is served: %v", killed, written, written)
			}
			if !written {
				w.write(0, 3)
			}
			tr.heal()
		}
	}
}

// A read that has waited through a long suspension is not answered: its initiator may have been started anew, and use the tag for another read.
func TestAReadDoesNotOutliveALongSuspension(t *testing.T) {
	tr, w := writtenTrace(t)
	w.write(2, 1)
	w = w.restart() // its cache is empty
	tr.lose(diskA)
	tr.lose(diskC)
	tr.pass(second)
	w.read(0)
	old := tr.tokens
	tr.pass(11 * second)
	w.read(2)
	young := tr.tokens
	tr.pass(second)
	tr.restore(diskA)
	tr.pass(second)
	if k := w.done[old].Kind; k != DoneDropped {
		t.Errorf("a read of 13 s ago has ended as %d", k)
	}
	if got, ok := w.answer(young); !ok || got != 1 {
		t.Errorf("one of a second ago reads as %d (answered: %v)", got, ok)
	}
	tr.heal()
}
