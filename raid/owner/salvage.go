package owner

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"

	"clade/raid"
)

// If more than m disks have lost different writes, no k of them may match. At an operator's request
// the volume is then salvaged: every disk keeps its data blocks, and the owner recomputes the
// parity of the regions that may differ. The volume is served when that is done
// (docs/dev/power-cuts.md).

const (
	// salvageGap separates the seqs after a salvage from those of lost batches. A disk may have
	// kept blocks of a batch that no journal knows any more.
	salvageGap = 1 << 24
	// recentSteps is how many steps of the in-sync list a stale disk may have missed, to count as a
	// victim of the same power cut. A disk that left earlier would bring back much older data.
	recentSteps = 12

	salvageWindow  = 8 // regions that are read simultaneously
	salvageRetryNs = 100 * ms
	// salvageWaitNs is how long a salvage waits for a disk that goes away, as in a reboot. Until
	// the parity is recomputed, that disk has the only copy of its data blocks.
	salvageWaitNs = 300 * second
)

// AllowSalvage tells the owner that an operator can salvage the volume.
func (o *Owner) AllowSalvage() { o.fence.salvages = true }

// PlanSalvage returns the disks whose data blocks a salvage would keep, by their replies to a
// Fence, or nil if they are too few.
func PlanSalvage(v *raid.Volume, floor raid.Floor, reports map[raid.DiskID]*raid.Report) raid.DiskSet {
	if c := salvageChoice(v, floor, sortedReports(reports), v.RewindCandidates()); c != nil {
		return c.f
	}
	return nil
}

// salvageChoice keeps all candidates that held the volume when the power failed.
func salvageChoice(v *raid.Volume, floor raid.Floor, reports []diskReport, candidates raid.DiskSet) *choice {
	c := &choice{forced: true, end: knownCommitted(v, reports), parityFrom: noSeq}
	newest := newestList(reports)
	// A disk that has lost all its checkpoints is blank too. So the volume's first disks are taken
	// to have lost its creation only if the others are too few.
	creationLost := !v.EveryExtentKeeps(v.Disks().Minus(disksWhere(reports, diskReport.blank)))
	isNew := func(d raid.DiskID) bool {
		return (creationLost || v.Member(d).Came > 0) && joinedJustBefore(v, d, floor, newest)
	}
	for _, r := range reports {
		if r.gone || !candidates.Has(r.disk) || (r.blank() && !isNew(r.disk)) {
			continue
		}
		if list := r.rep.InSyncList; list != nil && list.Places.Extents > 0 && !v.HasMigrated(r.disk, list) {
			continue // it may lack migrated shards, whose data is old
		}
		complete := r.rep.Commit
		if r.rep.Damaged && !lostOnlyLaterEpochs(v, reports, r) { // a Start may have raised its commit point since
			complete = max(r.rep.Applied, r.rep.Base)
		}
		if m := v.Member(r.disk); !m.InSync {
			if !r.leftJustBefore(newest) {
				continue
			}
			complete = min(complete, m.Stale)
		}
		c.f = append(c.f, r.disk)
		c.parityFrom, c.end = min(c.parityFrom, complete+1), max(c.end, r.rep.EndSeq)
	}
	if v.Forked() || !v.EveryExtentKeeps(c.f) {
		return nil
	}
	c.end += salvageGap
	c.c0 = c.end
	return c
}

const noSeq = ^raid.Seq(0)

// blank reports whether the disk has never served the volume, as a replacement for a lost one.
func (r diskReport) blank() bool { return r.rep.Damaged && r.rep.Start == 0 }

// leftJustBefore reports whether a stale disk was in sync until shortly before the newest list.
func (r diskReport) leftJustBefore(newest *raid.InSyncList) bool {
	own := r.rep.InSyncList
	return own != nil && own.In.Has(r.disk) && own.Epoch == newest.Epoch && own.Steps()+recentSteps >= newest.Steps()
}

