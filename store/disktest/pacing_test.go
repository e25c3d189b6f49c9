package disktest

import (
	"testing"
	"time"

	"clade/raid"
	"clade/store"
)

var pacedFormat = store.Config{Format: store.FormatBlank, Pacing: true}

// With this time for 64 KiB, a disk is paced when its backlog exceeds 768 KiB.
const slowJob = 250 * time.Millisecond

func (r *rig) finishAfter(job *store.SyncJob, took time.Duration) {
	err := job.Run()
	r.now += int64(took)
	r.disk.Tick(r.now)
	r.disk.EndSync(job, err)
}

// measuredRig returns a disk with two volumes, which took some time to write 64 KiB in place.
func measuredRig(t *testing.T, dev *Device, cfg store.Config, took time.Duration) *rig {
	r := rigWith(t, dev, cfg)
	r.create(2)
	r.committed(1, 3*whole, 16)
	job := r.nextJob()
	if job == nil {
		r.now += int64(250 * time.Millisecond) // it is idle now, even if it is a hard disk
		job = r.nextJob()
	}
	r.finishAfter(job, took)
	return r
}

// backlog writes records of 32 KiB, and returns the last acknowledgement.
func (r *rig) backlog(vol raid.VolumeID, records int, commit bool) raid.DiskReply {
	zeros, committed := make([]byte, raid.BlockBytes), r.prev[vol]
	for range records {
		q := r.prepare(vol, 0, 0)
		for i := range uint32(8) {
			no := (8*uint32(q.Rec.Seq) + i) % (4 * whole)
			q.Rec.Blocks = append(q.Rec.Blocks, raid.Block{Gen: 1, No: no, Data: zeros})
		}
		q.Commit = committed
		r.post(q)
	}
	if commit {
		r.post(&raid.ReqCommit{Envelope: raid.Envelope{Vol: vol}, Commit: r.prev[vol]})
	}
	out := r.sync()
	return out[len(out)-1]
}

// nextJob returns the job of write-back that a busy disk begins now, or nil.
func (r *rig) nextJob() *store.SyncJob {
	_, job, err := r.disk.BeginBackground(r.now)
	if err != nil {
		r.t.Fatal(err)
	}
	return job
}

// nextRecords runs that job, and returns how many records of each volume it has written.
func (r *rig) nextRecords() [2]raid.Seq {
	before := r.disk.Inspect(nil)
	if job := r.nextJob(); job != nil {
		r.finishAfter(job, time.Millisecond)
	}
	after := r.disk.Inspect(nil)
	return [2]raid.Seq{after[0].Applied - before[0].Applied, after[1].Applied - before[1].Applied}
}

func TestWhichBacklogStartsPacing(t *testing.T) {
	for name, c := range map[string]struct {
		config        store.Config
		took          time.Duration
		records       int
		commit, paced bool
	}{
		"a slow disk falls behind": {pacedFormat, slowJob, 32, true, true},
		"it keeps up":              {pacedFormat, slowJob, 16, true, false},
		"nothing commits":          {pacedFormat, slowJob, 32, false, false},
		"a fast disk":              {pacedFormat, time.Millisecond, 32, true, false},
		"older owners":             {store.Config{}, slowJob, 60, true, false},
		"a hard disk":              {store.Config{Pacing: true, HardDisk: true}, slowJob, 60, true, false},
	} {
		r := measuredRig(t, memory(), c.config, c.took)
		r.backlog(1, c.records, c.commit)
		r.nextJob()
		traits := r.backlog(1, 1, true).First
		if r.disk.Paced() != c.paced || (traits == raid.TraitPaced) != c.paced {
			t.Errorf("%s: paced: %t, traits %d, %+v", name, r.disk.Paced(), traits, r.disk.Load())
		}
	}
}

