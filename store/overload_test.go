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
	d.AllowPacing()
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
