package sim

import (
	"clade/cluster/core"
	"clade/membership"
	"clade/raid"
	"clade/store"
)

// invariants reads the invariants of A.4 from the state machines themselves: here those that owners and the replicated state show
// (I1, I2, I8), every few steps; in invariants_disk.go what disks show (I3, I5, I6, I11), after all their work; in invariants_held.go
// what must be where (I4, I7, I9, I12). I10 is the history's part.
type invariants struct {
	w         *world
	steps     int
	evictions evictionCheck
	commits   map[ownerKey]raid.Seq // highest commit point that the owner of an epoch ever had
	ended     map[ownerKey]raid.Seq // end of an epoch, as first recorded
	known     map[endKey]bool       // ranges that ended has
	batches   map[batchKey]*batch
	newest    map[raid.VolumeID]raid.Epoch       // with a batch
	appliedTo map[ownerKey]raid.Seq              // highest record of an epoch that any disk has applied
	committed map[raid.VolumeID][]committedBatch // by seq - origin - 1
	origins   map[raid.VolumeID]raid.Seq         // the commit point after a lossyCut; a salvage skips millions
	shadows   map[shadowKey]*shadow
	views     []store.VolumeView
	log       []store.LogRecord
	lying     []*shadow // not found out yet
	latest    []*membership.Volume
	attachGen map[diskIn]uint64 // the highest that any process has applied
	owners    map[ownerKey]ownerOf
	begun     map[raid.VolumeID]raid.Epoch // of a volume that was forced, or whose cluster was founded anew: the last epoch of before
	forcedIn  map[raid.VolumeID]raid.Epoch // the last epoch that began with too few disks
	wholeNs   map[raid.VolumeID]int64      // when all disks were in sync last
	wiped     []wipe                       // since the last power cut
	accused   raid.DiskSet                 // of lost writes, since then
	paused    bool                         // between a lossyCut and its recovery
}

type ownerKey struct {
	vol   raid.VolumeID
	epoch raid.Epoch
}

type batchKey struct {
	ownerKey
	seq raid.Seq
}

// endKey is a range of epochs that was looked at.
type endKey struct {
	vol raid.VolumeID
	raid.HistRange
}

// epochsMax is more than a volume has in a run. Those that a founding skips are nobody's.
const epochsMax = 1000

// ownerOf records which process is the owner of an epoch: there are never two.
type ownerOf struct {
	proc int
	term raid.Term
}

func newInvariants(w *world) *invariants {
	return &invariants{w: w, commits: map[ownerKey]raid.Seq{}, ended: map[ownerKey]raid.Seq{}, known: map[endKey]bool{}, batches: map[batchKey]*batch{}, newest: map[raid.VolumeID]raid.Epoch{},
		appliedTo: map[ownerKey]raid.Seq{}, committed: map[raid.VolumeID][]committedBatch{}, shadows: map[shadowKey]*shadow{},
		owners: map[ownerKey]ownerOf{}, forcedIn: map[raid.VolumeID]raid.Epoch{}, wholeNs: map[raid.VolumeID]int64{},
		attachGen: map[diskIn]uint64{}}
}

// diskIn is a disk's number in a cluster. A recovery starts a new cluster.
type diskIn struct {
	cluster membership.UUID
	disk    raid.DiskID
}

const (
	checkEverySteps = 8
	everythingEvery = 64 // of those
)

// afterStep checks everything after every few steps of any process. After an event it always checks the process's volumes: an epoch may be so short
// that it would be missed, and its batches be compared with the places of a later one.
func (c *invariants) afterStep(p *process, event bool) {
	if !p.judged() { // a node of a former cluster may do what it likes, but for serving
		c.oneServes()
		return
	}
	c.steps++
	c.follow(p.node.State())
	if cloner := c.w.operator.cloner; cloner != nil {
		cloner.follow(p.node.State())
	}
	due := c.steps%checkEverySteps == 0
	if g := c.w.operator.grouper; g != nil {
		g.afterStep(p, due)
	}
	if due || event {
		c.noSecondHistory(p)
		c.owner(p)
	}
	if due {
		c.oneServes()
		c.ends(p)
		c.w.stats.checks++
		if c.w.stats.checks%everythingEvery == 0 {
			c.everything()
		}
	}
}

// oneServes checks I8: at one instant at most one process finds its lease valid and the serving rule true for a volume. A stopped process counts,
// because it could go on at any moment.
func (c *invariants) oneServes() {
	if c.w.history.strict { // clocks that stand make leases worthless: disks are asked instead
		return
	}
	if c.w.history.exempt.when(twoHistories, c.w.history.apart) {
		return
	}
	seen := map[raid.VolumeID]int{}
	for _, h := range c.w.hosts {
		if h.proc == nil {
			continue
		}
		for _, o := range h.proc.node.Owners(h.proc.now()) {
			if !o.Serving {
				continue
			}
			if other := seen[o.Vol]; other != 0 {
				c.w.fail("I8: nodes %d and %d both may serve volume %d (epoch %d at node %d)", other, h.index+1, o.Vol, o.Epoch, h.index+1)
			}
			seen[o.Vol] = h.index + 1
		}
	}
}

