package owner

import (
	"fmt"
	"testing"

	"clade/raid"
)

// Disk 3 is being resynced, and disk 1 cannot read row 0.
func TestWhenAResyncMarksABlockAsLost(t *testing.T) {
	var c *fillJob
	for name, x := range map[string]struct {
		prepare func()
		lost    bool
	}{
		"all sources have lacked it for long": {func() {}, true},
		"only recently":                       {func() { c.join.lacking[c.key] = 99 * second }, false},
		"for the first time":                  {func() { clear(c.join.lacking) }, false},
		"a source has not answered":           {func() { c.got[1] = nil }, false},
		"a write has brought it since": {func() {
			var given touched
			given.written.add(0)
			c.join.touched[c.key] = given
		}, false},
	} {
		o, target := rejoining()
		c = &fillJob{kind: jobResync, x: target, join: newJoin(target, 5), count: 1,
			got: [][][]byte{{nil}, {make([]byte, raid.BlockBytes)}, nil}}
		c.join.lacking[c.key] = second
		x.prepare()
		_, lost := c.fill(&o.shards, o.code, o.cache, nil)
		expect(t, name, c.lostPermanently(&o.shards, 100*second) && len(lost) > 0, x.lost)
	}
}

func TestWhatAJoiningDiskMayHoldOfARow(t *testing.T) {
	var j *join
	var region raid.RegionKey
	awaitCopy := func() { j.todo.push(region) }
	miss := func(block uint32) {
		j.missed = &missed{}
		j.missed.rows.add(raid.RowKey{Block: block})
	}
	for _, c := range []struct {
		name    string
		prepare func()
		want    bool
	}{
		{"the region is copied", func() { miss(0) }, true},
		{"without the block", func() { j.lost.add(region, []uint32{0}); j.lost.add(region, []uint32{1}) }, false},
		{"its copy is not planned yet", func() { miss(0); j.step = joinAsking }, false},
		{"its copy has failed", func() { miss(0); j.lacking[region] = second }, false},
		{"it awaits a missed block", func() { miss(0); awaitCopy() }, false},
		{"it awaits another block", func() { miss(1); awaitCopy() }, true},
		{"it awaits unknown blocks", awaitCopy, true},
		{"an empty disk", func() { j.stale = 0; awaitCopy() }, false},
		{"that an earlier resync has filled", func() { j.stale = 0; j.held.set(region, 4); awaitCopy() }, true},
	} {
		j = newJoin(&disk{}, 5)
		j.step, j.held = joinCopying, regionSeqs{}
		c.prepare()
		expect(t, c.name, j.mayHave(raid.RowKey{}), c.want)
	}
}

func TestWhenTheLossOfARowIsConfirmed(t *testing.T) {
	var s *scrubber
	var lost raid.RowKey
	write := func(parity []byte) {
		s.unreadable.written(&batchRow{row: &row{key: lost}, fresh: [][]byte{nil, parity}})
	}
	for _, c := range []struct {
		name    string
		between func()
		want    bool
	}{
		{"5 s after the first finding", func() {}, true},
		{"it was found again", func() { s.doubt(lost, 4*second) }, true},
		{"another row was found", func() { s.doubt(raid.RowKey{Block: 1}, 4*second) }, false},
		{"it was written without parity", func() { write(noParity) }, true},
		{"it was written with parity", func() { write(make([]byte, raid.BlockBytes)) }, false},
		{"a scrub could read it", func() { s.unreadable.keepOnly(lost.Region(), blockSet{2}) }, false},
	} {
		s = &scrubber{}
		s.doubt(lost, second)
		c.between()
		expect(t, c.name, s.unreadable.confirms(lost, 6*second), c.want)
	}
}

