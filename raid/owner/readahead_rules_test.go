package owner

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"clade/raid"
)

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

type identityMap struct{}

func (identityMap) Locate(pieces []raid.Piece, _ uint32, from, to uint64) ([]raid.Piece, uint64) {
	return append(pieces, raid.Piece{Offset: from, Bytes: int(to - from)}), to
}
