package store

import (
	"math/rand/v2"
	"slices"
	"testing"

	"clade/raid"
)

func TestEveryShardOfAVolumeIsFound(t *testing.T) {
	v := newVolume(1)
	for i := range 12 {
		v.shards = append(v.shards, shard{ShardRef: raid.ShardRef{Extent: uint32(i / 3), Gen: uint64(i % 3)}})
	}
	for i, s := range v.shards {
		if v.shard(s.Extent, s.Gen) != &v.shards[i] || v.shard(s.Extent, 3) != nil {
			t.Errorf("generation %d of extent %d", s.Gen, s.Extent)
		}
	}
}

// A replay finds records that were copied forward after newer ones.
func TestRecordsCountByIdentityAndNotByArrival(t *testing.T) {
	v := newVolume(1)
	for _, seq := range []raid.Seq{2, 1} {
		rec := recordEntry(byte(seq), 0).rec
		rec.Seq = seq
		v.push(&record{Record: rec})
	}
	if got := v.newest(blockID{gen: 1}, 9)[0]; got != 2 {
		t.Errorf("a read returns the version of batch %d", got)
	}
	if v.find(1, 1, 0) == nil || v.find(2, 1, 0) != nil || v.find(1, 0, 0) != nil {
		t.Error("a record is found by another epoch or seq, or not by its own")
	}
	if v.redoStart(&entry{epoch: 2}); len(v.log) != 2 {
		t.Error("a history that is silent about the records has voided them")
	}
}

func TestALogOfConstantLengthAllocatesNothing(t *testing.T) {
	v, r := newVolume(1), &record{Record: &raid.Record{}}
	v.push(r)
	allocations := testing.AllocsPerRun(1000, func() {
		for range 8 {
			v.push(r)
			v.log = v.log[1:]
		}
	})
	if allocations > 0 || len(v.log) != 1 {
		t.Errorf("%v allocations", allocations)
	}
}

func TestWhichEntriesOfTheLastGroupParkRecords(t *testing.T) {
	for name, c := range map[string]struct {
		last   entry
		parked int
	}{
		"the first parked record": {entry{kind: entryCommit, vol: 1 | parkedBit, seq: 2}, 1},
		"a commit point":          {entry{kind: entryCommit, vol: 1, seq: 2}, 0},
		"an in-sync list":         {entry{kind: entryRecord, vol: 1 | inSyncListBit}, 0},
		"of a deleted volume":     {entry{kind: entryCommit, vol: 9 | parkedBit}, 0},
	} {
		vs := &volumes{}
		v := vs.add(1)
		parkRecord(v, 1).parking = released
		parkRecord(v, 1).parking = released
		if vs.parkAgain([]entry{c.last}); len(v.from(parked)) != c.parked {
			t.Errorf("%s: %d records are parked", name, len(v.from(parked)))
		}
	}
}

func TestOutdatedEntriesAboutOtherDisksAreIgnored(t *testing.T) {
	j := journalOf(0)
	v, list := j.vols.all[0], &raid.InSyncList{Epoch: 2, No: 2}
	v.start, v.inSyncList = 2, list
	acks := []raid.HistRange{{From: 8, End: 1}}
	for name, e := range map[string]entry{
		"acknowledgements of an earlier epoch": {kind: entryStart, vol: 1 | peerAcksBit, epoch: 1, hist: acks},
		"those of a deleted volume":            {kind: entryStart, vol: 9 | peerAcksBit, epoch: 2, hist: acks},
		"an older list":                        {vol: 1 | inSyncListBit, rec: &raid.Record{Epoch: 2, Seq: 1}},
		"the list of a deleted volume":         {vol: 9 | inSyncListBit, rec: &raid.Record{Epoch: 3}},
	} {
		if !(j.vols.redoPeerAcks(&e) || j.vols.redoInSyncList(&e)) || v.peerAcks.list != nil || v.inSyncList != list {
			t.Errorf("%s: %v, %v", name, v.peerAcks.list, v.inSyncList)
		}
	}
	for seq := range raid.Seq(3) {
		j.logPeerAcks(v, []raid.PeerAck{{Disk: 8, Seq: 1 + seq}})
	}
	if entries := j.building.entries; len(entries) != 1 || entries[0].acks[0].Seq != 3 {
		t.Errorf("a group has the entries %+v", entries)
	}
}

