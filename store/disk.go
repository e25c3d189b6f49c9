package store

import (
	"encoding/binary"
	"fmt"

	"clade/raid"
	"clade/store/device"
)

// Config holds the options for opening a disk. Zero fields get the documented defaults.
type Config struct {
	Node       raid.NodeID
	BootID     raid.BootID // of the running kernel
	CacheBytes int         // checksum pages; default 16 MiB
	LateBytes  int         // bytes of blocks that may wait in memory before they are written in place, as they may be overwritten before; default 32 MiB
	KeptBytes  int64       // bytes of the device that the kernel should be able to cache; default 1 GiB
	Patient    bool        // Open returns ErrUnread instead of giving up data that the device cannot read now: it may be able to soon
	AtOnce     int         // number of regions whose pages a Step may make or read by itself; default 1024
	Identity   *Identity   // nil, or the disk's new identity, as the cluster has assigned it; its UUID stays
	Format     uint32      // the newest format that every release knows which may have to open the disk: see Disk.Convert; 0: that of the disk
	LongBlocks int         // fewer neighbouring blocks always go to the journal; default 32
	AttachGen  uint64      // 0, or the generation that the cluster knows: a disk with an older one is a copy (B: M7)
	HardDisk   bool        // the device seeks: see harddisk.go
	Pacing     bool        // all owners understand raid.TraitPaced: see pacing.go
	ReplayNs   int64       // disk time for which a disk may write in place after a crash; default 8 s
	Progress   Progress    // of Open; may be nil
	Reserve    Reserve     // limits the memory of Open; may be nil

	// Clock returns nanoseconds, with which Open notices a slow device: see journalsearch.go. If it
	// is nil, the device counts as fast.
	Clock func() int64

	justFormatted bool // see FinishFormat
}

// Disk is an open disk. One goroutine at a time, the holder of the disk, calls its methods. Only SyncJob.Run may run in others.
type Disk struct {
	dev     device.Device
	cfg     Config
	super   *super // of the newest checkpoint
	jrn     journal
	saved   checkpoints
	pages   checksums
	applier applier
	closing closing
	vols    volumes
	space   space
	long    longWriter
	asked   []*regionsJob // oldest first
	reads   reader
	mayRead int // regions of which this Step may still read the pages

	records    recordPool
	left       deferredWork
	out        outbox
	failed     error
	streamless bool  // the journal does not say where streams end, because an older release wrote it
	lastNs     int64 // time of the last Step
	clockNs    int64 // latest time passed to any method
	busy       busy
	stats      Stats
	checkNs    int64
}

// busy says when a disk last wrote a group.
type busy struct {
	ns      int64 // when Background last found that one was being written
	settled bool  // one has become durable since
	trimmed bool  // memory was freed since the last request

	keptAliveNs int64 // see keepAliveNs
}

// Stats counts what a disk has done. Counters only grow.
type Stats struct {
	Syncs        uint64 `json:"syncs"`
	Groups       uint64 `json:"groups"`
	Records      uint64 `json:"records"`
	Applied      uint64 `json:"applied"`
	Moved        uint64 `json:"moved"` // regions to which a long write was given a new place
	Checkpoints  uint64 `json:"checkpoints"`
	BadBlocks    uint64 `json:"bad_blocks"`
	JournalBytes int64  `json:"journal_bytes"` // in use
	JournalSize  int64  `json:"journal_size"`
	Regions      uint64 `json:"regions"`
	RegionsUsed  uint64 `json:"regions_used"`
}

// Tick notes the time. Call it before BeginSync, EndSync and EndReads, which measure the device.
func (d *Disk) Tick(nowNs int64) {
	if d.clockNs == 0 {
		d.pages.recent.started(nowNs)
	}
	d.vols.load.ReadWaitNs += uint64(max(nowNs-d.clockNs, 0)) * uint64(d.reads.under+d.reads.queue.len())
	d.clockNs = max(d.clockNs, nowNs)
	d.pages.nowNs = d.clockNs
}

// lifeID differs after each opening of the disk. The kernel's boot id alone would miss a drive or
// an enclosure that has lost power while its machine kept running.
func (d *Disk) lifeID() raid.BootID {
	id := d.cfg.BootID
	binary.LittleEndian.PutUint64(id[8:], binary.LittleEndian.Uint64(id[8:])+d.jrn.incarnation)
	return id
}

// Identity returns which disk this is.
func (d *Disk) Identity() Identity { return d.super.Identity }

// Answers checks on the device itself, not in the cache, that it still is this disk.
func (d *Disk) Answers() error { return d.super.answers(d.dev) }

// Failed returns why the disk cannot be used any more, or nil. It is final (S7).
func (d *Disk) Failed() error { return d.failed }

// Status returns the counters and how full the disk is.
func (d *Disk) Status() Stats {
	s := d.stats
	s.JournalBytes, s.JournalSize, s.Regions, s.Checkpoints = d.jrn.used(), d.jrn.size, d.super.regions, d.saved.made
	s.Groups, s.BadBlocks = d.jrn.formed, d.reads.bad
	for _, v := range d.vols.all {
		for _, sh := range v.shards {
			s.RegionsUsed += uint64(sh.Regions)
		}
	}
	return s
}

// Volumes returns the volumes of which the disk holds anything.
func (d *Disk) Volumes() []raid.VolumeID {
	var out []raid.VolumeID
	for _, v := range d.vols.all {
		out = append(out, v.id)
	}
	return out
}

func (d *Disk) fail(err error) error {
	if d.failed == nil {
		d.failed = fmt.Errorf("store: disk %d %w: %w", d.super.Disk, ErrFailed, err)
	}
	return d.failed
}

