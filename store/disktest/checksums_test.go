package disktest

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"clade/raid"
	"clade/store"
)

// The holder of the disk would otherwise read them at the job's end, while all requests wait.
func TestAJobOfWriteBackReadsTheChecksumsThatItNeeds(t *testing.T) {
	for name, c := range map[string]struct {
		runs          []blockRun
		cached        bool
		probes, reads int
	}{
		"in memory":         {[]blockRun{runOf(lastRegion, 2)}, false, 0, 0},
		"of a blank region": {[]blockRun{{count: 2, shard: otherExtent}}, false, 0, 0},
		"in the page cache": {[]blockRun{runOf(0, 2)}, true, 1, 0},
		"on the device":     {[]blockRun{runOf(0, 2), runOf(whole, 2)}, false, 2, 2},
	} {
		r := newReadRig(t, store.Config{})
		r.all(shardsOf(otherExtent))
		r.group(c.runs...)
		r.commit(1, r.prev[1])
		r.cached = c.cached
		job := r.aside()
		r.forget()
		err := job.Run()
		reads := r.blocking
		if r.disk.EndSync(job, err); r.probed != c.probes || reads != c.reads || r.blocking != reads {
			t.Errorf("%s: the job probes %d and reads %d, the holder %d", name, r.probed, reads, r.blocking-reads)
		}
	}
}

func TestWriteBackWaitsForChecksumsThatCannotBeRead(t *testing.T) {
	r := newReadRig(t, store.Config{})
	pages := contents(r.Device, r.pageOf(1), 8192)
	r.Latent(r.pageOf(1), 1)
	r.committed(1, whole-1, 2)
	if r.pass(2 * time.Second); r.disk.Status().Applied > 0 || r.probed != 2 {
		t.Fatalf("after %d attempts of a job: %+v", r.probed, r.disk.Status())
	}
	overwrite(r.Device, r.pageOf(1), pages)
	if r.pass(time.Second); r.disk.Status().Applied != 1 {
		t.Fatalf("when they can be read again: %+v", r.disk.Status())
	}
	r.expect(1, 5, whole, 5)
	r.expect(1, 5, whole+1, 2)
}

func TestAHardDiskReadsChecksumsAheadOfAResync(t *testing.T) {
	for name, c := range map[string]struct {
		hardDisk bool
		blocks   uint32
		reads    int
	}{
		"whole regions":   {true, whole, 1},
		"single blocks":   {true, 1, 3},
		"on another disk": {false, whole, 3},
	} {
		r := newReadRig(t, store.Config{HardDisk: c.hardDisk})
		for region := range uint32(3) {
			r.post(fillOf(1, 5, 5, region, 0, c.blocks))
		}
		if r.blocking != c.reads {
			t.Errorf("%s: %d reads, want %d", name, r.blocking, c.reads)
		}
	}
}

func TestAScanOfRegionsReadsEachPageOnce(t *testing.T) {
	for name, c := range map[string]struct {
		before func(r readRig)
		only   []uint32
		reads  int
		want   []raid.Seq
	}{
		"all in one run": {func(readRig) {}, nil, 1, []raid.Seq{1, 2, 3, 4}},
		"a changed page": {
			func(r readRig) { r.committed(1, lastRegion, 1); r.apply() }, []uint32{3}, 0, []raid.Seq{0, 0, 0, 5}},
		"a corrupt checksum": {func(r readRig) { r.Rot(r.pageOf(1)+512, 1) }, nil, 1, []raid.Seq{1, 2, 3, 4}},
		"a lost page":        {func(r readRig) { r.Erase(r.pageOf(1), 1) }, nil, 1, []raid.Seq{1, 9, 3, 4}},
		"an unreadable page": {func(r readRig) { r.Latent(r.pageOf(1), 1) }, nil, 7, []raid.Seq{1, 9, 3, 4}},
		"beside it":          {func(r readRig) { r.Latent(r.pageOf(1), 1) }, []uint32{0}, 1, []raid.Seq{1, 0, 0, 0}},
	} {
		r := newReadRig(t, store.Config{})
		c.before(r)
		r.forget()
		got := r.want(&raid.ReqRegions{Gen: 1, S: 9, Only: c.only}, raid.RepRegions).Regions
		if !slices.Equal(got, c.want) || r.blocking != c.reads {
			t.Errorf("%s: %v after %d reads", name, got, r.blocking)
		}
	}
}

