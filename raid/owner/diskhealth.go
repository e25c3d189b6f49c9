package owner

import (
	"fmt"
	"slices"

	"clade/raid"
	"clade/raid/backoff"
)

// dropReason says why a disk of W has to leave.
type dropReason uint8

const ( // in order of severity: from dropGap on, requests in flight will not be answered
	dropNone dropReason = iota
	dropDisconnected
	dropAvoided
	dropSlow
	dropGap
	dropGone
	dropDamaged
)

const (
	backoffSlowMaxNs  = 300 * second
	backoffOtherMaxNs = 5 * second
	// backoffExposedNs limits the wait of a volume that has no redundancy without the disk.
	backoffExposedNs = 10 * second
	steadyNs         = 60 * second // after so long in sync, earlier failures are forgotten
)

// overdueNs returns for how long a connected disk has owed an answer.
func (x *disk) overdueNs(t *clock) int64 {
	switch {
	case !x.link.up:
		return 0
	case !x.link.started:
		return t.now - max(x.link.owesNs, x.link.backNs, t.sleptNs)
	case len(x.chain.sent) > 0:
		return t.now - max(x.chain.sent[0].sentNs, t.sleptNs)
	case x.list.sentNo > x.list.storedNo:
		return t.now - max(x.list.sentNs, t.sleptNs)
	case x.drive.creditDueNs != 0:
		return t.now - max(x.drive.creditDueNs, t.sleptNs)
	case x.witness.neededNs != 0:
		return t.now - max(x.witness.neededNs, t.sleptNs)
	case x.probedNs != 0 && t.now-max(x.probedNs, t.sleptNs) >= lostAfterNs:
		return t.now - max(x.probedNs, t.sleptNs)
	}
	return 0
}

// quietNs returns for how long the disk has acknowledged none of its outstanding records.
func (c *chain) quietNs(t *clock) int64 {
	if len(c.sent) == 0 {
		return 0
	}
	return t.now - max(c.sent[0].sentNs, c.ackedNs, t.wokeNs)
}

// answers reports whether a disk responds. One that does not may be lost, though it is too early to
// say so.
func (x *disk) answers(t *clock, hangNs int64) bool {
	quietNs := max(x.chain.quietNs(t), x.witness.quietNs(t))
	return x.away.drop == dropNone && x.link.started && quietNs <= hangNs/4*x.drive.patience()
}

// hangs reports whether a disk may be dropped after HangNs instead of AckTimeoutNs: it alone has
// acknowledged nothing for that long, like a drive that retries a bad sector for seconds. A disk
// that was dropped recently is slow, not dead, and gets the full time; otherwise it would cost
// redundancy again and again (B: L5).
func (l disks) hangs(x *disk, t *clock, hangNs int64) bool {
	quietNs := x.chain.quietNs(t)
	if x.drive.paced && x.drive.creditDueNs != 0 {
		quietNs = max(quietNs, t.now-max(x.drive.creditDueNs, t.wokeNs))
	}
	silent := x.link.started && quietNs > hangNs*x.drive.patience()
	droppedRecently := x.away.backoffNs != 0 && !x.away.steady(t.now)
	alsoLate := func(y *disk) bool {
		late := y.overdueNs(t) > hangNs/4*y.drive.patience() || y.drive.queue.lateForAnyVolume(t.now)
		return y != x && y.inW && (!y.link.started || late)
	}
	return silent && !droppedRecently && !slices.ContainsFunc(l, alsoLate)
}

// idle reports whether a disk can be reached, owes nothing, and is not about to be dropped. That is
// true of all disks of an idle volume.
func (x *disk) idle() bool {
	return x.link.up && x.link.started && !x.link.nodeDead && x.away.drop == dropNone &&
		len(x.chain.sent) == 0 && x.list.sentNo <= x.list.storedNo && x.probedNs == 0 && !x.withholdsCredit() &&
		x.witness.neededNs == 0
}

// backOff sets when a disk may join again: later each time, so that a flapping disk does not cost
// redundancy again and again (B: L5).
func (a *absence) backOff(nowNs, firstNs, limit int64) {
	if a.backoffNs == 0 || a.steady(nowNs) {
		a.backoffNs = firstNs
	} else {
		// A later failure with a lower limit does not shorten the delay.
		a.backoffNs = max(a.backoffNs, backoff.New(firstNs, limit).Next(a.backoffNs))
	}
	a.inSyncNs = 0
	a.rejoinNs = nowNs + min(a.backoffNs, backoffExposedNs)
	a.unwantedNs = nowNs + a.backoffNs
}

// steady reports whether a disk that was dropped has been in sync for long since.
func (a *absence) steady(nowNs int64) bool { return a.inSyncNs != 0 && nowNs-a.inSyncNs > steadyNs }

// reset ends the disk's stay in W and J. What it was sent there does not count any more.
func (x *disk) reset() {
	x.inW, x.inJ = false, false
	x.chain.sent, x.chain.acked, x.chain.touch, x.chain.known = nil, 0, 0, false
	x.credit.reset()
}

