package disktest

import (
	"slices"
	"strings"
	"testing"
	"time"

	"clade/raid"
	"clade/store"
)

// recentRig has written blocks 5 and 200 of volume 1 just before its last checkpoint. Block 0 was
// written long before.
type recentRig struct {
	*rig
	medium   *Device
	oldPages []byte // of region 0, with block 0 only
}

func newRecentRig(t *testing.T) recentRig {
	r := recentRig{medium: New(24<<20, 1)}
	r.rig = rigWith(t, r.medium, store.Config{Format: store.FormatBlank})
	r.create(2)
	r.committed(1, 0, 1)
	r.rest()
	r.oldPages = contents(r.medium, r.pageOf(0), 8192)
	r.committed(1, 5, 1)
	r.committed(1, 200, 1)
	r.pass(2500 * time.Millisecond)
	return r
}

func (r recentRig) lose(blocks ...int64) {
	for _, no := range blocks {
		r.medium.Erase(r.blockOffset(no), raid.BlockBytes)
	}
}

// reported returns the bad blocks that the next stream of a volume is told of.
func (r recentRig) reported(vol raid.VolumeID) (blocks []uint32) {
	r.strm[vol]++
	started := r.want(&raid.ReqStart{Envelope: raid.Envelope{Vol: vol}}, raid.RepStarted)
	for _, run := range started.BadRuns() {
		for i := range run.Count {
			blocks = append(blocks, run.First+i)
		}
	}
	return blocks
}

func (r recentRig) listed(disks ...raid.DiskID) {
	r.all(&raid.ReqInSyncList{InSyncList: &raid.InSyncList{Epoch: 1, No: 2, In: raid.NewDiskSet(disks...)}})
}

func TestWhichLostWritesAreReportedAfterAPowerCut(t *testing.T) {
	for name, c := range map[string]struct {
		harm func(r recentRig)
		want []uint32
	}{
		"none":                {func(recentRig) {}, nil},
		"two distant blocks":  {func(r recentRig) { r.lose(5, 200) }, []uint32{5, 200}},
		"an old block":        {func(r recentRig) { r.lose(0) }, nil},
		"an unreadable block": {func(r recentRig) { r.medium.Latent(r.blockOffset(5), 1) }, nil},
		"beside an unreadable block": {func(r recentRig) {
			r.committed(1, 6, 1)
			r.pass(2500 * time.Millisecond)
			r.medium.Latent(r.blockOffset(5), 1)
			r.lose(6)
		}, []uint32{6}},
		"in place long before its checkpoint": {func(r recentRig) {
			r.committed(1, 6, 1)
			r.apply()
			r.now += 7e9
			r.checkpoint()
			r.lose(6)
		}, nil},
		"on a hard disk":         {func(r recentRig) { r.config.HardDisk = true; r.lose(5) }, []uint32{5}},
		"replaced by a commit":   {func(r recentRig) { r.committed(1, 5, 1); r.lose(5) }, nil},
		"perhaps to be replaced": {func(r recentRig) { r.all(r.prepare(1, 5, 1)); r.lose(5) }, []uint32{5}},
		"replaced by a parked record": {func(r recentRig) {
			r.config.HardDisk, r.config.ReplayNs = true, 1
			r.reopen()
			r.post(r.prepare(1, 600, 1))
			r.committed(1, 5, 1)
			r.lose(5, 200)
		}, []uint32{200}},
		"during a resync":   {func(r recentRig) { r.held(1); r.lose(5) }, nil},
		"on a disk in sync": {func(r recentRig) { r.listed(diskID); r.lose(5) }, []uint32{5}},
		"on a stale disk":   {func(r recentRig) { r.listed(diskID + 1); r.lose(5) }, nil},
		"an older version with the same checksum": {func(r recentRig) {
			overwrite(r.medium, r.blockOffset(5), data(1, 99, 5))
		}, []uint32{5}},
		"from before a wipe": {func(r recentRig) {
			r.all(&raid.ReqWipe{})
			r.all(fillOf(1, 3, 3, 0, 9, 1))
			r.all(&raid.ReqFill{S: 3, Last: true})
			r.pass(2500 * time.Millisecond)
			r.lose(5)
		}, nil},
		"their page": {func(r recentRig) { overwrite(r.medium, r.pageOf(0), r.oldPages) }, nil},
		"their page and block": {
			func(r recentRig) { overwrite(r.medium, r.pageOf(0), r.oldPages); r.lose(5) }, []uint32{5}},
		"wiped since": {func(r recentRig) { r.lose(5); r.all(&raid.ReqWipe{}); r.open() }, nil},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRecentRig(t)
			c.harm(r)
			for range 2 { // the power may fail again before the repair
				r.open()
				if got := r.reported(1); !slices.Equal(got, c.want) || r.reported(2) != nil {
					t.Fatalf("blocks %v are reported, want %v", got, c.want)
				}
			}
			for _, no := range c.want {
				r.expectBad(1, 3, no)
			}
		})
	}
}

