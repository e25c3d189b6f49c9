package owner

import (
	"fmt"
	"slices"
	"testing"

	"clade/raid"
)

// smallCache holds 64 blocks of a 2+1 volume.
func smallCache() *cache { return newCache(raid.Layout{K: 2, M: 1}, 0, &raid.Blocks{}) }

// fill adds rows of one block each, from row 100 on.
func (c *cache) fill(rows uint32) {
	for i := range rows {
		c.install(c.get(raid.RowKey{Block: 100 + i}), 0, c.memory.Take(), true)
	}
}

func TestWhenTheOldestRowIsEvicted(t *testing.T) {
	var c *cache
	var x *row
	demoted := func(rows uint32) func() { return func() { c.fill(rows); c.demote(x) } }
	for _, r := range []struct {
		name    string
		prepare func()
		evicted bool
	}{
		{"the cache is full", func() { c.fill(70) }, true},
		{"of empty rows", func() {
			for i := range uint32(70) {
				c.get(raid.RowKey{Extent: 1, Block: i})
			}
		}, true},
		{"of rows that were all used", func() {
			c.fill(70)
			for key := range c.rows {
				c.get(key)
			}
			c.shrink(9)
			expect(t, "full", c.full(), false)
		}, false},
		{"it is being fetched", func() { c.fill(70); x.fetch = &fetch{} }, false},
		{"its batch is in flight", func() { c.fill(70); x.pendSeq = 10 }, false},
		{"a write of it is queued", func() { c.fill(70); x.queued = []uint64{1} }, false},
		{"a stream has left it", demoted(50), true},
		{"in a cache with space", demoted(20), false},
		{"and it was used again", func() { demoted(50)(); c.get(x.key) }, false},
	} {
		c = smallCache()
		x = c.get(raid.RowKey{})
		r.prepare()
		c.shrink(9)
		expect(t, r.name, c.rows[raid.RowKey{}] == nil, r.evicted)
	}
}

func TestARepairCorrectsTheBlocksThatTheCacheHasOrAwaits(t *testing.T) {
	c := smallCache()
	c.fill(1)
	c.get(raid.RowKey{Block: 101}).fetch = &fetch{}
	c.get(raid.RowKey{Block: 102})
	var repair raid.ReqFill
	for no := range uint32(4) {
		repair.Blocks = append(repair.Blocks, raid.Block{No: 100 + no, Data: slices.Repeat([]byte{7}, raid.BlockBytes)})
	}
	c.correct(&repair, 0)
	for no, want := range map[uint32]bool{100: true, 101: true, 102: false} {
		block := c.rows[raid.RowKey{Block: no}].comm[0]
		expect(t, fmt.Sprint("row ", no), block != nil && block[0] == 7, want)
	}
}

func TestWhenAReadOfAStreamDemotesItsRow(t *testing.T) {
	var x *row
	var span raid.Span
	for _, r := range []struct {
		name    string
		prepare func()
		demoted bool
	}{
		{"the last block that was read ahead", func() {}, true},
		{"a part of it", func() { span.Bytes = raid.SectorBytes }, false},
		{"another block is unread", func() { x.ahead = 3 }, false},
		{"nothing was read ahead", func() { x.ahead = 0 }, false},
		{"a host has written the row", func() { x.commSeq = 1 }, false},
	} {
		p := newParts(raid.Layout{K: 2, M: 1, UnitBytes: raid.BlockBytes})
		read := p.queue.admit(p.now, &raid.IO{Bytes: raid.BlockBytes}, true)
		x, span = read.rows[0], read.spans[0]
		x.ahead = 1
		r.prepare()
		read.spans[0] = span
		p.queue.finish(read, raid.DoneRead, nil)
		expect(t, r.name, x.demoted, r.demoted)
	}
}

// The batch writes the rows 16 to 23, which are the blocks 32 to 47.
func TestWhichWrittenRowsAStreamLeavesBehind(t *testing.T) {
	for _, c := range []struct {
		name                        string
		from, next, bytes, uncached int // in blocks
		want                        string
	}{
		{"a stream", 0, 48, 16, 0, "[16 17 18 19 20 21 22 23]"},
		{"that has yet to finish a row", 0, 37, 16, 0, "[16 17]"},
		{"that began within the batch", 44, 80, 16, 0, "[22 23]"},
		{"a short stream", 32, 48, 16, 0, "[]"},
		{"a small batch", 0, 48, 2, 0, "[]"},
		{"the uncached part of a write", 0, 0, 16, 5, "[16 17]"},
	} {
		o := allInSync()
		o.cache.bound(0)
		r := o.queue.admit(o.now, &raid.IO{Offset: 32 * raid.BlockBytes, Bytes: 16 * raid.BlockBytes}, true)
		r.hints.uncached = c.uncached * raid.BlockBytes
		b := &batch{reqs: []*request{r}, bytes: c.bytes * raid.BlockBytes}
		rows := slices.Compact(slices.Clone(r.rows))
		for _, x := range rows {
			b.touch(x, 3)
		}
		o.forming.stream = stream{from: uint64(c.from) * raid.BlockBytes, next: uint64(c.next) * raid.BlockBytes}
		o.demoteWritten(b)
		var demoted []uint32
		for _, x := range rows {
			if x.demoted {
				demoted = append(demoted, x.key.Block)
			}
		}
		expect(t, c.name, fmt.Sprint(demoted), c.want)
	}
}

// Rows that are in the cache for other reasons must survive the stream.
func TestWhichRowsAStreamMayDemoteAfterReadingAhead(t *testing.T) {
	for name, c := range map[string]struct {
		cached *row
		long   bool
		want   raid.Roles
	}{
		"a new row":             {nil, true, 0b11},
		"of a short sequence":   {nil, false, 0},
		"a cached row":          {&row{}, true, 0},
		"that was just demoted": {&row{demoted: true}, true, 0b11},
	} {
		p := newParts(raid.Layout{K: 2, M: 1, UnitBytes: raid.BlockBytes})
		if c.cached != nil {
			p.reads.cache.get(raid.RowKey{}).demoted = c.cached.demoted
		}
		p.reads.ahead.spans = slices.Concat(blocksOf(0, 0, 1), blocksOf(1, 0, 1))
		p.reads.fetchAhead(&sequence{}, c.long)
		expect(t, name, p.reads.cache.get(raid.RowKey{}).ahead, c.want)
	}
}
