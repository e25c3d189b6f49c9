package disktest

import (
	"bytes"
	"testing"

	"clade/raid"
	"clade/store"
)

// asyncRig is a disk whose device reads by itself.
func asyncRig(t testing.TB, shards ...raid.ShardRef) (*rig, *Device) {
	t.Helper()
	dev := New(160<<20, 1)
	r := newRig(t, dev)
	r.want(&raid.ReqShards{Envelope: raid.Envelope{Vol: 1}, Shards: shards}, raid.RepShards)
	r.takeover(1, 0, nil, 0)
	r.write(1, 1, 0, 8, 0)
	r.commit(1, 1)
	r.rest()
	r.disk = r.opened(store.Config{CacheBytes: 1})
	r.disk.ReadAsync(0)
	r.takeover(1, 1, []raid.HistRange{{From: 0, To: 1, End: 1}}, 1)
	return r, dev
}

func readOf(s raid.Seq, no uint32) *raid.ReqRead {
	return &raid.ReqRead{Envelope: raid.Envelope{Vol: 1, ID: 1<<32 | uint64(no)}, S: s, Gen: 1, First: no, Count: 1}
}

// asked waits for the answer to a Read among those that there are.
func (r *rig) asked(dev *Device, q *raid.ReqRead, out []raid.DiskReply) raid.DiskReply {
	r.t.Helper()
	for {
		for _, rep := range out {
			if rep.ID == q.Env().ID {
				return rep
			}
		}
		if dev.Reads.Under() == 0 {
			r.t.Fatalf("block %d: no answer", q.First)
		}
		out = r.disk.EndReads()
	}
}

// A disk goes on while its device reads: a write of the same region is taken and answered first.
func TestNobodyWaitsForARead(t *testing.T) {
	r, dev := asyncRig(t, rigShards...)
	q := readOf(1, 5)
	if out := r.post(q); len(out) > 0 || dev.Reads.Under() != 1 {
		t.Fatalf("%d reads under way, %+v", dev.Reads.Under(), out)
	}
	r.write(1, 2, 6, 1, 1)
	if rep := r.asked(dev, q, nil); !bytes.Equal(rep.Blocks[0], data(1, 1, 5)) {
		t.Errorf("%+v", rep)
	}
}

// What is read again is taken from the page cache, or left to the device if that has it not: in no case does the disk wait.
func TestWhatIsReadAgainKeepsNobodyWaiting(t *testing.T) {
	r, dev := asyncRig(t, rigShards...)
	kept, left := 0, 0
	for no := range uint32(8) {
		r.asked(dev, readOf(1, no), r.post(readOf(1, no)))
		out := r.post(readOf(1, no))
		if len(out) > 0 {
			kept++
		}
		left += dev.Reads.Under()
		if rep := r.asked(dev, readOf(1, no), out); !bytes.Equal(rep.Blocks[0], data(1, 1, no)) {
			t.Errorf("block %d: %+v", no, rep)
		}
	}
	if kept == 0 || left == 0 || kept+left != 8 {
		t.Errorf("of 8 blocks %d came from the page cache and %d were left to the device", kept, left)
	}
}

// A device may read a place just before something is written there that the Read is to have: in the answer is what is there when it is given.
func TestWhatIsOverwrittenWhileItIsReadIsNotTaken(t *testing.T) { overwrittenWhileRead(t) }

func overwrittenWhileRead(t testing.TB) {
	r, dev := asyncRig(t, rigShards...)
	r.asked(dev, readOf(1, 0), r.post(readOf(1, 0))) // the region's checksums are known from now on
	r.write(1, 2, 5, 1, 1)
	r.commit(1, 2)
	q := readOf(2, 4)
	q.Count = 3
	dev.Reads.n = 1 // it sees what is there when it begins
	if out := r.post(q); len(out) > 0 || dev.Reads.Under() != 1 {
		t.Fatalf("%d reads under way, %+v", dev.Reads.Under(), out)
	}
	r.rest()
	if applied := r.disk.Status().Applied; applied != 1 {
		t.Fatalf("%d records were written in place", applied)
	}
	rep := r.asked(dev, q, nil)
	for i, seq := range []raid.Seq{1, 2, 1} {
		if no := q.First + uint32(i); !bytes.Equal(rep.Blocks[i], data(1, seq, no)) {
			t.Fatalf("block %d is not that of %d", no, seq)
		}
	}
}

// What the device cannot read, or reads wrongly, is a BadBlock.
func TestABadBlockThatTheDeviceReads(t *testing.T) {
	for _, spoil := range []func(*Device, int64, int64){(*Device).Latent, (*Device).Rot} {
		r, dev := asyncRig(t, rigShards...)
		at := blockAt(t, dev, data(1, 1, 5))
		spoil(dev, at, 512)
		if rep := r.asked(dev, readOf(1, 5), r.post(readOf(1, 5))); rep.Kind != raid.RepRead || rep.Blocks[0] != nil {
			t.Errorf("%+v", rep)
		}
		if rep := r.asked(dev, readOf(1, 4), r.post(readOf(1, 4))); !bytes.Equal(rep.Blocks[0], data(1, 1, 4)) {
			t.Errorf("the block before it: %+v", rep)
		}
	}
}