func TestThePhasesOfAPacedDisk(t *testing.T) {
	r := measuredRig(t, memory(), pacedFormat, slowJob)
	r.backlog(1, 32, true)
	job := r.nextJob()
	if ack := r.backlog(1, 4, true); ack.Seq != 37 || ack.Commit != 33 {
		t.Fatalf("new records are not acknowledged, or earn credit: %+v", ack)
	}
	r.pass(time.Second)
	keepAlives := func(when string, span time.Duration, want int) {
		t.Helper()
		if got := countOf(r.pass(span), raid.RepAck); got != want || !r.disk.Paced() || !r.disk.Load().Saturated {
			t.Fatalf("%s: %d acknowledgements, want %d; paced: %t", when, got, want, r.disk.Paced())
		}
	}
	keepAlives("while a job is slow", 6*time.Second, 30)
	if sample := r.disk.TakeSample(r.now); sample.Backlog[1].Count == 0 {
		t.Errorf("the health check does not see the backlog: %+v", sample)
	}
	r.pass(4 * time.Second)
	keepAlives("while it hangs", time.Second, 0)
	_ = job.Run()
	keepAlives("when it has made progress", time.Second, 5)
	r.finishAfter(job, 0)
	for turns := 0; r.disk.Load().Backlog > 0; turns++ {
		if r.pass(50 * time.Millisecond); turns > 200 {
			t.Fatalf("the backlog stays: %+v", r.disk.Load())
		}
	}
	if r.pass(3 * time.Second); !r.disk.Paced() || r.disk.Load().Saturated {
		t.Errorf("soon after it has caught up: paced: %t, %+v", r.disk.Paced(), r.disk.Load())
	}
	r.pass(3 * time.Second)
	if ack := r.backlog(1, 1, true); r.disk.Paced() || ack.First != 0 || ack.Commit != ack.Seq {
		t.Errorf("long after it has caught up: %+v", ack)
	}
}

func TestHowMuchABusyDiskWritesInPlace(t *testing.T) {
	for name, c := range map[string]struct {
		config      store.Config
		took, since time.Duration
		records     int
		want        raid.Seq
	}{
		"a small backlog waits":          {pacedFormat, time.Millisecond, time.Second, 20, 0},
		"a recent measurement suffices":  {pacedFormat, time.Millisecond, 0, 40, 0},
		"an old one is renewed":          {pacedFormat, time.Millisecond, time.Second, 40, 2},
		"a slow job is followed up":      {pacedFormat, 200 * time.Millisecond, 0, 40, 16},
		"a large backlog":                {pacedFormat, time.Millisecond, 0, 52, 16},
		"no measurements without pacing": {store.Config{}, time.Millisecond, time.Second, 40, 0},
		"a large backlog without pacing": {store.Config{}, time.Millisecond, 0, 52, 16},
		"a filling journal":              {store.Config{Pacing: true, LateBytes: 1}, time.Millisecond, 0, 70, 16},
		"a slow disk takes short pieces": {pacedFormat, slowJob, 0, 20, 4},
	} {
		r := measuredRig(t, memory(), c.config, c.took)
		r.now += int64(c.since)
		r.backlog(1, c.records, true)
		if got := r.nextRecords()[0]; got != c.want {
			t.Errorf("%s: %d records, want %d", name, got, c.want)
		}
	}
}

func TestWhichVolumeIsWrittenInPlaceFirst(t *testing.T) {
	streams := store.Config{Format: store.FormatLong, LongBlocks: 4, Pacing: true, LateBytes: 512 << 10}
	for name, c := range map[string]struct {
		config       store.Config
		took         time.Duration
		older, newer int     // records
		want         [2]bool // whether the older one goes first, in two jobs
	}{
		"paced: the oldest records": {pacedFormat, slowJob, 12, 20, [2]bool{true, true}},
		"streams: the longest":      {streams, time.Millisecond, 2, 50, [2]bool{false, false}},
	} {
		for older := range 2 {
			r := measuredRig(t, memory(), c.config, c.took)
			r.backlog(raid.VolumeID(1+older), c.older, true)
			r.backlog(raid.VolumeID(2-older), c.newer, true)
			for i, want := range c.want {
				if got := r.nextRecords(); (got[older] > 0) != want {
					t.Errorf("%s: volume %d is older, and job %d writes %v records", name, 1+older, i, got)
				}
			}
		}
	}
}

func TestAFillingJournalBlocksOnlyADiskThatCatchesUpQuickly(t *testing.T) {
	for name, c := range map[string]struct {
		config   store.Config
		took     time.Duration
		stuckFor time.Duration
		paced    bool
	}{
		"a fast disk":             {pacedFormat, time.Millisecond, 0, false},
		"a slow disk":             {pacedFormat, slowJob, 0, true},
		"a job has just begun":    {pacedFormat, time.Millisecond, time.Millisecond, false},
		"a job makes no progress": {pacedFormat, time.Millisecond, time.Second, true},
		"older owners":            {store.Config{}, time.Millisecond, time.Second, false},
	} {
		r := measuredRig(t, memory(), c.config, c.took)
		if c.stuckFor > 0 {
			r.committed(2, 0, 1)
			r.placing()
			r.now += int64(c.stuckFor)
		}
		r.backlog(1, 98, true)
		if blocked := r.disk.Load().Backlog == 0; blocked == c.paced || r.disk.Paced() != c.paced {
			t.Errorf("%s: paced: %t, %+v", name, r.disk.Paced(), r.disk.Load())
		}
	}
}

