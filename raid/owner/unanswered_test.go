package owner_test

import (
	"testing"

	. "clade/raid"
)

// What a disk does not answer, or too late.

// A disk that the volume cannot do without owes an acknowledgement for so long that it counts as slow. Then it refuses the record, or says that it
// had to be opened again: no answer will come. It is asked anew.
func TestADiskThatRefusesLateIsTriedAgain(t *testing.T) {
	for _, why := range []NackReason{NackRefused, NackGone} {
		tr, w := staleC(t)
		w.held = func(r DiskRequest) bool { return r.Env().Disk == diskB && is[*ReqPrepare](r) }
		w.begin(1, 3)
		tr.until("the volume is suspended", func() bool { return w.o.Status().Suspended != "" })
		tr.pass(second)
		for _, r := range take[*ReqPrepare](w, diskB) {
			w.nack(r, why)
		}
		w.held = nil
		tr.until("the volume is served again", w.o.Admitting)
		w.mustRead(1, 3)
		tr.heal()
	}
}

// A resync goes on though one answer to what has changed is lost.
func TestAResyncAsksAgainWhatHasChanged(t *testing.T) {
	tr, w := staleC(t)
	w = w.restart() // one that does not know what C has missed
	var lost *DiskReply
	w.mute = func(r *DiskReply) bool {
		if lost == nil && r.Kind == RepRegions && r.Disk == diskA {
			lost = r
		}
		return r == lost
	}
	tr.restore(diskC)
	tr.until("A has been asked what changed", func() bool { return lost != nil })
	tr.until("C is in-sync", func() bool { return tr.inSync(diskA, diskB, diskC) })
	tr.heal()
}
