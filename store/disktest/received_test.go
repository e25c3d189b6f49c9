package disktest

import (
	"testing"

	"clade/raid"
)

func TestALongRecordKeepsItsBufferUntilItIsInPlace(t *testing.T) { keepsItsBuffer(t) }

func keepsItsBuffer(t testing.TB) {
	r, dev := longRig(t)
	q := &raid.ReqPrepare{Rec: r.record(1, 1, 0, whole)}
	returned := asReceived(q)
	r.want(q, raid.RepAck)
	r.commit(1, 1)
	r.expect(1, 1, whole-1, 1)
	if *returned {
		t.Fatal("the buffer was returned before write-back")
	}
	for range 20 {
		r.now += 1e9
		r.background()
		r.sync()
	}
	if !*returned {
		t.Fatal("the buffer was not returned after write-back")
	}
	dev.Crash()
	r.open()
	r.takeover(1, 0, []raid.HistRange{{From: 1, To: 1, End: 1}}, 1)
	r.expect(1, 1, whole-1, 1)
}

func TestADiskKeepsAtMost16MiBOfReceivedBuffers(t *testing.T) { boundsItsBuffers(t) }

func boundsItsBuffers(t testing.TB) {
	r, _ := longRigOf(t, 512<<20, 256<<20)
	kept := 0
	for n := raid.Seq(1); n <= 20; n++ {
		q := &raid.ReqPrepare{Rec: r.record(1, n, 0, whole)}
		returned := asReceived(q)
		r.want(q, raid.RepAck)
		if !*returned {
			kept++
		}
	}
	if kept != 16 {
		t.Errorf("%d buffers of 1 MiB were kept, want 16", kept)
	}
}