// A write has brought block 0 of a region, which may have been filled before.
func TestWhichWrittenBlocksSurviveAFillThatCallsThemLost(t *testing.T) {
	for name, c := range map[string]struct {
		filled, first raid.Seq
		kept          bool
	}{
		"the region was not filled":   {0, 5, true},
		"filled on an earlier stream": {3, 5, true},
		"no fill on this stream":      {3, 0, true},
		"filled on this stream":       {5, 5, false}, // it needs no other Fill
	} {
		v, sh := newVolume(1), shard{ShardRef: raid.ShardRef{Gen: 1, Regions: 1}}
		v.held.begin()
		v.held.of(&sh)[0], v.held.first = c.filled, c.first
		v.held.bring(&record{Record: &raid.Record{Seq: 6, Blocks: blockRuns(1, 2, 0)}})
		v.held.streamEnds(v, 6)
		fill := &raid.ReqFill{Gen: 1, Touch: 6, Blocks: blockRuns(1, 2, 0)}
		fill.Blocks[0].No |= raid.LostBlock
		if left := v.held.unlost(fill); (len(left) == 1) != c.kept || left[len(left)-1].No != 1 {
			t.Errorf("%s: the Fill writes %v", name, left)
		}
	}
}

func TestTheMemoryForPartlyResyncedRegionsIsBounded(t *testing.T) {
	vs := &volumes{}
	h := &vs.add(1).held
	h.begin()
	for region := range uint32(givenMax + 1) {
		h.has(regionID{region: region}, 0)
	}
	if stored := len(vs.heldBlocks()); len(h.given) != givenMax || stored != heldBlocksMax {
		t.Errorf("%d regions, and %d in a checkpoint", len(h.given), stored)
	}
	if h.ended = true; vs.heldBlocks() != nil {
		t.Error("a checkpoint keeps them after the resync")
	}
}

func TestThePageCacheEvictsOnlyTheOldestCleanPages(t *testing.T) {
	var c pageCache
	c.init(0)
	var clean []uint64 // the most recently used one last
	rng, dirty := rand.New(rand.NewPCG(1, 1)), map[uint64]bool{}
	for step := range 3000 {
		chunk := rng.Uint64N(100)
		p := c.get(chunk)
		if (p != nil) != (dirty[chunk] || slices.Contains(clean, chunk)) {
			t.Fatalf("step %d: chunk %d is cached: %t", step, chunk, p != nil)
		}
		clean = slices.DeleteFunc(clean, func(other uint64) bool { return other == chunk })
		switch choice := rng.IntN(30); {
		case choice < 3:
			c.forget(chunk)
			delete(dirty, chunk)
		case choice == 3 && p != nil:
			c.touch(p)
			dirty[chunk] = true
		case !dirty[chunk]:
			if p == nil {
				c.put(&page{chunk: chunk})
			}
			clean = append(clean, chunk)
			clean = clean[max(len(clean)-c.limit, 0):]
		}
		if step%700 == 0 {
			c.begin()
		}
		if pending := len(c.dirty) + len(c.writing); pending != len(dirty) {
			t.Fatalf("step %d: checkpoints would write %d pages, want %d", step, pending, len(dirty))
		}
	}
}

func TestNearbyRecentBlocksAreVerifiedWithOneRead(t *testing.T) {
	var blocks blockBits
	for _, no := range []uint32{20, 21, 25, 100, 255} {
		blocks.add(no)
	}
	want := [][2]uint32{{20, 6}, {100, 1}, {255, 1}}
	for n := 1; n <= len(want); n++ {
		var got [][2]uint32
		for first, count := range blocks.spans {
			if got = append(got, [2]uint32{first, count}); len(got) == n {
				break
			}
		}
		if !slices.Equal(got, want[:n]) {
			t.Errorf("it reads %v", got)
		}
	}
}

func TestALongListOfRecentPagesKeepsItsNewestEntries(t *testing.T) {
	var l recentPages
	for chunk := range uint64(3000) {
		l.add(&page{chunk: chunk}, 1)
	}
	kept := len(l.newest(2 * segmentBytes))
	if changes := l.byChunk(); kept > 2*segmentBytes || changes[2999] == nil || changes[0] != nil {
		t.Errorf("%d bytes with %d chunks", kept, len(changes))
	}
}

