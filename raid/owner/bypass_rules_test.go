package owner

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"clade/raid"
)

// bypassCase is an active owner of a 2+1 volume, whose cache is empty and holds 1,024 blocks. In
// region 0, disk i+1 has role i.
type bypassCase struct{ *Owner }

func (c *bypassCase) reset() {
	c.Owner = allInSync()
	c.cache.limit = 1024
}

// allInSync returns an active owner that uses all three disks.
func allInSync() *Owner {
	o, x := rejoining()
	o.v.Member(x.id).InSync = true
	x.inSync, x.inW = true, true
	return o
}

func blocksOf(role int, first, count uint32) (spans []raid.Span) {
	for i := range count {
		spans = append(spans, raid.Span{Key: raid.RowKey{Block: first + i}, Role: role, Bytes: raid.BlockBytes})
	}
	return spans
}

// send judges new reads, and returns the Reads of their runs as "disk:first+count".
func (c *bypassCase) send(hints readHints, reads ...[]raid.Span) string {
	for _, spans := range reads {
		order := uint64(len(c.queue.reads) + 1)
		c.queue.reads = append(c.queue.reads, &request{order: order, spans: spans, read: hints})
	}
	c.fx.Requests = nil
	c.reads.bypassNewReads(c.queue.reads)
	c.sendRuns()
	var sent []string
	for _, r := range c.fx.Requests {
		read := r.(*raid.ReqRead)
		sent = append(sent, fmt.Sprintf("%d:%d+%d", read.Disk, read.First, read.Count))
	}
	return strings.Join(sent, " ")
}

var (
	streamHints    = readHints{once: true}
	scatteredHints = readHints{once: true, scattered: true}
)

func TestWhenALongReadBypassesTheCache(t *testing.T) {
	var c bypassCase
	const direct, cached = "1:0+16", ""
	rows := func(change func(*row)) func() {
		return func() {
			for _, s := range blocksOf(0, 0, 8) {
				change(c.cache.get(s.Key))
			}
		}
	}
	for name, x := range map[string]struct {
		prepare func()
		want    string
	}{
		"a stream":              {func() {}, direct},
		"a strict volume":       {func() { c.reads.runs.allowed = false }, cached},
		"a hard disk":           {func() { c.disks[2].drive.hard = true }, cached},
		"a stale disk":          {func() { c.disks[0].inSync = false }, "2:0+16 3:0+16"},
		"two stale disks":       {func() { c.disks[0].inSync, c.disks[1].inSync = false, false }, cached},
		"no memory":             {func() { c.cache.inRuns = 241 }, cached},
		"no memory for sources": {func() { c.cache.inRuns, c.disks[0].inSync = 240, false }, cached},
		"half is cached":        {rows(func(r *row) { r.comm[0] = []byte{1} }), cached},
		"half is being fetched": {rows(func(r *row) { r.fetch = &fetch{} }), cached},
		"another role's blocks": {rows(func(r *row) { r.comm[1] = []byte{1} }), direct},
		"an uncommitted write":  {rows(func(r *row) { r.pendSeq = c.commit + 1 }), cached},
		"half is in a run":      {func() { c.reads.bypass(blocksOf(0, 0, 8), false) }, direct},
	} {
		c.reset()
		x.prepare()
		if got := c.send(streamHints, blocksOf(0, 0, 16)); got != x.want {
			t.Errorf("%s: reads %q, want %q", name, got, x.want)
		}
	}
}

func TestHowReadsAreJoinedIntoRuns(t *testing.T) {
	var c bypassCase
	type reads = [][]raid.Span
	frames := readHints{once: true, continues: true}
	low, high := blocksOf(0, 0, 8), blocksOf(0, 10, 8)
	for name, x := range map[string]struct {
		hints readHints
		reads reads
		want  string
	}{
		"the cache has space":   {readHints{}, reads{blocksOf(0, 0, 16)}, ""},
		"unrelated short reads": {streamHints, reads{low, high}, ""},
		"frames":                {frames, reads{low, blocksOf(0, 8, 8)}, "1:0+16"},
		"around a long read":    {frames, reads{low, blocksOf(0, 8, 16), blocksOf(0, 24, 8)}, "1:8+16"},
		"a gap":                 {streamHints, reads{slices.Concat(low, high)}, "1:0+8 1:10+8"},
		"scattered blocks":      {scatteredHints, reads{slices.Concat(high, low)}, "1:0+18"},
	} {
		c.reset()
		if got := c.send(x.hints, x.reads...); got != x.want {
			t.Errorf("%s: reads %q, want %q", name, got, x.want)
		}
	}
}