// Disk 1 cannot read row 0, and disk 2 is stale.
func TestWhenAnAbsentDiskMayMakeARowReadable(t *testing.T) {
	var o *Owner
	var f *fetch
	cache := func(role int) { f.row.comm[role] = make([]byte, raid.BlockBytes) }
	for _, c := range []struct {
		name    string
		prepare func()
		waits   bool
	}{
		{"with the parity", func() {}, true},
		{"which is bad", func() { f.bad = 0b101 }, false},
		{"but cached", func() { f.bad = 0b101; cache(2) }, true},
		{"only its own block is wanted", func() { f.bad, f.want = 0b101, 0b010 }, true},
		{"beside a cached block", func() {
			o.v.Layout.K, o.v.Layout.M = 3, 0
			f.bad, f.want = 0b100, 0b011
			cache(0)
		}, true},
		{"its missed blocks were tracked too late", func() {
			o.disks[1].away.missed = &missed{from: 7}
			o.disks[1].away.misses(raid.RowKey{})
		}, true},
		{"its resync has lost the block", func() {
			o.joins = joins{newJoin(o.disks[1], 5)}
			o.joins[0].lost.add(raid.RegionKey{}, []uint32{0})
		}, false},
	} {
		o = allInSync()
		o.disks[1].inSync, o.v.Member(2).Stale = false, 5
		f = &fetch{row: o.cache.get(raid.RowKey{}), want: 0b001, bad: 0b001}
		c.prepare()
		expect(t, c.name, o.reads.elsewhere(f, o.v, o.joins).Text() == "disk 2", c.waits)
	}
}

func TestHostsWaitForAnAbsentDiskOnlyTwoMinutesHoweverManyRowsNeedIt(t *testing.T) {
	var a awaited
	failsAt := func(nowNs int64, block uint32) bool {
		_, long := a.add(&fetch{row: &row{key: raid.RowKey{Block: block}}, want: 1, bad: 1}, raid.DiskSet{2}, nowNs)
		return long
	}
	for block := range uint32(awaitedMax) {
		failsAt(200*second, block)
	}
	expect(t, "a further row", failsAt(300*second, awaitedMax), false)
	expect(t, "remembered rows", a.status(2).Blocks, awaitedMax)
	expect(t, "a remembered row", failsAt(320*second, 0), true)
	expect(t, "its bad blocks, for another block", a.bad(raid.RowKey{}, 2, 320*second), 0)
	expect(t, "the further row later", failsAt(420*second, awaitedMax), true)
	a.volumeChanged(&raid.Volume{Members: []raid.Member{{Disk: 2, InSync: true}}})
	expect(t, "after the disk's return", failsAt(420*second, 0), false)
}

// During a rebuild, one read error would make an intact row look lost.
func TestNoWriteDiscardsAParityOfADegradedVolume(t *testing.T) {
	o, stale := rejoining()
	o.v.LostRows = 1
	expect(t, "degraded", o.forming.encoder.writesBesideHoles(o.v), false)
	o.v.Member(stale.id).InSync = true
	expect(t, "healthy", o.forming.encoder.writesBesideHoles(o.v), true)
}

func TestABlockMapIsToldOfNoBlockBeyondTheEndOfAnExtent(t *testing.T) {
	v, _, _ := threeDisks(1)
	v.Layout.UnitBytes, v.Extents[0].Unused = raid.RegionBytes, 1
	o := New(Config{}, v, second)
	o.RecordLostRows(true)
	job := &fillJob{count: 1, got: [][][]byte{{nil}, {nil}, {nil}}}
	for range 2 * unreadableRegionsMax { // the block map may take long to ask
		o.scrub.noteLost(job, blockSet{1})
	}
	expect(t, "regions that are kept", len(o.scrub.lost), unreadableRegionsMax)
	expect(t, "lost blocks", fmt.Sprint(o.TakeLostRows()), "[[0]]")
}

func TestOnlyAVolumeWithRecordedLostRowsKeepsNewBlocksOutOfThem(t *testing.T) {
	for name, c := range map[string]struct {
		lostRows  uint64
		holes     bool
		protected int
	}{"lost rows": {1, false, 1}, "none": {0, false, 0}, "a forced volume may have no other rows": {1, true, 0}} {
		o := allInSync()
		o.v.LostRows, o.v.Holes = c.lostRows, c.holes
		o.Write(o.now, &raid.IO{Bytes: raid.BlockBytes, Data: make([]byte, raid.BlockBytes), Fresh: []uint64{0}})
		expect(t, name, len(o.queue.writes[0].hints.protected), c.protected)
	}
}