func TestALostWriteIsReportedUntilItNoLongerMatters(t *testing.T) {
	for name, c := range map[string]struct {
		then raid.DiskRequest
		want []uint32
	}{
		"it is repaired":          {fillOf(1, 3, 3, 0, 5, 1), []uint32{200}},
		"its volume is wiped":     {&raid.ReqWipe{}, nil},
		"its shard is deleted":    {&raid.ReqShards{Shards: []raid.ShardRef{otherExtent}, Gen: 2}, nil},
		"another volume is wiped": {&raid.ReqWipe{Envelope: raid.Envelope{Vol: 2}}, []uint32{5, 200}},
		"other shards are made":   {shardsOf(otherExtent, otherGeneration), []uint32{5, 200}},
	} {
		r := newRecentRig(t)
		r.lose(5, 200)
		r.reopen()
		r.all(c.then)
		if got := r.reported(1); !slices.Equal(got, c.want) {
			t.Errorf("%s: blocks %v are reported, want %v", name, got, c.want)
		}
		r.all(&raid.ReqDelete{})
		r.rest()
	}
}

// S6: an outdated page would call written blocks zeros, or vouch for their old contents.
func TestAPageThatCannotBeBroughtUpToDateIsNotTrusted(t *testing.T) {
	for name, harm := range map[string]func(r recentRig){
		"both copies are lost": func(r recentRig) { r.medium.Erase(r.pageOf(0), 8192) },
		"it lacks changes from before the list": func(r recentRig) {
			r.rest()
			r.committed(1, 6, 1)
			r.pass(2500 * time.Millisecond)
			overwrite(r.medium, r.pageOf(0), r.oldPages)
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRecentRig(t)
			harm(r)
			r.reopen()
			if got := len(r.reported(1)); (got == whole-1) != strings.HasPrefix(name, "it lacks") {
				t.Errorf("%d blocks are reported", got)
			}
			r.expectBad(1, 9, 0)
			r.expectBad(1, 9, 100)
		})
	}
}

func TestAnUnreadableBlockThatALostPageRecordedIsNotZeros(t *testing.T) {
	r := newRecentRig(t)
	overwrite(r.medium, r.pageOf(0), r.oldPages)
	r.medium.Latent(r.blockOffset(5), 1)
	r.reopen()
	r.expectBad(1, 3, 5)
	r.expect(1, 3, 200, 3)
}

func TestTheFirstPageOfARegionIsRestoredFromTheList(t *testing.T) {
	r := newRecentRig(t)
	r.committed(1, whole, 2)
	r.pass(2500 * time.Millisecond)
	r.medium.Erase(r.pageOf(1), 8192)
	for range 2 {
		r.reopen()
		r.expect(1, 4, whole+1, 4)
		r.expect(1, 4, whole+2, 0)
	}
}