func TestWhenTheOldestRecordsAreCopiedForward(t *testing.T) {
	hardDisk := store.Config{HardDisk: true}
	for name, c := range map[string]struct {
		config       store.Config
		oldest, rest int // records
		commit, want bool
	}{
		"paced, and they do not commit":   {pacedFormat, 3, 95, false, true},
		"paced, and they will be applied": {pacedFormat, 1, 97, true, false},
		"paced, with space left":          {pacedFormat, 1, 70, false, false},
		"a hard disk":                     {hardDisk, 1, 70, false, true},
		"a hard disk with space left":     {hardDisk, 1, 50, false, false},
		"a hard disk with many of them":   {hardDisk, 40, 30, false, false},
	} {
		dev := memory()
		r := measuredRig(t, dev, c.config, slowJob)
		r.backlog(2, c.oldest, c.commit)
		r.backlog(1, c.rest, true)
		writes, groups := dev.Through(), r.disk.Status().Groups
		for range 10 {
			r.nextRecords()
			if c.config.HardDisk {
				r.pass(50 * time.Millisecond)
			}
		}
		copies := dev.Through() - writes - int(r.disk.Status().Groups-groups)
		if (copies == 1) != c.want || copies > 1 {
			t.Errorf("%s: %d copies", name, copies)
		}
	}
}

func TestOnlyALongSlowGroupSaturatesADisk(t *testing.T) {
	for name, c := range map[string]struct {
		blocks uint32
		took   time.Duration
		want   bool
	}{
		"long and slow": {16, time.Second, true},
		"long":          {16, time.Millisecond, false},
		"slow":          {1, time.Second, false},
	} {
		r := rigWith(t, memory(), pacedFormat)
		r.disk.TakeSample(r.now)
		r.post(r.prepare(1, 0, c.blocks))
		r.finishAfter(r.disk.BeginSync(), c.took)
		if ended := r.disk.TakeSample(r.now).Ended; r.disk.Load().Saturated != c.want || ended.Ns != int64(c.took) {
			t.Errorf("%s: %+v, %+v", name, r.disk.Load(), ended)
		}
	}
}

// A disk must not count as slow because a group has waited for its other work.
func TestTheWorkOfAGroupIncludesWhatIsAheadOfIt(t *testing.T) {
	work := func(ahead func(r *rig)) int64 {
		r := rigWith(t, memory(), store.Config{})
		r.committed(1, 0, 1)
		ahead(r)
		r.post(r.prepare(1, 9, 1))
		r.disk.BeginSync()
		return r.disk.TakeSample(r.now).InFlight.Requests
	}
	alone := work(func(*rig) {})
	writeBack := work(func(r *rig) { r.aside() })
	flush := work(func(r *rig) {
		r.disk.SetHardDisk(true)
		r.finishAfter(r.disk.BeginSync(), 0)
		r.disk.BeginSync()
	})
	if alone != 1 || writeBack <= alone || flush <= alone {
		t.Errorf("%d requests alone, %d after write-back, %d after a flush", alone, writeBack, flush)
	}
}

func TestSlowWriteBackCausesACheckpointBeforeARecoveryWouldTakeLong(t *testing.T) {
	for took, want := range map[time.Duration]uint64{time.Second: 0, 4 * time.Second: 1} {
		r := measuredRig(t, memory(), pacedFormat, took)
		before := r.disk.Status().Checkpoints
		for range 3 {
			r.post(&raid.ReqVerify{})
			r.nextJob()
			r.sync()
		}
		if made := r.disk.Status().Checkpoints - before; made != want {
			t.Errorf("%d checkpoints after %v of write-back", made, took)
		}
	}
}

// S22: a recovery reads long writes and copies them.
func TestSlowLongWritesCauseACheckpoint(t *testing.T) {
	for blocks, want := range map[uint32]bool{16: false, 32: true} {
		r := rigWith(t, memory(), store.Config{Format: store.FormatLong, Pacing: true})
		r.post(r.prepare(1, 0, blocks))
		r.finishAfter(r.disk.BeginSync(), 2*time.Second)
		before := r.disk.Status().Checkpoints
		r.post(&raid.ReqVerify{})
		r.nextJob()
		if r.sync(); (r.disk.Status().Checkpoints > before) != want {
			t.Errorf("%d blocks: %+v", blocks, r.disk.Status())
		}
	}
}

