package store_test

import (
	"syscall"
	"testing"
	"time"

	"clade/raid"
	"clade/store"
	"clade/store/disktest"
)

// noPages is a device that forgets what is written to a part of it: the pages of regions that nobody reads.
type noPages struct {
	*disktest.Device
	from, to int64
}

func (d *noPages) WriteAt(p []byte, off int64) (int, error) {
	if off >= d.from && off < d.to {
		return len(p), nil
	}
	return d.Device.WriteAt(p, off)
}

// newHugeDisk returns a user of a disk that keeps only the first checksum pages, to save memory.
func newHugeDisk(t *testing.T, dev *disktest.Device, atOnce int) *user {
	u := newUser(t, dev, 8<<20)
	pages := store.MustAreas(t, dev).Pages
	u.dev = &noPages{dev, pages.Offset + 8*8192, pages.Offset + pages.Bytes}
	u.d = store.MustOpen(t, u.dev, store.Config{CacheBytes: 1, AtOnce: atOnce})
	return u
}

// pin fills the journal with records that nobody commits until it takes no more.
func (u *user) pin(vol raid.VolumeID, from raid.Seq) raid.Seq {
	u.t.Helper()
	for n := from; n < from+3000; n++ {
		for _, r := range u.prepare(vol, 0, 0, rec(1, n, n-1, uint32(n)%1000)) {
			if r.Kind == raid.RepNack {
				return n - 1
			}
		}
	}
	u.t.Fatal("the journal is never full")
	return 0
}

// Requests whose entries take very much are refused when the journal has no room for them. Nothing panics, and the disk goes on.
func TestHugeRequestsTinyJournal(t *testing.T) {
	alone(t)
	for _, full := range []bool{false, true} {
		u := newUser(t, disktest.New(64<<20, 1), 8<<20)
		u.make(1)
		n := raid.Seq(0)
		if full {
			n = u.pin(1, 1)
		}
		hist := make([]raid.HistRange, 340_000)
		for i := range hist {
			hist[i] = raid.HistRange{From: 1, To: 1, End: n}
		}
		u.do(&raid.ReqFence{Envelope: raid.Envelope{Vol: 1, Epoch: 2}})
		for _, k := range []int{340_000, 300_000, 100_000, 50_000} {
			out := u.do(&raid.ReqStart{Envelope: raid.Envelope{Vol: 1, Epoch: 2, Stream: 1}, Hist: hist[:k], End: n})
			if k > 200_000 && (len(out) != 1 || out[0].Nack != raid.NackRefused) {
				t.Fatalf("full %v, a history of %d ranges: %+v", full, k, out)
			}
		}
		if _, st := u.takeover(1, 3, 1, []raid.HistRange{{From: 1, To: 2, End: n}}, n); st.EndSeq != n || st.Damaged {
			t.Fatalf("full %v: %+v", full, st)
		}
	}
}

// A volume of very many shards is made, narrowed and wiped in pieces on a disk whose journal is full of what cannot be applied. What
// that logs in the end waits until there is room.
func TestManyShardsFullJournal(t *testing.T) {
	slowAndAlone(t)
	const most = 12_000
	refs := make([]raid.ShardRef, most)
	for i := range refs {
		refs[i] = raid.ShardRef{Extent: uint32(i), Gen: 1, Regions: 1}
	}
	dev := disktest.New(most<<20+400<<20, 1)
	u := newHugeDisk(t, dev, 500)
	u.make(1)
	u.do(&raid.ReqShards{Envelope: raid.Envelope{Vol: 2}, Shards: []raid.ShardRef{{Gen: 1, Regions: 1}}})
	u.do(&raid.ReqFence{Envelope: raid.Envelope{Vol: 2, Epoch: 1}})
	u.do(&raid.ReqStart{Envelope: raid.Envelope{Vol: 2, Epoch: 1, Stream: 1}})
	want := func(kind raid.ReplyKind, r raid.DiskRequest, from raid.Seq) raid.Seq {
		t.Helper()
		r.Env().Vol = 3
		out := u.do(r)
		n := u.pin(1, from)
		for i := range 200 {
			for _, a := range out {
				if a.Kind == kind && a.Vol == 3 {
					return n
				}
				if a.Kind == raid.RepNack {
					t.Fatalf("%T: %+v", r, a)
				}
			}
			if i == 100 { // it commits at last
				u.do(&raid.ReqCommit{Envelope: raid.Envelope{Vol: 1, Epoch: 1, Stream: 1}, Commit: n, Touch: n})
			}
			u.background(1)
			out = u.do(&raid.ReqVerify{Envelope: raid.Envelope{Vol: 2, Epoch: 1}})
		}
		t.Fatalf("%T is not answered", r)
		return 0
	}
	commit := func(n raid.Seq) {
		u.do(&raid.ReqCommit{Envelope: raid.Envelope{Vol: 1, Epoch: 1, Stream: 1}, Commit: n, Touch: n})
	}
	n := want(raid.RepShards, &raid.ReqShards{Shards: refs}, 1)
	commit(n)
	u.do(&raid.ReqFence{Envelope: raid.Envelope{Vol: 3, Epoch: 1}})
	u.do(&raid.ReqStart{Envelope: raid.Envelope{Vol: 3, Epoch: 1, Stream: 1}})
	commit(want(raid.RepWiped, &raid.ReqWipe{Envelope: raid.Envelope{Epoch: 1, Stream: 1}}, n+1))
	u.do(&raid.ReqShards{Envelope: raid.Envelope{Vol: 3, Epoch: 1}, Shards: refs[:1], Gen: 1})
	dev.Crash()
	u.d = store.MustOpen(t, u.dev, store.Config{CacheBytes: 1, AtOnce: 500})
	if used := u.d.Status().RegionsUsed; used != 4+1+1 {
		t.Errorf("%d regions are in use", used)
	}
}

// A volume of very many shards may grow, and that may be taken back, while all that the disk serves is in use: nobody waits for that for long.
func TestManyShardsToGrowBy(t *testing.T) {
	alone(t)
	const most = 36_000
	refs := make([]raid.ShardRef, most)
	for i := range refs {
		refs[i] = raid.ShardRef{Extent: uint32(i), Gen: 1 + uint64(i)/(most/2), Regions: 1}
	}
	u := newHugeDisk(t, disktest.New(most<<20+800<<20, 1), most)
	u.do(&raid.ReqShards{Shards: refs[:most/2]})
	u.do(&raid.ReqFence{Envelope: raid.Envelope{Epoch: 1}})
	u.do(&raid.ReqMake{Envelope: raid.Envelope{Epoch: 1}, Shards: refs[most/2:]})
	for _, want := range []int{most, most / 2} {
		began := cpuTime()
		u.send(&raid.ReqShards{Envelope: raid.Envelope{Epoch: 1}, Since: 1, Shards: refs[:want], Gen: 2})
		if took := cpuTime() - began; took > 400*time.Millisecond {
			t.Errorf("to be told of %d shards takes the processor %v", want, took)
		}
		u.do(&raid.ReqVerify{})
		if used := u.d.Status().RegionsUsed; used != uint64(want) {
			t.Errorf("%d regions are in use, want %d", used, want)
		}
	}
}

// cpuTime is what the process has used, in and out of the kernel.
func cpuTime() time.Duration {
	var r syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &r)
	return time.Duration(r.Utime.Nano() + r.Stime.Nano())
}
