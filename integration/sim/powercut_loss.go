package sim

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"clade/aoe/initiator"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// Some runs end with a power cut that redundancy does not cover. Seqs may then be reused, so the
// usual checks end before it. Each volume may need one command of an operator. Afterwards:
//
//   - If the disks of more than m hosts have lost writes, each sector has its value from before the
//     lost seconds, or one that was written during them. Only those blocks may be unreadable, and
//     whatever a block map no longer reaches. Once a map was salvaged, the written blocks may hold
//     anything. Older snapshots and sets are unchanged. See also powercut_upkeep.go.
//   - If the good copies have only returned late, only writes are lost whose commit too few disks
//     knew.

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
	commanded map[raid.VolumeID]bool
}

const lastCutConcern = "last power cut"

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
	w.history.judge()
	w.dropCloneOrigins()
	w.history.rolledBack, w.history.forked = true, true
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
	for range 2 { // the older data must not be written in place during the lost seconds
		w.emptyJournals()
	}
	c.noteWipes()
	c.cutUnderLoad()
	c.followStatus()
	for _, o := range c.volumes {
		o.mixed = c.mixesMoments(w.newestState().Slot(o.s.vol.slot))
		o.audit()
		o.rewrite()
	}
	c.rereadSnapshots()
	c.outlastUpkeep()
	if c.needsScrub() {
		w.scrubVolumes()
	}
	w.rest()
	w.checks.everything()
	w.settleVolumesExcept(c.hasHoles)
}

// dropCloneOrigins removes what the judgement has added to the keepers' snapshots. These moments
// have no ids, so no list of snapshots contains them.
func (w *world) dropCloneOrigins() {
	for _, k := range w.operator.keepers {
		if v := w.newestState().Slot(k.slot); v != nil {
			m := &w.history.volume(k.slot, uint64(v.ID())).moments
			m.all = slices.DeleteFunc(m.all, func(x *moment) bool { return x.id == "" })
		}
	}
}

