package store_test

import (
	"testing"

	"clade/raid"
	"clade/store/disktest"
)

// The history ends epoch 1 at batch 1, but the disk knows that batch 2 has committed.
func TestCommitsBeyondTheHistoryAreKeptUntilTheirLossIsAccepted(t *testing.T) {
	dev := disktest.New(64<<20, 1)
	u := newVolume(t, dev)
	for seq := raid.Seq(1); seq <= 2; seq++ {
		u.prepare(7, seq-1, seq-1, rec(1, seq, seq-1, 0))
	}
	u.do(&raid.ReqCommit{Envelope: raid.Envelope{Epoch: 1, Stream: 1}, Commit: 2, Touch: 2})
	start := &raid.ReqStart{Envelope: raid.Envelope{Epoch: 2, Stream: 1}, Since: 1, End: 1, ProtectedFrom: 1,
		Hist: []raid.HistRange{{From: 1, To: 1, End: 1}}}
	deletion := &raid.ReqShards{Envelope: raid.Envelope{Epoch: 2}, Gen: 9, Protection: start.Protection()}
	for _, r := range []raid.DiskRequest{start, deletion, start} {
		out := u.do(r)
		if len(out) != 1 || out[0].Nack != raid.NackNewer || out[0].Fork().Epoch != 1 || out[0].Fork().Commit != 2 {
			t.Fatalf("%T is answered with %+v", r, out)
		}
		dev.Crash()
		u.open()
	}
	start.ProtectedFrom = 2
	if out := u.do(start); len(out) == 0 || out[0].Kind != raid.RepStarted || !out[0].Damaged {
		t.Fatalf("the disk is not resynced from scratch: %+v", out)
	}
}

// The disk has taken no part in batch 2, and only knows that it has committed.
func TestADiscardedCommitPointDamagesADisk(t *testing.T) {
	u := newVolume(t, disktest.New(64<<20, 1))
	u.prepare(7, 0, 0, rec(1, 1, 0, 0))
	u.do(&raid.ReqCommit{Envelope: raid.Envelope{Epoch: 1, Stream: 1}, Commit: 2, Touch: 1})
	out := u.do(&raid.ReqStart{Envelope: raid.Envelope{Epoch: 2, Stream: 1}, Since: 1, End: 1, ProtectedFrom: 2,
		Hist: []raid.HistRange{{From: 1, To: 1, End: 1}}})
	if len(out) == 0 || out[0].Kind != raid.RepStarted || !out[0].Damaged {
		t.Fatalf("the disk is not resynced from scratch: %+v", out)
	}
}