func TestOwnersHearWhenADiskBecomesAHardDisk(t *testing.T) {
	r := rigWith(t, memory(), store.Config{})
	if r.disk.SetHardDisk(false); r.disk.SyncWanted() {
		t.Error("a group is written although nothing has changed")
	}
	r.disk.SetHardDisk(true)
	if out := r.sync(); len(out) != 1 || out[0].First != raid.TraitHardDisk || out[0].Quota == 0 {
		t.Errorf("%+v", out)
	}
	if ack := r.backlog(1, 1, false); ack.First != raid.TraitHardDisk {
		t.Errorf("with a parked record: %+v", ack)
	}
}

// S23: a recovery leaves parked records in the journal.
func TestOnlyALargeExcessIsParkedAgain(t *testing.T) {
	for records, parked := range map[int]bool{32: false, 60: true} {
		dev := memory()
		r := measuredRig(t, dev, pacedFormat, slowJob)
		r.backlog(1, records, true)
		r.nextJob()
		r.all(r.prepare(2, 0, 1))
		r.crash(dev)
		view := r.disk.Inspect(nil)[0]
		if (view.Applied < view.Commit) != parked || view.Applied < 5 || len(r.disk.InspectLog(9, nil)) > 0 {
			t.Errorf("%d records: %+v", records, view)
		}
	}
}

func TestQueuedReadsGoBeforeWriteBack(t *testing.T) {
	for name, c := range map[string]struct {
		pacing            bool
		reads             int
		probe, backlogged bool
	}{
		"a few reads":  {true, 2, true, false},
		"queued reads": {true, 40, false, true},
		"older owners": {false, 40, false, false},
	} {
		r := asyncReadRig(t, store.Config{Pacing: c.pacing})
		r.committed(1, 0, 1)
		r.apply()
		r.now += int64(time.Second)
		for range c.reads {
			r.step(r.reading(lastRegion+1, 1))
		}
		r.backlog(1, 40, true)
		probe := r.nextJob() != nil
		r.nextJob()
		before := r.disk.TakeSample(r.now).Backlog[1]
		r.post(r.prepare(1, 0, 1))
		r.disk.BeginSync()
		r.nextJob()
		after := r.disk.TakeSample(r.now).Backlog[1]
		if probe != c.probe || (before.Count > 0) != c.backlogged || (after.Bytes > before.Bytes) != c.backlogged {
			t.Errorf("%s: a job probes the device: %t; the backlog is %+v, then %+v", name, probe, before, after)
		}
	}
}

func TestAGroupThatAFlushHasOvertakenDoesNotEndTheNextMeasurement(t *testing.T) {
	r := rigWith(t, memory(), store.Config{})
	r.post(r.prepare(1, 0, 1))
	overtaken := r.disk.BeginSync()
	r.post(&raid.ReqWipe{})
	r.disk.BeginSync()
	if r.finishAfter(overtaken, time.Second); r.disk.TakeSample(r.now).InFlight.Count != 1 {
		t.Error("no group is in flight")
	}
}

func TestThePiecesOfWriteBackSuitTheDisk(t *testing.T) {
	for name, c := range map[string]struct {
		memory  bool
		records int
		pause   time.Duration
		want    raid.Seq
	}{
		"idle":            {false, 40, time.Second, 40},
		"busy, in memory": {true, 9, 0, 4},
	} {
		dev := memory()
		r := measuredRig(t, dev, store.Config{}, 0)
		r.backlog(1, c.records, true)
		dev.Memory = c.memory
		if c.pause > 0 {
			r.nextJob()
		}
		r.now += int64(c.pause)
		if got := r.nextRecords()[0]; got != c.want {
			t.Errorf("%s: %d records, want %d", name, got, c.want)
		}
	}
}

// S8: parked records must never fill the journal.
func TestAFullJournalEndsPacing(t *testing.T) {
	r := measuredRig(t, memory(), pacedFormat, slowJob)
	r.backlog(1, 32, true)
	r.nextJob()
	r.backlog(1, 60, true)
	if ack := r.backlog(1, 20, true); ack.Seq != 113 || r.disk.Load().Backlog > 1<<20 || r.disk.Paced() {
		t.Errorf("%+v, %+v", ack, r.disk.Load())
	}
}
