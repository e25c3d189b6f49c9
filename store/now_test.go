package store_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"

	"golang.org/x/sys/unix"

	"clade/raid"
	"clade/store"
	"clade/store/disktest"
)

// touched is a device that counts what somebody has to wait for.
type touched struct {
	*disktest.Device
	n int
}

func (d *touched) ReadAt(p []byte, off int64) (int, error)  { d.n++; return d.Device.ReadAt(p, off) }
func (d *touched) WriteAt(p []byte, off int64) (int, error) { d.n++; return d.Device.WriteAt(p, off) }
func (d *touched) Sync() error                              { d.n++; return d.Device.Sync() }
func (d *touched) WriteThrough(p []byte, off int64) (int, error) {
	d.n++
	return d.Device.WriteThrough(p, off)
}

const nowRegions = 6

// nowDisk is a disk with one volume in an epoch, and the end of its chain.
type nowDisk struct {
	dev *touched
	*store.Disk
}

func newNowDisk(t *testing.T) *nowDisk {
	t.Helper()
	u := &nowDisk{dev: &touched{Device: disktest.New(64<<20, 1)}}
	store.MustFormat(t, u.dev, store.Identity{UUID: [16]byte{2}, Disk: 3}, store.FormatOptions{JournalBytes: 8 << 20})
	u.Disk = store.MustOpen(t, u.dev, store.Config{CacheBytes: 4096})
	shards := []raid.ShardRef{{Gen: 1, Regions: nowRegions}}
	for _, r := range []raid.DiskRequest{
		&raid.ReqShards{Shards: shards}, &raid.ReqFence{Envelope: raid.Envelope{Epoch: 1}, Shards: shards}, &raid.ReqStart{Envelope: raid.Envelope{Epoch: 1, Stream: 1}},
	} {
		r.Env().Vol, r.Env().Disk = 7, 3
		u.Step(0, []raid.DiskRequest{r})
		u.SyncAll()
	}
	return u
}

// nowRequests makes requests such as an owner sends, one history by seed.
func nowRequests(rng *rand.Rand, n int) []raid.DiskRequest {
	var out []raid.DiskRequest
	seq := raid.Seq(0)
	for len(out) < n {
		e := raid.Envelope{Vol: 7, Disk: 3, From: 1, Epoch: 1, Stream: 1, ID: uint64(len(out))}
		var r raid.DiskRequest
		switch x := rng.IntN(20); {
		case x < 9:
			rec := &raid.Record{Epoch: 1, Seq: seq + 1, Prev: seq, BID: uint64(seq + 1), Parts: raid.DiskSet{3}}
			for range rng.IntN(60) + 1 {
				b := make([]byte, raid.BlockBytes)
				b[0], b[1] = byte(seq), byte(rng.IntN(256))
				rec.Blocks = append(rec.Blocks, raid.Block{Gen: 1, No: uint32(rng.IntN(nowRegions * raid.BlocksPerRegion)), Data: b})
			}
			r = &raid.ReqPrepare{Envelope: e, Rec: rec, Commit: seq - min(seq, 3), Touch: seq - min(seq, 3)}
			seq++
		case x < 11:
			r = &raid.ReqCommit{Envelope: e, Commit: seq, Touch: seq}
		case x == 11:
			r = &raid.ReqVerify{Envelope: e}
		case x == 12: // the chain does not fit
			r = &raid.ReqPrepare{Envelope: e, Rec: &raid.Record{Epoch: 1, Seq: seq + 5, Prev: seq + 4, BID: 1, Parts: raid.DiskSet{3},
				Blocks: []raid.Block{{Gen: 1, Data: make([]byte, raid.BlockBytes)}}}}
		case x == 13: // there is no such extent
			r = &raid.ReqRead{Envelope: e, Extent: 9, Gen: 1, Count: 1}
		default:
			q := &raid.ReqRead{Envelope: e, Gen: 1, S: seq, First: uint32(rng.IntN(nowRegions * raid.BlocksPerRegion))}
			q.Count = uint32(rng.IntN(int(raid.BlocksPerRegion-q.First%raid.BlocksPerRegion))) + 1
			if rng.IntN(2) == 0 {
				q.Count = 1
			}
			r = q
		}
		out = append(out, r)
	}
	return out
}

