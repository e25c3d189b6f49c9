package sim

import (
	"bytes"
	"cmp"
	"slices"

	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/membership/plan"
	"clade/raid"
)

// The background work of a block map touches old data, so the last power cut interrupts some:
// defragmenting, taking and deleting snapshots, and also migrations. The same work follows the
// salvage, and must destroy nothing further.

// usualDurableNs returns core.Options.DurableNs for the ordinary part of a run. It is short, so
// that deletions and moves still advance between faults.
func (s *shape) usualDurableNs() int64 {
	if s.defragments() && s.seed%2 == 1 {
		return 10 * ms
	}
	return 0
}

// settleNs returns owner.Config.SettleNs. Most runs are too short for the default, which those with
// lost caches keep.
func (s *shape) settleNs() int64 {
	if s.features.has(featCuts) {
		return 0
	}
	return pick(newRandom(s.seed, "settle"), 1, 50*ms, 300*ms)
}

func (w *world) durableNs() int64 { return cmp.Or(w.cacheNs, w.shape.usualDurableNs()) }

// allowForCaches restarts the nodes, which then wait for as long as the drives will ignore flushes.
func (c *lossyCut) allowForCaches() {
	w := c.w
	mapped := func(v *membership.Volume) bool { return v.Pool != nil }
	if c.late || !slices.ContainsFunc(w.newestState().Volumes, mapped) {
		return
	}
	w.cacheNs = c.windowNs + 10*ms
	c.switchOff()
	w.startInOrder(w.hosts, 0)
	w.awaitHealth()
}

// scheduleUpkeep starts background work at random times, so that any of its stages may be in the
// lost seconds. It returns when these are to begin.
func (c *lossyCut) scheduleUpkeep() {
	w := c.w
	if c.late {
		return
	}
	leadNs := 2 * w.cacheNs
	if aheadNs := pick(c.rnd, 0, 0, us, cutoverNs); aheadNs > 0 {
		leadNs = max(leadNs, aheadNs)
		w.sched.after(leadNs-aheadNs+c.rnd.Int64N(c.windowNs), c.migrate)
	}
	for _, o := range c.volumes {
		if !o.mapped {
			continue
		}
		for _, start := range []func(){o.defragment, o.deleteSnapshot, o.deleteSnapshot} {
			w.sched.after(c.rnd.Int64N(leadNs+c.windowNs), start)
		}
		if c.rnd.chance(0.5) {
			w.sched.after(leadNs+c.rnd.Int64N(c.windowNs), o.createSnapshot)
		}
	}
	w.sleep(leadNs)
}

// cutoverNs is the time from the start of a migration to its cutover, if that waits for the copy.
const cutoverNs = 6*second + 100*ms

// migrate moves a shard of some volume to another disk, if there is one that can take it.
func (c *lossyCut) migrate() {
	s := c.w.newestState()
	for i := 0; s != nil && i < 20; i++ {
		v, to := pick(c.rnd, s.Volumes...), pick(c.rnd, s.Disks...).ID
		from := pick(c.rnd, v.Data.Disks()...)
		move := &membership.VolumeMove{Vol: v.ID(), Disks: v.Data.Disks().Without(from).With(to)}
		if _, err := plan.DryRun(s, move); err == nil && v.Data.Member(to) == nil {
			c.w.note("operator: %s", move.Text(s))
			c.w.ownerOf(v.Data).ask(proposal(move.CommandType(), move), func(wire.AdminReply) {})
			return
		}
	}
}

const lostCutover = "cutover in the lost seconds"

func (c *lossyCut) countCutovers() {
	for _, v := range c.w.newestState().Volumes {
		if v.Data.Moved > c.before.Volume(v.ID()).Data.Moved {
			c.w.count.hit(lostCutover)
		}
	}
}

// awaitMigrations demands that the migrations which have begun complete.
func (w *world) awaitMigrations() {
	w.await("the migrations end", 60*second, func() bool {
		return !slices.ContainsFunc(w.newestState().Volumes, func(v *membership.Volume) bool {
			return v.Choice.Busy() || v.Planned != nil || len(v.Data.Dests) > 0
		})
	})
}

func (o *overwriter) volume() *membership.Volume { return o.w.newestState().Slot(o.s.vol.slot) }

func (o *overwriter) history() *volumeHistory {
	return o.w.history.volume(o.s.vol.slot, uint64(o.volume().ID()))
}

func (o *overwriter) moments() *moments { return &o.history().moments }