// SyncWanted reports whether BeginSync has something to do: a group to write and none under way, or a checkpoint that waits for the
// device's cache and no job that empties it under way. With one from BeginBackground there are at most three jobs at a time.
func (d *Disk) SyncWanted() bool {
	return d.failed == nil && (d.groupWanted() || d.resyncFillWanted() || d.saved.flushWanted())
}

// groupWanted reports whether the present holder should begin a group.
func (d *Disk) groupWanted() bool {
	return d.jrn.groupWanted() && (!d.left.hurried || !d.groupIsSlow())
}

// checkpointWanted reports whether a checkpoint begins with the next group.
func (d *Disk) checkpointWanted() bool {
	return d.saved.cp == nil && (len(d.closing) > 0 || d.saved.due())
}

func (d *Disk) resyncFillWanted() bool {
	return d.applier.job == nil && len(d.applier.waiting) > 0 && !d.recordsFirst()
}

// BeginSync forms a group of what has queued, or begins to empty the device's cache, and returns the job that does it. SyncWanted must
// hold.
func (d *Disk) BeginSync() *SyncJob {
	switch {
	case d.failed != nil:
		return &SyncJob{}
	case d.groupWanted():
		job := d.jrn.beginGroup()
		job.beganNs = d.clockNs
		d.vols.load.groups.begin(job, d.workUntilDurable(job), d.vols.hardDisk)
		if (!d.left.hurried || !d.saved.large()) && d.checkpointWanted() {
			d.saved.cut(d.jrn.oldestStart())
		}
		return job
	case d.resyncFillWanted():
		return d.applier.beginResyncFills()
	}
	return d.saved.flush()
}

// EndSync takes the outcome of a job and returns the replies that are valid now. A holder in a hurry ends jobs that have failed (S7), and groups without
// Fills, which are written in place when they are durable. It leaves all others.
func (d *Disk) EndSync(job *SyncJob, err error) []raid.DiskReply {
	d.vols.load.groups.end(job, d.clockNs)
	if d.left.hurried && err == nil && (job.g == nil || job.g.fills || (d.saved.large() && d.saved.awaitsGroup())) {
		d.left.jobs = append(d.left.jobs, job)
	} else {
		d.endSync(job, err)
	}
	return d.out.take()
}

func (d *Disk) endSync(job *SyncJob, err error) {
	covered, ok := d.endJob(job, err)
	if !ok {
		return
	}
	if full := d.jrn.crowded(); d.left.hurried && (full || !device.InMemory(d.dev)) {
		d.left.sync = true
		d.left.soon = full || d.saved.writing()
		return
	}
	d.afterSync(covered)
}

// endJob is the part of EndSync that waits for nothing. It returns what the job has covered of a checkpoint, and false if that is all.
func (d *Disk) endJob(job *SyncJob, err error) (checkpointPhase, bool) {
	if job.apply != nil {
		refilled := len(job.apply.resyncFills) > 0
		d.endApply(job, err, true)
		d.applier.giveBack(job.apply)
		return phaseCut, refilled && d.failed == nil
	}
	d.stats.Syncs++
	if err != nil && d.failed == nil {
		_ = d.fail(fmt.Errorf("sync: %w", err))
	}
	if d.saved.flushing == job {
		d.saved.flushing = nil
	}
	if d.failed != nil || job.dev == nil {
		d.jrn.inflight = nil
		return phaseCut, false
	}
	covered := phaseCut
	if job.g != nil {
		d.measureGroup(job.g, d.clockNs-job.beganNs)
		if d.jrn.inflight == job.g { // else a flush was quicker
			d.settle()
		}
		d.jrn.giveBack(job.g)
	} else if job.cp == d.saved.cp {
		covered = job.covers
	}
	return covered, true
}

// afterSync keeps the journal from filling, and gets on with a checkpoint.
func (d *Disk) afterSync(covered checkpointPhase) {
	d.left.sync, d.left.soon = false, false
	done, err := false, d.maintain()
	if err == nil {
		done, err = d.saved.next(covered, d.clockNs)
	}
	if err != nil {
		_ = d.fail(err)
	} else if done {
		d.closeResyncs()
	}
}

// settle marks the inflight group durable and runs what waited for it. The answers go to ready.
func (d *Disk) settle() {
	g := d.jrn.inflight
	d.jrn.inflight, d.busy.settled = nil, true
	d.vols.budget.releaseEnded()
	for i := range g.job.beside {
		d.reads.passed(g.job.beside[i].Off, len(g.job.beside[i].Bytes))
	}
	d.jrn.vouched = max(d.jrn.vouched, g.lsn-1)
	if len(g.entries) == 0 {
		d.jrn.vouched = g.lsn // nothing in it could be lost
	}
	for i := range g.entries {
		e := &g.entries[i]
		v := d.vols.find(e.vol)
		if v == nil {
			continue
		}
		v.activate() // it may owe an acknowledgement now
		switch e.kind {
		case entryRecord:
			if r := v.find(e.rec.Epoch, e.rec.Seq, e.rec.BID); r != nil {
				r.durable = true
			}
		case entryCommit, entryStart:
			v.durable = max(v.durable, min(e.seq, v.logged))
		case entryFill:
			if e.last {
				v.durable = max(v.durable, min(e.seq, v.logged))
				v.based = max(v.based, min(e.seq, v.base))
			}
		}
	}
	for _, f := range g.done {
		out := f() // may add to ready itself
		d.out.ready = append(d.out.ready, out...)
	}
	d.saved.durable(g)
	d.out.ready = d.vols.acks(d.super.Disk, d.out.ready)
}

// Close lets go of the device, after the end of a job that was started or is being run. What was not answered may be lost.
func (d *Disk) Close() error { return d.dev.Close() }
