package owner_test

import (
	"testing"

	. "clade/raid"
)

// lostRowsOutlastARestart (LOST_RECORDED, LOST_WRITABLE): both data blocks of a row are lost. The
// next owner knows that, and lets a host restore one block after the other.
func lostRowsOutlastARestart(t testing.TB) {
	tr, w := scrubbedTrace(t)
	restart := func(lost uint64) {
		t.Helper()
		tr.pass(second)
		w = w.restart()
		w.o.RecordLostRows(false)
		if s := w.o.Status().Scrub; s.Lost != lost {
			t.Fatalf("after a restart: %+v, want %d lost rows", s, lost)
		}
	}
	scrub := func() {
		w.o.Scrub(tr.now)
		tr.until("the pass is over", func() bool { return w.o.Status().Scrub.Left == 0 })
	}
	restart(0)
	for _, d := range []DiskID{diskA, diskB, diskC} {
		tr.disk(d).Spoil(0)
	}
	scrub()
	restart(1)
	w.write(0, 7)
	restart(1)
	w.mustRead(0, 7)
	w.write(1, 8)
	scrub()
	restart(0)
	tr.leaveOut(diskA, DiskSet{diskB, diskC})
	w.mustRead(0, 7)
	w.mustRead(1, 8)
}
