package store

import (
	"slices"
	"testing"

	"clade/raid"
)

// speed returns a measurement of a number of bytes in half a second.
func speed(bytes int64) rateMeter { return rateMeter{last: work{ns: 500_000_000, bytes: bytes}} }

// parkRecord gives a volume a committed record of 32 KiB that is parked.
func parkRecord(v *volume, lsn uint64) *record {
	v.logged++
	r := &record{Record: &raid.Record{Seq: v.logged, Blocks: blockRuns(1, 8, 0)}, lsn: lsn, parking: parked}
	v.push(r)
	return r
}

func TestAQuotaFollowsTheSpeedOfTheDevice(t *testing.T) {
	const mib, fast, all = 1 << 20, 1 << 30, 0
	for name, c := range map[string]struct {
		journal, writeBack int64 // bytes in half a second
		paced, waiting     bool
		before, want       uint64
	}{
		"a fast disk":               {fast, mib, false, false, all, all},
		"a slow journal":            {mib, fast, false, false, all, mib},
		"a very slow one":           {1, fast, false, false, all, pacedQuotaMin},
		"slow write-back, paced":    {fast, mib, true, false, all, mib},
		"fast again":                {fast, fast, false, false, mib, all},
		"a little faster":           {mib + 4096, fast, false, false, mib, mib},
		"much faster":               {3 * mib, fast, true, true, mib, 3 * mib},
		"much slower":               {mib, fast, true, false, 4 * mib, mib},
		"while the owner waits":     {mib, fast, true, true, 4 * mib, 4*mib - 8192},
		"it waits, the first limit": {mib, fast, true, true, all, mib},
	} {
		j := journal{size: 64 << 20, vols: &volumes{}, building: &group{}}
		j.vols.pacing = pacing{allowed: true, on: c.paced, journal: speed(c.journal), writeBack: speed(c.writeBack)}
		v := j.vols.add(1)
		v.quota.offered, v.quota.limit = 6*mib, c.before
		r := parkRecord(v, 1)
		if !c.waiting {
			r.parking = released
		}
		j.fitQuota(v, r)
		if offers := len(j.building.done); v.quota.limit != c.want || (offers > 0) != (c.want != c.before) {
			t.Errorf("%s: a limit of %d, want %d; %d offers", name, v.quota.limit, c.want, offers)
		}
	}
}

// Volume 1 has had the most disk time, volume 2 has the oldest record, and volume 3 has had the
// least time.
func TestWhoseRecordIsReleasedNext(t *testing.T) {
	paced := func(j *journal) { j.vols.pacing.on, j.vols.pacing.credit = true, 1 }
	exhausted := func(j *journal) { j.vols.hardDisk, j.vols.budget.total.ns = true, defaultReplayNs }
	for name, c := range map[string]struct {
		state func(j *journal)
		want  raid.VolumeID
	}{
		"paced":                     {paced, 3},
		"with a crowded journal":    {func(j *journal) { paced(j); j.head.off = j.size / 2 }, 2},
		"without credit":            {func(j *journal) { j.vols.pacing.on = true }, 0},
		"write-back is stalled":     {func(j *journal) { j.vols.pacing.on, j.vols.budget.stalled = true, true }, 3},
		"a hard disk":               {func(j *journal) { j.vols.hardDisk = true }, 3},
		"its batch is full":         {func(j *journal) { j.vols.hardDisk, j.vols.budget.batch.ns = true, 1e9 }, 0},
		"its budget is exhausted":   {exhausted, 0},
		"its write-back is stalled": {func(j *journal) { exhausted(j); j.vols.budget.stalled = true }, 3},
		"its journal would fill":    {func(j *journal) { exhausted(j); j.vols.pinned = j.pinnedBytesMax() }, 3},
		"no longer a hard disk":     {func(j *journal) { exhausted(j); j.vols.hardDisk = false }, 3},
	} {
		j := &journal{size: 64 << 20, vols: &volumes{budget: replayBudget{limitNs: defaultReplayNs}}}
		for i, lsn := range []uint64{5, 4, 6, 7} {
			v := j.vols.add(raid.VolumeID(1 + i))
			v.quota.backlog.servedNs = []int64{9, 5, 1, 5}[i]
			parkRecord(v, lsn)
		}
		c.state(j)
		if got := j.releasable(); got != j.vols.find(c.want) {
			t.Errorf("%s: not volume %d", name, c.want)
		}
	}
}

