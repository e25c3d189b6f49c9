package store

import (
	"errors"
	"slices"
	"sync/atomic"
	"testing"

	"clade/raid"
)

// S6: a damaged page has no bits of written blocks. If a scan wrote it back, it would be valid.
func TestAScanDoesNotTurnADamagedRegionIntoZeros(t *testing.T) {
	d := newSmallDisk(t, Config{})
	d.write(0, 1)
	d.reopen()
	clear(d.pageCopies())
	d.reopen()
	d.read(0) // caches the damaged page
	d.do(&raid.ReqRegions{S: 1, Gen: 1})
	d.checkpoint()
	d.reopen()
	if got := d.read(0); got != nil {
		t.Errorf("the block begins with %d", got[0])
	}
}

func TestACachedPageOfAChunksPreviousUseIsIgnored(t *testing.T) {
	d := newSmallDisk(t, Config{})
	d.write(0, 1)
	d.reopen()
	previous := &page{id: pageID{vol: 6, gen: 1}}
	d.pages.put(previous)
	d.pages.touch(previous)
	if got := d.do(&raid.ReqRegions{S: 1, Gen: 1})[0].Regions; !slices.Equal(got, []raid.Seq{1, 0}) {
		t.Errorf("the regions have changed at %v", got)
	}
	d.expect(0, 1)
}

// failingReader fills the buffer of a read and then reports a failure, as if the buffer still had
// the bytes of an earlier read. Those may be outdated, and yet match their checksums.
type failingReader struct{ *flawedDevice }

func (d failingReader) ReadAt(p []byte, off int64) (int, error) {
	copy(p, d.b[off:])
	return 0, errMedium
}

func (d failingReader) ReadCached(p []byte, off int64) bool {
	copy(p, d.b[off:])
	return false
}

func TestTheBufferOfAFailedReadIsNotUsed(t *testing.T) {
	d := newSmallDisk(t, Config{})
	d.write(0, 1)
	d.reopen()
	dev := failingReader{d.medium}

	loads := pageLoads{list: []pageLoad{{off: d.super.pageOffset(0, 0), id: pageID{vol: 7, gen: 1}}}}
	loads.read(dev, new(atomic.Int64))
	if loads.list[0].page != nil {
		t.Error("write-back uses the page")
	}
	if err := d.super.answers(dev); !errors.Is(err, errMedium) {
		t.Errorf("the superblock counts as read: %v", err)
	}
	d.reads.dev = dev
	d.Hurry(true)
	if out := d.post(&raid.ReqRead{S: 1, Gen: 1, Count: 1}); len(out) > 0 || d.RequestsLeft() != 1 {
		t.Errorf("a non-blocking holder returns %d replies, and leaves %d requests", len(out), d.RequestsLeft())
	}
}