// hasHoles reports whether a volume or its origin has lost blocks, also in a map's free space.
func (c *lossyCut) hasHoles(v *membership.Volume) bool {
	if v == nil {
		return false
	}
	inherits := v.Origin != nil && c.hasHoles(c.w.newestState().Volume(v.Origin.Parent))
	unreadable := slices.ContainsFunc(c.volumes, func(o *overwriter) bool {
		return o.s.vol.slot == v.Slot && o.unreadable
	})
	return v.Data.Holes || (v.Data.Salvages > 0 && c.w.scrubOf(v.Data).Lost > 0) || unreadable || inherits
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

// mixesMoments reports whether the blocks of a volume, or of its origin, may be of different times.
func (c *lossyCut) mixesMoments(v *membership.Volume) bool {
	if v == nil { // a flattened clone may outlive its origin
		return false
	}
	inherits := v.Origin != nil && c.mixesMoments(c.w.newestState().Volume(v.Origin.Parent))
	return v.Data.Salvages > 0 || c.hidesBlocks() || inherits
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
	for _, o := range c.volumes {
		o.write()
	}
	w.sleep(c.windowNs + us)
	w.note("last power cut; the good copies return late: %t", c.late)
	c.switchOff()
	for _, o := range c.volumes {
		o.cutNs = w.sched.nowNs
	}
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
		w.count.hit("good copy returns late")
		order = slices.Concat(hosts, slices.DeleteFunc(order, c.lostData))
		w.startInOrder(order[:len(order)/2+1], 0)
		w.sleep(lateBootNs)
		w.startInOrder(order, second)
	} else {
		w.count.hit("more than m caches lost")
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

// rereadSnapshots has the keepers and the grouper check everything again that they have read.
func (c *lossyCut) rereadSnapshots() {
	w, s := c.w, c.w.newestState()
	var pending []*moment
	for _, k := range w.operator.keepers {
		if v := s.Slot(k.slot); v != nil {
			h := w.history.volume(k.slot, uint64(v.ID()))
			h.losses.rewound = !c.late
			for _, x := range h.moments.all {
				x.gone, x.recheck = x.gone && !x.doomed, true // a deleted one may have returned
				pending = append(pending, x)
			}
		}
	}
	g := w.operator.grouper
	for _, set := range s.Groups.Sets {
		if x := g.captures[set.ID]; x != nil && x.sound {
			x.read, x.sound = [membersMax]bool{}, false
			g.unread = append(g.unread, x)
		}
	}
	done := func() bool {
		return (g == nil || len(g.unread) == 0) &&
			!slices.ContainsFunc(pending, func(x *moment) bool { return x.recheck && !x.unreadable && !x.doomed })
	}
	mixed := slices.ContainsFunc(s.Volumes, c.mixesMoments)
	w.operator.paused = false
	if !w.runUntil(w.sched.nowNs+5*second, done) && !w.history.exempt.when(lostMap, mixed) {
		w.fail("snapshots cannot be read after the power cut")
	}
	w.operator.paused = true
}

// overwriter is the load and the oracle of one volume during a lossyCut. It has one write open.
type overwriter struct {
	w       *world
	rnd     random
	s       *session
	before  []byte // the whole volume
	writes  []*ledgerEntry
	cutNs   int64 // 0 until then
	mapped  bool
	mayLose bool // its writes
	mixed   bool // see mixesMoments

	unknownNs int64 // writes of this time before the cut may be lost in any case
	hot       bool  // it writes one place without a pause

	unreadable bool // some of its blocks, after the cut
}

// newOverwriter writes some older data, and reads the volume.
func newOverwriter(s *session, v *membership.Volume, mayLose bool) *overwriter {
	w := s.c.w
	o := &overwriter{w: w, rnd: newRandom(w.shape.seed, fmt.Sprint("overwriter", v.Slot)), s: s,
		before: make([]byte, v.SizeBytes()), mapped: v.Pool != nil, mayLose: mayLose, unknownNs: commitKnownNs}
	s.close() // the slot may have had another volume
	for range 4 {
		s.begin(s.writeOf(o.choosePlace(64), 64))
	}
	o.awaitAnswers()
	op := &initiator.Op{Kind: initiator.OpRead, Data: o.before}
	s.begin(op)
	if o.awaitAnswers(); op.Err != nil {
		w.fail("slot %d cannot be read: %v", v.Slot, op.Err)
	}
	o.hot = !mayLose && o.rnd.chance(0.3)
	return o
}

// awaitAnswers ignores other sessions, whose volume may have been deleted.
func (o *overwriter) awaitAnswers() { o.w.idleExcept(func(s *session) bool { return s != o.s }) }

// choosePlace returns a sector near one of a few places, or any.
func (o *overwriter) choosePlace(sectors uint64) uint64 {
	last := uint64(len(o.before))/sectorBytes - sectors
	if o.rnd.chance(0.5) {
		return o.rnd.Uint64N(last)
	}
	return last/4*o.rnd.Uint64N(4) + o.rnd.Uint64N(64)
}

func (o *overwriter) write() {
	if o.cutNs != 0 {
		return
	}
	e := &ledgerEntry{sectors: pick[uint64](o.rnd, 1, 8, 8, 16), sentNs: o.w.sched.nowNs, ackedNs: forever}
	if o.rnd.chance(0.03) {
		e.sectors = streamSectors
	}
	e.lba = o.choosePlace(e.sectors) &^ pick[uint64](o.rnd, 0, sectorsEach-1)
	pauseNs := o.rnd.delay(40 * ms)
	if o.hot {
		e.lba, e.sectors, pauseNs = 0, sectorsEach, 8*ms
	}
	op := o.s.writeOf(e.lba, e.sectors)
	e.value = o.valueIn(op.Data, e.lba)
	o.writes = append(o.writes, e)
	o.s.then = func() {
		if op.Err == nil {
			e.ackedNs = o.w.sched.nowNs
		}
		o.w.sched.after(pauseNs, o.write)
	}
	o.s.begin(op)
}

func (o *overwriter) valueIn(sector []byte, lba uint64) uint64 {
	return readSector(sector, uint64(position(o.s.vol.slot)), lba)
}

// allowed returns the values that a sector may have.
func (o *overwriter) allowed(lba uint64) []uint64 {
	values := []uint64{o.valueIn(o.before[lba*sectorBytes:], lba)}
	for _, e := range o.writes {
		switch {
		case lba < e.lba || lba >= e.lba+e.sectors:
		case !o.mayLose && e.ackedNs < o.cutNs-o.unknownNs:
			values = []uint64{e.value}
		default:
			values = append(values, e.value)
		}
	}
	return values
}

// audit reads the whole volume.
func (o *overwriter) audit() {
	o.s.close() // a rewind fences the hosts
	o.awaitAnswers()
	if o.check(0, uint64(len(o.before))/sectorBytes) == nil {
		return
	}
	o.unreadable = true
	for lba := uint64(0); lba < uint64(len(o.before))/sectorBytes; lba += sectorsEach {
		if err := o.check(lba, sectorsEach); err != nil && (!o.wrote(lba) || !o.mayLose) && !o.mayLoseMap() {
			o.w.fail("slot %d: the power cut has made sector %d unreadable: %v", o.s.vol.slot, lba, err)
		}
	}
}

// rewrite replaces the last blocks that were written before the cut, as a file system's repair
// would. They are read back only after all writes, which shows if two of them share a place.
func (o *overwriter) rewrite() {
	const blocks = 8
	var written []*initiator.Op
	for _, e := range o.writes[max(0, len(o.writes)-blocks):] {
		op := o.s.writeOf(e.lba-e.lba%sectorsEach, sectorsEach)
		o.run(op)
		if op.Err != nil && (!o.unreadable || !o.mayLoseMap()) {
			o.w.fail("slot %d: after the power cut, sector %d cannot be written: %v", o.s.vol.slot, op.LBA, op.Err)
		}
		written = slices.DeleteFunc(written, func(x *initiator.Op) bool { return x.LBA == op.LBA })
		if op.Err == nil {
			written = append(written, op)
		}
	}
	for _, write := range written {
		read := o.s.readOf(write.LBA, sectorsEach)
		if o.run(read); read.Err != nil || !bytes.Equal(read.Data, write.Data) {
			o.w.fail("slot %d: sector %d lacks a write from after the power cut: %v", o.s.vol.slot, read.LBA, read.Err)
		}
	}
}

// run completes a request that may fail.
func (o *overwriter) run(op *initiator.Op) {
	o.s.audited = true
	o.s.begin(op)
	o.awaitAnswers()
	o.s.audited = false
}

// wrote reports whether the block of a sector was written during the lost seconds.
func (o *overwriter) wrote(lba uint64) bool {
	lba -= lba % sectorsEach
	return slices.ContainsFunc(o.writes, func(e *ledgerEntry) bool {
		return e.lba < lba+sectorsEach && lba < e.lba+e.sectors
	})
}

func (o *overwriter) mayLoseMap() bool {
	return o.w.history.exempt.when(lostMap, o.mapped && o.mixed)
}

// check reads some sectors, and fails the run if one has a wrong value.
func (o *overwriter) check(first, sectors uint64) error {
	op := o.s.readOf(first, sectors)
	o.run(op)
	salvaged := o.w.newestState().Slot(o.s.vol.slot).Data.Salvages > 0
	for lba := first; lba < first+sectors && op.Err == nil; lba++ {
		if salvaged && o.wrote(lba) && o.mayLoseMap() {
			continue // the map may name a new place for the block, which its data has not reached
		}
		value, allowed := o.valueIn(op.Data[(lba-first)*sectorBytes:], lba), o.allowed(lba)
		if !slices.Contains(allowed, value) {
			o.w.fail("slot %d: after the power cut, sector %d has %s, but must have one of: %s",
				o.s.vol.slot, lba, valueName(value), valueNames(allowed))
		}
	}
	return op.Err
}
