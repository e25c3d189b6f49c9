package owner

import (
	"slices"

	"clade/raid"
)

// goneOf returns the disks that an operator has declared lost, except those that have returned
// undamaged.
func goneOf(v *raid.Volume, in []diskReport) raid.DiskSet {
	gone := v.GoneForGood
	for _, r := range in {
		if r.intact() {
			gone = gone.Without(r.disk)
		}
	}
	return gone
}

// keptWritesAreStored reports whether a takeover may acknowledge the writes that it rolls forward.
// A short volume may have lost a part of one. A write beside a hole has no parity, so it is lost if
// its disk has missed it, and the disks' reports do not identify such writes.
func keptWritesAreStored(v *raid.Volume) bool {
	holes := v.Holes || v.LostRows > 0
	return !v.Short() && !holes
}

// forcedResync is an owner's state for a volume that was forced.
type forcedResync struct {
	short    bool  // see Volume.Short
	sinceNs  int64 // of this epoch
	lostRows uint64
	recount  bool // a resync has marked blocks as lost: a scrub has to count them
	whole    bool // such a pass has found no lost blocks
}

// why says why a short volume takes no writes: blocks with fewer than k shards could not be
// rebuilt.
func (r *forcedResync) why() string {
	if !r.short {
		return ""
	}
	return "disks are permanently lost; the volume accepts writes again when enough other disks are resynced"
}

// openWaitNs is how long to wait for a reachable disk to be opened: it may have missed less than
// the others.
const openWaitNs = 10 * second

// mayResync reports whether candidate is the next disk to resync. In a short volume that is the
// disk that has missed the least, because it has data that others lack. If the resync of a disk
// that has missed more must be aborted for the candidate, that disk is returned.
func (r *forcedResync) mayResync(candidate *disk, all disks, joining joins, v *raid.Volume, nowNs int64) (may bool,
	preempted *disk) {
	if !r.short {
		return true, nil
	}
	stalePoint := v.Member(candidate.id).Stale
	for _, rival := range all {
		// The InSync of a disk in the write set may still apply, even if the disk is unreachable.
		if rival == candidate || rival.inSync || (!rival.link.up && !rival.inW) {
			continue
		}
		rivalPoint := v.Member(rival.id).Stale
		rivalFirst := rivalPoint > stalePoint || (rivalPoint == stalePoint && rival.id < candidate.id)
		ready := rival.link.started && nowNs >= rival.away.rejoinNs && !(rival.damaged && rivalPoint != 0)
		opening := rivalPoint > 0 && !rival.link.started && nowNs-r.sinceNs < openWaitNs
		switch joined := joining.of(rival) != nil; {
		case rivalFirst && (joined || ready || opening):
			return false, nil
		case !rivalFirst && joined:
			// A flapping candidate preempts nothing, or the rival's resync would never end.
			if !rival.inW && candidate.away.backoffNs < backoffOtherMaxNs {
				preempted = rival
			}
			return false, preempted
		}
	}
	return true, nil
}

// lose counts the rows whose block was marked as lost on a resyncing disk, and returns how many
// more rows that makes. Other disks may lack blocks of the same rows.
func (r *forcedResync) lose(resync *join, rows int) (more uint64) {
	resync.lost.rows += uint64(rows)
	if r.short && resync.lost.rows > r.lostRows {
		more = resync.lost.rows - r.lostRows
		r.lostRows = resync.lost.rows
	}
	return more
}

// filled notes that a disk is resynced. It reports whether lost rows have to be counted, which is
// possible only when all disks are in sync.
func (r *forcedResync) filled(resync *join, v *raid.Volume) (count bool) {
	r.recount = r.recount || (resync != nil && resync.lost.rows > 0)
	count = r.recount && len(v.InSync()) == len(v.Members)
	r.recount = r.recount && !count
	return count
}