func TestWhenLongWritesHaveWaitedEnough(t *testing.T) {
	for name, c := range map[string]struct {
		committed raid.Seq // MiB of the second volume
		complete  bool
		due       bool
	}{
		"little is committed":      {4, true, false},
		"enough is":                {8, true, true},
		"regions are being filled": {8, false, false},
	} {
		p := applier{vols: &volumes{}, space: &space{}}
		for i, committed := range []raid.Seq{1, c.committed} {
			v, target := p.vols.add(raid.VolumeID(1+i)), &targetChunk{}
			if c.complete {
				target.has[len(target.has)-1] = 0xFF
			}
			v.long.targets, v.durable = map[regionID]*targetChunk{{}: target}, committed
			for seq := range raid.Seq(9) {
				v.push(&record{Record: &raid.Record{Seq: 1 + seq}, durable: true, long: []longRun{{n: 256}}})
			}
		}
		if due := p.selectStream(); due != c.due {
			t.Errorf("%s: a job is due: %t", name, due)
		}
		if fullest, _ := p.streamed(); fullest != 1 {
			t.Errorf("%s: the shorter stream goes first", name)
		}
	}
}

func TestARegionMovesOnlyIfACheckpointCanHoldItsPieces(t *testing.T) {
	for pieces, moves := range []bool{false, true} {
		dev, stream := newFlawedDevice(16<<20), raid.Envelope{Vol: 7, Epoch: 1, Stream: 1}
		MustFormat(t, dev, Identity{}, FormatOptions{})
		d, rec := MustOpen(t, dev, Config{Format: FormatLong}), &raid.Record{Epoch: 1, Seq: 1}
		for no := range uint32(raid.BlocksPerRegion) {
			rec.Blocks = append(rec.Blocks, raid.Block{Gen: 1, No: no, Data: zeroBlock})
		}
		d.Step(0, []raid.DiskRequest{&raid.ReqShards{Envelope: stream, Shards: []raid.ShardRef{{Gen: 1, Regions: 2}}},
			&raid.ReqStart{Envelope: stream}, &raid.ReqPrepare{Envelope: stream, Rec: rec, Commit: 1}})
		next := &raid.Record{Epoch: 1, Seq: 2, Prev: 1, Blocks: rec.Blocks[:1]}
		d.SyncAll()
		d.Step(0, []raid.DiskRequest{&raid.ReqPrepare{Envelope: stream, Rec: next, Commit: 2}})
		d.SyncAll()
		d.long.pieces = pieces
		if _, err := d.apply(1); err != nil || (d.stats.Moved == 1) != moves {
			t.Errorf("space for %d pieces: %d moves, %v", pieces, d.stats.Moved, err)
		}
		v := d.vols.find(7)
		if v.parkExcess(0); (v.from(parked) == nil) != moves { // S23: a move writes blocks of later records
			t.Errorf("space for %d pieces: %d records are parked again", pieces, len(v.from(parked)))
		}
		s := v.shards[0]
		if s.move(0, 0); s.pieces != nil {
			t.Errorf("a shard that has moved back is in the pieces %v", s.pieces)
		}
	}
}

// Chunks 0 to 2 are in use, and chunk 5 is named by the checkpoint in progress.
func TestWhichChunkALongWriteGets(t *testing.T) {
	for name, c := range map[string]struct {
		near   uint64
		stream bool
		want   uint64
	}{
		"its neighbour's next":     {9, true, 9},
		"the first free one":       {5, false, 3},
		"a stream gets a free run": {5, true, 64},
		"at the disk's end, too":   {128, true, 64},
	} {
		g := reusableChunks{named: [2]chunkSet{{7, 0}, {0, 0}}, pending: chunkSet{1 << 5, 0},
			quarantined: chunkSet{0, 0}}
		if got, ok := g.take(c.near, 128, c.stream); !ok || got != c.want {
			t.Errorf("%s: chunk %d", name, got)
		}
	}
	if _, ok := new(reusableChunks).take(0, 128, false); ok {
		t.Error("a disk of an older format has a chunk for it")
	}
}

func TestAJobOfWriteBackCountsAsFarAsItHasCome(t *testing.T) {
	w := jobWatch{steps: 9, total: work{bytes: 1000}}
	w.stepsDone.Store(5)
	half, stuck, rest := w.look(10, false), w.look(20, false), w.look(30, true)
	if half.bytes != 500 || stuck.bytes != 0 || rest.bytes != 500 || w.movedNs != 10 {
		t.Errorf("%+v, %+v, %+v; progress at %d", half, stuck, rest, w.movedNs)
	}
}

