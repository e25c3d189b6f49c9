package store

import "clade/raid"

// One goroutine at a time holds a disk, that is, may call its methods. Most goroutines may block on
// the device. The core of a node must not block: it executes short requests itself, because waking
// another goroutine takes about as long as many devices take to write. Both call the same methods.
// For a non-blocking holder (see Hurry), such as the core, these do only what is quick and does not
// need the device. They leave the rest, in order, to the next holder that may block.

// Hurry sets whether the current holder of the disk must not block.
func (d *Disk) Hurry(on bool) { d.left.hurried = on }

// Left reports whether a non-blocking holder has left work, so that one that may block should soon
// call EndReads, Step, and BeginSync if SyncWanted.
func (d *Disk) Left() bool {
	l := &d.left
	queued := len(l.reqs)+len(l.jobs) > 0 || len(d.reads.again)+len(d.reads.ended) > 0
	queued = queued || (d.reads.under == 0 && d.reads.queue.len() > 0)
	return queued || l.soon || (d.jrn.groupWanted() && d.groupIsSlow())
}

// groupIsSlow reports whether beginning the next group takes too long for a non-blocking holder.
func (d *Disk) groupIsSlow() bool {
	return d.jrn.building.large() || (d.saved.large() && d.checkpointWanted())
}

// RequestsLeft returns how many requests non-blocking holders have left. The disk does not limit
// their number.
func (d *Disk) RequestsLeft() int { return len(d.left.reqs) }

// deferredWork is what non-blocking holders leave to do.
type deferredWork struct {
	hurried bool               // the present holder must not block on the device
	waits   bool               // set if a request of a non-blocking holder would have to block on the device
	reqs    []raid.DiskRequest // to be executed before all others
	jobs    []*SyncJob         // jobs that have succeeded, and for which EndSync is not finished
	sync    bool               // afterSync is due
	soon    bool               // and should not wait for the next request
}

// withLeft returns the requests to execute now: those that were left, then reqs. A non-blocking
// holder executes none before those that were left.
func (l *deferredWork) withLeft(reqs []raid.DiskRequest) []raid.DiskRequest {
	switch {
	case len(l.reqs) == 0:
		return reqs
	case l.hurried:
		l.reqs = append(l.reqs, reqs...)
		return nil
	}
	reqs = append(l.reqs, reqs...)
	l.reqs = nil
	return reqs
}

// runDeferred does the work that was left, except for requests.
func (d *Disk) runDeferred() {
	if d.left.hurried {
		return
	}
	jobs := d.left.jobs
	d.left.jobs = nil
	for _, job := range jobs {
		d.endSync(job, nil)
	}
	if d.left.sync && d.failed == nil {
		d.afterSync(phaseCut)
	}
	if len(d.reads.again) > 0 {
		d.readAgainNow()
	}
}

// nowBlocksMax is the most blocks that are copied in less than a millisecond.
const nowBlocksMax = 1024

// mayStepNow reports whether a non-blocking holder may try to execute a request: a read, or one for
// which the journal has space.
func (j *journal) mayStepNow(r raid.DiskRequest) bool {
	switch r.(type) {
	case *raid.ReqRead:
		return true
	case *raid.ReqPrepare, *raid.ReqCommit:
		n, meta := j.takes(r)
		return meta <= metaBytesMax/2 && j.joins(n, meta) && j.fits(n, j.reserve())
	}
	return false
}
