package disktest

import (
	"slices"
	"testing"

	"clade/raid"
	"clade/store"
)

func (r *rig) held(stale raid.Seq) []raid.Seq {
	r.t.Helper()
	return r.want(&raid.ReqHeld{Gen: 1, Stale: stale}, raid.RepRegions).Regions
}

// partOf returns a Fill of a resync with the first block of a region.
func partOf(vol raid.VolumeID, s raid.Seq, region uint32) *raid.ReqFill {
	q := fillOf(vol, s, s, region, 0, 1)
	q.Resync = true
	return q
}

func epochs(from, to raid.Epoch, end raid.Seq) raid.HistRange {
	return raid.HistRange{From: from, To: to, End: end}
}

// The disk has a region as of batch 5 of epoch 1, and misses epochs 2 and 3.
func TestWhichHistoriesLetAResyncContinue(t *testing.T) {
	dev := memory()
	before := rigWith(t, dev, store.Config{})
	before.want(refillOf(1, 5, 0), raid.RepFilled)
	before.rest()
	type history = []raid.HistRange
	for name, c := range map[string]struct {
		start raid.ReqStart
		want  raid.Seq
	}{
		"nothing was discarded":  {raid.ReqStart{Hist: history{epochs(1, 3, 5)}, End: 5}, 5},
		"no history":             {raid.ReqStart{End: 9}, 5},
		"an earlier epoch":       {raid.ReqStart{Hist: history{epochs(0, 0, 2), epochs(1, 3, 9)}, End: 9}, 5},
		"a void epoch it missed": {raid.ReqStart{Hist: history{epochs(1, 1, 9), epochs(2, 3, 0)}, End: 9}, 5},
		"its own epoch is void":  {raid.ReqStart{Hist: history{epochs(1, 1, 0), epochs(2, 3, 9)}, End: 9}, 0},
		"rewound just now":       {raid.ReqStart{Hist: history{epochs(1, 3, 9)}, End: 4}, 0},
		"rewound in between":     {raid.ReqStart{Hist: history{epochs(1, 1, 9), epochs(2, 3, 4)}, End: 9}, 0},
		"a trimmed history":      {raid.ReqStart{Hist: history{epochs(2, 3, 9)}, End: 9}, 0},
		"forced":                 {raid.ReqStart{Hist: history{epochs(1, 3, 9)}, End: 9, Forced: true}, 0},
	} {
		r := before.with(dev.Clone(1))
		r.epoch[1] = 4
		damaged := r.want(&c.start, raid.RepStarted).Damaged
		if got := r.held(3)[0]; got != c.want || damaged != (name == "its own epoch is void") {
			t.Errorf("%s: the region is complete as of %d; damaged: %t", name, got, damaged)
		}
	}
}

func TestWhatACheckpointKeepsOfAResync(t *testing.T) {
	withLostBlock := refillOf(1, 7, 1)
	withLostBlock.Blocks[9].No |= raid.LostBlock
	for name, c := range map[string]struct {
		then  func(r *rig)
		stale raid.Seq
		want  []raid.Seq
	}{
		"a region":                   {func(*rig) {}, 0, []raid.Seq{5, 0, 0, 0}},
		"a region with a lost block": {func(r *rig) { r.all(withLostBlock) }, 0, []raid.Seq{5, 0, 0, 0}},
		"a write to another region":  {func(r *rig) { r.write(1, 6, whole, 1, 6) }, 0, []raid.Seq{6, 0, 0, 0}},
		"regions of two streams": {func(r *rig) {
			r.strm[1]++
			r.want(&raid.ReqStart{}, raid.RepStarted)
			r.all(refillOf(1, 7, 1))
			r.write(1, 8, 0, 1, 8)
		}, 0, []raid.Seq{5, 8, 0, 0}},
		"a deleted shard": {func(r *rig) {
			r.all(shardsOf(otherExtent))
			r.all(fillIn(otherExtent, partOf(1, 5, 0)))
			r.post(fillIn(otherExtent, refillOf(1, 5, 0)))
			r.all(shardsOf())
		}, 0, []raid.Seq{5, 0, 0, 0}},
		"the end":               {func(r *rig) { r.lastFill(1, 5) }, 0, make([]raid.Seq, 4)},
		"stale since the end":   {func(r *rig) { r.lastFill(1, 5); r.held(5) }, 5, make([]raid.Seq, 4)},
		"resumed after its end": {func(r *rig) { r.lastFill(1, 5); r.held(0) }, 0, []raid.Seq{5, 0, 0, 0}},
		"damage": {func(r *rig) {
			r.epoch[1]++
			r.all(&raid.ReqFence{Since: 2})
			r.all(&raid.ReqStart{Hist: endedAt(9), End: 9})
		}, 0, make([]raid.Seq, 4)},
	} {
		t.Run(name, func(t *testing.T) {
			r := rigWith(t, memory(), store.Config{Format: store.FormatBlank})
			r.want(&raid.ReqWipe{Shards: rigShards}, raid.RepWiped)
			r.want(refillOf(1, 5, 0), raid.RepFilled)
			c.then(r)
			r.rest()
			r.open()
			r.strm[1]++
			r.want(&raid.ReqStart{}, raid.RepStarted)
			if got := r.held(c.stale); !slices.Equal(got, c.want) {
				t.Errorf("%v, want %v", got, c.want)
			}
		})
	}
}

