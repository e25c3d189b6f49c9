package store

// A recovery verifies the last 6 s of writes (verifyrecent.go). Then it repeats the write-back
// since the last complete checkpoint began, and writes all released records. It also reads and
// writes the checksum page of each region, so a scattered block takes three requests. A paced disk
// keeps that within Config.ReplayNs: 7/16 until a checkpoint begins, 3/8 at most for the released
// records, and the rest for write-back during the checkpoint.

// replayCost is what a recovery would repeat of the work since the last checkpoint began.
type replayCost struct {
	blocksNs int64 // for writes in place
	longNs   int64 // for long writes, which bypass the journal
	pages    int64 // requests for checksum pages

	// Of the write-back before, which that checkpoint covers:
	coveredNs   int64
	blocksShare int64 // the percentage that is not for pages
}

// blocksShareMin is the share of scattered blocks.
const blocksShareMin = 33

// countPage counts a page that has become dirty. If its previous change was recent, a recovery
// reads it anyway, to verify that change.
func (c *replayCost) countPage(unchangedNs int64) {
	c.pages++
	if unchangedNs > cacheNs {
		c.pages++
	}
}

// replayNs returns how long a recovery would take to repeat that write-back.
func (p *pacing) replayNs() int64 {
	return p.replay.blocksNs + p.writeBack.timeOf(max(p.replay.pages, 0))
}

func (p *pacing) checkpointBegins() {
	share := p.replay.blocksShare
	if p.replay.blocksNs > 0 {
		share = 100 * p.replay.blocksNs / p.replayNs()
	}
	p.replay = replayCost{coveredNs: p.replayNs(), blocksShare: share}
}

// writeBackNs returns how much write-back a recovery of a paced disk repeats in a time.
func (p *pacing) writeBackNs(replayNs int64) int64 {
	if !p.on {
		return replayNs
	}
	return replayNs * max(p.replay.blocksShare, blocksShareMin) / 100
}

// checkpointGoesFirst reports whether write-back has to wait for the checkpoint in progress. It
// would otherwise dirty pages faster than they are written, and each checkpoint would take longer
// than the previous one.
func (d *Disk) checkpointGoesFirst() bool {
	p := &d.vols.pacing
	if !d.vols.mayPace() || d.saved.cp == nil || p.replay.coveredNs+p.replayNs() <= d.vols.budget.limitNs/2 {
		return false
	}
	// The pages of a job take at most twice as long as its blocks. Hosts get no credit meanwhile.
	return d.clockNs-p.job.lookedNs < 2*(p.job.lookedNs-p.job.beganNs)+blockingNs
}
