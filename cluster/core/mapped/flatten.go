package mapped

import (
	"errors"

	"clade/membership"
	"clade/raid"
	"clade/raid/blockmap"
)

// Flattener makes a clone's map follow the replicated state: it copies the inherited blocks while
// the origin is flattening, and discards the copies when the flatten is cancelled. The map's head
// has the progress, so each owner resumes where the last one stopped.
type Flattener struct {
	node *Node
	v    *Volume

	cond       FlattenConditions
	jobs       int   // steps or a cancellation that the map has
	retryNs    int64 // after an error: no job before then
	committed  bool  // the last step has
	durableNs  int64 // from then on, no drive can lose a step. Until then, the clone needs its origin
	proposedNs int64
	stuckNs    int64 // since when it has lacked space that the disks cannot give; 0: it has not
	copiesNone bool  // the clone has overwritten all of its parent's data
}

// FlattenConditions is what the node knows about the surroundings of a clone.
type FlattenConditions struct {
	AncestorsHealthy bool // so the copied blocks are not the last ones
	Paused           bool // another volume needs the remaining space
	DisksFull        bool // the pool cannot grow at all
}

const (
	flattenJobs    = 4
	flattenRetryNs = 250 * ms
	// flattenMargin is the most blocks that half of those steps can take, plus some for hosts.
	flattenMargin = 2*fullBlocks + flattenJobs/2*(flattenStepBlocks+12)
	// flattenStuckNs is how long a flatten waits on full disks before it gives way.
	flattenStuckNs = 10 * second
	// flattenStepBlocks is about what one step copies.
	flattenStepBlocks = 128
)

// copying reports whether blocks remain to be copied. An independent origin has some only if a
// recovery has combined it with an older map.
func (f *Flattener) copying() bool {
	o := f.v.Conf.Origin
	return o != nil && o.State != membership.Linked && f.v.Map.Origin.inherits()
}

// copied returns how many blocks of the origin an unfinished flatten has passed.
func (f *Flattener) copied() uint64 {
	if p, _ := f.v.Map.Blocks.Clone.Progress(); p.Done < p.Blocks {
		return p.Done
	}
	return 0
}

// Unfinished reports whether the volume is being flattened, or has copies left to discard.
func (f *Flattener) Unfinished() bool { return f.copying() || f.copied() > 0 }

// starved reports whether the pool must grow before the next step. A flatten leaves a tenth of the
// pool to hosts, so it never makes the volume short of space, which would delete snapshots.
func (f *Flattener) starved() bool {
	r := f.v.Map.Blocks.Space()
	return f.copying() && !f.copiesNone && r.Free < r.Pool/10+flattenMargin
}

// window returns how many steps may be in flight.
func (f *Flattener) window() int {
	if r := f.v.Map.Blocks.Space(); r.Free < r.Pool/10+2*flattenMargin {
		return flattenJobs / 2
	}
	return flattenJobs
}

// poolWant adds a flatten's needs to what the pool wants anyway.
func (f *Flattener) poolWant(w PoolWant) PoolWant {
	r := f.v.Map.Blocks.Space()
	if !f.copying() || (w.MostMiB == 0 && !f.starved()) {
		return w
	}
	p, _ := f.v.Map.Blocks.Clone.Progress()
	rest := (p.Blocks - p.Done + flattenMargin) * raid.BlockBytes >> 20
	reserve := (rest+r.Pool*raid.BlockBytes>>20)/8 + 1
	return PoolWant{MostMiB: max(w.MostMiB, rest+reserve), Urgent: w.Urgent || f.starved(),
		Optional: w.MostMiB == 0 || r.Free >= r.Pool/12}
}

// step starts the jobs that are due.
func (f *Flattener) step() {
	v, clone := f.v, &f.v.Map.Blocks.Clone
	o := v.Conf.Origin
	p, known := clone.Progress()
	switch {
	case o == nil || !known || f.node.now < f.retryNs || v.front.HandingOff():
	case p.Done >= p.Blocks && !o.Pins():
	case f.committed && f.node.now < f.durableNs:
	case f.committed:
		f.propose(&membership.Flattened{Vol: v.ID, Epoch: v.Epoch})
	case p.Done >= p.Blocks: // a step that has nothing to copy confirms that the last one has committed
		if f.jobs == 0 {
			f.run(clone.Flatten, nil)
		}
	case o.State == membership.Linked:
		if p.Done > 0 && f.jobs == 0 && f.mayDiscard() {
			f.run(clone.CancelFlatten, nil)
		}
	default:
		for f.jobs < f.window() && !f.cond.Paused && !f.starved() && !v.Owner.Crowded() {
			end, ok := f.node.Scheduler.BeginTransfer(f.node.now, flattenStepBlocks)
			if !ok {
				return
			}
			f.run(clone.Flatten, end)
		}
	}
}

