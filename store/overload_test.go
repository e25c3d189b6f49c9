package store

import (
	"errors"
	"slices"
	"testing"

	"clade/raid"
	"clade/store/device"
)

// loadedDisk is a busy disk with a committed record of 32 KiB at the tail of its journal.
type loadedDisk struct {
	*Disk
	volume *volume
}

// loaded pretends that some sixteenths of the journal are in use.
func loaded(t *testing.T, sixteenths int64) loadedDisk {
	opened, _ := twoCheckpoints(t)
	d := loadedDisk{opened, opened.vols.find(7)}
	d.vols.pacing.allowed = true
	d.jrn.head = position{off: d.jrn.tail.off + sixteenths*d.jrn.size/16, lsn: d.jrn.tail.lsn + 2}
	d.jrn.starts = []position{d.jrn.tail, {off: d.jrn.head.off - pageBytes, lsn: d.jrn.tail.lsn + 1}}
	d.add(1)
	return d
}

func (d loadedDisk) add(records int) {
	for range records {
		r := parkRecord(d.volume, d.jrn.tail.lsn)
		r.parking, r.durable, d.volume.durable = released, true, r.Seq
		for i := range r.Blocks {
			r.Blocks[i].Data = zeroBlock
		}
	}
}

func (d loadedDisk) asIs()            {}
func (d loadedDisk) recordIsNew()     { d.volume.log[0].lsn++ }
func (d loadedDisk) checkpointRuns()  { d.saved.cp = &checkpoint{phase: phaseData} }
func (d loadedDisk) paced()           { d.vols.pacing.start(0) }
func (d loadedDisk) writeBackIsSlow() { d.vols.pacing.writeBack = speed(pageBytes) }

type memoryDevice struct{ device.Device }

func (memoryDevice) InMemory() bool { return true }

func (d loadedDisk) inMemory() { d.dev, d.applier.dev = memoryDevice{d.dev}, memoryDevice{d.dev} }

// longRecovery pretends that the checkpoint in progress covers much write-back.
func (d loadedDisk) longRecovery() {
	d.checkpointRuns()
	d.vols.pacing.replay.coveredNs = defaultReplayNs
}

func TestWhenABusyDiskHastensWriteBack(t *testing.T) {
	for name, c := range map[string]struct {
		sixteenths int64
		state      func(d loadedDisk)
		want       bool
	}{
		"the journal has space":             {2, loadedDisk.asIs, false},
		"the record holds up a checkpoint":  {5, loadedDisk.asIs, true},
		"it does not":                       {5, loadedDisk.recordIsNew, false},
		"a checkpoint is in progress":       {5, loadedDisk.checkpointRuns, false},
		"the journal is crowded":            {7, loadedDisk.recordIsNew, true},
		"a backlog":                         {2, func(d loadedDisk) { d.add(50) }, true},
		"it would prolong a recovery":       {2, func(d loadedDisk) { d.add(50); d.longRecovery() }, false},
		"a slow disk has a smaller backlog": {2, func(d loadedDisk) { d.writeBackIsSlow(); d.add(4) }, true},
		"but a stream may complete its region": {2, func(d loadedDisk) {
			d.writeBackIsSlow()
			d.add(4)
			d.volume.long.targets = map[regionID]*targetChunk{{region: 1}: {}}
		}, false},
		"a paced disk needs no probe": {2, func(d loadedDisk) {
			d.add(40)
			d.paced()
			d.vols.pacing.job.lookedNs = -1e9
		}, false},
		"its volume is being wiped": {7, func(d loadedDisk) {
			d.space.jobs = []*freshJob{{vol: 7, wipe: true, shards: make([]shard, 1)}}
			d.space.jobs[0].shards[0].Regions = 2
			d.cfg.AtOnce = 2
		}, false},
		"a crowded journal goes first": {7, loadedDisk.longRecovery, true},
		"without pacing, so does a backlog": {2, func(d loadedDisk) {
			d.add(50)
			d.longRecovery()
			d.vols.pacing.allowed = false
		}, true},
	} {
		d := loaded(t, c.sixteenths)
		c.state(d)
		if _, job, err := d.BeginBackground(1); err != nil || (job != nil) != c.want {
			t.Errorf("%s: a job begins: %t, %v", name, job != nil, err)
		}
	}
}