func TestAScanRewritesOnlyDamagedCopiesOfACachedPage(t *testing.T) {
	for name, c := range map[string]struct {
		harm   func(r readRig)
		copies int
	}{
		"intact":     {func(readRig) {}, 0},
		"corrupt":    {func(r readRig) { r.Rot(r.pageOf(3), 1) }, 2},
		"unreadable": {func(r readRig) { r.Latent(r.pageOf(3), 1) }, 1},
		"an outage":  {func(r readRig) { r.Latent(r.pageOf(3), 1); r.Latent(0, 8192) }, 0},
	} {
		r := newReadRig(t, store.Config{})
		r.rest()
		at := r.pageOf(3)
		before := contents(r.Device, at, 8192)
		c.harm(r)
		r.askRegions(9)
		r.commit(1, 9)
		r.rest()
		copies := 0
		for _, half := range []int64{0, 4096} {
			if now := contents(r.Device, at+half, 4096); now[0] != 0 && !bytes.Equal(now, before[half:][:4096]) {
				copies++
			}
		}
		if copies != c.copies {
			t.Errorf("%s: %d copies were written", name, copies)
		}
	}
}

func TestWhichFillsNeedTheChecksumsOfTheirRegion(t *testing.T) {
	for name, c := range map[string]struct {
		unreadable, written, resync bool
		blocks                      uint32
		refusal                     string
	}{
		"a repair":                        {blocks: 1},
		"a part of a resync":              {resync: true, blocks: 1, refusal: "are lost"},
		"likewise, after a write":         {written: true, resync: true, blocks: 1, refusal: "are lost"},
		"a region of a resync":            {resync: true, blocks: whole},
		"a repair during an outage":       {unreadable: true, blocks: 1, refusal: "cannot be read"},
		"a whole region during an outage": {unreadable: true, blocks: whole},
	} {
		t.Run(name, func(t *testing.T) {
			r := newReadRig(t, store.Config{})
			r.Rot(r.pageOf(1)+512, 1)
			if c.unreadable {
				r.Latent(r.pageOf(1), 1)
			}
			if c.written {
				r.committed(1, whole+9, 1)
				r.apply()
			}
			fill := fillOf(1, 1, 1, 1, 0, c.blocks) // a damaged page has no say in how old it may be
			if fill.Resync = c.resync; c.refusal != "" {
				r.refused(fill, c.refusal)
				return
			}
			r.want(fill, raid.RepFilled)
			r.expect(1, 5, whole, 1)
		})
	}
}

// manyPagesRig has written a block in each of 100 regions. A small cache holds 64 pages.
func manyPagesRig(t *testing.T, small bool) readRig {
	dev := &watchedDevice{Device: New(128<<20, 1), slots: 100}
	r := readRig{rigWith(t, dev, store.Config{Format: store.FormatBlank}), dev}
	r.all(shardsOf(extents(1, 100)...))
	for region := range uint32(100) {
		r.all(fillIn(otherExtent, fillOf(1, 1, 1, region, 0, 1)))
	}
	if r.rest(); small {
		r.config.CacheBytes = 1
	}
	r.reopen()
	r.disk.ReadAsync(0)
	return r
}

func TestTheLoadShowsWhetherTheCacheOfChecksumsIsTooSmall(t *testing.T) {
	for small, want := range map[bool]uint64{false: 0, true: 100} {
		r := manyPagesRig(t, small)
		scan := func() {
			for region := range uint32(100) {
				q := r.reading(region*whole, 1)
				q.Extent = 1
				r.step(q)
				r.finish()
			}
		}
		scan()
		r.cached = true
		r.forget()
		scan()
		if misses := r.disk.Load().ChecksumMisses; misses != want || len(r.started) > 0 {
			t.Errorf("a small cache: %t; %d misses, and %d reads bypass the page cache", small, misses, len(r.started))
		}
	}
}

func TestAWipeForgetsTheChecksumsInMemory(t *testing.T) {
	for name, settle := range map[string]func(r *rig){"changed": (*rig).apply, "durable": (*rig).rest} {
		t.Run(name, func(t *testing.T) {
			r := rigWith(t, memory(), store.Config{Format: store.FormatBlank})
			r.create(2)
			r.committed(1, whole-1, 2)
			r.committed(2, 0, 1)
			settle(r)
			r.want(&raid.ReqWipe{}, raid.RepWiped)
			for range 2 {
				r.expect(1, 9, whole-1, 0)
				r.expect(1, 9, whole, 0)
				r.expect(2, 9, 0, 1)
				r.rest()
				r.prev[1] = 0
				r.reopen()
			}
		})
	}
}