// lostOnlyLaterEpochs reports whether a damaged disk is complete up to its commit point. It counts
// as damaged because it lacks the fence of a later epoch, and no disk knows of a batch that
// it lacks.
func lostOnlyLaterEpochs(v *raid.Volume, reports []diskReport, r diskReport) bool {
	list := r.rep.InSyncList
	if r.rep.Start >= v.Member(r.disk).Since || list == nil || list.Epoch != r.rep.Start || !list.In.Has(r.disk) {
		return false
	}
	var witnesses []diskReport
	for _, other := range reports {
		if !other.gone {
			rep := *other.rep
			rep.Damaged = false // its evidence can only lead to more recomputing
			witnesses = append(witnesses, diskReport{disk: other.disk, rep: &rep})
		}
	}
	return !lacksCommitted(v, witnesses, r, r.rep.Commit)
}

// joinedJustBefore reports whether the volume was created on a disk, or grew onto it, in the lost
// seconds. Such a disk may have lost its whole shard, which held only writes of that time. A floor
// is older than the lost seconds, and so is an epoch with many steps.
func joinedJustBefore(v *raid.Volume, d raid.DiskID, floor raid.Floor, newest *raid.InSyncList) bool {
	m, moves := v.Member(d), v.UndatedMoves()
	undated := moves > 0 && slices.ContainsFunc(v.ShardsOn(d), func(s raid.ShardRef) bool { return s.Gen <= moves })
	migrating := raid.DestOnlyDisks(v.Dests, v.Extents).Has(d)
	if !m.InSync || undated || m.Filled.Steps > 0 || migrating {
		return false // the disk came for older data
	}
	cameEarlier := func(other raid.Member) bool { return other.Came < m.Came }
	if v.Salvages > 0 && !slices.ContainsFunc(v.Members, cameEarlier) {
		return false // a salvage sets Came for all disks
	}
	stepped := newest != nil && newest.Epoch >= m.Came && newest.Steps() > recentSteps
	return !stepped && (floor.Seq == 0 || floor.Epoch < m.Came)
}

// disksWhere returns the disks whose reports pass a test.
func disksWhere(reports []diskReport, test func(diskReport) bool) (out raid.DiskSet) {
	for _, r := range reports {
		if !r.gone && test(r) {
			out = append(out, r.disk)
		}
	}
	return out
}

func (r diskReport) hasBadBlocks() bool { return r.rep.BadBlocks }

// errBadSources says why a volume needs a salvage although k disks have all batches.
var errBadSources = fmt.Errorf("%s: the disks that have all writes also have bad blocks", TooFewIntact)

// checkSources refuses to wipe disks whose blocks the others could not rebuild. A row with a bad
// block would also lose the wiped disk's block, however old that is.
func (f *fencing) checkSources(v *raid.Volume, c *choice) error {
	wipesData := func(r diskReport) bool { return c.lostWrites.Has(r.disk) && !r.blank() }
	flawed := disksWhere(f.reports, diskReport.hasBadBlocks)
	salvageable := f.salvages && len(v.RewindCandidates()) > 0
	if salvageable && len(disksWhere(f.reports, wipesData)) > 0 && !v.EveryExtentKeeps(c.f.Minus(flawed)) {
		return errBadSources
	}
	return nil
}

// salvageable returns the in-sync disks that are damaged or have bad blocks, but that a salvage can
// use. Status advises the salvage only if it can name a disk, so this includes the blank disks that
// the volume has just been created on, or has grown onto.
func (f *fencing) salvageable(v *raid.Volume) raid.DiskSet {
	salvage := salvageChoice(v, f.floor, f.reports, v.RewindCandidates())
	if !f.salvages || salvage == nil {
		return nil
	}
	flawed := func(r diskReport) bool {
		if r.blank() {
			return salvage.f.Has(r.disk)
		}
		return r.rep.Damaged || r.rep.BadBlocks
	}
	return disksWhere(f.reports, flawed).And(v.InSync())
}