// survivesWithout reports whether the volume can continue without an in-sync disk.
func survivesWithout(v *raid.Volume, d raid.DiskID) bool { return v.Suffices(v.InSync().Without(d)) }

// dropDisk starts to drop a disk. Until Raft has marked it stale, every commit still waits for it
// (A.4.4, B: C8).
func (o *Owner) dropDisk(x *disk, why dropReason, text string) {
	switch {
	case x.inW:
		if why > x.away.drop {
			x.away.drop, x.away.dropText = why, text
			o.readsLost(x)
		}
	case x.inJ || o.joins.of(x) != nil:
		o.leave(x, text) // no commit waits for it, so Raft need not be asked
	}
}

// watchMembers finds disks that hold up the volume, and asks Raft to mark them stale, one at a
// time.
func (o *Owner) watchMembers() {
	var slowest *disk
	for _, x := range o.disks {
		x.watchCredit(o.now)
		if (!x.inW && !x.inJ) || x.idle() {
			continue
		}
		overdue := x.overdueNs(&o.clock)
		if x.link.started && x.chain.quietNs(&o.clock) > o.cfg.HangNs/4*x.drive.patience() {
			x.drive.queue.lateUntilNs = o.now + queuedNs
		}
		timeoutNs := o.cfg.AckTimeoutNs * x.drive.patience()
		reconnected := x.link.up && x.link.started && overdue < o.cfg.DisconnectNs
		othersAsSlow := func() bool { return overdue <= o.disks.slackNs(x, &o.clock) }
		excused := func() bool { return o.withinGrace(x) || othersAsSlow() || x.advances(&o.clock, o.cfg.HangNs) }
		switch {
		case o.delaysWrites(x):
			o.dropSlowDisk(x, "it is much slower than other disks, and delays writes")
		case o.avoids(x) && !o.salvaging():
			o.dropDisk(x, dropAvoided, "it is much slower than other disks")
		case !x.inW:
			if overdue > timeoutNs/2 && !excused() {
				o.dropSlowDisk(x, "it is too slow")
			}
		case x.away.drop == dropSlow && (othersAsSlow() || o.withinGrace(x)), x.away.drop == dropAvoided,
			x.away.drop == dropDisconnected && reconnected:
			x.away.drop = dropNone
		case x.away.drop != dropNone:
		case !x.link.up && (x.link.nodeDead || o.now-x.link.downNs >= o.cfg.DisconnectNs):
			o.dropDisk(x, dropDisconnected, "it cannot be reached")
		case x.link.up && x.link.nodeDead && overdue >= o.cfg.DisconnectNs:
			o.dropDisk(x, dropDisconnected, "its node has lost its lease and does not answer")
		case (overdue > timeoutNs || (o.disks.hangs(x, &o.clock, o.cfg.HangNs) && survivesWithout(o.v, x.id))) &&
			(slowest == nil || overdue > slowest.overdueNs(&o.clock)) && !excused():
			slowest = x
		}
	}
	if slowest != nil { // never two simultaneously: the slow one may be this node (B: L5)
		o.dropSlowDisk(slowest,
			fmt.Sprintf("it has not answered a request for %d ms", slowest.overdueNs(&o.clock)/ms))
	}
	o.proposeDrop()
}

// probe checks whether a disk has hung that a resync or scrub reads. A write would show that, but
// there may be none for days. So the disk has to make an empty Fill durable. It gets more time than
// for a write, since no initiator waits and a drive may retry a bad sector for long. A disk that
// the volume needs is not checked, as it is waited for anyway.
func (o *Owner) probe(x *disk) {
	if x.probedNs == 0 && x.readable() && survivesWithout(o.v, x.id) {
		x.probedNs, x.probeID = o.now, o.newID()
		o.ask(x, x.probeID, &raid.ReqFill{S: o.commit})
	}
}

// proposeDrop asks Raft to mark the first disk that has to leave as stale. If none may leave,
// because an extent would keep fewer than k disks, the volume is suspended (B: C17). If several
// disks are lost and not all may leave, none is marked, so that whichever returns first ends the
// suspension.
func (o *Owner) proposeDrop() {
	why := ""
	stays := func(y *disk) bool { return y.inSync && y.away.drop == dropNone }
	responds := func(y *disk) bool { return y.inSync && y.answers(&o.clock, o.cfg.HangNs) }
	for _, x := range o.disks {
		if !x.inW || x.away.drop == dropNone {
			if x.inSync && !o.proposal.pending {
				x.away.missed = nil // it has returned in time
			}
			continue
		}
		if tooFew := !o.v.Suffices(o.disks.where(stays)); x.inSync && (tooFew || o.salvageAwaits(x)) {
			if why == "" && !tooFew {
				why = fmt.Sprintf("%s disk %d: %s", salvageWaitsText, x.id, x.away.dropText)
			} else if why == "" {
				why = fmt.Sprintf("too few disks are in sync without disk %d: %s", x.id, x.away.dropText)
			}
			refused := x.away.drop == dropGap || x.away.drop == dropGone
			if x.link.started && refused && o.now-x.link.askedNs >= second { // it stays if it answers a new Start
				o.streamBroken(x)
				o.openStream(x)
			}
			continue
		}
		if !o.mayPropose() || (x.inSync && !o.v.Suffices(o.disks.where(responds))) {
			continue
		}
		s := o.commit
		kind := raid.CmdStale
		if x.away.drop == dropDamaged {
			kind = raid.CmdDamaged
		}
		marks := map[raid.DiskID]raid.Watermark{x.id: x.watermark(o.epoch)}
		o.propose(raid.VolumeCommand{Kind: kind, Disk: x.id, S: s, Watermarks: marks})
		x.trackMissed(o.commit, o.queue.batches, &o.shards)
	}
	if why == "" {
		why = o.forcedResync.why()
	}
	if why == "" && o.salvaging() {
		why = salvagingText
	}
	o.suspend(why)
}