// ask sends a request to the volume's owner, which may refuse it.
func (o *overwriter) ask(q wire.SnapshotRequest) {
	if p := o.w.ownerOf(o.volume().Data); p != nil {
		p.ask(wire.AdminRequest{Kind: "snapshot", Vol: o.volume().ID(), Snapshot: &q}, func(r wire.AdminReply) {
			o.w.note("slot %d: %s %s: %q", o.s.vol.slot, q.Op, q.Name, r.Err)
		})
	}
}

func (o *overwriter) defragment() { o.ask(wire.SnapshotRequest{Op: wire.SnapshotDefragment}) }

func (o *overwriter) createSnapshot() {
	if !o.w.shape.features.has(featGroup) { // the grouper knows all snapshots of its members
		o.ask(wire.SnapshotRequest{Op: wire.SnapshotCreate, Name: "in the lost seconds"})
	}
}

func (o *overwriter) deleteSnapshot() {
	left := slices.DeleteFunc(slices.Clone(o.moments().all), func(x *moment) bool { return x.doomed })
	if len(left) > 0 {
		x := pick(o.rnd, left...)
		x.doomed = true
		o.ask(wire.SnapshotRequest{Op: wire.SnapshotDelete, Name: x.name, ID: x.id})
	}
}

// blocks returns the volume's contents, with nil for the blocks that are unreadable.
func (o *overwriter) blocks() [][]byte {
	whole := o.s.readOf(0, uint64(len(o.before))/sectorBytes)
	o.run(whole)
	blocks := slices.Collect(slices.Chunk(whole.Data, raid.BlockBytes))
	for i := 0; whole.Err != nil && i < len(blocks); i++ {
		op := o.s.readOf(uint64(i)*sectorsEach, sectorsEach)
		if o.run(op); op.Err == nil {
			blocks[i] = op.Data
		} else {
			blocks[i] = nil
		}
	}
	return blocks
}

// outlastUpkeep deletes the snapshots of the salvaged volumes, defragments them, and allocates the
// space that this has freed. Every block that was readable must keep its contents.
func (c *lossyCut) outlastUpkeep() {
	w := c.w
	for _, o := range c.volumes {
		if !o.mapped || o.volume().Data.Salvages == 0 {
			continue
		}
		want := o.blocks()
		for range o.moments().all {
			o.deleteSnapshot()
		}
		o.awaitUpkeep()
		o.defragment()
		o.awaitUpkeep()
		for range 16 {
			i := max(o.rnd.IntN(len(want)), int(o.firstSector()/sectorsEach))
			op := o.s.writeOf(uint64(i)*sectorsEach, sectorsEach)
			if o.run(op); op.Err == nil {
				want[i] = op.Data
			}
		}
		for i, got := range o.blocks() {
			if want[i] != nil && !bytes.Equal(got, want[i]) {
				w.fail("slot %d: block %d has changed after the salvage; readable: %t", o.s.vol.slot, i, got != nil)
			}
		}
		w.count.hit("salvaged map outlasts its upkeep")
	}
}

// checkCounted demands that status soon counts all unreadable blocks. Those that a clone inherits
// count for its parent.
func (o *overwriter) checkCounted(blocks [][]byte) {
	unreadable, counted := uint64(0), uint64(0)
	for i, data := range blocks {
		if data == nil && !o.inheritsLoss(uint64(i)) {
			unreadable++
		}
	}
	for untilNs := o.w.sched.nowNs + 30*second; counted < unreadable; o.w.sleep(250 * ms) {
		if o.w.sched.nowNs > untilNs {
			o.w.fail("slot %d: %d blocks are unreadable, and status counts %d", o.s.vol.slot, unreadable, counted)
		}
		p, mv := o.w.ownerOf(o.volume().Data), o.volume()
		for _, v := range report.Judge(p.node.View(p.now())).Volumes {
			if v.ID == mv.ID() {
				counted = v.Scrub.Lost * uint64(mv.Data.Layout.K)
			}
			if v.ID == mv.ID() && v.Space != nil {
				counted += v.Space.LostBytes / raid.BlockBytes
			}
		}
	}
	if unreadable > 0 {
		o.w.count.hit("status counts lost blocks")
	}
}

// awaitUpkeep waits until the volume frees and moves no blocks. Lost blocks may stop that work.
func (o *overwriter) awaitUpkeep() {
	o.w.sleep(second)
	o.w.runUntil(o.w.sched.nowNs+second+4*o.w.cacheNs, func() bool {
		view := o.w.poolOwner(o.volume())
		return view != nil && !view.Space.Deleting && !view.Space.Sweep.Defragment.Running
	})
}
