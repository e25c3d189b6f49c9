package store

import (
	"clade/raid"
	"clade/store/device"
)

// A disk with a cap on IOPS appends scattered blocks to its journal far faster than it can write
// them in place. The journal would fill, and reclaim would then block the disk for so long that
// owners drop it. So while write-back is behind, the disk is paced: it parks new records
// (parking.go), and releases them at the rate of write-back. Hard disks always park, and use a
// model of their seeks instead of measurements (replaybudget.go).

// Records for an eighth of Config.ReplayNs are released ahead of write-back. Up to twice as many
// wait in memory, as they may be overwritten. That is unlikely if they share few checksum pages.
func (vs *volumes) headroomNs() int64 { return vs.pacing.writeBackNs(vs.budget.limitNs / 8) }
func (vs *volumes) lazyNs() int64     { return vs.pacing.writeBackNs(2 * vs.headroomNs()) }

// The amounts below are times at the device's measured rate.
const (
	pieceNs    = 500_000_000 // one job of write-back
	quotasNs   = 500_000_000 // the quotas of all busy volumes
	blockingNs = 250_000_000 // work that may keep journal writes waiting
	pageStepNs = 50_000_000  // one step of a checkpoint
)

const (
	// Pacing ends when no record has had to wait for this long.
	pacedForNs = 5_000_000_000
	// Write-back does not pause for longer, so a new cap is noticed before the backlog is large.
	remeasureNs = 500_000_000
	probeBlocks = measuredBytesMin / raid.BlockBytes
	// pacedKeepAliveNs is keepAliveNs for a paced disk, which owners drop after 1 s of silence.
	pacedKeepAliveNs = 200_000_000
	// A job without progress for slowJobNs disproves an earlier measurement. After hungJobNs the
	// disk sends no more keep-alives, so that owners stop waiting for its credit.
	slowJobNs = 50_000_000
	hungJobNs = 10_000_000_000
	// pacedQuotaMin still allows records that are long enough to bypass the journal.
	pacedQuotaMin = 768 << 10
)

// pacing is the state of a disk's flow control by measurement.
type pacing struct {
	allowed bool // Config.Pacing
	on      bool
	untilNs int64
	credit  int64 // bytes that may be released
	// parkedExcess lasts until a job ends. Otherwise a large record could be released and parked
	// forever.
	parkedExcess bool

	readsUntilNs int64 // reads count as queued until then

	journal   rateMeter
	writeBack rateMeter
	job       jobWatch
	replay    replayCost
}

// PacingAllowed returns Config.Pacing.
func (d *Disk) PacingAllowed() bool { return d.vols.pacing.allowed }

// Paced reports whether write-back is behind. Owners then depend on frequent calls of Background.
func (d *Disk) Paced() bool { return d.vols.pacing.on }

// mayPace reports whether the disk acts on its measurements.
func (vs *volumes) mayPace() bool { return vs.pacing.allowed && !vs.hardDisk }

// parks reports whether new records are parked.
func (vs *volumes) parks() bool { return vs.hardDisk || vs.pacing.on }

func (p *pacing) start(nowNs int64) {
	p.on = true
	p.untilNs = nowNs + pacedForNs
}

// reset ends pacing and discards the measurements.
func (p *pacing) reset() {
	p.on = false
	p.journal = rateMeter{}
	p.writeBack = rateMeter{}
}

// crowded reports whether the journal's oldest records have to make space soon.
func (j *journal) crowded() bool { return j.used() > j.size*3/8 }

// measureGroup takes a group that has become durable.
func (d *Disk) measureGroup(g *group, tookNs int64) {
	bytes := int64(0)
	for i := range g.entries {
		bytes += int64(len(g.entries[i].data())) * raid.BlockBytes
	}
	d.vols.load.count(1+len(g.job.beside), bytes+pageBytes)
	if len(g.job.beside) > 0 {
		d.vols.pacing.replay.longNs += 2 * tookNs // a recovery reads long writes, and copies them (S22)
	}
	if bytes < measuredBytesMin {
		return
	}
	if tookNs > blockingNs {
		d.vols.load.saturated(d.clockNs)
	}
	if d.vols.mayPace() {
		d.vols.pacing.journal.add(work{ns: tookNs, bytes: bytes})
	}
}