func TestOnlyAWipedDiskReportsRegionsThatWritesHaveBrought(t *testing.T) {
	for stale, want := range map[raid.Seq][]raid.Seq{0: {0, 1, 0, 0}, 3: {0, 0, 0, 0}} {
		r := rigWith(t, memory(), store.Config{})
		r.all(shardsOf(otherExtent))
		if stale == 0 {
			r.all(&raid.ReqWipe{})
		}
		r.held(stale)
		r.group(runOf(whole, 1), blockRun{count: 1, shard: otherExtent},
			blockRun{first: 3 * whole, count: 1, lost: true})
		r.commit(1, 3)
		r.rest()
		if got := r.held(stale); !slices.Equal(got, want) {
			t.Errorf("stale as of %d: %v, want %v", stale, got, want)
		}
	}
}

// The Fill is answered when it is in place.
func TestWhichRequestsWaitForAFillOfAResync(t *testing.T) {
	second := raid.Envelope{Vol: 2}
	for name, c := range map[string]struct {
		request raid.DiskRequest
		waits   bool
	}{
		"a fill of its region":         {partOf(1, 6, 0), true},
		"a fill of another region":     {partOf(1, 6, 1), false},
		"a fill of another extent":     {fillIn(otherExtent, partOf(1, 6, 0)), false},
		"a fill of another generation": {fillIn(otherGeneration, partOf(1, 6, 0)), false},
		"a fill of another volume":     {partOf(2, 6, 0), false},
		"the last fill":                {&raid.ReqFill{S: 6, Region: 3, Last: true}, true},
		"a commit point":               {&raid.ReqCommit{Commit: 6}, false},
		"a wipe":                       {&raid.ReqWipe{}, true},
		"the volume's deletion":        {&raid.ReqDelete{}, true},
		"another volume's deletion":    {&raid.ReqDelete{Envelope: second}, false},
		"a shard's deletion":           {shardsOf(), true},
		"the same shards":              {shardsOf(otherExtent, otherGeneration), false},
		"a growth":                     {&raid.ReqMake{}, false},
		"a return to the volume":       {&raid.ReqMake{Envelope: raid.Envelope{Epoch: 2}, New: true}, true},
	} {
		r := rigWith(t, New(24<<20, 1), store.Config{Format: store.FormatBlank})
		r.create(2)
		r.all(shardsOf(otherExtent, otherGeneration))
		r.post(partOf(1, 5, 0))
		if _, isFill := c.request.(*raid.ReqFill); isFill { // a job that has begun counts too
			r.disk.BeginSync()
		}
		if out := r.post(c.request); (countOf(out, raid.RepFilled) == 1) != c.waits {
			t.Errorf("%s: %+v", name, out)
		}
	}
}