// S16: the pages of a wiped region stay on the device, and look valid.
func TestReadingAheadDoesNotReviveAWipedRegion(t *testing.T) {
	r := newReadRig(t, store.Config{HardDisk: true})
	r.all(&raid.ReqWipe{})
	for _, region := range []uint32{0, 3} { // the second checkpoint ends the first one's verification
		r.all(fillOf(1, 1, 1, region, 0, 1))
		r.rest()
	}
	r.prev[1] = 0
	r.reopen()
	r.forget()
	if r.all(fillOf(1, 2, 2, 2, 0, whole)); r.blocking > 0 {
		t.Error("the pages of a blank region are read")
	}
	r.all(fillOf(1, 2, 2, 0, 0, whole))
	r.expect(1, 2, whole, 0)
}

func TestWhatAReadCostsTheDevice(t *testing.T) {
	for name, c := range map[string]struct {
		first, count, blocks uint32
		bypassesCache        bool
	}{
		"written blocks":          {lastRegion, 3, 3, false},
		"unwritten blocks before": {lastRegion + whole - 6, 6, 1, false},
		"a region that is copied": {lastRegion, whole, whole, true},
	} {
		r := newReadRig(t, store.Config{})
		before := r.disk.Load()
		rep := r.step(r.reading(c.first, c.count))[0]
		read := r.disk.Load().Bytes - before.Bytes
		if r.blocking != 1 || (r.past > 0) != c.bypassesCache || read != uint64(c.blocks)*4096 || rep.Done == nil {
			t.Errorf("%s: %d bytes in %d reads, of which %d bypass the cache", name, read, r.blocking, r.past)
		}
	}
}

func TestOnlyAnIntactReplyFromTheDeviceProvesThatItWorks(t *testing.T) {
	r := asyncReadRig(t, store.Config{})
	r.all(shardsOf(otherExtent))
	blank := r.reading(0, 1)
	blank.Extent = 1
	if out := r.step(blank); len(out) != 1 || out[0].Seq == raid.ReadFromDevice {
		t.Errorf("a blank region: %d replies, after %d reads", len(out), len(r.started))
	}
	r.Rot(r.blockOffset(1), 1)
	if r.step(r.reading(0, 16)); len(r.inFlight[0].P) != 8192 {
		t.Errorf("%d bytes of checksums are read", len(r.inFlight[0].P))
	}
	if rep := r.finish()[0]; rep.Seq == raid.ReadFromDevice || rep.Blocks[1] != nil {
		t.Errorf("a corrupt block: %q", rep.Err)
	}
}

// A migration gives up corrupt blocks, but waits for those that the device may return later.
func TestAReplyTellsCorruptBlocksFromReadErrors(t *testing.T) {
	for name, c := range map[string]struct {
		damage  func(readRig)
		corrupt bool
	}{
		"a wrong checksum": {func(r readRig) { r.Rot(r.blockOffset(1), 1) }, true},
		"a read error":     {func(r readRig) { r.Latent(r.blockOffset(1), 1) }, false},
		"both": {func(r readRig) {
			r.Rot(r.blockOffset(1), 1)
			r.Latent(r.blockOffset(2), 1)
		}, false},
		"an unreadable checksum": {func(r readRig) { r.Latent(r.pageOf(0), 1) }, false},
	} {
		r := newReadRig(t, store.Config{})
		c.damage(r)
		if rep := r.want(r.reading(0, 4), raid.RepRead); rep.Err == "" || (rep.Seq == raid.ReadCorrupt) != c.corrupt {
			t.Errorf("%s: %q, seq %d", name, rep.Err, rep.Seq)
		}
	}
}

func TestUnreadableChecksumsDuringAnOutageAreNoDamage(t *testing.T) {
	r := newReadRig(t, store.Config{})
	r.Latent(r.pageOf(0), 1)
	r.expectBad(1, 4, 0)
	r.Latent(0, 8192)
	r.refused(r.reading(0, 1), "nothing can be read")
}

func TestALostBlockOfAFillHarmsNoData(t *testing.T) {
	dev := memory()
	r := rigWith(t, dev, store.Config{})
	r.committed(1, 0, 2)
	r.rest()
	r.all(shardsOf(otherExtent))
	lost := func(no uint32) *raid.ReqFill {
		q := fillOf(1, 2, 2, 0, no, 1)
		q.Blocks[0].No |= raid.LostBlock
		return q
	}
	r.post(fillIn(otherExtent, lost(0)))
	r.all(shardsOf())
	r.rest()
	r.expect(1, 2, 0, 1)
	r.want(lost(1), raid.RepFilled)
	if r.expectBad(1, 2, 1); !bytes.Equal(contents(dev, r.blockOffset(1), 4096), data(1, 1, 1)) {
		t.Error("what may be the block's last copy is overwritten")
	}
}