// readWaitNs is how long a read waits during a suspension. Until then its initiator keeps repeating
// it, and can be answered immediately. Later the initiator may have timed out or restarted.
const readWaitNs = 10 * second

// Suspended reports whether too few disks are left for writes.
func (o *Owner) Suspended() bool { return o.suspendedNs != 0 }

// suspend suspends the volume while why is not empty, and resumes it.
func (o *Owner) suspend(why string) {
	if o.suspendedNs != 0 && o.now-o.suspendedNs > second {
		// The initiator may have reused the tag (A.4.1); batches that do not need the missing disk
		// may still commit.
		o.queue.mute()
		o.queue.dropReads(func(r *request) bool { return o.now-r.atNs > readWaitNs })
	}
	switch {
	case why != "" && o.suspendedNs == 0:
		o.suspendedNs = max(o.now, 1)
		o.queue.dropWrites()
		o.event(raid.OwnerEvent{Kind: raid.EventSuspended, Text: why})
	case why == "" && o.suspendedNs != 0:
		o.suspendedNs = 0
		o.queue.dirty = true
		o.event(raid.OwnerEvent{Kind: raid.EventResumed})
	}
	o.suspendedFor = why
}

// membersChanged updates W and J after an applied command. Only here does a disk leave W.
func (o *Owner) membersChanged(old *raid.Volume) {
	for _, x := range o.disks {
		m, was := o.v.Member(x.id), old.Member(x.id)
		if m == nil || was == nil {
			continue
		}
		switch {
		case x.inW && !m.InSync && (was.InSync || (x.away.drop != dropNone && o.v.Ver > x.away.inSyncVer)):
			// A later version makes an InSync void that may still be in flight (B: C8).
			o.leave(x, x.away.dropText)
		case x.inJ && m.InSync:
			x.inJ, x.away.missed, x.away.inSyncNs = false, nil, o.now
			x.outdated, x.lost.reported = rowSet{}, false
			o.scrub.outage = scrubOutage{}
			j := o.joins.of(x)
			if j != nil {
				j.parities.discardStale()
			}
			if o.forcedResync.filled(j, o.v) {
				o.scrub.request()
			}
			o.endJoin(x)
			o.event(raid.OwnerEvent{Kind: raid.EventInSync, Disk: x.id})
		case m.InSync:
			o.guard.Require(x.inW, "every in-sync disk is in W (I1)")
		}
	}
	if was := o.forcedResync.short; was && !o.v.Short() {
		o.event(raid.OwnerEvent{Kind: raid.EventUnreadable, Text: fmt.Sprintf(
			"%d rows of %d bytes are lost: reading them fails until they are written again",
			o.forcedResync.lostRows, o.v.Layout.K*raid.BlockBytes)})
	}
	o.forcedResync.short = o.v.Short()
	o.reads.short = o.forcedResync.short
	if o.shards.rewriter != nil {
		o.migration.recoder.follow(o.v)
	}
	o.sendInSyncList()
	o.queue.dirty = true
}

// leave removes a disk from W and J, drops everything in flight with it, and opens a new stream.
// Batches in which it takes part keep their seq and participants, but no longer wait for it.
func (o *Owner) leave(x *disk, why string) {
	limit := backoffOtherMaxNs
	x.away.tooSlow = x.away.drop == dropSlow
	if x.away.tooSlow {
		limit = backoffSlowMaxNs
	}
	o.event(raid.OwnerEvent{Kind: raid.EventDropped, Disk: x.id, Text: why})
	x.away.backOff(o.now, o.cfg.RejoinBaseNs, limit)
	x.reset()
	x.away.drop, x.away.dropText, x.list.named = dropNone, "", false
	// Its Start must carry the list without it: Fills could become durable before a later list.
	o.lists.change(o.disks.named())
	o.endJoin(x)
	o.queue.dirty = true
	o.readsLost(x)
	o.copiesLost(x)
	if x.link.up {
		o.openStream(x)
	}
}