// S12. Batch 2 is being written in place. Batch 3 and volume 2's batch are not committed.
func TestWhichRequestsWaitForWriteBack(t *testing.T) {
	next := raid.Envelope{Epoch: 2}
	for name, c := range map[string]struct {
		request raid.DiskRequest
		waits   bool
	}{
		"a Start that keeps all":      {&raid.ReqStart{Envelope: next, Hist: endedAt(3), End: 3}, false},
		"a Start that voids batch 3":  {&raid.ReqStart{Envelope: next, Hist: endedAt(2), End: 2}, false},
		"a Start that voids batch 2":  {&raid.ReqStart{Envelope: next, Hist: endedAt(1), End: 1}, true},
		"a repair of its block":       {fillOf(1, 3, 3, 0, 4, 3), true},
		"a repair of batch 3's block": {fillOf(1, 3, 3, 0, 9, 1), false},
		"the volume's deletion":       {&raid.ReqDelete{}, true},
		"another volume's deletion":   {&raid.ReqDelete{Envelope: raid.Envelope{Vol: 2}}, false},
		"a read of the older version": {readOf(1, 5), true},
		"a read of the newer version": {readOf(2, 5), false},
		"a read of batch 3's block":   {readOf(1, 9), false},
	} {
		r := rigWith(t, New(24<<20, 1), store.Config{})
		r.create(2)
		r.committed(1, 5, 1)
		r.apply()
		r.committed(1, 5, 1)
		r.all(r.prepare(1, 5, 5))
		r.all(r.prepare(2, 9, 1))
		r.aside()
		if r.post(c.request); (r.disk.Status().Applied == 2) != c.waits {
			t.Errorf("%s: %d records are in place", name, r.disk.Status().Applied)
		}
	}
}

func TestWhatInterruptsTheEndOfAResync(t *testing.T) {
	for name, c := range map[string]struct {
		meanwhile raid.DiskRequest
		ends      bool
	}{
		"another volume's takeover": {&raid.ReqFence{Envelope: raid.Envelope{Vol: 2, Epoch: 2}}, true},
		"a takeover":                {&raid.ReqFence{Envelope: raid.Envelope{Epoch: 2}}, false},
		"the volume's deletion":     {&raid.ReqDelete{}, false},
	} {
		r := rigWith(t, memory(), store.Config{})
		r.create(2)
		r.all(partOf(1, 5, 0))
		r.post(&raid.ReqFill{S: 5, Last: true})
		out := r.all(c.meanwhile)
		if view := r.disk.Inspect(nil)[0]; (view.Base == 5) != c.ends ||
			(countOf(out, raid.RepFilled) == 1) != c.ends {
			t.Errorf("%s: %+v, %+v", name, view, out)
		}
	}
}

// Nothing of a resync is in the journal, so its progress would otherwise never become durable.
func TestALongResyncCausesCheckpoints(t *testing.T) {
	r := rigWith(t, New(2<<30, 1), store.Config{Format: store.FormatBlank})
	large := raid.ShardRef{Extent: 1, Gen: 1, Regions: 1050}
	r.all(shardsOf(large))
	before := r.disk.Status()
	for region := range large.Regions {
		if begun := r.disk.Status().Groups > before.Groups; begun != (region >= 1024) {
			t.Fatalf("after %d regions, a checkpoint has begun: %t", region, begun)
		}
		r.all(fillIn(large, partOf(1, 5, region)))
	}
	if made := r.disk.Status().Checkpoints - before.Checkpoints; made != 1 {
		t.Errorf("%d checkpoints", made)
	}
}

func TestAnIdleDiskMakesAResyncDurable(t *testing.T) {
	r := rigWith(t, memory(), store.Config{})
	r.rest()
	r.all(refillOf(1, 5, 0))
	r.rest()
	if r.reopen(); r.held(3)[0] != 5 {
		t.Errorf("after a restart it has %v", r.held(3))
	}
}

// B: C9. Both checkpoints on the disk must cover the Fills, which are not in the journal.
func TestAResyncEndsWhenEveryValidCheckpointCoversIt(t *testing.T) {
	for corrupt, want := range map[bool]uint64{false: 2, true: 3} {
		dev := memory()
		r := rigWith(t, dev, store.Config{})
		r.rest()
		r.all(partOf(1, 5, 0))
		if corrupt {
			eraseNewest(t, dev)
		}
		before := r.disk.Status().Checkpoints
		r.lastFill(1, 5)
		if made := r.disk.Status().Checkpoints - before; made != want {
			t.Errorf("the newest is corrupt: %t; %d checkpoints", corrupt, made)
		}
	}
}