func TestWhatAPacedDiskDoesAboutItsJournal(t *testing.T) {
	for name, c := range map[string]struct {
		sixteenths         int64
		state              func(d loadedDisk)
		credit, checkpoint bool
	}{
		"it has space":          {5, loadedDisk.recordIsNew, true, false},
		"it is crowded":         {9, loadedDisk.recordIsNew, true, true},
		"nothing can be freed":  {9, loadedDisk.asIs, true, false},
		"a checkpoint keeps up": {7, func(d loadedDisk) { d.recordIsNew(); d.checkpointRuns() }, true, false},
		"a checkpoint lags":     {9, loadedDisk.checkpointRuns, false, false},
		"write-back is behind":  {5, func(d loadedDisk) { d.writeBackIsSlow(); d.add(2) }, false, false},
		"the disk is no longer paced": {
			9, func(d loadedDisk) { d.recordIsNew(); d.vols.pacing.on = false }, false, false},
	} {
		d := loaded(t, c.sixteenths)
		d.paced()
		c.state(d)
		d.pace()
		if credit := d.vols.pacing.credit; credit < 0 || (credit > 0) != c.credit || d.saved.asked != c.checkpoint {
			t.Errorf("%s: a credit of %d; a checkpoint is requested: %t", name, credit, d.saved.asked)
		}
	}
}

func TestWhenPacingCannotFreeTheJournal(t *testing.T) {
	for name, c := range map[string]struct {
		sixteenths int64
		state      func(d loadedDisk)
		paces      bool
	}{
		"a slow disk":                          {9, loadedDisk.writeBackIsSlow, true},
		"a fast disk, long after its last job": {9, func(d loadedDisk) { d.Tick(1e9) }, false},
		"its job has made progress": {9, func(d loadedDisk) {
			job, _ := d.applier.begin(1, false)
			_ = job.Run()
			d.Tick(1e9)
		}, false},
		"a disk in memory":      {9, func(d loadedDisk) { d.writeBackIsSlow(); d.inMemory() }, false},
		"its journal is full":   {15, loadedDisk.writeBackIsSlow, false},
		"write-back is stalled": {9, func(d loadedDisk) { d.writeBackIsSlow(); d.vols.budget.stalled = true }, false},
		"a slow checkpoint": {9, func(d loadedDisk) {
			d.vols.pacing.writeBack.last = work{ns: 1e9, bytes: 1 << 30, requests: 1}
			d.pages.dirty = make([]*page, 20)
		}, true},
	} {
		d := loaded(t, c.sixteenths)
		if c.state(d); d.paceInstead() != c.paces {
			t.Errorf("%s: paced: %t", name, d.Paced())
		}
	}
}

func TestHowManyUncommittedRecordsOneCallCopies(t *testing.T) {
	for name, c := range map[string]struct {
		sixteenths int64
		state      func(d loadedDisk)
		want       int
	}{
		"all":                  {9, func(d loadedDisk) { d.add(2) }, 3},
		"not too many":         {9, func(d loadedDisk) { d.add(20) }, 8},
		"not a recent one":     {9, loadedDisk.recordIsNew, 0},
		"not an unwritten one": {9, func(d loadedDisk) { d.add(1); d.volume.log[1].lsn = 0 }, 1},
		"none without space":   {14, loadedDisk.asIs, 0},
	} {
		d := loaded(t, c.sixteenths)
		c.state(d)
		d.volume.logged = 0
		if got := len(d.jrn.uncommittedTail()); got != c.want {
			t.Errorf("%s: %d records", name, got)
		}
	}
}