func TestALongWriteFollowsThePreviousRegionOfItsShard(t *testing.T) {
	v := newVolume(1)
	v.shards = []shard{{ShardRef: raid.ShardRef{Gen: 1, Regions: 2}, pieces: []piece{{0, 20}, {1, 5}}}}
	for id, want := range map[regionID]uint64{
		{shardID{gen: 1}, 1}: 21,
		{shardID{gen: 1}, 9}: 0, // beyond the shard
		{shardID{gen: 2}, 1}: 0, // of a deleted shard
	} {
		w := longWriter{super: &super{regions: 64}}
		w.named, w.quarantined = [2]chunkSet{{0}, {0}}, chunkSet{0}
		if got := w.newTarget(v, id).chunk; got != want {
			t.Errorf("%+v gets chunk %d, want %d", id, got, want)
		}
	}
}

func TestOnlyBuffersOfUsualSizeAreKept(t *testing.T) {
	large := make([]put, 0, 3*applyBlocks)
	for name, a := range map[string]*applying{
		"usual": {}, "puts": {puts: large}, "dead": {dead: large}, "in place": {inPlace: large},
	} {
		var p applier
		if p.giveBack(a); (p.free != nil) != (name == "usual") {
			t.Errorf("%s: the job's memory is kept: %t", name, p.free != nil)
		}
	}
	p := page{changed: make([]blockPrint, raid.BlocksPerRegion)}
	if new(recentPages).add(&p, 0); p.changed != nil {
		t.Error("a clean page keeps memory for a whole region of changes")
	}
	var o overlay
	for no := range uint32(restsMax + 2) {
		versions := 2
		if no == 0 {
			versions = 2 + restShort
		}
		for range versions {
			o.add(blockID{no: no}, image{rec: &record{}})
		}
	}
	for no := range uint32(restsMax + 2) {
		for id := (blockID{no: no}); o.of(id) != nil; {
			o.drop(id, func(image) bool { return true })
		}
	}
	if len(o.free) != restsMax || cap(o.free[0]) > restShort {
		t.Errorf("the overlay keeps %d lists, the first for %d versions", len(o.free), cap(o.free[0]))
	}
}

// The set of blank regions is longest if every other region was written.
func TestTheSpaceForAnImageCoversTheWorstCase(t *testing.T) {
	s := space{super: &super{version: formatBlank, regions: 4096}, vols: &volumes{}, long: &longWriter{}}
	blank := chunkSet(slices.Repeat([]uint64{0x5555_5555_5555_5555}, 64))
	image := blank.encode(encodeImage(&imageState{version: formatBlank}))
	s.jobs = []*freshJob{{wipe: true, shards: make([]shard, 9)}}
	if s.stateBytes(0, 0) != uint64(len(image)) {
		t.Errorf("%d bytes for an image of %d", s.stateBytes(0, 0), len(image))
	}
	v := s.vols.add(1)
	for chunk := uint64(1); chunk < 4096; chunk += 2 {
		v.shards = append(v.shards, shard{ShardRef: raid.ShardRef{Regions: 1}, chunk: chunk})
	}
	s.super.imageBytes = s.stateBytes(0, 2)
	for regions, fits := range map[uint32]bool{3: true, 4: false} {
		if _, err := s.allot(1, []raid.ShardRef{{Regions: regions}}); (err == nil) != fits {
			t.Errorf("a shard in %d pieces: %v", regions, err)
		}
	}
}

// Each owner numbers its streams from 1. The block may have changed between the two epochs.
func TestAFillThatEndsInALaterEpochVouchesForNoBlock(t *testing.T) {
	for epoch, want := range map[raid.Epoch]int{1: 0, 2: 1} {
		v := newVolume(1)
		v.shards, v.start, v.stream = []shard{{ShardRef: raid.ShardRef{Gen: 1, Regions: 1}}}, 2, 1
		v.held.begin()
		fill := &raid.ReqFill{Envelope: raid.Envelope{Epoch: epoch, Stream: 1}, Gen: 1, Blocks: blockRuns(1, 1, 0)}
		if v.held.note(v, &resyncFill{v, fillEntry(v, fill), fill}); len(v.held.given) != want {
			t.Errorf("a Fill of epoch %d has brought blocks of %d regions", epoch, len(v.held.given))
		}
	}
}
