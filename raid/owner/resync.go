package owner

import (
	"fmt"
	"slices"

	"clade/raid"
)

// resyncStep starts joins for disks that have returned, and continues all joins.
func (o *Owner) resyncStep() {
	for _, x := range o.disks {
		outside := !x.inSync && !x.inW && !x.inJ
		ready := x.link.started && o.now >= x.away.rejoinNs && o.mayCopy()
		if !outside || !ready || o.joins.of(x) != nil || o.release.on {
			continue
		}
		if o.barred(x) {
			x.away.rejoinNs = o.now + probationLookNs
			continue
		}
		stale := o.v.Member(x.id).Stale
		if o.cannotResync(x) {
			continue
		}
		if x.damaged && stale != 0 { // its data is worthless: Raft must say so first (B: C26)
			if o.mayPropose() {
				o.propose(raid.VolumeCommand{Kind: raid.CmdDamaged, Disk: x.id})
			}
			continue
		}
		may, instead := o.forcedResync.mayResync(x, o.disks, o.joins, o.v, o.now)
		if instead != nil {
			o.leave(instead, fmt.Sprintf("disk %d has less to resync, and has priority", x.id))
		}
		if !may {
			continue
		}
		if stale == 0 {
			o.lists.outdate()
		}
		j := newJoin(x, stale)
		o.joins = append(o.joins, j)
		o.event(raid.OwnerEvent{Kind: raid.EventRejoin, Disk: x.id})
		if x.damaged {
			o.continueAsking(j) // it holds nothing
		} else {
			o.inquire(j, j.askHeld(o.now))
		}
	}
	for _, j := range append(joins(nil), o.joins...) {
		o.continueJoin(j)
	}
}

// cannotResync reports whether a disk that takes no part lacks data that no other disk could supply
// now.
func (o *Owner) cannotResync(x *disk) bool {
	outside := !x.inSync && !x.inW && !x.inJ
	return outside && o.suspendedNs != 0 && !o.forcedResync.short && !x.away.complete(o.v.Member(x.id).Stale)
}

// inquire asks questions about regions. The join continues when all are answered.
func (o *Owner) inquire(j *join, asks []regionsAsk) {
	j.asks, j.asked = asks, map[uint64]regionsAsk{}
	o.continueAsking(j)
}

// continueAsking sends further questions, and continues the join once all are answered. A disk that
// holds nothing and is stale as of 0 is wiped.
func (o *Owner) continueAsking(j *join) {
	budgets := &o.cfg.Scheduler.budgets
	for j.wantsToAsk() && budgets.mayAsk(len(j.asked) == 0) {
		id := o.newID()
		a := j.ask(id, o.now)
		budgets.tables.add(&o.claims.tables, tableBytes(int(a.shard.Regions)), o.now)
		o.ask(a.x, id, a.request())
	}
	switch {
	case len(j.asked)+len(j.asks) > 0:
	case j.step == joinAsking:
		j.step = joinPlanning
	case j.stale == 0 && len(j.held) == 0:
		j.step, j.id = joinWiping, o.newID()
		j.x.chain.confirmed, j.x.chain.reported = 0, 0
		o.ask(j.x, j.id, &raid.ReqWipe{Shards: j.x.shards})
	default:
		j.enter(o.next)
	}
}

func (o *Owner) continueJoin(j *join) {
	if j.step == joinSettling && o.commit+1 >= j.j {
		if asks, ready := j.askChanged(o.commit, o.now, &o.shards); ready {
			o.inquire(j, asks)
		}
	}
	if j.plannable() {
		if c := o.fence.choice; c.mayBeOld {
			j.parities.markedAt = c.end // a short volume takes no writes
		}
		j.plan(o.geo, doubted(o.v, j.x.id, o.fence.choice.f), o.commit)
	}
	if len(j.asks) > 0 {
		o.continueAsking(j)
	}
	switch j.step {
	case joinResuming:
		if o.now >= j.againNs && len(j.asked) > 0 {
			o.inquire(j, j.askHeld(o.now))
		}
	case joinAsking:
		if o.now < j.againNs || len(j.asked) == 0 {
			return
		}
		for _, id := range j.repeat(o.now) {
			a := j.asked[id]
			o.ask(a.x, id, a.request())
			o.probe(a.x)
		}
	case joinCopying:
		if o.now < j.againNs && j.inFlight == 0 {
			return
		}
		o.startCopies(j)
		if j.parities.markFailed {
			o.leave(j.x, "a parity block that does not match its data could not be marked as lost")
		} else if j.filled() {
			o.lastFill(j)
		}
	case joinCatching:
		o.proposeInSync(j.x)
	}
}

