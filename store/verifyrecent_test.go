package store

import (
	"bytes"
	"slices"
	"testing"

	"clade/raid"
)

// Two checkpoints cover the write, so the journal no longer has it.
func TestOpenRestoresARecentPageOnlyIfItIsLost(t *testing.T) {
	for name, c := range map[string]struct {
		harm      func(d *smallDisk)
		rewritten bool
	}{
		"it is intact":         {func(*smallDisk) {}, false},
		"both copies are lost": {func(d *smallDisk) { clear(d.pageCopies()) }, true},
		"they are lost after the disk has got a clock": {func(d *smallDisk) {
			d.Tick(2 * repairNs)
			d.checkpoint()
			clear(d.pageCopies())
		}, true},
		"the region is unreadable for a while": {func(d *smallDisk) {
			d.medium.unreadable = []int64{d.super.pageOffset(0, 0), d.super.blockOffset(0, 0)}
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			d := newSmallDisk(t, Config{Format: FormatBlank})
			d.write(0, 1)
			d.reopen()
			d.checkpoint()
			c.harm(d)
			before := slices.Clone(d.pageCopies())
			d.reopen()
			d.medium.unreadable = nil
			d.expect(0, 1)
			if rewritten := !bytes.Equal(before, d.pageCopies()); rewritten != c.rewritten {
				t.Errorf("the page is rewritten: %t", rewritten)
			}
		})
	}
}

func TestWhichBlocksOfALongWriteNeedARepair(t *testing.T) {
	version := func(seq raid.Seq, no uint32) *record {
		return &record{Record: &raid.Record{Seq: seq, Blocks: []raid.Block{{Gen: 1, No: no, Data: zeroBlock}}}}
	}
	for name, c := range map[string]struct {
		no     uint32
		filled bool
		later  *record
		want   bool
	}{
		"it is lost":                      {raid.LostBlock, false, nil, true},
		"a later record replaces it":      {raid.LostBlock, false, version(2, 0), false},
		"the owner has lost a later one":  {0, false, version(2, raid.LostBlock), false},
		"likewise, after a Fill fixed it": {raid.LostBlock, true, version(2, raid.LostBlock), false},
	} {
		v, long := newVolume(7), version(1, c.no)
		long.long, long.dead = []longRun{{n: 1}}, []bool{c.filled}
		v.push(long)
		if c.later != nil {
			v.push(c.later)
		}
		var pages checksums
		pages.noteLostLongWrites(v)
		if got := pages.isBad(pageID{vol: 7, gen: 1}, 0); got != c.want {
			t.Errorf("%s: it needs a repair: %t", name, got)
		}
	}
}