func TestAReadWhoseRunHasEndedGoesThroughTheCache(t *testing.T) {
	var c bypassCase
	c.reset()
	c.send(streamHints, blocksOf(0, 0, 16))
	c.reads.runs.recent = recentBlocks{}
	c.reads.runs.endAll()
	if got := c.send(streamHints); got != "" {
		t.Errorf("it reads %q again", got)
	}
	c.reads.runs.expire(c.now)
	if runs := &c.reads.runs; c.cache.inRuns != 0 || len(runs.byAge)+len(runs.byRegion) > 0 {
		t.Errorf("%d blocks remain in %v and %v", c.cache.inRuns, runs.byAge, runs.byRegion)
	}
}

func TestARunAnswersOnlyWithCommittedBlocksOfItsExtent(t *testing.T) {
	var c bypassCase
	for name, x := range map[string]struct {
		extent  uint32
		changed raid.Seq
		answers bool
	}{"committed": {0, 9, true}, "uncommitted": {0, 10, false}, "another extent": {1, 9, false}} {
		c.reset()
		c.send(streamHints, blocksOf(0, 0, 16))
		runs := &c.reads.runs
		blocks := slices.Repeat([][]byte{make([]byte, raid.BlockBytes)}, 16)
		runs.answered(runs.find(raid.RowKey{}, 0), &raid.DiskReply{R: x.changed, Blocks: blocks}, c.commit)
		if _, arrived := runs.cover([]raid.Span{{Key: raid.RowKey{Extent: x.extent}}}); arrived != x.answers {
			t.Errorf("%s: it answers: %v", name, arrived)
		}
	}
}

func TestOnlyAMirrorReadsFromANearerDisk(t *testing.T) {
	var c bypassCase
	for mirrored, want := range map[bool]string{false: "1:0+16", true: "3:0+16"} {
		c.reset()
		c.reads.mirrored = mirrored
		c.disks[0].distance, c.disks[1].distance, c.disks[2].distance = Remote, Remote, 0
		if got := c.send(streamHints, blocksOf(0, 0, 16)); got != want {
			t.Errorf("mirrored: %v, reads %q", mirrored, got)
		}
	}
}

func TestADecodedRunUsesTheKNearestDisks(t *testing.T) {
	var c bypassCase
	c.reset()
	c.geo.Layout.K, c.geo.Layout.M = 1, 2
	c.disks[0].inSync = false
	c.disks[1].distance, c.disks[2].distance = Remote, 0
	if got := c.send(streamHints, blocksOf(0, 0, 16)); got != "3:0+16" {
		t.Errorf("it reads %q", got)
	}
}

func TestADecodedRunDoesNotStretchDistantRuns(t *testing.T) {
	var c bypassCase
	c.reset()
	c.disks[0].inSync = false
	got := c.send(streamHints, blocksOf(1, 0, 16), blocksOf(0, 100, 16), blocksOf(1, 200, 16))
	if got != "2:0+16 2:200+16 2:100+16 3:100+16" {
		t.Errorf("it reads %q", got)
	}
}

func TestADecodedRunIgnoresBadBlocksInItsGaps(t *testing.T) {
	var c bypassCase
	c.reset()
	c.disks[0].inSync = false
	spans := slices.Concat(blocksOf(0, 0, 8), blocksOf(0, 9, 8))
	c.send(scatteredHints, spans)
	runs := &c.reads.runs
	for _, source := range runs.find(raid.RowKey{}, 0).sources {
		blocks := slices.Repeat([][]byte{make([]byte, raid.BlockBytes)}, 17)
		blocks[8] = nil
		runs.answered(source, &raid.DiskReply{Blocks: blocks}, c.commit)
		c.reads.sourceAnswered(source, 0, nil)
	}
	if _, arrived := runs.cover(spans); !arrived {
		t.Error("the run is not decoded")
	}
}

// Otherwise a run could be decoded from fewer than k disks.
func TestEachExtentOfALongReadNeedsKDisks(t *testing.T) {
	var c bypassCase
	c.reset()
	v := c.v.Clone()
	v.Extents = append(v.Extents, raid.Extent{Regions: 1, Shards: []raid.Placement{{Disk: 4}, {Disk: 5}, {Disk: 3}}})
	c.shards = newShardMap(v, raid.NewGeometry(v), append(c.disks, &disk{id: 4}, &disk{id: 5}))
	spans := append(blocksOf(0, 0, 16), raid.Span{Key: raid.RowKey{Extent: 1}})
	if got := c.send(streamHints, spans); got != "" {
		t.Errorf("it reads %q", got)
	}
}

func TestBypassedBlocksAreForgottenAsInACache(t *testing.T) {
	var recent recentBlocks
	spans := blocksOf(0, 0, 256)
	for _, s := range spans {
		recent.add(s)
		recent.limit(128)
	}
	if recent.has(spans[0]) || !recent.has(spans[240]) {
		t.Errorf("it remembers %v", recent)
	}
	recent.limit(16)
	if recent.has(spans[240]) {
		t.Error("it remembers more than a smaller cache would")
	}
}