func TestWhenAHardDiskWritesInPlaceAndCheckpoints(t *testing.T) {
	const limit = defaultReplayNs
	stream := footprint{blocks: 1024, streams: 1, batches: 1, runs: map[uint64]int{0: 1, 1: 1, 2: 1, 3: 1}}
	for name, c := range map[string]struct {
		budget            replayBudget
		released          bool // a record waits for write-back
		batch, checkpoint bool
	}{
		"a small batch":             {replayBudget{total: footprint{ns: 1}}, true, false, false},
		"a full batch":              {replayBudget{batch: footprint{ns: limit / 8}}, true, true, false},
		"a batch of a stream":       {replayBudget{batch: stream}, true, true, false},
		"its group is in flight":    {replayBudget{batch: stream, releasing: []*record{{}}}, true, false, false},
		"half the budget, unused":   {replayBudget{total: footprint{ns: limit / 2}}, true, false, false},
		"half the budget, in place": {replayBudget{total: footprint{ns: limit / 2}, wrote: true}, true, false, true},
		"nothing left to write":     {replayBudget{total: footprint{ns: limit / 2}}, false, false, true},
		"the next does not fit":     {replayBudget{limitNs: 8, total: footprint{ns: 1}}, false, true, true},
	} {
		vs := &volumes{hardDisk: true, budget: c.budget}
		if vs.budget.limitNs == 0 {
			vs.budget.limitNs = limit
		}
		if r := parkRecord(vs.add(1), 1); c.released {
			r.parking = released
		}
		parkRecord(vs.add(1), 2)
		uncommitted := vs.add(2)
		parkRecord(uncommitted, 3).parking = released
		uncommitted.logged = 0
		if vs.batchDue() != c.batch || vs.checkpointDue() != c.checkpoint {
			t.Errorf("%s: a batch is due: %t, a checkpoint: %t", name, vs.batchDue(), vs.checkpointDue())
		}
		vs.checkpointBegins()
		vs.budget.checkpointEnded()
		if charged := vs.budget.total.blocks; (charged == 8) != c.released || charged > 8 {
			t.Errorf("%s: %d blocks count after a checkpoint", name, charged)
		}
		if vs.hardDisk, vs.budget = false, c.budget; vs.batchDue() || vs.checkpointDue() {
			t.Errorf("%s: the budget applies to a disk that does not seek", name)
		}
	}
}

func TestTheDepthOfReadsFollowsTheirLatency(t *testing.T) {
	const ms = 1_000_000
	for name, c := range map[string]struct {
		baseNs, tookNs int64
		alone, wanted  bool
		limit          int
		wantBaseNs     int64
	}{
		"fast":               {ms, 2 * ms, false, false, 32, ms},
		"fast, others wait":  {ms, 2 * ms, false, true, 33, ms},
		"queued in the disk": {ms, 50 * ms, false, true, 30, ms},
		"a distant device":   {ms, 50 * ms, true, true, 33, 50 * ms},
		"it has come closer": {50 * ms, ms, false, false, 32, ms},
	} {
		d := readDepth{limit: 32, baseNs: c.baseNs}
		if d.ended(c.tookNs, c.alone, c.wanted); d.limit != c.limit || d.baseNs != c.wantBaseNs {
			t.Errorf("%s: %+v", name, d)
		}
	}
}