// parityRepair is the progress of a salvage. It visits one extent at a time, and reads each region
// that may differ until it finds nothing to repair there.
type parityRepair struct {
	extent  uint32
	table   regionTable
	planned bool
	regions map[uint32]int // that have yet to be found consistent, and how often each was compared
	round   []uint32       // those that have yet to be read in this round
	nextNs  int64          // of the next round
	lost    uint64         // rows
	awayNs  int64          // since when it has waited for a disk; 0: it does not
	marks   join           // counts the jobs that mark parity blocks as lost

	scrubbing bool // the scrub that follows has not ended, so a bad block is most likely torn
}

// salvaging reports whether parity may not match its data, so that nothing may be rebuilt from it.
func (o *Owner) salvaging() bool { return o.v.ParityFrom != 0 }

const salvagingText = "its parity is being recomputed after a salvage"

const salvageWaitsText = "its salvage waits up to 5 minutes for"

// salvageAwaits reports whether a disk stays in sync although it does not answer.
func (o *Owner) salvageAwaits(x *disk) bool {
	if !o.salvaging() || x.away.drop == dropDamaged {
		return false
	}
	o.parity.awayNs = cmp.Or(o.parity.awayNs, o.now)
	return o.now-o.parity.awayNs < salvageWaitNs
}

// salvageStep continues the repair of parity, and tells Raft when it is complete.
func (o *Owner) salvageStep() {
	p := &o.parity
	unreadable := func(x *disk) bool { return x.inSync && !x.readable() }
	if !o.salvaging() || o.release.on || slices.ContainsFunc(o.disks, unreadable) {
		return
	}
	p.awayNs = 0
	for int(p.extent) < len(o.v.Extents) {
		if !p.planned && !o.planParity() {
			return
		}
		if len(p.regions) > 0 || len(o.copies) > 0 {
			o.readSuspectRegions()
			return
		}
		p.extent, p.planned = p.extent+1, false
	}
	if !o.mayPropose() {
		return
	}
	o.scrub.Lost = max(o.scrub.Lost, p.lost)
	if o.v.LostRows == 0 && o.scrub.unrecorded(o.v) { // the first write may need that: see writesBesideHoles
		o.propose(raid.VolumeCommand{Kind: raid.CmdLost, LostRows: o.scrub.Lost})
	} else {
		o.propose(raid.VolumeCommand{Kind: raid.CmdSalvaged})
	}
}

// scrubAfterSalvage starts a pass when a salvage has ended. That has compared only the regions that
// the disks know to have changed, and a disk may have lost this knowledge too.
func (o *Owner) scrubAfterSalvage(old *raid.Volume) {
	if old.ParityFrom != 0 && !o.salvaging() {
		o.scrub.request()
		o.parity.scrubbing = true
	}
}

// planParity lists the regions of the present extent that some disk has changed since the oldest
// disk was complete. It reports whether the disks have answered.
func (o *Owner) planParity() bool {
	p := &o.parity
	if !p.table.knows(p.extent) {
		if p.table.due(o.now, p.extent) {
			o.askRegions(&p.table, p.extent)
		}
		return false
	}
	p.planned, p.regions, p.nextNs = true, map[uint32]int{}, 0
	for region, changed := range p.table.changed {
		if changed >= o.v.ParityFrom {
			p.regions[uint32(region)] = 0
		}
	}
	return true
}

func (o *Owner) readSuspectRegions() {
	p := &o.parity
	if len(p.round) == 0 && len(o.copies) == 0 && o.now >= p.nextNs {
		p.round = slices.Sorted(maps.Keys(p.regions))
		p.nextNs = o.now + salvageRetryNs
	}
	for len(p.round) > 0 && len(o.copies) < salvageWindow {
		key := raid.RegionKey{Extent: p.extent, Region: p.round[0]}
		p.round = p.round[1:]
		o.startCopy(regionJob(jobSalvage, nil, key))
	}
}