// sourceless reports whether an extent has too few in-sync disks to rebuild a block of target.
// In a short volume there will be no more of them, so what target lacks is lost.
func (m *shardMap) sourceless(ext uint32, target *disk) bool {
	sources := 0
	for _, other := range m.extent(ext) {
		if other != target && other.inSync {
			sources++
		}
	}
	return sources < m.geo.Layout.K
}

// keepsOld reports whether a stale disk keeps its blocks of a region, because the operator prefers
// old data to errors. A parity is useless then, because it does not match data that has changed
// since.
func (c *fillJob) keepsOld(v *raid.Volume, geo *raid.Geometry) bool {
	role, _ := geo.Held(c.x.id, c.key)
	return v.OldData && c.join.stale != 0 && v.Layout.ReadableAlone(role)
}

// keepOld leaves a joining disk its blocks, and marks every parity of their rows as lost. Parities
// belong to newer data, so a block rebuilt with them would be neither old nor new.
func (o *Owner) keepOld(job *fillJob) {
	resync := job.join
	blocks := slices.DeleteFunc(slices.Clone(job.blocks()), func(no uint32) bool { return !job.lacks(no) })
	o.copied(job)
	if o.v.Layout.K == 1 {
		return
	}
	for role := o.v.Layout.K; role < o.v.Layout.Width(); role++ {
		if parity := o.shards.disk(raid.RowKey{Extent: job.key.Extent, Block: job.first}, role); parity.inSync {
			resync.parities.marking++
			o.startCopy(&fillJob{kind: jobMarkLost, x: parity, join: resync, key: job.key, first: job.first,
				count: job.count, only: blocks, damage: damage{why: "its data is out of date"}})
		} else {
			resync.parities.note(parity, job.key.Extent, blocks)
		}
	}
}

// outdatedParities is what a join knows of parities that do not match old data: see keepOld.
type outdatedParities struct {
	marking    int               // on in-sync disks, that have yet to be marked as lost
	markFailed bool              // one of them could not be marked
	stale      map[*disk]*rowSet // on stale disks
	markedAt   raid.Seq          // when an earlier owner may have marked some; 0: never
}

// note adds rows whose parities on a stale disk do not match the old data that is kept.
func (p *outdatedParities) note(parity *disk, extent uint32, blocks []uint32) {
	if p.stale[parity] == nil {
		p.stale[parity] = &rowSet{}
	}
	for _, no := range blocks {
		p.stale[parity].add(raid.RowKey{Extent: extent, Block: no})
	}
}

// discardStale makes the resyncs of stale disks replace those parities, even if they have missed
// no write. It is called when the old data is in sync, or when the owner ends and cannot know that.
// Until then, such a disk may still save the current data.
func (p *outdatedParities) discardStale() {
	for parity, rows := range p.stale {
		parity.outdated.addAll(rows)
		if parity.away.missed != nil {
			parity.away.missed.rows.addAll(rows)
			parity.away.limitMissed()
		}
	}
}

// mayMixOldData reports whether a data disk and a parity disk can be stale together.
func mayMixOldData(l raid.Layout) bool { return l.K > 1 && l.M > 1 }

// mayMeetOldData reports whether the joining disk has a parity of a region whose data may have been
// kept old. An earlier owner may have left no trace of that, so a parity that only doubted disks
// vouch for is rebuilt whenever there are enough sources.
func (j *join) mayMeetOldData(geo *raid.Geometry, k raid.RegionKey, changed raid.Seq, doubted raid.DiskSet) bool {
	if len(doubted) == 0 || !mayMixOldData(geo.Layout) || geo.RoleOn(j.x.id, k.Extent, k.Region) < geo.Layout.K {
		return false
	}
	replies := j.replies[k.Extent]
	unproven := len(replies) >= geo.Layout.K && !replies.complete(geo, k, doubted)
	marked := j.parities.markedAt != 0 && changed == j.parities.markedAt
	return unproven || marked || j.x.outdated.region(k) != blockSet{}
}