func TestWriteBackEarnsLessCreditThanItWrites(t *testing.T) {
	var earned []int64
	for _, sixteenths := range []int64{2, 9} {
		d := loaded(t, sixteenths)
		d.paced()
		if _, err := d.apply(8); err != nil {
			t.Fatal(err)
		}
		earned = append(earned, d.vols.pacing.credit>>10)
	}
	if !slices.Equal(earned, []int64{28, 16}) {
		t.Errorf("32 KiB earn %v KiB, with space and in a crowded journal", earned)
	}
	var p pacing
	run, scattered := &raid.Record{Blocks: blockRuns(1, 8, 0)}, &raid.Record{Blocks: blockRuns(8, 1, 9)}
	if p.spend(&record{Record: run}) >= p.spend(&record{Record: scattered}) {
		t.Error("scattered blocks take no more of the disk's time than a run")
	}
}

func TestAnUnusedDiskFreesItsMemory(t *testing.T) {
	d := loaded(t, 0)
	for _, step := range []struct {
		nowNs int64
		freed bool
	}{{idleNs, false}, {2 * idleNs, false}, {trimNs, true}} {
		d.saved.cp = &checkpoint{} // the journal is not real
		d.checkNs = step.nowNs
		if _, err := d.Background(step.nowNs); err != nil || (d.volume.overlay.idle == nil) != step.freed {
			t.Errorf("after %d ns: %d stretches are kept, %v", step.nowNs, len(d.volume.overlay.idle), err)
		}
	}
}

func TestWhenAFillingJournalMakesRequestsWait(t *testing.T) {
	headIsUnreadable := func(d loadedDisk) { d.dev.(*flawedDevice).unreadable = []int64{0, pageBytes} }
	for name, c := range map[string]struct {
		sixteenths int64
		state      func(d loadedDisk)
		applied    uint64
	}{
		"a checkpoint would free it": {7, loadedDisk.recordIsNew, 0},
		"it would not":               {7, loadedDisk.asIs, 1},
		"more than half is in use":   {9, loadedDisk.recordIsNew, 1},
		"a parked record":            {9, func(d loadedDisk) { d.volume.log[0].parking = parked }, 1},
		"parked on a hard disk": {9, func(d loadedDisk) {
			d.volume.log[0].parking, d.vols.hardDisk = parked, true
		}, 0},
		"write-back has stalled":  {9, func(d loadedDisk) { d.vols.budget.stalled = true }, 1},
		"bad superblocks":         {9, headIsUnreadable, 1},
		"nothing can be read now": {9, func(d loadedDisk) { d.vols.budget.stalled = true; headIsUnreadable(d) }, 0},
	} {
		d := loaded(t, c.sixteenths)
		if c.state(d); d.maintain() != nil || d.stats.Applied != c.applied {
			t.Errorf("%s: %d records were written in place", name, d.stats.Applied)
		}
	}
}

func TestFreeingTheJournalStopsAtAFailedGroup(t *testing.T) {
	for name, prepare := range map[string]func(d loadedDisk){
		"with what was logged":  func(d loadedDisk) { d.jrn.log(entry{kind: entryCommit, vol: 7}) },
		"that releases records": func(d loadedDisk) { d.volume.log[0].parking = parked },
	} {
		d := loaded(t, 9)
		prepare(d)
		dev := d.dev.(*flawedDevice)
		dev.failingWrite = dev.writes + 1
		d.jrn.fullAt = d.jrn.head.lsn - uint64(len(d.volume.from(parked)))
		if _, err := d.admitBytes(d.jrn.size/4, 0, 0); !errors.Is(err, errMedium) || dev.writes > dev.failingWrite {
			t.Errorf("the group %s: %v", name, err)
		}
	}
}