func TestWhatOneMeasurementSaysOfADevice(t *testing.T) {
	for name, c := range map[string]struct {
		work            work
		bytes, requests int64 // in a second
	}{
		"too short":        {work{ns: 1e6, bytes: 1e6, requests: 1}, unmeasured, unmeasured},
		"long enough":      {work{ns: 1e9, bytes: 1e6, requests: 5}, 1e6, 5},
		"large enough":     {work{ns: 1e8, bytes: 1e7, requests: 5}, 1e8, 50},
		"without requests": {work{ns: 1e9, bytes: 1e6}, 1e6, unmeasured},
		"without progress": {work{ns: 1e9}, unmeasured, unmeasured},
	} {
		var m rateMeter
		if m.add(c.work); m.bytesIn(1e9) != c.bytes || m.requestsIn(1e9) != c.requests {
			t.Errorf("%s: %d bytes and %d requests", name, m.bytesIn(1e9), m.requestsIn(1e9))
		}
	}
}

func TestAVolumeKeepsItsTurnForSeveralReads(t *testing.T) {
	var q readQueue
	for _, vol := range []raid.VolumeID{1, 1, 1, 2} {
		q.push(&raid.ReqRead{Envelope: raid.Envelope{Vol: vol}})
	}
	if got := []raid.VolumeID{q.pop(2).Vol, q.pop(2).Vol, q.pop(2).Vol}; !slices.Equal(got, []raid.VolumeID{1, 1, 2}) {
		t.Errorf("the reads of the volumes %v", got)
	}
}

func TestAnOutageBeginsAgainAfterALongPause(t *testing.T) {
	var o Outage
	o.Note(1e9)
	if o.Note(20e9); !o.Patient(30e9) || o.Patient(32e9) || !o.Patient(60e9) {
		t.Errorf("%+v is not waited for from its first failure until a pause", o)
	}
}

func TestHowLongADiskWaitsBeforeItCountsAsIdle(t *testing.T) {
	for name, c := range map[string]struct {
		pacing, saturated, hardDisk, streaming bool
		want                                   int64
	}{
		"a quiet disk":               {pacing: true, want: idleNs},
		"a saturated one":            {pacing: true, saturated: true, want: saturatedForNs},
		"saturated, without pacing":  {saturated: true, want: idleNs},
		"a hard disk":                {hardDisk: true, want: hardDiskIdleNs},
		"a stream on a slow journal": {pacing: true, streaming: true, want: saturatedForNs},
		"a stream, without pacing":   {streaming: true, want: idleNs},
	} {
		var d Disk
		d.vols.hardDisk = c.hardDisk
		d.vols.pacing = pacing{allowed: c.pacing, journal: speed(pageBytes)}
		if c.saturated {
			d.vols.load.saturated(0)
		}
		if c.streaming {
			v := d.vols.add(7)
			v.long.targets = map[regionID]*targetChunk{{}: {}}
			v.activate()
		}
		if got := d.idleAfterNs(); got != c.want {
			t.Errorf("%s: after %d ns, want %d", name, got, c.want)
		}
	}
}

func TestWhichGroupsMeasureTheJournalsThroughput(t *testing.T) {
	for blocks, measured := range map[int]bool{1: false, measuredBytesMin / raid.BlockBytes: true} {
		var d Disk
		d.vols.pacing.allowed = true
		var g group
		g.add(entry{kind: entryFill, blocks: blockRuns(1, blocks, 0)})
		d.measureGroup(&g, sampleNs)
		if got := d.vols.pacing.journal.bytesIn(sampleNs); (got != unmeasured) != measured {
			t.Errorf("a group of %d blocks: the journal takes %d bytes in that time", blocks, got)
		}
	}
}

func TestARecoveryNeedsLongerForPagesThatHaveNotChangedRecently(t *testing.T) {
	const requestNs = 1000
	for unchangedNs, want := range map[int64]int64{cacheNs: 50, cacheNs + 1: 33} {
		p := pacing{writeBack: rateMeter{last: work{ns: requestNs, requests: 1}}}
		p.replay.blocksNs = requestNs
		p.replay.countPage(unchangedNs)
		p.checkpointBegins()
		if got := p.replay.blocksShare; got != want {
			t.Errorf("unchanged for %d ns: blocks take %d %% of the time, want %d", unchangedNs, got, want)
		}
	}
}