// run gives the map a job. end, which may be nil, tells the throttle when the job has ended.
func (f *Flattener) run(job func(token uint64), end func(nowNs int64)) {
	f.jobs++
	f.v.Map.Ask(func(_ *blockmap.Keeper, token uint64) { job(token) }, func(r blockmap.Result) {
		if end != nil {
			end(f.node.now)
		}
		f.jobs--
		if r.Err != nil {
			f.retryNs = f.node.now + flattenRetryNs
		}
		if !f.committed && r.Err == nil && !r.More {
			f.committed, f.durableNs = true, f.node.now+f.node.DurableNs
		}
		f.step()
	})
}

// propose proposes a command, once a second at most. It reports whether it did.
func (f *Flattener) propose(c membership.Body) bool {
	if f.proposedNs != 0 && f.node.now-f.proposedNs < second {
		return false
	}
	f.proposedNs, f.node.Wants.Commands = f.node.now, append(f.node.Wants.Commands, c)
	return true
}

// mayDiscard reports whether the ancestors can still supply every block that was copied. That takes
// a reply of the parent, because after a recovery the state may name a snapshot that is gone. After
// the salvage of an ancestor, its blocks may differ from the copies, or be lost.
func (f *Flattener) mayDiscard() bool {
	if f.v.Conf.OriginSalvages() > 0 {
		return false
	}
	o := &f.v.Map.Origin
	r := o.report()
	readable := r != nil && o.answeredNs != 0 && !r.Missing && !r.Silent && !r.Unreadable
	return readable && f.cond.AncestorsHealthy
}

// expendable reports whether the volume holds copied blocks that can give way to hosts' writes.
func (f *Flattener) expendable() bool {
	return f.v.Conf.Origin.Pins() && f.copied() > 0 && f.mayDiscard()
}

// giveWay cancels the flatten for lack of space. log gets the reason.
func (f *Flattener) giveWay(why string, log func(string)) {
	o := f.v.Conf.Origin
	if o.State == membership.Flattening &&
		f.propose(&membership.Flatten{Vol: f.v.ID, Changes: o.Changes, Cancel: true, OutOfSpace: true}) {
		log("cancelling its flatten: " + why)
	}
}

// Follow takes the current conditions, and cancels a flatten that full disks have stopped.
func (f *Flattener) Follow(cond FlattenConditions, log func(string)) {
	f.cond = cond
	switch {
	case !cond.DisksFull || !f.starved():
		f.stuckNs = 0
	case f.stuckNs == 0:
		f.stuckNs = f.node.now
	case f.node.now-f.stuckNs > flattenStuckNs && f.mayDiscard():
		f.giveWay("the disks have no space for the rest", log)
	}
}

// flatten executes an operator's request to start or cancel a flatten.
func flatten(c *snapshotCall) {
	o := c.v.Conf.Origin
	switch {
	case o == nil:
		c.end(nil, errors.New("it is not a clone, so there is nothing to flatten"))
	case c.q.Cancel && !o.Pins():
		c.end(nil, errors.New("its flatten has completed, so it cannot be cancelled"))
	case c.q.Cancel && o.State == membership.Flattening && c.v.Conf.OriginSalvages() > 0:
		c.end(nil, errors.New("its flatten cannot be cancelled: a volume that it inherits from was salvaged, "+
			"and may no longer have the blocks that were copied"))
	case !o.Pins(), c.q.Cancel && o.State == membership.Linked && !o.OutOfSpace,
		!c.q.Cancel && o.State == membership.Flattening:
		c.end(c.reply(), nil)
	case c.q.Cancel || !thinBase(c.node.Known.State, c.v.Conf):
		proposeFlatten(c, o)
	default:
		checkFlatten(c, func() { proposeFlatten(c, o) })
	}
}

func proposeFlatten(c *snapshotCall, o *membership.Origin) {
	if c.req.DryRun {
		c.end(c.reply(), nil)
		return
	}
	c.node.Wants.Commands = append(c.node.Wants.Commands,
		&membership.Flatten{Vol: c.v.ID, Changes: o.Changes, Cancel: c.q.Cancel})
	c.when(func() bool { return c.v.Conf.Origin != o }, func() {
		c.m.upkeep.lookedNs = 0
		flatten(c)
	})
}