func TestARunningJobEarnsCreditAsItProgresses(t *testing.T) {
	d := loaded(t, 2)
	d.paced()
	d.writeBackIsSlow()
	d.add(3)
	parkRecord(d.volume, d.jrn.tail.lsn)
	job, _ := d.applier.begin(applyBlocks, false)
	before := d.releasedBytes()
	_ = job.Run()
	if d.pace(); d.vols.pacing.credit <= 0 || d.releasedBytes() >= before || d.Load().Saturated {
		t.Errorf("a credit of %d, with %d bytes left: %+v", d.vols.pacing.credit, d.releasedBytes(), d.Load())
	}
}

func TestAStalledDiskParksNothingAgain(t *testing.T) {
	d := loaded(t, 2)
	d.paced()
	d.writeBackIsSlow()
	d.add(20)
	d.vols.budget.stalled = true
	if d.pace(); d.volume.from(parked) != nil {
		t.Errorf("%d records are parked", len(d.volume.from(parked)))
	}
}

func TestAFullJournalGetsLargerPiecesOfWriteBack(t *testing.T) {
	for name, c := range map[string]struct {
		state        func(d loadedDisk)
		usual, large int
	}{
		"a probe":        {loadedDisk.asIs, 16, 128},
		"in memory":      {loadedDisk.inMemory, 32, 64},
		"without pacing": {func(d loadedDisk) { d.vols.pacing.allowed = false }, 128, 128},
		"a stream":       {func(d loadedDisk) { d.volume.long.targets = map[regionID]*targetChunk{{}: {}} }, 128, 128},
	} {
		d := loaded(t, 2)
		c.state(d)
		usual, large := d.applier.piece(false, false), d.applier.piece(false, true)
		if usual != c.usual || large != c.large {
			t.Errorf("%s: %d blocks, and %d for a full journal", name, usual, large)
		}
	}
}

// fill leaves no space in the journal, and none that could be freed.
func (d loadedDisk) fill() { d.vols.pinned, d.jrn.fullAt = d.jrn.size, d.jrn.head.lsn }

func (d loadedDisk) failNextWrite() {
	dev := d.dev.(*flawedDevice)
	dev.failingWrite = dev.writes + 1
}

func (d loadedDisk) fillWaits(s raid.Seq) {
	d.applier.waiting = []resyncFill{{v: d.volume, e: entry{seq: s}, req: &raid.ReqFill{}}}
}

// Each of them logs an entry when its work is done.
func TestLongRequestsEndOnlyIfTheJournalHasSpace(t *testing.T) {
	for name, c := range map[string]struct {
		state       func(d loadedDisk)
		ends, fails bool
		checkpoints uint64
	}{
		"it has space":    {loadedDisk.asIs, true, false, 0},
		"it is full":      {loadedDisk.fill, false, false, 0},
		"it can be freed": {func(d loadedDisk) { d.jrn.head.off += d.jrn.size * 13 / 16 }, true, false, 1},
		"that fails": {
			func(d loadedDisk) { d.jrn.head.off += d.jrn.size * 13 / 16; d.failNextWrite() }, false, true, 0},
	} {
		for _, resync := range []bool{false, true} {
			d, ended := loaded(t, 1), false
			if resync {
				d.closing = closing{{Envelope: raid.Envelope{Vol: 7}, Last: true}}
			} else {
				d.space.jobs = []*freshJob{{vol: 8, finish: func(*Disk) { ended = true }}}
			}
			c.state(d)
			before := d.saved.made
			_, _, err := d.BeginBackground(1)
			ended = ended || (resync && len(d.closing) == 0)
			if ended != c.ends || errors.Is(err, errMedium) != c.fails || d.saved.made-before != c.checkpoints {
				t.Errorf("%s, a resync: %t; ended: %t, %d checkpoints, %v",
					name, resync, ended, d.saved.made-before, err)
			}
		}
	}
}