// S20. The long write of batch 2 is in the first free chunk, and a later group proves it durable.
func TestWhichBlocksOfAChangedLongWriteAreLost(t *testing.T) {
	const place = 4 * whole
	stale := func(r recentRig, seq raid.Seq) { overwrite(r.medium, r.blockOffset(place+1), data(1, seq, 1)) }
	for name, c := range map[string]struct {
		blocks uint32
		harm   func(r recentRig)
		want   []uint32
	}{
		"a corrupt block": {4, func(r recentRig) { r.lose(place + 1) }, []uint32{1}},
		"an unreadable block": {
			4, func(r recentRig) { r.medium.Latent(r.blockOffset(place+1), 1) }, []uint32{1}},
		"a replaced block": {
			4, func(r recentRig) { r.lose(place + 1); r.committed(1, 1, 1) }, nil},
		"a repaired block": {
			4, func(r recentRig) { r.lose(place + 1); r.all(fillOf(1, 2, 2, 0, 1, 1)) }, nil},
		"an older version with the same checksum":       {4, func(r recentRig) { stale(r, 1) }, []uint32{0, 1, 2, 3}},
		"during a resync, which may have written there": {4, func(r recentRig) { r.held(1); stale(r, 1) }, nil},
		"an older version beside a later write": {4, func(r recentRig) {
			r.committed(1, 2, 1)
			stale(r, 99)
		}, []uint32{0, 1, 3}},
		"overwritten after its region has moved": {whole, func(r recentRig) {
			r.apply()
			r.committed(1, 1, 1)
			r.apply()
			r.committed(1, 1, 1)
		}, nil},
		"repaired after its region has moved": {whole, func(r recentRig) {
			r.apply()
			r.all(fillOf(1, 7, 7, 0, 1, 1))
		}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			r := recentRig{medium: New(24<<20, 1)}
			r.rig = rigWith(t, r.medium, longFormat)
			r.committed(1, 1, 1)
			r.committed(1, 0, c.blocks)
			c.harm(r)
			r.open()
			if got := r.reported(1); !slices.Equal(got, c.want) {
				t.Errorf("blocks %v are reported, want %v", got, c.want)
			}
			if !slices.Contains(c.want, 3) {
				r.expect(1, 9, 3, 2)
			}
		})
	}
}

func TestAnIntactDiskIsOpenedWithoutWritingPages(t *testing.T) {
	r := newRecentRig(t)
	before := contents(r.medium, r.pageOf(0), 8192)
	if r.open(); !slices.Equal(contents(r.medium, r.pageOf(0), 8192), before) {
		t.Error("the page was written again")
	}
}

// Each region costs a hard disk a seek.
func TestHowManyRecentRegionsAreVerified(t *testing.T) {
	dev := &watchedDevice{Device: New(320<<20, 1)}
	r := recentRig{rig: rigWith(t, dev, store.Config{Format: store.FormatBlank}), medium: dev.Device}
	r.all(shardsOf(extents(1, 300)...))
	for region := range uint32(300) {
		r.all(fillIn(otherExtent, fillOf(1, 1, 1, region, 0, 1)))
	}
	r.pass(2500 * time.Millisecond)
	r.lose(4*whole, 303*whole)
	for i, want := range [][]uint32{{0}, {0, 299 * whole}} {
		r.config.HardDisk, dev.prefetched = i == 0, nil
		if r.open(); !slices.Equal(r.reported(1), want) || (dev.prefetched == nil) != r.config.HardDisk {
			t.Errorf("hard disk: %t; blocks %v, %d prefetches", i == 0, r.reported(1), len(dev.prefetched))
		}
	}
}

func TestAnOutdatedBlockStaysBadWhenTheListHasForgottenIt(t *testing.T) {
	r := newRecentRig(t)
	overwrite(r.medium, r.blockOffset(5), data(1, 99, 5))
	r.reopen()
	for range 2 {
		r.committed(2, 0, 1)
		r.rest()
		r.now += int64(time.Minute)
	}
	r.reopen()
	r.expectBad(1, 3, 5)
}

func TestARepairIsAwaitedForMinutes(t *testing.T) {
	r := newRecentRig(t)
	r.lose(5)
	r.reopen()
	for range 2 {
		r.committed(1, 600, 1)
		r.pass(10 * time.Second)
	}
	r.lose(600) // the list forgets the other regions in time
	r.committed(1, 6, 1)
	r.pass(3 * time.Second)
	if r.open(); !slices.Equal(r.reported(1), []uint32{5}) {
		t.Errorf("blocks %v are reported", r.reported(1))
	}
	if report := r.want(&raid.ReqFence{}, raid.RepReport).Report; !report.BadBlocks {
		t.Errorf("%+v", report)
	}
}