// owner checks the volumes that a process owns.
func (c *invariants) owner(p *process) {
	for _, o := range p.node.Owners(p.now()) {
		k := ownerKey{o.Vol, o.Epoch}
		if old, ok := c.owners[k]; ok && old != (ownerOf{p.number, o.Term}) && !c.takeoverForgotten(k) {
			c.w.fail("volume %d epoch %d: process %d term %d and process %d term %d both own it", o.Vol, o.Epoch, old.proc, old.term, p.number, o.Term)
		}
		c.owners[k] = ownerOf{p.number, o.Term}
		if o.Status.State != raid.OwnerActive || o.Epoch < c.forcedIn[o.Vol] {
			continue
		}
		c.commits[k] = max(c.commits[k], o.Status.Commit)
		if end, closed := c.ended[k]; closed {
			c.closed(k, end)
		}
		c.ends(p)
		c.committedTo(p.node.State().Volume(o.Vol), o.Epoch, o.Status.Commit)
		c.waitSet(p, o)
	}
}

// takeoverForgotten reports whether an epoch may have a second owner, because system disks have
// lost the first one's Takeover. That owner must not have become active.
func (c *invariants) takeoverForgotten(k ownerKey) bool {
	_, wasActive := c.commits[k]
	return c.w.history.exempt.when(forgottenTakeover, !wasActive && c.w.count.counts[entriesLost] > 0)
}

// waitSet checks I1: commits wait for every disk that is in-sync according to Raft, in this node's state and in the newest one.
func (c *invariants) waitSet(p *process, o core.OwnerView) {
	w := raid.NewDiskSet(o.Status.Waiting...)
	for _, h := range c.w.hosts {
		if h.proc == nil || !h.proc.current() {
			continue
		}
		v := h.proc.node.State().Volume(o.Vol)
		// A node that lags may still list a disk that has been marked stale since: its Ver is older.
		own := p.node.State().Volume(o.Vol)
		if v == nil || v.Data.Epoch != o.Epoch || v.Data.Ver < own.Data.Ver || !v.Data.Active {
			continue
		}
		if in := v.Data.InSync(); !in.SubsetOf(w) {
			c.w.fail("I1: volume %d epoch %d: node %d waits for %v, node %d knows in-sync %v", o.Vol, o.Epoch, p.index+1, w, h.index+1, in)
		}
	}
}

// ends checks the ends of epochs that a process knows.
func (c *invariants) ends(p *process) {
	for _, v := range p.node.State().Volumes {
		if v.Data.LastActive < c.forcedIn[v.ID()] { // a rewind has changed the ends that it knows
			continue
		}
		for _, r := range v.Data.Hist {
			if k := (endKey{v.ID(), r}); !v.Data.Unsure && !c.known[k] { // an unsure volume's history is about to be written anew
				c.known[k] = true
				for e := r.From; e <= min(r.To, r.From+epochsMax); e++ {
					c.closed(ownerKey{v.ID(), e}, r.End)
				}
			}
		}
	}
}

// closed checks I2: no owner incarnation ever committed above the end that was recorded for its epoch, and an end never changes. It also checks I3
// for records that were applied before the end was known.
func (c *invariants) closed(k ownerKey, end raid.Seq) {
	if old, ok := c.ended[k]; ok && old != end {
		c.w.fail("volume %d epoch %d ended at %d, now at %d", k.vol, k.epoch, old, end)
	}
	c.ended[k] = end
	// After a recovery or a force, a disk can apply old records before their epoch becomes void.
	voided := end == 0 && k.epoch <= c.begun[k.vol]
	if n := c.appliedTo[k]; n > end && !c.w.history.exempt.when(voidEpoch, voided) {
		c.w.fail("I3: volume %d epoch %d ended at %d, a disk has applied %d", k.vol, k.epoch, end, n)
	}
	if c.commits[k] > end {
		c.w.fail("I2: volume %d epoch %d committed %d and ended at %d", k.vol, k.epoch, c.commits[k], end)
	}
}

// request checks what an owner asks of a disk.
func (c *invariants) request(r raid.DiskRequest) {
	if r, ok := r.(*raid.ReqPrepare); ok && c.w.history.single() {
		c.sent(r)
	}
}

func (c *invariants) processEnded(p *process) {
	if p.judged() {
		c.follow(p.node.State())
		if cloner := c.w.operator.cloner; cloner != nil {
			cloner.follow(p.node.State())
		}
		c.owner(p)
	}
}
