package runner

import (
	"testing"

	"clade/integration/wait"
	"clade/raid"
	"clade/store"
)

func TestWakeUpsDoNotPostponeTheWorkOfAQuietDisk(t *testing.T) {
	w := newTestRunner(t, false)
	stats := func() (s store.Stats) {
		w.Use(func(d *store.Disk) { s = d.Status() })
		return s
	}
	blocks := []raid.Block{{Gen: 1, Data: make([]byte, raid.BlockBytes)}}
	record := &raid.Record{Epoch: 1, Seq: 1, BID: 1, Parts: raid.DiskSet{3}, Blocks: blocks}
	before := stats().Checkpoints
	w.give(&raid.ReqPrepare{Envelope: raid.Envelope{Stream: 1}, Rec: record})
	wait.Until(t, "a checkpoint covers the write", func() bool {
		w.ring()
		return stats().Checkpoints != before
	})
}

func TestTheBellWakesOnlyADiskThatExpectsAResult(t *testing.T) {
	path, dev := newFormatted(t)
	disk, err := store.Open(dev, store.Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer disk.Close()
	w := newRunner(path, disk, -1, nil)
	expect := func(state string, woken int) {
		w.wake = make(chan struct{}, 1)
		w.CollectSoon()
		if len(w.wake) != woken {
			t.Errorf("%s: %d wake-ups, want %d", state, len(w.wake), woken)
		}
	}
	expect("idle", 0)
	w.Use(func(*store.Disk) { expect("in use, so it may just have started a read", 1) })
	w.started.job = &store.SyncJob{}
	expect("writing", 1)
}