// measureWriteBack counts the progress of the running job, which earns credit. That is less than
// was written, so an excess backlog shrinks while hosts continue.
func (d *Disk) measureWriteBack(ended bool) {
	p := &d.vols.pacing
	done := p.job.look(d.clockNs, ended)
	p.parkedExcess = p.parkedExcess && !ended
	if !d.vols.mayPace() {
		return
	}
	if p.job.total.bytes >= measuredBytesMin {
		p.writeBack.add(done)
		p.replay.blocksNs += done.ns
	}
	switch {
	case !p.on:
	case d.jrn.crowded():
		p.credit += done.bytes / 2
	default:
		p.credit += done.bytes * 7 / 8
	}
}

// pace starts and ends pacing, and decides how much the next groups may release.
func (d *Disk) pace() {
	if d.reads.queue.len() > 0 {
		d.vols.pacing.readsUntilNs = d.clockNs + saturatedForNs
	}
	p, j := &d.vols.pacing, &d.jrn
	if d.applier.job != nil {
		d.measureWriteBack(false)
	}
	if d.vols.parks() && d.vols.leastServed() != nil && j.releasable() == nil {
		p.untilNs = d.clockNs + pacedForNs
		d.vols.load.saturated(d.clockNs)
	}
	p.on = p.on && d.clockNs < p.untilNs
	d.observeLoad()
	if !d.vols.mayPace() {
		return
	}
	if d.saved.cp == nil && d.pacedCheckpointDue() {
		d.saved.asked = true
		d.saved.ask()
	}
	ahead := p.writeBack.bytesIn(d.vols.headroomNs())
	headroom := min(max(ahead, measuredBytesMin), j.size/16)
	limit := d.applier.delayBytes() + headroom
	threshold := max(limit, ahead) // a fast disk soon catches up with more
	if !p.on && d.vols.pinned > threshold && d.releasedBytes() > threshold {
		p.start(d.clockNs)
	}
	if !p.on {
		return
	}
	if !p.parkedExcess && !d.vols.budget.stalled && d.releasedBytes() > 2*threshold {
		p.parkedExcess = true
		for _, v := range d.vols.active {
			v.parkExcess(limit / int64(len(d.vols.active)))
		}
	}
	p.credit = min(p.credit, headroom)
	checkpointLags := j.used() > j.size/2 && d.saved.cp != nil
	if free := limit - d.releasedBytes(); free > 0 && !checkpointLags {
		p.credit = free
	}
}

// releasedBytes returns how much write-back has yet to write of the records that are not parked.
func (d *Disk) releasedBytes() int64 {
	n := d.applier.applicable()
	for _, r := range d.vols.budget.releasing {
		n += r.dataBytes()
	}
	if d.applier.job != nil {
		n -= d.vols.pacing.job.counted.bytes
	}
	return n
}

// pacedCheckpointDue reports whether a recovery would take long, or the journal needs whatever can
// be freed.
func (d *Disk) pacedCheckpointDue() bool {
	p, j := &d.vols.pacing, &d.jrn
	if p.replayNs()+p.replay.longNs > d.vols.budget.limitNs*7/16 {
		return true
	}
	return p.on && j.crowded() && j.used()-j.distance(j.oldestStart()) >= j.size/16
}

// paceInstead starts pacing if reclaim would block the disk for long, and reports whether pacing
// takes care of the journal. Once the journal is full, only reclaim helps.
func (d *Disk) paceInstead() bool {
	p := &d.vols.pacing
	if !d.vols.mayPace() || d.vols.budget.stalled || !d.jrn.fits(0, d.jrn.reserve()) || device.InMemory(d.dev) {
		return false
	}
	if d.vols.pinned > p.writeBack.bytesIn(blockingNs) || d.saved.inSteps() || d.jobStuckFor(slowJobNs) {
		p.start(d.clockNs)
	}
	return p.on
}