func TestTheEndOfAResyncWaitsForTheNextGroupOrTheRunningCheckpoint(t *testing.T) {
	for name, state := range map[string]func(d loadedDisk){
		"the group is full": func(d loadedDisk) { d.jrn.log(entry{blocks: make([]raid.Block, 300)}) },
		"a checkpoint runs": func(d loadedDisk) { d.jrn.head.off += d.jrn.size * 13 / 16; d.checkpointRuns() },
	} {
		d := loaded(t, 1)
		d.closing = closing{{Envelope: raid.Envelope{Vol: 7}, Last: true}}
		state(d)
		if _, err := d.continueClosing(); err != nil || len(d.closing) != 1 || d.stats.Applied > 0 {
			t.Errorf("%s: it has ended or blocked the disk: %v", name, err)
		}
	}
}

// The last job has written Fills, and further ones wait.
func TestWhenRecordsGoBeforeTheNextFills(t *testing.T) {
	for name, c := range map[string]struct {
		sixteenths       int64
		state            func(d loadedDisk)
		wantsFills, runs bool // a sync would write them; the next job of write-back does
	}{
		"the journal has space": {2, loadedDisk.asIs, true, true},
		"it is crowded":         {7, loadedDisk.asIs, false, false},
		"write-back has paused": {7, func(d loadedDisk) { d.applier.pauseNs = 9 }, true, true},
		"a hard disk's batch": {
			2, func(d loadedDisk) { d.vols.hardDisk, d.vols.budget.batch.ns = true, 9e9 }, false, false},
		"the record is newer": {7, func(d loadedDisk) { d.fillWaits(0) }, false, true},
	} {
		d := loaded(t, c.sixteenths)
		d.fillWaits(5)
		d.applier.lastWasResync = true
		c.state(d)
		wanted := d.SyncWanted()
		job, _ := d.applier.begin(1, d.recordsFirst())
		if runs := len(job.apply.resyncFills) > 0; wanted != c.wantsFills || runs != c.runs {
			t.Errorf("%s: a sync would write the Fills: %t, write-back does: %t", name, wanted, runs)
		}
	}
}

func TestWhatANonBlockingHolderLeavesOfALoadedDisk(t *testing.T) {
	d := loaded(t, 9)
	d.inMemory()
	d.Hurry(true)
	d.jrn.log(entry{kind: entryCommit, vol: 7})
	job := d.BeginSync()
	if d.EndSync(job, job.Run()); !d.Left() || d.stats.Applied > 0 {
		t.Errorf("it frees a crowded journal itself: %+v", d.stats)
	}
	d = loaded(t, 1)
	if d.reads.queue.push(&raid.ReqRead{}); !d.Left() {
		t.Error("nobody is to start a queued read")
	}
}

// One page is left to write. A step of a slow disk is followed by a sync of its own.
func TestWhatContinuesACheckpoint(t *testing.T) {
	fills := func(err error) func(d loadedDisk) {
		return func(d loadedDisk) {
			d.fillWaits(5)
			d.endSync(d.applier.beginResyncFills(), err)
		}
	}
	next := func(d loadedDisk) { d.afterSync(phaseCut) }
	for name, c := range map[string]struct {
		event           func(d loadedDisk)
		written, synced bool
	}{
		"a job of Fills":      {fills(nil), true, false},
		"one that has failed": {fills(errMedium), false, false},
		"a job of records": {
			func(d loadedDisk) { job, _ := d.applier.begin(1, false); d.endSync(job, nil) }, false, false},
		"left before it fails": {
			func(d loadedDisk) { d.left.sync, d.failed = true, errMedium; d.runDeferred() }, false, false},
		"it began in steps":    {func(d loadedDisk) { d.saved.cp.stepped = true; next(d) }, true, true},
		"the disk is slow now": {func(d loadedDisk) { d.paced(); next(d) }, true, true},
	} {
		d := loaded(t, 1)
		d.pages.touch(d.pages.changing(0, pageID{vol: 7, gen: 1}))
		d.pages.begin()
		d.saved.cp = &checkpoint{phase: phasePages, slice: 1}
		if c.event(d); (len(d.pages.writing) == 0) != c.written || d.saved.flushAsked != c.synced {
			t.Errorf("%s: %d pages are left; a sync is requested: %t", name, len(d.pages.writing), d.saved.flushAsked)
		}
	}
}

