package store_test

import (
	"testing"

	"clade/raid"
	"clade/store"
	"clade/store/disktest"
)

// A Fill of a resync that waits for records to be written in place before it does not wait where there are none, though more than a quarter of the
// journal is used, reads keep the disk from being idle, and nobody writes.
func TestARefillWaitsForNoCheckpoint(t *testing.T) {
	u := newVolume(t, disktest.New(64<<20, 1))
	n := raid.Seq(0)
	for u.d.Status().JournalBytes <= u.d.Status().JournalSize/4 {
		n++
		u.prepare(7, n-1, n-1, rec(1, n, n-1, uint32(n)%raid.BlocksPerRegion))
	}
	u.do(&raid.ReqCommit{Envelope: raid.Envelope{Epoch: 1, Stream: 1}, Commit: n, Touch: n})
	var blocks [3][]raid.Block
	for region := range blocks {
		for no := range uint32(raid.BlocksPerRegion) {
			blocks[region] = append(blocks[region], raid.Block{Gen: 1, No: uint32(region+1)*raid.BlocksPerRegion + no, Data: fillBlock(9)})
		}
	}
	now := int64(1e9)
	for region, list := range blocks {
		filled := false
		take := func(out []raid.DiskReply) {
			for _, r := range out {
				filled = filled || r.Kind == raid.RepFilled
			}
		}
		take(u.do(&raid.ReqFill{Envelope: raid.Envelope{Epoch: 1, Stream: 1}, S: n, R: n, Resync: true, Gen: 1, Region: uint32(region + 1), Blocks: list}))
		for range 1000 {
			now += 1e6
			read := &raid.ReqRead{Envelope: raid.Envelope{Vol: 7, Disk: 3, From: 1, Epoch: 1, Stream: 1}, S: n, Gen: 1, First: 1, Count: 1}
			take(u.d.Step(now, []raid.DiskRequest{read}))
			u.background(now)
			take(u.do(&raid.ReqVerify{Envelope: raid.Envelope{Vol: 99}}))
		}
		if !filled {
			t.Fatalf("the Fill of region %d is not answered after a second: %+v", region+1, u.d.Status())
		}
	}
}

// What was copied forward is no longer in the order of the journal: the records behind it are written in place before the journal is so full of
// them that everybody waits.
func TestRecordsBehindCopiedOnes(t *testing.T) {
	dev := disktest.New(64<<20, 1)
	u := newUser(t, dev, 16<<20)
	u.make(7)
	u.make(8)
	ends := map[raid.VolumeID]raid.Seq{}
	syncs := 0
	write := func(vol raid.VolumeID, c raid.Seq, blocks int) {
		t.Helper()
		n := ends[vol] + 1
		ends[vol] = n
		var nos []uint32
		for i := range blocks {
			nos = append(nos, uint32(int(n)*blocks+i)*2%(4*raid.BlocksPerRegion))
		}
		before := dev.Syncs()
		u.send(&raid.ReqPrepare{Envelope: raid.Envelope{Vol: vol, Epoch: 1, Stream: 1}, Rec: rec(1, n, n-1, nos...), Commit: c, Touch: c})
		j := u.d.BeginSync()
		u.d.EndSync(j, j.Run())
		u.background(0)
		syncs += dev.Syncs() - before
		u.d.SyncAll()
	}
	for syncs == 0 { // nobody commits what volume 7 writes
		write(7, 0, 1)
		write(8, ends[8], 4)
	}
	syncs = 0
	for range 2000 {
		write(7, ends[7], 1)
		write(8, ends[8], 4)
	}
	if syncs != 0 {
		t.Errorf("writers have waited for %d syncs of checkpoints", syncs)
	}
}

// What comes while a checkpoint is under way is written in place in time for the next one.
func TestRecordsDuringACheckpoint(t *testing.T) {
	dev := disktest.New(64<<20, 1)
	u := newUser(t, dev, 16<<20)
	u.make(7)
	var flush *store.SyncJob
	for n, since := raid.Seq(1), 0; n < 8000; n++ {
		before := dev.Syncs()
		no := uint32(n*37) % (4 * raid.BlocksPerRegion)
		u.send(&raid.ReqPrepare{Envelope: raid.Envelope{Epoch: 1, Stream: 1}, Rec: rec(1, n, n-1, no), Commit: n - 1, Touch: n - 1})
		j := u.d.BeginSync()
		u.d.EndSync(j, j.Run())
		u.background(0)
		if k := dev.Syncs() - before; k != 0 {
			t.Fatalf("write %d has waited for %d syncs of a checkpoint", n, k)
		}
		switch since++; {
		case flush == nil && u.d.SyncWanted():
			flush, since = u.d.BeginSync(), 0
		case flush != nil && since > 150: // the device empties its cache slowly
			u.d.EndSync(flush, flush.Run())
			flush = nil
		}
	}
}