// copyUncommitted copies the journal's oldest records forward if write-back cannot remove them, as
// when their volume is suspended. It blocks the disk, so each call copies only a few.
func (d *Disk) copyUncommitted() error {
	j := &d.jrn
	if !j.crowded() || len(j.uncommittedTail()) == 0 {
		return nil
	}
	if err := d.flush(); err != nil {
		return err
	}
	return j.copyRecords(j.uncommittedTail(), func() bool { return true })
}

// uncommittedTail returns the records for one call of copyUncommitted.
func (j *journal) uncommittedTail() (tail []kept) {
	bytes, limit := int64(0), min(j.vols.pacing.journal.bytesIn(blockingNs), j.reserve())
	for _, r := range j.vols.unapplied() {
		if r.lsn == 0 { // not written yet
			continue
		}
		stuck := r.Seq > j.vols.find(r.vol).logged && j.distance(j.startOf(r.lsn)) > j.size/4
		if !stuck || bytes > limit || !j.fits(bytes+recordBytes(r.Record), j.reserve()) {
			break
		}
		bytes += recordBytes(r.Record)
		tail = append(tail, r)
	}
	return tail
}

// jobStuckFor reports whether a job of write-back has made no progress for ns.
func (d *Disk) jobStuckFor(ns int64) bool {
	w := &d.vols.pacing.job
	return d.applier.job != nil && w.stepsDone.Load() == w.stepsSeen && d.clockNs-w.movedNs > ns
}

// lazyBytes returns the limit that the device's speed sets for applier.delayBytes.
func (vs *volumes) lazyBytes(nowNs int64) int64 {
	return vs.pacing.writeBack.bytesIn(vs.lazyNs()*vs.pacing.deferral(nowNs)) + vs.streamBytes()
}

// streamBytes returns what streams need to complete their regions, or they would be written twice.
func (vs *volumes) streamBytes() (n int64) {
	for _, v := range vs.active {
		if len(v.long.targets) > 0 {
			n += streamedBytesEach
		}
	}
	return n
}

// deferral returns the factor by which write-back is postponed. Hosts wait for reads and not for
// write-back, so queued reads go first until the backlog takes all of Config.ReplayNs.
func (p *pacing) deferral(nowNs int64) int64 {
	if nowNs < p.readsUntilNs {
		return 4
	}
	return 1
}

// probeDue reports whether a job should run only to measure the device.
func (vs *volumes) probeDue(nowNs int64) bool {
	p := &vs.pacing
	outdated := nowNs-p.job.lookedNs > remeasureNs*p.deferral(nowNs)
	return vs.mayPace() && !p.on && (outdated || vs.lastJobWasSlow(nowNs))
}

// lastJobWasSlow reports whether the backlog would be too large at the speed of the last job. The
// next jobs then follow immediately, until they have completed a measurement or disproved that.
func (vs *volumes) lastJobWasSlow(nowNs int64) bool {
	p := &vs.pacing
	job := rateMeter{last: work{ns: p.job.lookedNs - p.job.beganNs, bytes: p.job.total.bytes}}
	return vs.pinned > job.bytesIn(vs.lazyNs()*p.deferral(nowNs))+vs.streamBytes()
}

// probesOnly reports whether the next job is a routine probe, which costs a fast disk little.
func (p *applier) probesOnly() bool {
	vs := p.vols
	return vs.mayPace() && vs.pinned <= p.delayBytes() && !vs.streaming() && !vs.lastJobWasSlow(p.pages.nowNs)
}

