package sim

import (
	"cmp"
	"fmt"
	"slices"

	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// Some runs end with a power cut that redundancy does not cover. Each volume may then need one
// command of an operator. Until the cluster is healthy again, the disks disagree about what the
// seqs mean, so the invariants of batches are not evaluated. All checks then continue from what the
// volumes hold, which powercut_audit.go judges:
//
//   - If the disks of more than m hosts have lost writes, a block that no host wrote in the lost
//     seconds is right or unreadable, also in older snapshots and sets.
//   - If the good copies have only returned late, only writes are lost whose commit too few disks
//     knew.
//
// powercut_upkeep.go and powercut_copies.go have what else happens in the lost seconds, and later.

// commitKnownNs is more than the time in which disks learn of a commit. Until then, a disk that
// returns late cannot tell its batch from an unanswered one.
const commitKnownNs = 100 * ms

// commitSpreadNs is more than the time in which the disks of other extents learn of a commit.
const commitSpreadNs = 600 * ms

// lossyCut is the last power cut of a run.
type lossyCut struct {
	powerCut

	late      bool // at most m hosts lose writes, but they start first
	volumes   []*overwriter
	copiers   []*copier
	before    *membership.State // the lost seconds
	commanded map[raid.VolumeID]bool
}

const lastCutConcern = "last power cut"

// Events of a lossyCut.
const (
	excessLost = "more than m caches lost"
	lateCopy   = "good copy returns late"
)

func lastCutKind(r random) cutKinds { return pick(r, cutExcess, cutExcess, cutLate, 0, 0, 0, 0, 0, 0) }

// mayLoseWrites ends a third of the runs with a lossyCut. The cluster must be at rest.
func (w *world) mayLoseWrites() {
	r := newRandom(w.shape.seed, lastCutConcern)
	kind := lastCutKind(r)
	if kind&^w.inject.without == 0 || w.inject.without&cutData != 0 || len(w.newestState().Volumes) == 0 {
		return
	}
	if g := w.operator.grouper; g != nil { // a rollback would change what the overwriters have read
		g.awaitRollback()
	}
	w.operator.paused = true
	c := &lossyCut{late: kind == cutLate, commanded: map[raid.VolumeID]bool{},
		powerCut: powerCut{w: w, rnd: r, off: w.hosts, image: !w.shape.features.has(featCaches)}}
	c.windowNs = c.drawWindow()
	c.allowForCaches()
	for _, s := range pick(r, w.clients...).sessions {
		if v := w.newestState().Slot(s.vol.slot); v != nil {
			c.volumes = append(c.volumes, newOverwriter(s, v, !c.late))
		}
	}
	c.startCopies()
	for range 2 { // the older data must not be written in place during the lost seconds
		w.emptyJournals()
	}
	c.noteWipes()
	c.cutUnderLoad()
	c.followStatus()
	c.resumeChecks()
	c.audit()
	c.rereadSnapshots()
	c.checkCopies()
	for _, o := range c.volumes {
		o.rewrite()
	}
	c.outlastUpkeep()
	c.checkCopies()
	if c.needsScrub() {
		w.scrubVolumes()
	}
	w.rest()
	w.checks.everything()
	w.settleVolumesExcept(c.hasHoles)
}

// endHistory judges all that has happened before the cut.
func (c *lossyCut) endHistory() {
	w := c.w
	w.history.judge()
	w.history.cut, w.history.rolledBack = true, false
	w.history.each(func(v *volumeHistory) {
		v.losses = lossHistory{mapped: true, forced: true}
		// The judgement has added the origins of clones, which no list of snapshots contains.
		v.moments.all = slices.DeleteFunc(v.moments.all, func(x *moment) bool { return x.id == "" })
	})
	w.checks.paused = true
}

// resumeChecks takes what the disks hold at rest as the new basis of the invariants.
func (c *lossyCut) resumeChecks() {
	w := c.w
	w.awaitMigrations()
	w.awaitHealth()
	w.rest()
	clear(w.checks.shadows)
	w.checks.refounded(w.newestState())
	w.checks.paused, w.checks.origins = false, map[raid.VolumeID]raid.Seq{}
	for _, v := range w.newestState().Volumes {
		w.checks.origins[v.ID()], w.checks.committed[v.ID()] = w.commitAtRest(v.Data), []committedBatch{}
	}
	for _, disk := range w.newestState().Disks {
		if d := w.driverOf(disk.ID); d != nil {
			w.checks.afterDisk(d)
		}
	}
}

// hasHoles reports whether a volume or its origin has lost blocks, also in a map's free space.
func (c *lossyCut) hasHoles(v *membership.Volume) bool {
	if v == nil {
		return false
	}
	inherits := v.Origin != nil && c.hasHoles(c.w.newestState().Volume(v.Origin.Parent))
	found := c.w.surveyOf(v)
	lost := found.damaged || len(found.live) > 0
	return v.Data.Holes || (v.Data.Salvages > 0 && c.w.scrubOf(v.Data).Lost > 0) || lost || inherits
}

// hidesBlocks reports whether a disk may have blocks of a batch that no journal knows any more.
func (c *lossyCut) hidesBlocks() bool {
	return slices.ContainsFunc(c.data, func(d *hostDisk) bool {
		rebuilt := slices.ContainsFunc(c.w.checks.wiped, func(x wipe) bool { return x.disk == d })
		return d.unjournaled && !rebuilt
	})
}

// needsScrub reports whether bad blocks may remain until the scrub that the manual asks for.
func (c *lossyCut) needsScrub() bool {
	return c.w.history.exempt.when(unjournaledBlock, c.hidesBlocks())
}

func (c *lossyCut) cutUnderLoad() {
	w, r := c.w, c.rnd
	hosts, m := c.storageHosts(), w.newestState().Volumes[0].Data.Layout.M
	for _, v := range w.newestState().Volumes {
		m = min(m, v.Data.Layout.M)
	}
	if c.late {
		hosts = hosts[:1+r.IntN(m)]
	} else if r.chance(0.5) {
		hosts = hosts[:m+1]
	}
	for _, h := range hosts {
		c.data = append(c.data, h.disks...)
	}
	c.scheduleUpkeep()
	c.fillCaches()
	c.before = w.newestState().Clone()
	for _, o := range c.volumes {
		o.write()
	}
	cutNs := w.sched.nowNs + c.windowNs + us
	c.copyUntil(cutNs)
	w.runUntil(cutNs, nil)
	w.note("last power cut; the good copies return late: %t", c.late)
	for _, o := range c.volumes {
		o.cutNs, o.relinked = w.sched.nowNs, o.mayHaveRelinked()
	}
	c.countCutovers()
	c.switchOff()
	c.endHistory()
	for _, d := range c.data {
		d.unjournaled = false
		if c.late { // without the good copies, nothing could reveal a hole
			d.loseCache(loseAll, r)
		} else {
			d.loseCache(c.drawPattern(), r)
		}
	}
	w.sleep(second)
	order := c.shuffled(w.hosts)
	if c.late {
		w.count.hit(lateCopy)
		order = slices.Concat(hosts, slices.DeleteFunc(order, c.lostData))
		w.startInOrder(order[:len(order)/2+1], 0)
		w.sleep(lateBootNs)
		w.startInOrder(order, second)
	} else {
		w.count.hit(excessLost)
		w.startInOrder(order, 0)
	}
}

// followStatus runs the commands that status advises, until the cluster is healthy.
func (c *lossyCut) followStatus() {
	w := c.w
	for range 4 {
		if w.heals(5 * second) {
			return
		}
		leader := w.findProcess(func(p *process) bool { return p.node.Group().IsLeader() })
		if leader == nil {
			continue
		}
		for _, v := range report.Judge(leader.node.View(leader.now())).Volumes {
			if v.WentBack != nil && !c.commanded[v.ID] {
				c.force(leader, v.ID, v.WentBack)
			}
		}
	}
	limitNs := 20 * second
	if c.hidesBlocks() { // a resync retries a source's bad blocks for 40 s before it skips them
		limitNs += 40 * second
	}
	if !w.heals(limitNs) {
		w.failWithStatus("liveness: after the advised commands, " + cmp.Or(w.unhealed(), "health does not last"))
	}
}

// force runs clade volume force, and keeps the original side of a fork if that can be served.
func (c *lossyCut) force(p *process, vol raid.VolumeID, back *report.WentBack) {
	w := c.w
	preview := w.askAndWait(p, wire.AdminRequest{Kind: wire.KindPlanRewind, Vol: vol}).Rewind
	if preview == nil {
		return
	}
	w.note("operator: volume %d: %+v, preview %+v", vol, *back, *preview)
	if len(preview.Salvage) > 0 {
		preview.Disks = preview.Salvage
	}
	switch {
	case len(preview.Disks) == 0 && back.Forked() && w.originalMayBeSplit(w.newestState().Volume(vol).Data):
		for _, o := range c.volumes {
			if v := w.newestState().Volume(vol); o.s.vol.slot == v.Slot && v.Data.Layout.K <= v.Data.Layout.M {
				o.unknownNs = commitSpreadNs
			}
		}
	case len(preview.Disks) == 0:
		w.failWithStatus(fmt.Sprintf("volume %d: the advised command refuses: %s", vol, preview.Why))
	case c.late && !back.Forked():
		w.failWithStatus(fmt.Sprintf("volume %d: status advises old data, although a good copy is back", vol))
	}
	command := &membership.KeepSide{Vol: vol, LastActive: back.LastActive, Fork: back.Fork, Rewind: preview.Disks,
		Salvage: len(preview.Salvage) > 0}
	if reply := w.askAndWait(p, proposal(command.CommandType(), command)); reply.Err != "" {
		w.failWithStatus("the previewed command fails: " + reply.Err)
	}
	c.commanded[vol] = true
	w.count.hit("command after a power cut")
}

// originalMayBeSplit reports whether the original side of a fork may lack disks. A late disk keeps
// its newer writes, but others that it needs may have joined the restored side. One disk of a
// mirror needs no others, unless the volume is wider than its layout.
func (w *world) originalMayBeSplit(v *raid.Volume) bool {
	return w.history.exempt.when(splitOriginal, v.Layout.K > 1 || len(v.Members) > v.Layout.Width())
}
