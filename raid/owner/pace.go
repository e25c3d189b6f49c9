package owner

// Pace slows down the copying of regions (resync, moves and scrubbing) in favour of initiators. All owners of a node share one, as they share
// processors and disks. One goroutine calls them. The zero value is ready.
//
// While initiators are active, one region is copied at a time, or parts of several that amount to one. After each there is a rest of four times the
// time that it took, or five times after scrubbing: so a busy machine slows the copying down by itself. A rest is at most paceRestMaxNs, so a disk is
// always refilled at about 10 MiB/s: the volume lacks redundancy until that is done.
//
// It does not count copies, so one that disappears with its owner blocks no other.
type Pace struct {
	Fast    bool // shards that move take no rests
	Stopped bool // no copying to another layout begins. Other moves are taken back instead

	busyNs int64 // when an initiator's request was last admitted, plus 1, as 0 means never
	freeNs int64 // when the next copy may begin while initiators are busy
	needNs int64 // until when the refilling of a disk goes before scrubbing

	turnNs int64 // when the next owner may scrub a region, unless the last one ends earlier
	nextNs int64 // which owner that is: the time of its last turn, plus 1; 0: none has asked
}

const (
	paceBusyNs    = 50 * ms // for this long after a request initiators count as active
	paceRest      = 4       // length of a rest, in times of what the copy took
	paceRestLong  = 5       // the same after scrubbing
	paceRestMaxNs = 100 * ms
)

// used notes that an initiator's request was admitted.
func (p *Pace) used(nowNs int64) { p.busyNs = nowNs + 1 }

func (p *Pace) busy(nowNs int64) bool { return p.busyNs != 0 && nowNs < p.busyNs+paceBusyNs }

// may reports whether a copy may begin.
func (p *Pace) may(nowNs int64) bool { return !p.busy(nowNs) || nowNs >= p.freeNs }

// need notes that a disk is being refilled. Otherwise scrubbing owners that come earlier in the loop would take every turn.
func (p *Pace) need(nowNs int64) { p.needNs = nowNs + paceRestMaxNs }

// mayWait is like may, but for scrubbing, which can wait.
func (p *Pace) mayWait(nowNs int64) bool { return nowNs >= p.needNs && p.may(nowNs) }

// mayMove is like mayWait, but for a shard that moves: refills go first, also if moves are to be fast.
func (p *Pace) mayMove(nowNs int64) bool { return nowNs >= p.needNs && (p.Fast || p.may(nowNs)) }

// turn starts the scrubbing of one region if it is the turn of the owner whose last turn was at lastNs. One region is read at a time, as those of
// hundreds of volumes would fill the node's memory. The owner that has waited longest is next, if it still wants to.
func (p *Pace) turn(nowNs, lastNs int64) bool {
	if p.nextNs == 0 || lastNs+1 < p.nextNs {
		p.nextNs = lastNs + 1
	}
	if nowNs < p.turnNs || lastNs+1 > p.nextNs && nowNs < p.turnNs+paceRestMaxNs {
		return false
	}
	p.turnNs, p.nextNs = nowNs+paceRestMaxNs, 0
	p.begun(nowNs)
	return true
}

// turned ends a turn.
func (p *Pace) turned(nowNs, tookNs int64) {
	p.turnNs = nowNs
	p.rest(nowNs, paceRestLong*tookNs)
}

// begun notes that a copy has begun. If it never ends, the next one may begin anyway.
func (p *Pace) begun(nowNs int64) { p.freeNs = nowNs + paceRestMaxNs }

// ended notes that a copy has ended, and how long it took.
func (p *Pace) ended(nowNs, tookNs int64) { p.rest(nowNs, paceRest*tookNs) }

func (p *Pace) rest(nowNs, ns int64) { p.freeNs = nowNs + min(max(ns, 0), paceRestMaxNs) }
