package store_test

import (
	"slices"
	"testing"

	"clade/raid"
	"clade/store"
	"clade/store/disktest"
)

// TestShardsToGrowBy: a volume in use gets further shards, also large ones that are made in pieces, and goes on meanwhile. They are there after
// a power cut, and no word of before they were planned deletes them.
func TestShardsToGrowBy(t *testing.T) {
	more := []raid.ShardRef{{Extent: 1, Gen: 5, Regions: 3}}
	for _, atOnce := range []int{0, 1} {
		dev := disktest.New(64<<20, 1)
		u := newVolume(t, dev)
		u.d, _ = store.Open(u.dev, store.Config{CacheBytes: 1, AtOnce: atOnce})
		u.takeover(7, 2, 0, nil, 0)
		made := 0
		count := func(out []raid.DiskReply) {
			for _, r := range out {
				if r.Kind == raid.RepShards && r.ID == 9 {
					made++
				}
			}
		}
		count(u.do(&raid.ReqMake{Envelope: raid.Envelope{Epoch: 2, ID: 9}, Shards: more}))
		if atOnce == 1 && made > 0 {
			t.Fatal("a large shard was made at once")
		}
		if out := u.prepare(7, 0, 0, rec(2, 1, 0, 1)); len(out) == 0 || out[0].Kind != raid.RepAck {
			t.Fatalf("a write meanwhile: %+v", out)
		}
		for range 10 {
			u.background(0)
			count(u.do(&raid.ReqVerify{Envelope: raid.Envelope{Epoch: 2}}))
		}
		if made != 1 {
			t.Fatalf("at once %d: the disk has said %d times that it has the shards", atOnce, made)
		}
		u.do(&raid.ReqShards{Envelope: raid.Envelope{Epoch: 2}, Since: 1, Shards: fourRegions, Gen: 4})
		dev.Crash()
		u.open()
		out := u.do(&raid.ReqFence{Envelope: raid.Envelope{Epoch: 3}, Since: 1, Shards: append(more, fourRegions...)})
		if len(out) != 1 || out[0].Report == nil || out[0].Report.Damaged {
			t.Fatalf("at once %d: after a power cut, with the new shards: %+v", atOnce, out)
		}
		if used := u.d.Status().RegionsUsed; used != 4+3 {
			t.Errorf("%d regions are in use", used)
		}
	}
}

// TestAVolumeGrowsWhileItIsMade: a large volume may be told to grow before a disk has made what it began with.
func TestAVolumeGrowsWhileItIsMade(t *testing.T) {
	u := newUser(t, disktest.New(64<<20, 1), 8<<20)
	u.d, _ = store.Open(u.dev, store.Config{CacheBytes: 1, AtOnce: 1})
	grow := func() raid.DiskRequest {
		return &raid.ReqMake{Envelope: raid.Envelope{ID: 9}, Shards: []raid.ShardRef{{Extent: 1, Gen: 5, Regions: 1}}}
	}
	u.do(&raid.ReqShards{Shards: fourRegions})
	out := u.do(grow())
	for more := true; more; {
		var err error
		if more, err = u.d.Background(0); err != nil {
			t.Fatal(err)
		}
		out = append(out, u.do(&raid.ReqVerify{})...)
	}
	if !slices.ContainsFunc(out, func(r raid.DiskReply) bool { return r.Kind == raid.RepShards && r.ID == 9 }) {
		t.Errorf("while it is made: %+v", out)
	}
}

// TestNobodyWaitsForThePagesOfNewShards: those of a terabyte are gigabytes, and whoever holds the disk while they reach the medium keeps all its
// volumes waiting.
func TestNobodyWaitsForThePagesOfNewShards(t *testing.T) {
	dev := disktest.New(400<<20, 1)
	u := newVolume(t, dev)
	u.do(&raid.ReqMake{Envelope: raid.Envelope{Epoch: 1}, Shards: []raid.ShardRef{{Extent: 1, Gen: 5, Regions: 200}}})
	began, flushed := u.d.Status().Checkpoints, false
	for now := int64(1e9); u.d.Status().Checkpoints == began; now += 1e9 {
		syncs := dev.Syncs()
		u.background(now)
		if dev.Syncs() > syncs && !flushed {
			t.Fatal("a checkpoint waits for them")
		}
		for u.d.SyncWanted() {
			j := u.d.BeginSync()
			flushed = flushed || !j.Group()
			u.d.EndSync(j, j.Run())
		}
	}
}

