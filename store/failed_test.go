package store_test

import (
	"testing"

	"clade/raid"
	"clade/store"
	"clade/store/disktest"
)

// TestAFailedSyncIsNotBelievedLater: a node that starts again, or that is told to use the disk again, finds in the kernel's memory what a
// failed sync has not written. If it counts on that, a power cut while it writes the other copy costs both.
func TestAFailedSyncIsNotBelievedLater(t *testing.T) {
	slowAndAlone(t)
	lost, zeros, cuts := 0, 0, 0
	for seed := uint64(1); seed <= 200; seed++ {
		drive := disktest.New(64<<20, seed)
		kernel := store.NewPageCache(drive)
		u := newVolume(t, kernel)
		seq := raid.Seq(0)
		write := func(no uint32) {
			seq++
			u.prepare(7, seq-1, seq-1, rec(1, seq, seq-1, no))
			u.do(&raid.ReqCommit{Envelope: raid.Envelope{Epoch: 1, Stream: 1}, Commit: seq, Touch: seq})
		}
		for no := range uint32(5) {
			write((no + 1) * 40)
			u.quiesce()
		}
		write(240)
		kernel.Lose = true
		for i := range int64(20) {
			if _, err := u.d.Background(1e9 * (i + 10)); err != nil {
				break
			}
		}
		if kernel.Lose || u.d.Failed() == nil {
			t.Fatal("no sync has failed")
		}
		drive.CrashAt(1 + int(seed%12)) // while the disk is opened again
		_, err := store.Open(kernel, store.Config{CacheBytes: 1})
		if err == nil {
			drive.Crash()
		} else {
			cuts++
		}
		drive.PowerOn()
		kernel.PowerCut()
		u.open()
		rep, _ := u.takeover(7, 2, 1, []raid.HistRange{{From: 1, To: 1, End: seq}}, seq)
		if rep == nil {
			t.Fatal("no report")
		}
		for i := range uint32(6) {
			b := u.read(7, 2, seq, (i+1)*40, 1)[0]
			switch {
			case b == nil:
				lost++
			case b[4] != byte(i+1):
				zeros++
			}
		}
	}
	if cuts == 0 {
		t.Error("the power has never failed while it was being opened")
	}
	if lost+zeros > 0 {
		t.Errorf("%d blocks that were durable are lost, %d are read as something else", lost, zeros)
	}
}