// selectVolume chooses the volume with which the next job begins. If streams took turns, the slower
// ones would be written before their regions are complete, so the largest backlog goes first.
// Otherwise a paced disk writes the records that hold back the journal's tail.
func (p *applier) selectVolume(full bool) {
	var before func(a, b *volume) bool
	switch {
	case p.vols.mayPace() && !full && p.vols.streaming() && p.backlogged():
		before = func(a, b *volume) bool { return a.logBytes > b.logBytes }
	case p.vols.pacing.on:
		before = func(a, b *volume) bool { return a.log[0].lsn < b.log[0].lsn }
	default:
		return
	}
	var first *volume
	for i, v := range p.vols.active {
		if len(v.log) > 0 && p.mayApply(v, v.log[0]) && (first == nil || before(v, first)) {
			first = v
			p.turn = i - 1
		}
	}
}

// longestParked returns the volume with the oldest record that can be released, or nil.
func (vs *volumes) longestParked() (longest *volume) {
	for _, v := range vs.active {
		if r := v.nextToRelease(); r != nil && (longest == nil || r.lsn < longest.nextToRelease().lsn) {
			longest = v
		}
	}
	return longest
}

// spend takes the credit for a record that is released, and returns its share of the disk's time,
// on the scale of a hard disk.
func (p *pacing) spend(r *record) (ns int64) {
	p.credit = max(p.credit, 0) - r.dataBytes()
	blocks := int64(len(r.Blocks))
	for i := range r.Blocks {
		if beginsRun(r.Blocks, i) {
			blocks += blocksPerRequest
		}
	}
	return device.TransferNs(blocks * raid.BlockBytes)
}

// fitQuota adapts a volume's quota to the device's speed, after a record was logged. That keeps
// groups short and the backlog small.
func (j *journal) fitQuota(v *volume, r *record) {
	if !j.vols.mayPace() {
		return
	}
	p := &j.vols.pacing
	total, most := p.journal.bytesIn(quotasNs), j.baseQuota(len(j.vols.all))+v.quota.offered
	if p.on {
		total = min(total, p.writeBack.bytesIn(quotasNs), j.size/16)
	}
	wanted := max(uint64(total)/uint64(max(j.vols.shares.busy, 1)), pacedQuotaMin)
	switch current := j.ownersQuota(v, v.quota.offered); {
	case wanted >= most && v.quota.limit != 0:
		v.quota.limit = 0
	case wanted >= most, current*2/3 <= wanted && wanted < 2*current:
		return
	case wanted < current && v.quota.limit != 0 && v.nextToRelease() != nil:
		// The owner may have used all of it, and would get no credit until the excess is in place.
		v.quota.limit = max(wanted, current-min(current, uint64(r.dataBytes())/4))
	default:
		v.quota.limit = wanted
	}
	j.offer(v, v.quota.offered)
}

// inSteps reports whether one sync of all dirty pages would hold up the journal for too long.
func (c *checkpoints) inSteps() bool {
	pages := int64(len(c.pages.dirty) + len(c.pages.writing))
	slow := c.vols.pacing.on || pages > max(c.vols.pacing.writeBack.requestsIn(blockingNs), device.PlacesMax)
	return c.vols.hardDisk || slow
}

// pagesPerSync returns how many pages the next step of such a checkpoint writes.
func (c *checkpoints) pagesPerSync() int {
	if c.vols.hardDisk {
		return pagesWithinDepth(c.pages.writing)
	}
	return int(min(max(c.vols.pacing.writeBack.requestsIn(pageStepNs), device.PlacesMax), applyBlocks))
}

// idleAfterNs returns after how long without requests the disk writes all records in place. Hosts
// of a saturated disk pause while they wait for the other disks, and streams then continue.
func (d *Disk) idleAfterNs() int64 {
	switch {
	case d.vols.mayPace() && d.Load().Saturated:
		return saturatedForNs
	case d.vols.parks():
		return hardDiskIdleNs
	case d.vols.mayPace() && d.vols.streaming():
		// The other disks may be behind by this many bytes, although their groups are short.
		behindNs := saturatedForNs * streamedBytes / max(d.vols.pacing.journal.bytesIn(saturatedForNs), streamedBytes)
		return max(behindNs, idleNs)
	}
	return idleNs
}
