package owner

import (
	"fmt"
	"slices"
	"strings"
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

func TestWhichGapsAReadOfADiskCrosses(t *testing.T) {
	for _, c := range []struct {
		name, want      string
		scattered, hard bool
		rows            []uint32
	}{
		{"none for a host's read", "0+1 2+1", false, true, []uint32{0, 2}},
		{"short ones of a block map", "0+10", true, false, []uint32{0, 9}},
		{"no longer one on an SSD", "0+1 10+3", true, false, []uint32{0, 10, 11, 12}},
		{"but on a hard disk", "0+13", true, true, []uint32{0, 10, 11, 12}},
		{"as far as the data pays for it", "0+1 30+2", true, true, []uint32{0, 30, 31}},
	} {
		p := newParts(raid.Layout{K: 1, UnitBytes: raid.BlockBytes})
		p.disks[0].drive.hard = c.hard
		for _, no := range c.rows {
			x := p.reads.cache.get(raid.RowKey{Block: no})
			p.reads.fetch(x, 1)
			x.fetch.scattered = c.scattered
		}
		var reads []string
		for _, out := range p.reads.merge() {
			reads = append(reads, fmt.Sprintf("%d+%d", out.first, len(out.fetches)))
		}
		expect(t, c.name, strings.Join(reads, " "), c.want)
	}
}

// A disk answers a Read as of one seq, and a decoded row needs all its blocks as of the same.
func TestFetchesOfDifferentCommitPointsShareNoRead(t *testing.T) {
	p := newParts(raid.Layout{K: 2, UnitBytes: raid.BlockBytes})
	first := p.reads.cache.get(raid.RowKey{})
	p.reads.fetch(first, 1)
	p.commit++
	p.reads.fetch(p.reads.cache.get(raid.RowKey{Block: 1}), 1)
	p.reads.fetchForRead(first, 1)
	expect(t, "Reads", len(p.reads.merge()), 2)
	expect(t, "blocks that wait for the next fetch", first.fetch.more, 2)
}

type identityMap struct{}

func (identityMap) Locate(pieces []raid.Piece, _ uint32, from, to uint64) ([]raid.Piece, uint64) {
	return append(pieces, raid.Piece{Offset: from, Bytes: int(to - from)}), to
}

// Each read has 10 bytes. The result is the length of the sequence of the last one.
func TestWhichReadsContinueASequence(t *testing.T) {
	for _, c := range []struct {
		name     string
		locator  raid.Locator
		snapshot uint32 // of the last read
		offsets  []uint64
		length   uint64
	}{
		{"in order", nil, 0, []uint64{0, 10, 20}, 30},
		{"another snapshot", nil, 1, []uint64{0, 10, 20}, 10},
		{"a skip without a block map", nil, 0, []uint64{0, 10, 30}, 10},
		{"a skip", identityMap{}, 0, []uint64{0, 10, 30}, 30},
		{"a long skip", identityMap{}, 0, []uint64{0, 10, 50}, 10},
		{"skips of more than half", identityMap{}, 0, []uint64{0, 10, 40, 70}, 10},
		{"back into a skip", identityMap{}, 0, []uint64{0, 10, 30, 20}, 40},
		{"too far back", identityMap{}, 0, []uint64{0, 10, 30, 0}, 10},
		{"back without a skip", identityMap{}, 0, []uint64{0, 10, 20, 10}, 10},
		{"the longer of two, second", identityMap{}, 0, []uint64{25, 0, 10, 20, 40}, 40},
		{"the longer of two, first", identityMap{}, 0, []uint64{0, 10, 20, 25, 40}, 40},
	} {
		var q sequences
		var s *sequence
		for i, offset := range c.offsets {
			read := raid.Logical{Piece: raid.Piece{Offset: offset, Bytes: 10}, Map: c.locator}
			if i == len(c.offsets)-1 {
				read.Snapshot = c.snapshot
			}
			s = q.follow(read, uint64(i+1))
		}
		expect(t, c.name, s.length, c.length)
	}
}

func TestWhatIsReadAheadOfASequence(t *testing.T) {
	const length = 16 * raid.BlockBytes // and the window is half as long
	var p *parts
	var s *sequence
	row := func(no uint32) *row { return p.reads.cache.get(raid.RowKey{Block: no}) }
	for _, c := range []struct {
		name    string
		prepare func()
		blocks  int
	}{
		{"a scan", func() {}, 8},
		{"a single request", func() { s.waits = 0 }, 0},
		{"a very long one", func() { s.waits, p.reads.ahead.after = 0, length/128 }, 8},
		{"a short scan", func() { p.reads.ahead.after = 2 * length }, 0},
		{"the cache has had its data", func() { row(7).fetch = nil }, 0},
		{"because it was read ahead", func() { row(7).fetch, s.ahead = nil, length }, 8},
		{"its last block is in a run", func() { row(7).fetch = nil; p.reads.runs.add(p.now, s.last, 0) }, 8},
		{"a read lacks disks", func() { p.reads.stuck = []*fetch{{}} }, 0},
		{"a block is cached", func() { p.reads.cache.install(row(8), 0, make([]byte, raid.BlockBytes), false) }, 7},
	} {
		p = newParts(raid.Layout{K: 2, M: 1, UnitBytes: raid.BlockBytes})
		p.reads.runs.cache, p.reads.ahead.after = p.reads.cache, length
		s = &sequence{next: length, length: length, waits: scanWaits, last: raid.Span{Key: raid.RowKey{Block: 7}}}
		p.reads.ahead.due, row(7).fetch = []*sequence{s}, &fetch{}
		c.prepare()
		p.reads.readAhead(8<<20, 1<<20)
		expect(t, c.name, len(p.reads.want), c.blocks)
	}
}

func TestABlockMapsOwnReadsBeginNoSequence(t *testing.T) {
	expect(t, "bytes", hostRange(&raid.IO{Bytes: 10, Pieces: []raid.Piece{{Offset: 50, Bytes: 10}}}).Bytes, 0)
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

func TestWhereRunsEnd(t *testing.T) {
	var c bypassCase
	gapped := slices.Concat(blocksOf(0, 0, 8), blocksOf(0, 10, 8))
	for name, x := range map[string]struct {
		hints readHints
		reads [][]raid.Span
		want  string
	}{
		"at half a region":     {streamHints, [][]raid.Span{blocksOf(0, 120, 16)}, "1:120+8 1:128+8"},
		"not scattered blocks": {scatteredHints, [][]raid.Span{blocksOf(0, 120, 16)}, "1:120+16"},
		"a block in a gap": {scatteredHints, [][]raid.Span{gapped, append(blocksOf(0, 8, 1), blocksOf(1, 0, 16)...)},
			"1:0+18 2:0+16 1:8+1"},
	} {
		c.reset()
		expect(t, name, c.send(x.hints, x.reads...), x.want)
	}
}

func TestRunsStopCrossingGapsWhenTheirMemoryIsUsedUp(t *testing.T) {
	var c bypassCase
	c.reset()
	c.cache.inRuns = 240
	var spans []raid.Span
	for i := range uint32(16) {
		spans = append(spans, blocksOf(0, 8*i, 1)...)
	}
	expect(t, "the first Reads", c.send(scatteredHints, spans)[:13], "1:0+17 1:24+1")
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

func TestHowFarAFastStreamIsReadAhead(t *testing.T) {
	const mib = 1 << 20
	for name, c := range map[string]struct {
		locator raid.Locator
		fast    bool
		size    uint64
		wantMiB uint64
	}{
		"a fast stream":          {nil, true, 256 * mib, 4},
		"a slow stream":          {nil, false, 256 * mib, 2},
		"the end of the volume":  {nil, true, 129 * mib, 1},
		"beyond its pool's size": {identityMap{}, true, 129 * mib, 4},
	} {
		v, _, _ := threeDisks(128)
		o := New(Config{}, v, second)
		for _, x := range o.disks {
			x.inW, x.link = true, diskLink{up: true, started: true}
		}
		s := &sequence{next: 128 * mib, ahead: 128 * mib, length: 128 * mib, locator: c.locator}
		if c.fast {
			s.fastUntilNs = 2 * second
		}
		o.reads.ahead.due = []*sequence{s}
		expect(t, name, uint64(o.reads.readAhead(c.size, mib)), c.wantMiB*mib)
		expect(t, name+", cached rows", len(o.cache.rows), 0)
	}
}
