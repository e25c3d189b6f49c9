package store_test

import (
	"testing"

	"clade/raid"
	"clade/store/disktest"
)

// TestShardsOfAVolumeThatIsNewHere: a disk that a volume grows onto makes them, and loses them again if nothing comes of it, but not by the
// word of a node that does not know of them yet.
func TestShardsOfAVolumeThatIsNewHere(t *testing.T) {
	u := newUser(t, disktest.New(64<<20, 1), 8<<20)
	u.do(&raid.ReqMake{Envelope: raid.Envelope{Epoch: 3}, Shards: []raid.ShardRef{{Extent: 1, Gen: 5, Regions: 3}}})
	for _, c := range []struct{ version, left uint64 }{{4, 3}, {5, 0}} {
		u.do(&raid.ReqShards{Envelope: raid.Envelope{Epoch: 3}, Gen: c.version})
		if used := u.d.Status().RegionsUsed; used != c.left {
			t.Errorf("by the word of version %d: %d regions are left, want %d", c.version, used, c.left)
		}
	}
}

// TestAFillOfADeletedVolume that is on its way to the journal touches nothing of the volume that gets its room.
func TestAFillOfADeletedVolume(t *testing.T) {
	dev := disktest.New(64<<20, 1)
	u := newVolume(t, dev)
	u.prepare(7, 0, 0, rec(1, 1, 0, 1))
	u.do(&raid.ReqCommit{Envelope: raid.Envelope{Epoch: 1, Stream: 1}, Commit: 1, Touch: 1})
	u.quiesce()
	u.send(&raid.ReqFill{Envelope: raid.Envelope{Epoch: 1, Stream: 1, ID: 5}, S: 1, R: 1, Gen: 1, Blocks: []raid.Block{{Gen: 1, No: 2, Data: fillBlock(9)}}})
	job := u.d.BeginSync()
	u.send(&raid.ReqDelete{}) // it is deleted
	u.send(&raid.ReqShards{Envelope: raid.Envelope{Vol: 8}, Shards: fourRegions})
	u.d.EndSync(job, job.Run())
	u.do(&raid.ReqVerify{})
	u.takeover(8, 1, 0, nil, 0)
	u.quiesce()
	for i, b := range u.read(8, 1, 0, 0, 4) {
		if b == nil {
			t.Errorf("block %d of the new volume is damage", i)
		}
	}
}

// A disk that is ahead of its node's state keeps shards that this no longer names, and says when the node has to ask again.
func TestADiskSaysThatItHasKeptShards(t *testing.T) {
	u := newVolume(t, disktest.New(64<<20, 1))
	u.do(&raid.ReqMake{Envelope: raid.Envelope{Epoch: 1}, Shards: []raid.ShardRef{{Extent: 1, Gen: 5, Regions: 3}}})
	u.do(&raid.ReqFence{Envelope: raid.Envelope{Epoch: 3}})
	u.do(&raid.ReqStart{Envelope: raid.Envelope{Epoch: 3, Stream: 1}})
	for _, c := range []struct {
		epoch, active, until raid.Epoch
		left                 uint64
	}{{2, 2, 3, 7}, {3, 2, 3, 7}, {3, 3, 0, 4}, {3, 2, 0, 4}} {
		out := u.do(&raid.ReqShards{Envelope: raid.Envelope{Epoch: c.epoch}, Since: 1, Shards: fourRegions, Gen: 6, Active: c.active})
		if used := u.d.Status().RegionsUsed; len(out) != 1 || out[0].Fence != c.until || used != c.left {
			t.Errorf("%+v: %d regions are left, and it answers %+v", c, used, out)
		}
	}
}