func TestTheEndOfAResyncNeedsNoOtherRequests(t *testing.T) {
	for _, hardDisk := range []bool{false, true} {
		r := rigWith(t, New(256<<20, 1), store.Config{Format: store.FormatBlank, HardDisk: hardDisk})
		r.all(shardsOf(extents(1, 200)...))
		for region := range uint32(200) {
			r.all(fillIn(otherExtent, partOf(1, 5, region)))
		}
		out, turns := r.all(&raid.ReqFill{S: 5, Last: true}), 0
		for ; countOf(out, raid.RepFilled) == 0 && turns < 2; turns++ {
			for r.background() {
			}
			out = r.sync()
		}
		if countOf(out, raid.RepFilled) != 1 {
			t.Errorf("hard disk: %t; after %d turns: %+v", hardDisk, turns, out)
		}
	}
}

func TestRecordsAndFillsOfAResyncTakeTurns(t *testing.T) {
	for name, c := range map[string]struct {
		records   int
		lateBytes int
		want      string
	}{
		"few records wait":  {2, 0, "fff"},
		"a backlog":         {40, 1, "frfrf"},
		"a filling journal": {70, 0, "frfrf"},
	} {
		r := rigWith(t, memory(), store.Config{LateBytes: c.lateBytes})
		r.create(2)
		r.backlog(2, c.records, true)
		got := ""
		for region := range uint32(3) {
			for r.post(partOf(1, 5, region)); !r.disk.SyncWanted(); got += "r" {
				r.finishAfter(r.nextJob(), 0)
			}
			r.finishAfter(r.nextFill(), 0)
			got += "f"
		}
		if got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

// nextFill returns the job that writes the waiting Fills, which comes after any group.
func (r *rig) nextFill() *store.SyncJob {
	for {
		job := r.disk.BeginSync()
		if job.Applies() {
			return job
		}
		r.finishAfter(job, 0)
	}
}

func TestALastFillWaitsForCheckpointsOnlyIfItEndsAResync(t *testing.T) {
	for name, c := range map[string]struct {
		filled      bool
		blocks      uint32
		checkpoints uint64
	}{
		"after other fills": {true, 0, 2},
		"nothing was stale": {false, 0, 0},
		"it has a block":    {true, 1, 0},
	} {
		dev := memory()
		r := rigWith(t, dev, store.Config{})
		if c.filled {
			r.all(partOf(1, 5, 1))
		}
		before, last := r.disk.Status().Checkpoints, fillOf(1, 5, 5, 0, 0, c.blocks)
		last.Resync, last.Last = true, true
		r.want(last, raid.RepFilled)
		made := r.disk.Status().Checkpoints - before
		if r.crash(dev); made != c.checkpoints || r.disk.Inspect(nil)[0].Base != 5 {
			t.Errorf("%s: after %d checkpoints: %+v", name, made, r.disk.Inspect(nil))
		}
		r.expect(1, 5, 0, raid.Seq(5*c.blocks))
	}
}

func TestBackgroundWritesFillsOfAResyncFirst(t *testing.T) {
	r := rigWith(t, memory(), store.Config{})
	r.committed(1, 600, 1)
	r.post(partOf(1, 5, 0))
	job := r.aside()
	if out := r.disk.EndSync(job, job.Run()); countOf(out, raid.RepFilled) != 1 {
		t.Errorf("%+v", out)
	}
}

func TestWhichRequestsWaitForARegionThatMoves(t *testing.T) {
	for name, c := range map[string]struct {
		request raid.DiskRequest
		waits   bool
	}{
		"a repair of another region": {fillOf(1, 2, 2, 1, 0, 1), false},
		"a repair of another volume": {fillOf(2, 1, 1, 0, 9, 1), false},
		"a Start that voids a write": {&raid.ReqStart{Envelope: raid.Envelope{Epoch: 2}, Hist: endedAt(1)}, true},
	} {
		r := rigWith(t, memory(), longFormat)
		r.create(2)
		r.committed(1, 0, whole)
		r.committed(2, 0, 1)
		r.all(r.prepare(1, 600, 1))
		r.placing()
		if r.post(c.request); (r.disk.Status().Moved == 1) != c.waits {
			t.Errorf("%s: %+v", name, r.disk.Status())
		}
	}
}
