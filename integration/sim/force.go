package sim

import (
	"slices"

	"clade/aoe/initiator"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// forcer removes more disks than a volume's layout tolerates, and plays the operator who follows
// the preview of clade volume force. Some discarded disks later return unchanged; the others are
// replaced with empty disks.
type forcer struct {
	w      *world
	rnd    random
	taken  []*hostDisk // the disks that are currently removed
	forced int
	asking bool
	over   bool
}

// losses is the safety phase of a run that loses disks permanently.
func (w *world) losses() {
	f := &forcer{w: w, rnd: newRandom(w.shape.seed, "force")}
	w.sleep(f.rnd.between(100, 1500) * ms)
	if w.shape.features.has(featMapped) {
		w.prolong()
	}
	f.look()
	for again := true; again; again = f.forced < 3 && f.rnd.chance(0.35) {
		// A block map is most likely to survive if it does not change while a disk is stale.
		if w.shape.features.has(featMapped) && f.rnd.chance(0.6) {
			w.operator.paused, w.inject.calm = true, true
			w.sleep(second) // until the hosts' blocks are allocated
		}
		f.strike()
		if w.operator.paused {
			w.operator.paused, w.inject.calm = false, false
		}
		w.sleep(f.rnd.between(1, 3000) * ms)
	}
	w.inject.stop()
	w.heal()
	for _, d := range slices.Clone(f.taken) {
		f.restore(d)
	}
	w.refilled(f)
}

// strike removes a volume's disks until too few are in sync. It starts with disks whose loss the
// volume tolerates, so that those are stale by the time the others fail.
func (f *forcer) strike() {
	w := f.w
	s := w.newestState()
	if s == nil || len(s.Volumes) == 0 {
		return
	}
	slot := pick(f.rnd, s.Volumes...).Slot
	volume := func() *raid.Volume {
		if s := w.newestState(); s != nil && s.Slot(slot) != nil {
			return s.Slot(slot).Data
		}
		return nil
	}
	v := s.Slot(slot).Data
	disks := v.Disks()
	order := f.rnd.Perm(len(disks))
	behind := f.rnd.IntN(v.Layout.M + 1)
	if v.Layout.K == 1 || w.operator.paused { // otherwise nothing would be left
		behind = max(behind, 1)
	}
	for _, i := range order[:min(behind, len(order)-1)] {
		f.take(disks[i])
		w.sleep(f.rnd.delay(300 * ms))
	}
	w.sleep(f.rnd.delay(second))
	if v = volume(); v == nil {
		return
	}
	var gone raid.DiskSet
	in := v.InSync()
	for _, i := range f.rnd.Perm(len(in)) {
		if (!v.EveryExtentKeeps(in.Minus(gone)) && f.rnd.chance(0.8)) || (len(in.Minus(gone)) == 1 && v.Layout.K > 1) {
			break
		}
		gone = gone.With(in[i])
		f.take(in[i])
		w.sleep(f.rnd.delay(100 * ms))
	}
	w.note("disks %v of slot %d are lost", gone, slot)
	w.count.hit("too many disks lost")
	for _, d := range slices.Clone(f.taken) { // the stale disks may return at any time
		if !gone.Has(d.id) {
			delay := f.rnd.delay(3 * second)
			if w.shape.features.has(featMapped) { // a rewind needs them
				delay /= 10
			}
			w.sched.after(delay, func() { f.giveBack(d) })
		}
	}
	w.sleep(f.rnd.delay(3 * second))
	if w.shape.features.has(featMapped) { // the other runs cover disks that return just in time
		w.runUntil(w.sched.nowNs+10*second, func() bool {
			now := volume()
			return now == nil || len(now.InSync().And(gone)) == 0
		})
	}
	for _, d := range slices.Clone(f.taken) {
		w.sched.after(f.rnd.delay(4*second), func() { f.restore(d) })
	}
}

// take pulls a disk out.
func (f *forcer) take(id raid.DiskID) {
	if d := f.w.called[id]; d != nil && d.id == id && !d.gate.gone {
		f.w.note("disk %d is pulled out", d.number)
		d.gone(true)
		f.taken = append(f.taken, d)
		notice := func() {
			if p := d.h.proc; d.gate.gone && p != nil && p.driver(d) != nil {
				p.driver(d).fail(errGone)
			}
		}
		if generation(f.w.shape.seed) >= genSpares && f.rnd.chance(0.7) { // reads fail before the node notices
			f.w.sched.after(f.rnd.delay(300*ms), notice)
			return
		}
		notice()
	}
}

// giveBack reinserts a disk with its contents unchanged.
func (f *forcer) giveBack(d *hostDisk) {
	if i := slices.Index(f.taken, d); i >= 0 {
		f.taken = slices.Delete(f.taken, i, i+1)
		f.w.note("disk %d is back", d.number)
		d.gone(false)
	}
}

// restore reinserts a lost disk, or replaces it with an empty one. A replacement waits until no
// volume lists the lost disk as in sync.
func (f *forcer) restore(d *hostDisk) {
	if !slices.Contains(f.taken, d) {
		return
	}
	if f.rnd.chance(0.3) {
		f.w.count.hit("lost disk returns")
		f.giveBack(d)
		return
	}
	if s := f.w.newestState(); s == nil || slices.ContainsFunc(s.Volumes, func(v *membership.Volume) bool { return v.Data.InSync().Has(d.id) }) {
		f.w.sched.after(f.rnd.delay(2*second), func() { f.restore(d) })
		return
	}
	f.w.count.hit("empty disk in a lost one's place")
	f.w.note("disk %d is empty", d.number)
	d.replace(blank(d))
	f.w.checks.forgetDisk(d)
	f.w.history.each(func(v *volumeHistory) { clear(v.losses.held) })
	f.giveBack(d)
}

// look checks the status periodically, and forces a volume that the missing disks have stopped.
func (f *forcer) look() {
	w := f.w
	if f.over {
		return
	}
	w.sched.after(f.rnd.between(100, 1500)*ms, f.look)
	s := w.newestState()
	if s == nil || f.asking || len(f.taken) == 0 {
		return
	}
	p := w.operator.anyone(s)
	if p == nil {
		return
	}
	status := report.Judge(p.node.View(p.now()))
	for i := range status.Volumes {
		c := f.order(&status.Volumes[i])
		if c == nil {
			continue
		}
		f.asking = true
		if w.shape.features.has(featMapped) {
			f.rewindOrForce(p, c, status.Volumes[i].Forcing)
		} else {
			f.force(p, c)
		}
		w.sched.after(operatorAgainNs, func() { f.asking = false })
		return
	}
}

func (f *forcer) force(p *process, c *membership.Force) {
	f.w.note("operator: volume %d continues without disks %v, old data %v, rewind to %v",
		c.Vol, c.Gone, c.OldData, c.Rewind)
	p.ask(proposal("force", c), func(r wire.AdminReply) {
		f.asking = false
		if r.Err != "" {
			f.w.note("operator: %s", r.Err)
			return
		}
		f.w.count.hit("volume forced")
		f.forced++
	})
}

// rewindOrForce is for volumes that have a block map, or may get one. They can use old data only by
// a rewind.
func (f *forcer) rewindOrForce(p *process, c *membership.Force, preview *membership.Forcing) {
	p.ask(wire.AdminRequest{Kind: wire.KindPlanRewind, Vol: c.Vol}, func(r wire.AdminReply) {
		if r.Rewind != nil && r.Rewind.Ver == c.Ver {
			c.Rewind = r.Rewind.Disks
		}
		c.OldData = len(c.Rewind) > 0
		f.w.sched.after(0, func() {
			if c.OldData || !preview.OldDataOnly {
				f.force(p, c)
				return
			}
			f.asking = false
			f.w.note("operator: volume %d cannot be rewound: %+v %s", c.Vol, r.Rewind, r.Err)
			f.giveBack(f.w.called[pick(f.rnd, c.Gone...)])
		})
	})
}

// order returns the operator's command for a volume with this status, or nil to keep waiting.
func (f *forcer) order(v *report.VolumeStatus) *membership.Force {
	g := v.Forcing
	away := func(d *hostDisk) bool { return g.Gone.Has(d.id) }
	switch {
	case g == nil || g.Needless || g.Rewinding || !slices.ContainsFunc(f.taken, away):
	case g.OldDataOnly && len(g.Missing) > 0 && f.w.shape.features.has(featMapped) && f.rnd.chance(0.9):
	case g.OldDataOnly && len(g.Behind) == 0: // "Bring one of them back"
		f.giveBack(f.taken[slices.IndexFunc(f.taken, away)])
	default:
		return &membership.Force{Vol: v.ID, Epoch: g.Epoch, Ver: g.Ver, Gone: g.Gone, OldData: g.OldDataOnly || f.rnd.chance(0.2)}
	}
	return nil
}

// refilled waits until all disks are resynced, reads the volumes, and then overwrites them
// completely. Afterwards no block may be lost.
func (w *world) refilled(f *forcer) {
	w.sleep(second)
	for _, c := range w.clients {
		c.stop()
	}
	w.await("all disks are filled", 120*second, func() bool { return len(f.taken) == 0 && w.stats.steps%16 == 0 && w.unfilled() == "" })
	f.over = true
	w.note("all disks are filled")
	if w.shape.features.has(featMapped) {
		return // see salvage
	}
	w.idle()
	w.history.each(func(v *volumeHistory) { v.losses.filled = true })
	for _, s := range w.clients[0].sessions {
		s.all(s.readOf)
	}
	w.idle()
	for _, s := range w.clients[0].sessions {
		s.all(s.writeOf)
	}
	w.idle()
	w.note("everything is written anew")
	w.history.each(func(v *volumeHistory) { v.losses.whole = true })
	w.scrubUntilWhole(func(*membership.Volume) bool { return true })
}

// scrubUntilWhole demands that a scrub finds no holes in the volumes that were restored.
func (w *world) scrubUntilWhole(restored func(*membership.Volume) bool) {
	whole := func() bool {
		return !slices.ContainsFunc(w.newestState().Volumes, func(v *membership.Volume) bool {
			return v.Data.Holes && restored(v)
		})
	}
	for range 6 {
		for _, mv := range w.newestState().Volumes {
			if p := w.ownerOf(mv.Data); p != nil {
				p.ask(wire.AdminRequest{Kind: "scrub", Vol: mv.Data.ID}, func(wire.AdminReply) {})
			}
		}
		if w.runUntil(w.sched.nowNs+10*second, whole) {
			return
		}
	}
	w.fail("a volume has holes although it was overwritten completely")
}

// idle waits until every request has been answered.
func (w *world) idle() { w.idleExcept(func(*session) bool { return false }) }

func (w *world) idleExcept(excused func(*session) bool) {
	waiting := func() *session {
		for _, c := range w.clients {
			for _, s := range c.sessions {
				if len(s.out) > 0 && !excused(s) {
					return s
				}
			}
		}
		return nil
	}
	if !w.runUntil(w.sched.nowNs+60*second, func() bool { return waiting() == nil }) {
		s := waiting()
		w.fail("initiator %d waits for %d answers, the first to a %s of lba %d, %d sectors, of which %d frames were sent", s.c.index, len(s.out), s.out[0].Kind,
			s.out[0].LBA, s.out[0].Sectors(), s.out[0].FramesSent)
	}
}

// unfilled names a volume that is not served or has a stale disk, or returns "".
func (w *world) unfilled() string {
	s := w.newestState()
	if s == nil {
		return "no process lives"
	}
	for _, v := range s.Volumes {
		if !v.Data.Active || len(v.Data.InSync()) < len(v.Data.Members) {
			return v.Name
		}
	}
	return ""
}

// all reads or writes the whole volume, a frame at a time.
func (s *session) all(do func(lba, sectors uint64) *initiator.Op) {
	each := uint64(s.c.w.sectorCount())
	for lba := uint64(0); lba < uint64(s.c.w.shape.volumes[position(s.vol.slot)].sizeMiB)<<20/sectorBytes; lba += each {
		s.begin(do(lba, each))
	}
}

func (s *session) readOf(lba, sectors uint64) *initiator.Op {
	return &initiator.Op{Kind: initiator.OpRead, LBA: lba, Data: make([]byte, sectors*sectorBytes)}
}