// blockAt returns where a device has a block.
func blockAt(t *testing.T, dev *Device, want []byte) int64 {
	t.Helper()
	b := make([]byte, len(want))
	for at := dev.Size() - int64(len(b)); at >= 0; at -= int64(len(b)) {
		if _, err := dev.ReadAt(b, at); err == nil && bytes.Equal(b, want) {
			return at
		}
	}
	t.Fatal("the block is nowhere")
	return 0
}

// Checksums that the device has read before newer ones were written are not taken for those of the region.
func TestOldChecksumsAreNotTaken(t *testing.T) {
	const regions = 100 // more than the disk keeps checksums of
	for skip := range 2 {
		r, dev := asyncRig(t, raid.ShardRef{Gen: 1, Regions: regions})
		dev.Reads.n = skip // each second read sees what was there when it began
		r.post(readOf(1, 5))
		r.write(1, 2, 5, 1, 1)
		r.write(1, 3, 20, 1, 2)
		r.commit(1, 3)
		r.rest()
		for region := uint32(2); region < regions; region++ { // they take its place
			r.post(readOf(3, region*raid.BlocksPerRegion))
		}
		for dev.Reads.Under() > 0 {
			r.disk.EndReads()
		}
		for no, seq := range map[uint32]raid.Seq{4: 1, 5: 2, 20: 3} {
			if rep := r.asked(dev, readOf(3, no), r.post(readOf(3, no))); !bytes.Equal(rep.Blocks[0], data(1, seq, no)) {
				t.Errorf("skip %d: block %d is not that of %d", skip, no, seq)
			}
		}
	}
}

// Asking the page cache makes the kernel read the data, too. A stream would be read twice.
func TestARepeatedStreamBypassesThePageCache(t *testing.T) {
	r, dev := asyncRig(t, rigShards...)
	r.write(1, 2, 0, 16, 1)
	r.commit(1, 2)
	r.rest()
	for pass := range 10 {
		q := readOf(2, 0)
		q.Count = 16
		if out := r.post(q); len(out) > 0 {
			t.Fatalf("pass %d was answered from the page cache", pass)
		}
		if rep := r.asked(dev, q, nil); !bytes.Equal(rep.Blocks[15], data(1, 2, 15)) {
			t.Fatalf("pass %d: %+v", pass, rep)
		}
	}
}

// Of two Reads that both waited for a region's checksums, neither reads its blocks synchronously.
func TestReadsThatShareAPageStayAsynchronous(t *testing.T) {
	r, dev := asyncRig(t, rigShards...)
	r.post(readOf(1, 0))
	long := readOf(1, 1)
	long.Count = 64
	r.post(long)
	if out := r.disk.EndReads(); len(out) > 0 || dev.Reads.Under() != 2 {
		t.Errorf("%d replies, and %d reads of blocks in flight", len(out), dev.Reads.Under())
	}
}

// Asking the page cache makes the kernel read the place a second time, which a stream never repays.
func TestShortReadsOfAStreamBypassThePageCache(t *testing.T) {
	r, dev := asyncRig(t, rigShards...)
	long := readOf(1, 1)
	long.Count = 64
	for _, q := range []*raid.ReqRead{long, readOf(1, 0), readOf(1, 0)} {
		if len(r.post(q)) > 0 {
			t.Fatal("the page cache was asked")
		}
		r.asked(dev, q, nil)
	}
}

// A page is changed, written and evicted while the device reads its old version.
func TestPageEvictedWhileRead(t *testing.T) { evictedWhileRead(t) }

func evictedWhileRead(t testing.TB) {
	const regions = 100 // more than the disk keeps checksums of
	r, dev := asyncRig(t, raid.ShardRef{Gen: 1, Regions: regions})
	dev.Reads.n = 1 // it sees what is there when it begins
	r.post(readOf(1, 5))
	for region := range uint32(regions) {
		r.write(1, raid.Seq(region+2), region*raid.BlocksPerRegion+20, 1, raid.Seq(region+1))
	}
	r.rest()
	r.asked(dev, readOf(1, 5), nil)
	q := readOf(regions, 20)
	if rep := r.asked(dev, q, r.post(q)); !bytes.Equal(rep.Blocks[0], data(1, 2, 20)) {
		t.Fatal("the old page hides a written block")
	}
}

// The core answers a bounded amount of long Reads itself, and none of a whole region.
func TestAHolderInAHurryAnswersSomeLongReads(t *testing.T) {
	for blocks, want := range map[uint32]int{raid.BlocksPerRegion / 2: 4, raid.BlocksPerRegion: 0} {
		const reads = 6
		dev := &queuedDevice{Device: New(64<<20, 1)}
		r := newRig(t, dev)
		dev.rig = r
		r.create(1)
		r.write(1, 1, 0, raid.BlocksPerRegion, 0)
		r.commit(1, 1)
		r.rest()
		r.disk.ReadAsync(0)
		for range reads {
			q := readOf(1, 0)
			q.Count = blocks
			r.post(q)
		}
		r.disk.Hurry(true)
		answered := len(r.disk.EndReads())
		if answered != want || !r.disk.Left() {
			t.Errorf("%d blocks: %d Reads are answered in a hurry, want %d", blocks, answered, want)
		}
		r.disk.Hurry(false)
		for range reads {
			answered += len(r.disk.EndReads())
		}
		if answered != reads {
			t.Errorf("%d blocks: %d of %d Reads are answered", blocks, answered, reads)
		}
	}
}