// startCopies starts copies as far as the window and the scheduler allow.
func (o *Owner) startCopies(j *join) {
	u := o.shards.rebuildUrgency(o.v)
	// A copy may fail immediately, and end the join.
	for o.now >= j.againNs && j.more(o.cfg.Scheduler.volumeWindow(o.cfg.ResyncWindow)) && o.joins.of(j.x) == j {
		if !o.cfg.Scheduler.budgets.mayCopy(j.inFlight == 0) ||
			!o.cfg.Scheduler.may(o.now, u, jobResync, j.todo.len, o.queue.hosts.disks) {
			return
		}
		c := j.next()
		c.ticket = o.cfg.Scheduler.begin(u, c.cost())
		o.startCopy(c)
	}
}

// regionsReply takes a disk's answer about the regions of a shard.
func (o *Owner) regionsReply(x *disk, r *raid.DiskReply) {
	j := o.joins.asking(x, r.ID)
	if j == nil {
		o.eachTable(func(t *regionTable) { t.answered(r) })
		return
	}
	if why := j.answered(r, o.now); why != "" {
		o.leave(j.x, why)
		return
	}
	o.continueAsking(j)
}

// lastFill makes the disk raise its base and commit point: everything up to s that it was given is
// committed (B: C9).
func (o *Owner) lastFill(j *join) {
	x := j.x
	j.step, j.id = joinClosing, o.newID()
	o.ask(x, j.id, &raid.ReqFill{S: o.commit, Last: true})
	x.chain.prev = max(x.chain.prev, o.commit) // or the chain would break at the next Prepare (B: L10)
}

// filledReply takes the answer to a Fill or an in-sync list.
func (o *Owner) filledReply(x *disk, r *raid.DiskReply) {
	if r.ID == x.probeID {
		x.probedNs = 0
	}
	if r.ID == x.list.id {
		x.list.stored()
		o.queue.dirty = true
		o.sendInSyncList()
		return
	}
	j := o.joins.of(x)
	if j == nil || j.step != joinClosing || r.ID != j.id {
		o.copyFilled(x, r)
		return
	}
	// Its chain now ends there or later: if the disk falls back behind that, it has lost data (B:
	// C15, C26).
	x.chain.confirmed = max(x.chain.confirmed, r.Seq)
	if j.total > 0 && o.suspendedNs == 0 {
		o.lists.outdate() // an image that was taken during the resync lacks some of the copies
	}
	// Commits wait for it from now on; InSync is proposed only when it has caught up (B: C8).
	x.inW = true
	o.lists.removalStored = false
	j.step = joinCatching
}

// proposeInSync asks Raft to list the disk as in sync when it has acknowledged every batch up to
// the commit point, and all of W has an in-sync list that names it.
func (o *Owner) proposeInSync(x *disk) {
	if len(x.chain.sent) > 0 && x.chain.sent[0].rec.Seq <= o.commit {
		return
	}
	recopying := o.migration != nil && o.migration.full() < o.v.Copied
	if x.away.drop != dropNone || !x.link.started || !o.lists.mayName(x, o.disks) || recopying {
		return
	}
	x.list.named = true
	o.sendInSyncList()
	if o.lists.storedByAll(o.disks, o.lists.current.No) && o.mayPropose() {
		x.away.inSyncVer = o.v.Ver
		o.propose(raid.VolumeCommand{Kind: raid.CmdInSync, Disk: x.id})
	}
}

// endJoin ends a disk's join and its copies.
func (o *Owner) endJoin(x *disk) {
	j := o.joins.of(x)
	if j == nil {
		return
	}
	i := slices.Index(o.joins, j)
	o.joins = slices.Concat(o.joins[:i], o.joins[i+1:]) // first: a copy that ends may end another join
	x.away.restoreMissed(j.missed)
	for _, c := range o.copies.to(x) {
		o.endCopy(c)
	}
}