// repairParity takes a region that was read from all in-sync disks, and starts its repairs.
func (o *Owner) repairParity(c *fillJob) {
	o.endCopy(c) // the repairs need the region's lock
	defer c.forgetRead()
	if !c.allReplied(&o.shards) {
		return
	}
	p := &o.parity
	var lostRows blockSet
	rebuild, discard, lost := c.sortRows(o.code, p.regions[c.key.Region] == 0, func(no uint32) raid.Roles {
		proven := o.provenParities(c, no)
		if proven == 0 {
			lostRows.add(no)
		}
		return proven
	})
	p.regions[c.key.Region]++
	consistent := true
	for role := range c.got {
		x := o.shards.disk(c.key.Row(0), role)
		job := fillJob{x: x, key: c.key, first: c.first, count: c.count, damage: damage{reported: true}}
		if len(rebuild[role]) > 0 {
			repair := job
			repair.kind, repair.only, consistent = jobRepair, rebuild[role], false
			o.startCopy(&repair)
		}
		if len(discard[role]) > 0 {
			job.kind, job.only, job.join, consistent = jobMarkLost, discard[role], &p.marks, false
			o.startCopy(&job)
		}
	}
	if consistent {
		delete(p.regions, c.key.Region)
		p.lost += lost
		// These rows have no parity left to protect, so the mend of a map may write their other
		// blocks.
		o.scrub.unreadable.add(c.key, lostRows, o.now-confirmLossNs)
	}
}

// provenParities returns the parities that yield the only missing data block of a row, if that
// proves to be a version of the block: see Contents.Recognizes. The scrub that follows stores it.
func (o *Owner) provenParities(c *fillJob, no uint32) (proven raid.Roles) {
	k, read := o.code.K, make([][]byte, len(c.got))
	for role, blocks := range c.got {
		if blocks != nil {
			read[role] = blocks[no-c.first]
		}
	}
	missing := slices.IndexFunc(read[:k], isNil)
	recognizes := o.cfg.Contents.Recognizes
	if recognizes == nil || slices.ContainsFunc(read[missing+1:k], isNil) {
		return 0
	}
	block := o.geo.Address(raid.RowKey{Extent: c.key.Extent, Block: no}, missing) / raid.BlockBytes
	var version []byte
	for role := k; role < len(read); role++ {
		row := make([][]byte, len(read))
		copy(row, read[:k])
		if row[role] = read[role]; row[role] == nil {
			continue
		}
		o.code.Rebuild(row, raid.Roles(0).With(missing))
		if bytes.Equal(row[missing], version) || (version == nil && recognizes(o.v.ID, block, row[missing])) {
			version, proven = row[missing], proven.With(role)
		}
	}
	return proven
}

// sortRows returns by role the blocks to compute from the data, and those to mark as lost. Without
// proof, a parity cannot supply a missing data block: it may belong to other versions of the row's
// other blocks, and would yield bytes that no host has written. Any copy of a mirror is valid. Bad
// blocks are rebuilt only if withBad is set, because a disk may be unable to store them.
func (c *fillJob) sortRows(code *raid.Coder, withBad bool, provenParities func(no uint32) raid.Roles) (
	rebuild, discard [][]uint32, lostRows uint64) {
	rebuild, discard = make([][]uint32, len(c.got)), make([][]uint32, len(c.got))
	row, buffer := make([][]byte, len(c.got)), make([]byte, raid.BlockBytes)
	for _, no := range c.blocks() {
		complete := c.good(no, row, code.K) == code.K && (code.K == 1 || !slices.ContainsFunc(row[:code.K], isNil))
		var proven raid.Roles
		if !complete {
			if proven = provenParities(no); proven == 0 {
				lostRows++
			}
		}
		for role, blocks := range c.got {
			if blocks == nil || (complete && row[role] != nil) || proven.Has(role) {
				continue
			}
			stored := blocks[no-c.first]
			switch {
			case !complete && role >= code.K && stored != nil:
				discard[role] = append(discard[role], no)
			case !complete || (stored == nil && !withBad):
			default:
				row[role] = buffer[:0]
				code.Rebuild(row, raid.Roles(0).With(role))
				if !bytes.Equal(row[role], stored) {
					rebuild[role] = append(rebuild[role], no)
				}
				row[role] = nil
			}
		}
	}
	return rebuild, discard, lostRows
}

func isNil(block []byte) bool { return block == nil }