// TestAHurriedStepIsAStep gives one history to two disks, to one of them in a hurry: the answers must be the same, in the same order, and the device
// not be touched before somebody comes who may wait.
func TestAHurriedStepIsAStep(t *testing.T) {
	slowAndAlone(t)
	at, all := 0, 0
	for seed := range uint64(40) {
		rng := rand.New(rand.NewPCG(seed, 1))
		slow, quick := newNowDisk(t), newNowDisk(t)
		reqs := nowRequests(rng, 400)
		for now := int64(1); len(reqs) > 0; now += 1_000_000 {
			n := min(rng.IntN(4)+1, len(reqs))
			want := slow.Step(now, reqs[:n])
			before := quick.dev.n
			quick.Hurry(true)
			got := quick.Step(now, reqs[:n])
			quick.Hurry(false)
			if quick.dev.n != before {
				t.Fatalf("seed %d: a hurried Step has touched the device %d times", seed, quick.dev.n-before)
			}
			at, all = at+n-quick.RequestsLeft(), all+n
			got = append(got, quick.Step(now, nil)...)
			if rng.IntN(3) == 0 {
				want, got = append(want, slow.SyncAll()...), append(got, quick.SyncAll()...)
			}
			if rng.IntN(8) == 0 {
				for _, d := range []*nowDisk{slow, quick} {
					if _, err := d.Background(now); err != nil {
						t.Fatal(err)
					}
				}
			}
			if !reflect.DeepEqual(clearEmpty(want), clearEmpty(got)) {
				t.Fatalf("seed %d at %d:\n%s\n%s", seed, now, brief(want), brief(got))
			}
			reqs = reqs[n:]
		}
	}
	if at < all/2 || at > all*95/100 {
		t.Errorf("%d of %d requests were executed at once: one of the two ways is hardly tried", at, all)
	}
}

func clearEmpty(rs []raid.DiskReply) []raid.DiskReply {
	if len(rs) == 0 {
		return nil
	}
	for i := range rs {
		rs[i].Done = nil
	}
	return rs
}

func brief(rs []raid.DiskReply) string {
	s := ""
	for i := range rs {
		s += fmt.Sprintf("%d:%d/%d ", rs[i].ID, rs[i].Kind, rs[i].Seq)
	}
	return s
}

// TestAHurriedEndSyncLeavesACheckpoint that waits for the device's cache, and does not want the same sync again and again, also while the journal is
// fuller than it should be.
func TestAHurriedEndSyncLeavesACheckpoint(t *testing.T) {
	mem := disktest.New(96<<20, 1)
	mem.Memory = true
	u := newUser(t, mem, 32<<20)
	u.make(7)
	n := raid.Seq(0)
	group := func(now bool) {
		n++
		r := rec(1, n, n-1, blocksFrom(int(n)*7%900, 40)...)
		u.send(&raid.ReqPrepare{Envelope: raid.Envelope{Epoch: 1, Stream: 1}, Rec: r, Commit: n - 1, Touch: n - 1})
		j := u.d.BeginSync()
		u.d.Hurry(now)
		u.d.EndSync(j, j.Run())
		u.d.Hurry(false)
	}
	for !u.d.SyncWanted() { // until a checkpoint waits for the device's cache
		group(false)
	}
	for s := u.d.Status(); s.JournalBytes <= s.JournalSize*3/8; s = u.d.Status() {
		group(true)
	}
	for i := 0; u.d.SyncWanted(); i++ {
		if i > 1000 {
			t.Fatalf("the same sync again and again: %+v", u.d.Status())
		}
		j := u.d.BeginSync()
		u.d.Hurry(true)
		u.d.EndSync(j, j.Run())
		u.d.Hurry(false)
	}
	if !u.d.Left() {
		t.Error("nobody is asked to get on with the checkpoint")
	}
}

// After a failed sync the disk is not used, even if the one who hears of it has no time: a second sync would report success (S7).
func TestAHurriedEndSyncLeavesNoFailure(t *testing.T) {
	u := newVolume(t, disktest.New(64<<20, 1))
	u.send(&raid.ReqFill{Envelope: raid.Envelope{Epoch: 1, Stream: 1}}) // such a group is ended by whoever has the time
	job := u.d.BeginSync()
	u.d.Hurry(true)
	u.d.EndSync(job, unix.EIO)
	u.d.Hurry(false)
	if err := u.d.Failed(); !errors.Is(err, unix.EIO) {
		t.Errorf("after a failed sync the disk goes on: %v", err)
	}
}
