package store

import "clade/raid"

const (
	applyBlocks = 1024 // in one piece of Background
	// A checkpoint on an idle disk syncs at most unsyncedMax bytes itself, since writers wait;
	// more is synced beforehand by a job.
	unsyncedMax  = 1 << 20
	idleNs       = 20_000_000
	applyAgainNs = 500_000_000 // pause after a job that could not finish
	// An idle disk writes an empty group after this time (S11); a write that comes just then waits
	// for its sync.
	sealNs       = 500_000_000
	checkpointNs = 2_000_000_000  // an idle disk checkpoints after so long
	trimNs       = 60_000_000_000 // and frees memory
)

// Background does a bounded piece of background work: writing blocks in place, and a checkpoint
// when the journal fills or the disk is idle. more says that there is more to do now. An error is
// final; Failed returns it too.
func (d *Disk) Background(nowNs int64) (more bool, err error) {
	more, job, err := d.BeginBackground(nowNs)
	if job != nil {
		_, _ = d.endJob(job, job.Run())
		return true, d.failed
	}
	return more, err
}

// BeginBackground is like Background, but returns a job for what is to be written in place, nil if
// there is none; the disk continues meanwhile. Only one such job exists at a time; more does not
// count the work after it.
func (d *Disk) BeginBackground(nowNs int64) (more bool, job *SyncJob, err error) {
	d.Tick(nowNs)
	d.runDeferred()
	d.recheckDevice()
	if d.failed != nil {
		return false, nil, d.failed
	}
	d.pace()
	defer d.driveBacklog()
	closing, err := d.continueClosing()
	if err != nil {
		return false, nil, err
	}
	full := d.saved.late()
	making, err := d.freshOn()
	if err != nil {
		return false, nil, d.fail(err)
	}
	if making && !full && !d.recordsFirst() {
		return true, nil, nil
	}
	if d.jrn.inflight != nil || d.busy.settled {
		// A disk that waits for a slow device is not idle, nor one whose write has only just ended.
		d.busy.ns, d.busy.settled = nowNs, false
	}
	quietNs := nowNs - max(d.lastNs, d.busy.ns)
	idle := quietNs >= d.idleAfterNs()
	reading := d.regionsOn(idle) || making || closing
	if d.applier.job != nil || nowNs < d.applier.pauseNs || (!full && d.checkpointGoesFirst()) {
		return reading, nil, nil
	}
	if err := d.copyBacklog(); err != nil {
		return false, nil, d.fail(err)
	}
	if idle || full || d.applier.backlogged() || d.vols.batchDue() || d.applier.selectStream() {
		n := d.applier.piece(idle, full)
		d.applier.selectVolume(full)
		if d.applier.memory() { // waking a goroutine would take longer
			more, err = d.apply(n)
		} else {
			job, err = d.applier.begin(n, d.recordsFirst())
		}
		if err != nil {
			return false, nil, d.fail(err)
		}
		if more || job != nil {
			d.checkNs = nowNs
			return more || reading, job, nil
		}
	}
	quiet := d.jrn.idle()
	changed := d.saved.lsn < d.jrn.head.lsn-1 || d.saved.filled > 0 || (d.saved.inSteps() && d.vols.budget.wrote)
	if quiet && idle && len(d.closing) == 0 && changed && (full || nowNs-d.checkNs >= checkpointNs) {
		if d.saved.inSteps() { // otherwise the next request could wait for seconds
			d.checkNs = nowNs
			d.saved.asked = d.saved.cp == nil
			d.saved.ask()
			return reading, nil, nil
		}
		d.saved.flushAsked = d.pages.unsynced > unsyncedMax
		if d.saved.flushAsked || d.saved.flushing != nil {
			// A job syncs first, so that a write that comes now does not wait for everything that
			// was applied.
			return reading, nil, nil
		}
		d.checkNs = nowNs
		if err := d.saved.make(d.clockNs); err != nil {
			return false, nil, d.fail(err)
		}
	}
	d.vols.prune()
	unused := nowNs-d.lastNs >= trimNs
	if unused && !d.busy.trimmed {
		for _, v := range d.vols.all {
			v.overlay.trim()
		}
	}
	d.busy.trimmed = unused
	if quiet && nowNs-d.lastNs >= sealNs && d.jrn.vouched < d.jrn.head.lsn-1 {
		d.jrn.seal() // if the last group becomes corrupt, it is not taken for one that a power cut has torn (S11)
	}
	return reading, nil, nil
}

// Seal requests an empty group, to measure how long a write takes on an unused disk.
func (d *Disk) Seal() {
	if d.failed == nil {
		d.jrn.seal()
	}
}

// keepUp writes blocks in place on a disk in memory as soon as more than lazy wait, so that each
// caller that logs records does its share, instead of waiting for another goroutine.
func (d *Disk) keepUp() {
	if !d.applier.memory() || d.failed != nil {
		return
	}
	if more := d.vols.pinned - d.applier.delayBytes(); more > 16*raid.BlockBytes {
		if _, err := d.apply(int(min(more/raid.BlockBytes+1, applyBlocks/16))); err != nil {
			_ = d.fail(err)
		}
	}
}