func TestWhatAHardDiskDoesAboutItsBacklog(t *testing.T) {
	for name, c := range map[string]struct {
		state func(d loadedDisk)
		group bool
	}{
		"nothing":                   {loadedDisk.asIs, false},
		"its budget is running out": {func(d loadedDisk) { d.vols.budget.wrote = true }, true},
		"an owner waits for credit": {func(d loadedDisk) { d.volume.stream = 1 }, true},
	} {
		d := loaded(t, 1)
		d.vols.hardDisk, d.vols.budget.total.ns = true, defaultReplayNs
		parkRecord(d.volume, d.jrn.tail.lsn)
		d.Tick(2 * keepAliveNs)
		c.state(d)
		if d.driveBacklog(); d.SyncWanted() != c.group {
			t.Errorf("%s: a group is wanted: %t", name, d.SyncWanted())
		}
	}
	d := loaded(t, 14)
	d.vols.hardDisk = true
	if head := d.jrn.head; d.copyBacklog() != nil || d.jrn.head != head {
		t.Error("it copies records into a full journal")
	}
}

func TestCopyingForwardStopsAtAFailedGroup(t *testing.T) {
	for _, hardDisk := range []bool{false, true} {
		d := loaded(t, 7)
		d.vols.hardDisk, d.vols.pacing.on, d.volume.logged = hardDisk, !hardDisk, 0
		d.jrn.log(entry{kind: entryCommit, vol: 7})
		d.failNextWrite()
		if err := d.copyBacklog(); !errors.Is(err, errMedium) {
			t.Errorf("hard disk: %t; %v", hardDisk, err)
		}
	}
}

func TestWhatCountsTowardsTheTimeOfARecovery(t *testing.T) {
	d := loaded(t, 1)
	d.add(1)
	d.Tick(2 * cacheNs)
	if _, err := d.apply(applyBlocks); err != nil {
		t.Fatal(err)
	}
	if pages := d.vols.pacing.replay.pages; pages != 1 { // the job has read it already
		t.Errorf("%d requests for a page that two records change", pages)
	}
	d.vols.hardDisk = true
	d.logFill(new([]raid.DiskReply), d.volume, &raid.ReqFill{Blocks: recordEntry(1, 0).rec.Blocks})
	if d.vols.budget.total.blocks != 1 {
		t.Error("a hard disk's budget lacks a repair")
	}
}

func TestARecordNeverOvertakesAParkedOne(t *testing.T) {
	d := loaded(t, 1)
	d.volume.log[0].parking = parked
	rec := recordEntry(1, 0).rec
	rec.Seq, rec.Prev = 2, 1
	d.doPrepare(nil, d.volume, &raid.ReqPrepare{Envelope: raid.Envelope{Epoch: 1}, Rec: rec})
	if got := d.volume.from(parked); len(got) != 2 {
		t.Errorf("%d records are parked", len(got))
	}
}

func TestAReadThatWaitsForAFailingJobIsNotAnswered(t *testing.T) {
	d := loaded(t, 1)
	if _, err := d.applier.begin(1, false); err != nil {
		t.Fatal(err)
	}
	d.failNextWrite()
	if out := d.doRead(nil, d.volume, &raid.ReqRead{Gen: 1, Count: 1}); len(out) != 1 || out[0].Nack != raid.NackGone {
		t.Errorf("%+v", out)
	}
	if _, err := d.apply(1); !errors.Is(err, errMedium) || d.stats.Applied > 0 || d.applier.job != nil {
		t.Errorf("write-back continues: %v", err)
	}
}