// TestADiskAppliesWhileItMakesShards: the pages of many take long, and a journal that fills up meanwhile would keep everybody waiting.
func TestADiskAppliesWhileItMakesShards(t *testing.T) {
	const regions = 3000
	dev := disktest.New((regions+200)<<20, 1)
	u := newVolume(t, dev)
	u.d, _ = store.Open(u.dev, store.Config{CacheBytes: 1, AtOnce: 1})
	u.takeover(7, 2, 0, nil, 0)
	u.do(&raid.ReqMake{Envelope: raid.Envelope{Epoch: 2, ID: 9}, Shards: []raid.ShardRef{{Extent: 1, Gen: 5, Regions: regions}}})
	var flush *store.SyncJob // takes its time
	made := false
	for n := raid.Seq(1); !made; n++ {
		syncs := dev.Syncs()
		u.send(&raid.ReqPrepare{Envelope: raid.Envelope{Epoch: 2, Stream: 1}, Rec: rec(2, n, n-1, uint32(n)%1000), Commit: n - 1, Touch: n - 1})
		u.background(0)
		for u.d.SyncWanted() {
			j := u.d.BeginSync()
			if !j.Group() {
				flush = j
				break
			}
			for _, r := range u.d.EndSync(j, j.Run()) {
				made = made || r.Kind == raid.RepShards && r.ID == 9
			}
		}
		if dev.Syncs() > syncs {
			t.Fatalf("write %d waits for a checkpoint", n)
		}
		if flush != nil && n%7 == 0 {
			u.d.EndSync(flush, flush.Run())
			flush = nil
		}
	}
}

func TestNoRoomToGrow(t *testing.T) {
	u := newVolume(t, disktest.New(64<<20, 1))
	out := u.do(&raid.ReqMake{Envelope: raid.Envelope{Epoch: 1}, Shards: []raid.ShardRef{{Extent: 1, Gen: 5, Regions: 1000}}})
	if len(out) != 1 || out[0].Kind != raid.RepNack || out[0].Err == "" {
		t.Fatalf("%+v", out)
	}
	if rep, _ := u.takeover(7, 2, 1, nil, 0); rep.Damaged {
		t.Error("the disk calls itself damaged for it")
	}
}

// TestAWipeGoesOnWhenAGrowthIsTakenBack: what the volume was to grow by goes from a disk that is just being wiped, and its owner, who waits for
// as long as that takes, hears of the end.
func TestAWipeGoesOnWhenAGrowthIsTakenBack(t *testing.T) {
	more := []raid.ShardRef{{Extent: 1, Gen: 5, Regions: 3}}
	for _, begun := range []bool{false, true} {
		u := newVolume(t, disktest.New(64<<20, 1))
		u.d, _ = store.Open(u.dev, store.Config{CacheBytes: 1, AtOnce: 1})
		u.takeover(7, 2, 0, nil, 0)
		wiped := 0
		work := func() {
			for more := true; more; {
				var err error
				if more, err = u.d.Background(0); err != nil {
					t.Fatal(err)
				}
				for _, r := range u.do(&raid.ReqVerify{Envelope: raid.Envelope{Epoch: 2}}) {
					if r.Kind == raid.RepWiped && r.ID == 8 {
						wiped++
					}
				}
			}
		}
		u.do(&raid.ReqMake{Envelope: raid.Envelope{Epoch: 2}, Shards: more})
		work()
		wipe := &raid.ReqWipe{Envelope: raid.Envelope{Epoch: 2, Stream: 1, ID: 8}, Shards: fourRegions}
		if begun {
			u.do(wipe)
		} else {
			u.send(wipe)
		}
		u.do(&raid.ReqShards{Envelope: raid.Envelope{Epoch: 2}, Since: 1, Shards: fourRegions, Gen: 6})
		u.do(&raid.ReqShards{Envelope: raid.Envelope{Vol: 8}, Shards: []raid.ShardRef{{Gen: 1, Regions: 1}}}) // where they were
		work()
		if wiped != 1 {
			t.Errorf("begun %v: the Wipe is answered %d times", begun, wiped)
		}
		u.takeover(8, 1, 0, nil, 0)
		if b := u.read(8, 1, 0, 0, 1); b[0] == nil {
			t.Errorf("begun %v: it has wiped another volume", begun)
		}
	}
}
