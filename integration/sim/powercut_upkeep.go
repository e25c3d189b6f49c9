package sim

import (
	"bytes"
	"cmp"
	"slices"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// The background work of a block map touches old data, so the last power cut interrupts some:
// defragmenting, and taking and deleting snapshots. The same work follows the salvage, and must
// destroy nothing further.

// usualDurableNs returns core.Options.DurableNs for the ordinary part of a run. It is short, so
// that deletions and moves still advance between faults.
func (s *shape) usualDurableNs() int64 {
	if s.defragments() && s.seed%2 == 1 {
		return 10 * ms
	}
	return 0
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
	if w.cacheNs == 0 {
		return
	}
	leadNs := 2 * w.cacheNs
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

func (o *overwriter) volume() *membership.Volume { return o.w.newestState().Slot(o.s.vol.slot) }

func (o *overwriter) moments() *moments {
	v := o.volume()
	return &o.w.history.volume(v.Slot, uint64(v.ID())).moments
}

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
		o.checkCounted(want)
		for range o.moments().all {
			o.deleteSnapshot()
		}
		o.awaitUpkeep()
		o.defragment()
		o.awaitUpkeep()
		for range 16 {
			i := o.rnd.IntN(len(want))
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

// checkCounted demands that the owner's figures cover the unreadable blocks. A clone's may be its
// origin's, and an owner without the map's head or table reports only lost rows.
func (o *overwriter) checkCounted(blocks [][]byte) {
	v := o.volume()
	view := o.w.poolOwner(v)
	if view == nil || v.Origin != nil || view.Status.Scrub.Left > 0 {
		return
	}
	unreadable := uint64(len(slices.DeleteFunc(slices.Clone(blocks), func(b []byte) bool { return b != nil })))
	counted := view.Map.Blocks.Space().Unreadable + view.Status.Scrub.Lost*uint64(v.Data.Layout.K)
	if unreadable > counted {
		o.w.fail("slot %d: %d blocks are unreadable, and status counts %d", v.Slot, unreadable, counted)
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
