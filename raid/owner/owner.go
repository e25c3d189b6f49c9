package owner

import (
	"slices"

	"clade/raid"
	"clade/raid/rule"
)

// Owner is the owner of one volume in one epoch (A.4). All its state is volatile. It lives from
// Takeover to release, revocation or the end of the process, and never again with the same epoch.
//
// One goroutine calls its methods, with a monotonic clock. Inputs only change state. Turn does the
// work (forms batches, sends what can be sent) and returns the effects. All requests to one disk
// form one FIFO.
type Owner struct {
	cfg   Config
	v     *raid.Volume
	geo   *raid.Geometry
	code  *raid.Coder
	epoch raid.Epoch
	progress
	state raid.OwnerState
	guard rule.Guard

	fx, free   Effects // one is being filled, the caller has the other
	ownsBlocks bool    // Config.Blocks is not shared with other owners

	fence fencing

	disks  disks
	shards shardMap
	stream raid.Stream // last σ given out
	lastID uint64

	forced bool     // this epoch began with a forced Activate (A.4)
	end    raid.Seq // end of the previous epoch
	next   raid.Seq // of the next batch

	cache   *cache
	forming forming
	queue   queue
	locks   locks
	reads   reader

	lists inSyncLists

	proposal     proposal
	suspendedNs  int64 // 0: not suspended
	suspendedFor string
	release      release
	commitTimers commitTimers
	joins        joins
	copies       copies
	scrub        scrubber
	forcedResync forcedResync
	parity       parityRepair
	migration    *migrator // nil: no migration
	written      writtenTables
	claims       *claims // separate, so that a budget does not keep a discarded owner in memory
}

// proposal is the owner's latest command to Raft.
type proposal struct {
	kind    raid.CommandKind
	pending bool // the volume's version has not changed since
	atNs    int64
}

// release says whether the owner is ending on request, and since when.
type release struct {
	on       bool
	sinceNs  int64
	withheld bool // see Halt

	fork         raid.Fork // see stopAtFork
	finalFloorMs int64     // see RecordFinalFloor; 0: none
}

// progress is an owner's time and commit point. Its parts read them; only the owner advances them.
type progress struct {
	clock
	commit raid.Seq
}

// New begins the life of the owner of (v, v.Epoch) in FENCING. v.Owner is cfg.Node; v is kept and
// stays immutable.
func New(cfg Config, v *raid.Volume, nowNs int64) *Owner {
	o := &Owner{
		cfg: cfg.withDefaults(), v: v, geo: raid.NewGeometry(v), code: raid.NewCoder(v.Layout), epoch: v.Epoch,
		state: raid.OwnerFencing, locks: locks{held: map[raid.RegionKey]*lock{}, inflight: map[raid.RegionKey]int{}},
	}
	o.clock = clock{now: nowNs, longNs: o.cfg.AckTimeoutNs / 2}
	o.claims = &claims{}
	o.ownsBlocks = cfg.Blocks == nil
	o.cache = newCache(v.Layout, o.cfg.CacheBytes, o.cfg.Blocks)
	o.cache.guard, o.locks.guard = &o.guard, &o.guard
	for _, m := range v.Members {
		o.disks = append(o.disks, &disk{id: m.Disk, inSync: m.InSync, link: diskLink{downNs: nowNs},
			drive: drive{queue: o.cfg.Scheduler.queues.of(m.Disk)}})
	}
	o.shards = newShardMap(v, o.geo, o.disks)
	o.queue = queue{geo: o.geo, cache: o.cache, scheduler: o.cfg.Scheduler, fx: &o.fx,
		hosts: hostActivity{disks: v.Disks()}, claim: &o.claims.hosts}
	o.reads = reader{progress: &o.progress, shards: &o.shards, cache: o.cache, code: o.code, locks: &o.locks,
		queue: &o.queue, mirrored: v.Layout.K == 1 && !v.Holes,
		runs:   runs{cache: o.cache, allowed: !v.Holes, blocksMin: o.cfg.LongBytes / raid.BlockBytes},
		repair: o.repair, ahead: sequences{after: uint64(o.cfg.AheadAfter)}}
	o.forming = forming{progress: &o.progress, shards: &o.shards, queue: &o.queue, locks: &o.locks,
		encoder: encoder{&o.shards, o.code, o.cfg.Blocks, make([][]byte, v.Layout.K+v.Layout.Width())},
		bids:    cfg.Seed ^ uint64(v.ID)<<40 ^ uint64(v.Epoch)}
	if o.cfg.Missed.Outdated(v) {
		o.cfg.Missed = nil
	}
	// The status is passed on even if this owner never becomes active.
	o.scrub = scrubber{ScrubStatus: cfg.Scrub, geo: o.geo, scheduler: o.cfg.Scheduler, passNs: cfg.ScrubNs}
	o.scrub.Lost = max(o.scrub.Lost, v.LostRows)
	if v.Swapped && v.Recodes() {
		o.scrub.restart(o.cfg.Seed)
	}
	o.fence.startNs = nowNs
	return o
}

func (o *Owner) event(e raid.OwnerEvent) { o.fx.Events = append(o.fx.Events, e) }

func (o *Owner) newID() uint64 { o.lastID++; return o.lastID }

// SetCacheBytes says how large the stripe cache may be from now on; Config says how large it is at
// first.
func (o *Owner) SetCacheBytes(bytes int) { o.cache.bound(bytes) }

// SetVolume gives the owner the volume's state after an applied command. Only here does a disk that
// has left the in-sync set leave W (I1).
func (o *Owner) SetVolume(nowNs int64, v *raid.Volume) {
	defer o.guard.Contain()
	o.tick(nowNs)
	old := o.v
	for _, x := range o.disks {
		m := v.Member(x.id)
		x.inSync = m != nil && m.InSync
	}
	if v.Epoch != o.epoch || v.Owner != o.cfg.Node || v.ID != old.ID {
		o.v = v
		o.die("the volume has another owner")
		return
	}
	o.v = v
	o.reads.mirrored = v.Layout.K == 1 && !v.Holes
	o.reads.runs.allowed = !v.Holes
	if v.Ver != old.Ver || v.Active != old.Active {
		o.proposal.pending = false
		o.reads.away.volumeChanged(v)
	}
	switch {
	case o.state == raid.OwnerDead:
	case o.state == raid.OwnerFencing && v.Active:
		o.activate(old.InSync())
	case o.state == raid.OwnerFencing && v.Ver != old.Ver:
		o.fence.restart(o.lastID)
		o.fence.restartNs = o.now
		if len(v.RewindTo) > 0 {
			o.fence.startNs = o.now // the lost disks get their full time to answer again
		}
		for _, x := range o.disks {
			x.link.askedNs = 0 // ask it once more
		}
	case o.state == raid.OwnerActive:
		o.membersChanged(old)
		o.scrubAfterSalvage(old)
	}
	forced := len(v.GoneForGood)+len(v.RewindTo) > 0 && o.state == raid.OwnerActive
	tooEarly := len(v.RewindTo) > 0 && o.epoch < v.RewindEpoch() && o.state == raid.OwnerFencing
	if forced || tooEarly {
		o.die("an operator forced it to continue without permanently lost disks")
	}
	if v.Forked() && o.state == raid.OwnerActive {
		o.die(raid.ErrForked.Error())
	}
	if v.Released >= o.epoch && o.state != raid.OwnerDead {
		o.die("released")
	}
}

// Connected says that a FIFO to d can be opened, or that the one there was has broken.
func (o *Owner) Connected(nowNs int64, d raid.DiskID, up bool) {
	defer o.guard.Contain()
	o.tick(nowNs)
	x := o.disks.find(d)
	if x == nil || (x.link.up == up && !up) || o.state == raid.OwnerDead {
		return
	}
	if x.link.up {
		o.streamBroken(x)
	}
	if up && !x.link.up && o.now-x.link.downNs >= o.cfg.DisconnectNs {
		x.link.backNs = o.now
	}
	x.link.up, x.link.downNs = up, o.now
	if !up {
		return
	}
	x.link.nodeDead = false
	if o.cfg.Distance != nil {
		x.distance = o.cfg.Distance(d)
	}
	switch o.state {
	case raid.OwnerFencing:
		o.sendFence(x)
	case raid.OwnerActive:
		o.openStream(x)
	}
}

// Opened says that a disk can be used whose node was already reachable: it is asked now, not at the
// next retry.
func (o *Owner) Opened(nowNs int64, d raid.DiskID) {
	o.tick(nowNs)
	x := o.disks.find(d)
	if x == nil || !x.link.up || x.link.started {
		return
	}
	x.link.askedNs, x.link.asks = 0, min(x.link.asks, 1)
}

// NodeDead says that the node of these disks has lost its lease term: they are dropped without a
// timeout.
func (o *Owner) NodeDead(nowNs int64, disks raid.DiskSet) {
	o.tick(nowNs)
	for _, d := range disks {
		if x := o.disks.find(d); x != nil {
			x.link.nodeDead = true
		}
	}
}

// NodeAlive names all disks of nodes that are known to live; FENCING waits for them, and only for
// them.
func (o *Owner) NodeAlive(nowNs int64, disks raid.DiskSet) {
	o.tick(nowNs)
	for _, d := range disks {
		if x := o.disks.find(d); x != nil {
			x.link.nodeDead = false
		}
	}
	o.fence.alive, o.fence.aliveKnown = disks, true
}

// Reply takes a disk's answer. Replies from previous streams and epochs are ignored.
func (o *Owner) Reply(nowNs int64, r *raid.DiskReply) {
	defer o.guard.Contain()
	o.tick(nowNs)
	x := o.disks.find(r.Disk)
	if x == nil || r.Vol != o.v.ID || r.Epoch != o.epoch || o.state == raid.OwnerDead {
		return
	}
	x.drive.hear(r, &o.cfg.Scheduler.Classes)
	if r.Kind == raid.RepNack && r.Nack == raid.NackFence && r.Fence > o.epoch {
		o.fx.Events = append(o.fx.Events, raid.OwnerEvent{Kind: raid.EventFenced, Disk: x.id, Fence: r.Fence})
		o.die("a disk is fenced for a later epoch")
		return
	}
	if o.state == raid.OwnerFencing && r.Report != nil && r.Report.Start >= o.epoch {
		// The next takeover then skips an epoch.
		o.event(raid.OwnerEvent{Kind: raid.EventFenced, Disk: x.id, Fence: r.Report.Start + 1})
		o.die("a disk has started this epoch before: Raft has forgotten it")
		return
	}
	if fork, ok := forkShownBy(o.v, r); ok {
		o.stopAtFork(fork)
		return
	}
	if o.state == raid.OwnerFencing {
		x.noteReport(&o.fence, &o.clock)
		o.fence.take(r)
		return
	}
	if r.Stream != x.link.stream {
		return
	}
	owed, waitedNs := !x.idle(), x.overdueNs(&o.clock)
	o.activeReply(x, r)
	if owed {
		x.noteReply(waitedNs, &o.clock)
	}
}

func (o *Owner) activeReply(x *disk, r *raid.DiskReply) {
	o.cfg.Scheduler.advance(o.now)
	switch r.Kind {
	case raid.RepStarted:
		o.startedReply(x, r)
	case raid.RepAck:
		// An acknowledgement can overtake Started, which waits until the Start is durable. If it
		// counted, a disk that then loses power would seem to have lost what it had confirmed.
		if !x.link.started {
			return
		}
		if sent := x.chain.sent; len(sent) > 0 && sent[0].rec.Seq <= r.Seq {
			x.drive.queue.acknowledged(sent[0].sentNs, &o.clock)
		}
		x.chain.acknowledge(r.Seq, o.now, &o.forming)
		repaid := x.credit.repay(r.Commit) // it can apply records up to there, and free their space
		if x.credit.accept(r.ID, r.Quota) || repaid {
			o.queue.dirty = true
		}
		confirmation := x.credit.confirm()
		if confirmation != nil {
			o.send(x, confirmation)
		}
	case raid.RepRead:
		o.verified(x, r)
		o.readReply(x, r)
	case raid.RepRegions:
		o.regionsReply(x, r)
	case raid.RepWiped:
		if j := o.joins.of(x); j != nil && j.step == joinWiping && r.ID == j.id {
			x.chain.prev, x.credit.durable, x.chain.commitSent, x.damaged = 0, 0, 0, false
			j.enter(o.next)
		}
	case raid.RepFilled:
		o.filledReply(x, r)
	case raid.RepVerified:
		o.verified(x, r)
	case raid.RepNack:
		o.nackReply(x, r)
	}
}

// Tick lets time pass. The owner wants it at NextTickNs at the latest.
func (o *Owner) Tick(nowNs int64) { o.tick(nowNs) }

// NextTickNs returns when Tick should be called next, at the latest.
func (o *Owner) NextTickNs() int64 {
	if len(o.fx.Requests) > 0 { // Written was called after the last Turn
		return o.now
	}
	t := o.now + 50*ms
	if o.queue.unverified {
		t = o.now + ms
	}
	if at := o.FormNs(); at != 0 {
		t = min(t, at)
	}
	if o.state == raid.OwnerActive {
		t = min(t, max(o.now, o.commitTimers.nextNs))
	}
	if o.lists.beatNs > o.now {
		t = min(t, o.lists.beatNs)
	}
	if o.state == raid.OwnerActive && o.migration != nil && o.migration.recoder.ready() {
		return o.now
	}
	for _, j := range o.joins {
		if j.plannable() {
			return o.now
		}
	}
	if at := o.cfg.Scheduler.wakeNs; at >= o.now && (len(o.joins) > 0 || o.migration != nil) {
		t = min(t, at)
	}
	return t
}

// Turn does what is due and returns the effects. They are valid until the next Turn.
func (o *Owner) Turn() *Effects {
	if o.guard.Violation() == nil {
		o.step()
	}
	o.fx, o.free = o.free, o.fx
	o.fx.reset()
	if o.guard.Violation() != nil {
		o.free.reset()
	}
	return &o.free
}

func (o *Owner) step() {
	defer o.guard.Contain()
	if o.ownsBlocks {
		o.cfg.Blocks.Turn()
	}
	o.renewClaims()
	switch o.state {
	case raid.OwnerFencing:
		o.fencingStep()
	case raid.OwnerActive:
		o.activeStep()
	}
	if o.state == raid.OwnerDead {
		o.deadStep()
	}
}

func (e *Effects) reset() {
	if !e.Any() {
		return // as in most turns of most volumes
	}
	clear(e.Requests)
	clear(e.Done)
	clear(e.parts)
	*e = Effects{Requests: e.Requests[:0], Proposals: e.Proposals[:0], Done: e.Done[:0], Forward: e.Forward[:0],
		Events: e.Events[:0], parts: e.parts[:0]}
}

// activeStep is one turn of an ACTIVE owner. Members first: dropping a disk may let batches commit.
func (o *Owner) activeStep() {
	o.cfg.Scheduler.advance(o.now)
	if o.suspendedNs == 0 { // otherwise hosts wait for the resync
		o.queue.noteWaitingHosts(o.now)
	}
	o.reads.free.turn()
	for _, x := range o.disks {
		if x.link.silent(o.now) && (x.link.stream == 0 || o.now-x.link.askedNs >= o.disks.slackNs(x, &o.clock)) {
			o.openStream(x)
		}
	}
	o.watchMembers()
	o.settle()
	o.resyncStep()
	o.salvageStep()
	o.repairLostWrites()
	if o.migration != nil && !o.salvaging() {
		o.migrationStep()
		o.lists.noteCopied(o.migration.full())
	}
	if len(o.lists.forward) > 0 {
		o.fx.Forward = append(o.fx.Forward, o.lists.answerable(o.disks)...)
	}
	if o.lists.stepIfDue(o.disks, &o.progress) {
		o.sendInSyncList()
		o.tellCommitWithStep()
	}
	o.form()
	o.scrubStep() // it locks regions for which writes may be waiting
	o.reads.runs.expire(o.now)
	o.startReads()
	budgets := &o.cfg.Scheduler.budgets
	budgets.reads.add(&o.claims.reads, o.reads.readAhead(o.v.Size, budgets.aheadBytes()), o.now)
	o.sendRuns()
	o.settle()
	o.reads.retry()
	o.overdueReads()
	o.sendReads()
	o.verifyStep()
	o.endFailed()
	if len(o.queue.barriers) > 0 && o.suspendedNs == 0 && o.lists.mayAnswer(o.disks) {
		// Control requests are not answered while suspended (A.4.4).
		o.queue.passBarriers()
	}
	o.tellCommit()
	o.trimStep()
	o.recordLostStep()
	if o.forcedResync.whole && o.v.Holes && o.mayPropose() { // the volume was forced, and has no holes left
		o.propose(raid.VolumeCommand{Kind: raid.CmdWhole})
	}
	o.releaseStep()
	o.cache.shrink(o.commit)
}

// die ends this owner: it admits, answers and sends nothing more.
func (o *Owner) die(why string) {
	if o.state == raid.OwnerDead {
		return
	}
	o.state = raid.OwnerDead
	o.queue.end()
	for _, j := range o.joins {
		// For the next owner, see Missed: the disk may lack all that was to be copied.
		j.x.away.restoreMissed(j.missed)
		if j.x.inW { // its InSync may apply, or have applied
			j.parities.discardStale()
		}
	}
	o.joins, o.copies = nil, nil
	o.event(raid.OwnerEvent{Kind: raid.EventDead, Text: why})
}

// deadStep proposes Release until it has applied or is void. Otherwise no node could take the
// volume over while this node's term lives (B: L9).
func (o *Owner) deadStep() {
	if o.v.Epoch != o.epoch || o.v.Owner != o.cfg.Node || o.v.Released >= o.epoch ||
		o.release.withheld {
		return
	}
	if _, unrecorded := o.UnrecordedFork(); unrecorded {
		return
	}
	if o.proposal.pending && o.proposal.kind == raid.CmdRelease && o.now-o.proposal.atNs < 300*ms {
		return
	}
	o.propose(raid.VolumeCommand{Kind: raid.CmdRelease, Rewind: o.fence.cancelsRewind,
		RewindTo: o.fence.requestsRewind, Floor: o.finalFloor()})
}

// propose sends a command with the epoch and version that the owner knows. At most one is in flight
// per version; SetVolume shows its outcome.
func (o *Owner) propose(c raid.VolumeCommand) {
	c.Vol, c.Epoch, c.Ver = o.v.ID, o.epoch, o.v.Ver
	o.proposal = proposal{kind: c.Kind, pending: true, atNs: o.now}
	o.fx.Proposals = append(o.fx.Proposals, c)
}

// mayPropose reports whether no proposal is in flight, or the last one seems lost. Repeating it is
// safe: the version makes the second one void.
func (o *Owner) mayPropose() bool { return !o.proposal.pending || o.now-o.proposal.atNs > 500*ms }

// Release begins a planned handoff: admit nothing more, drop requests without a seq, finish the
// batches in flight, then propose Release (A.4.9).
func (o *Owner) Release(nowNs int64) {
	defer o.guard.Contain()
	o.tick(nowNs)
	o.release.withheld = false
	o.release.fork = raid.Fork{}
	switch {
	case o.state == raid.OwnerFencing:
		o.die("released before it was active")
	case o.state == raid.OwnerActive && !o.release.on:
		o.release.on, o.release.sinceNs = true, o.now
		o.queue.drop()
	}
}

// Settled reports whether this is a good moment for a Release that can wait: no disk is being
// resynced, which the next owner would have to restart, and no disk is missing. soon: also wait for
// disks that have returned and will be resynced soon.
//
// A suspended volume need not wait if the cutover of its migration ends the suspension.
func (o *Owner) Settled(soon bool) bool {
	if o.state != raid.OwnerActive || o.release.on {
		return false
	}
	if o.suspendedNs != 0 || len(o.joins) > 0 {
		return o.suspendedNs != 0 && o.v.EndsBy(o.disks.where((*disk).readable))
	}
	returned := func(x *disk) bool {
		return !x.inSync && x.link.up && (x.link.started || x.link.asks <= 1) && !o.barred(x)
	}
	return !soon || !slices.ContainsFunc(o.disks, returned)
}

func (o *Owner) releaseStep() {
	if !o.release.on || o.state != raid.OwnerActive {
		return
	}
	done := o.next == o.commit+1
	if (!done && o.now-o.release.sinceNs < second) || o.awaitsFinalFloor() {
		return
	}
	if o.migration != nil && o.migration.full() < o.v.Copied && !o.v.Swapped {
		// Otherwise the next epoch would begin with the cutover.
		if o.mayPropose() {
			o.propose(raid.VolumeCommand{Kind: raid.CmdCopied, Copied: o.migration.full()})
		}
		return
	}
	if done && len(o.fx.Done) > 0 {
		return // send the answers first: from the proposal on nothing may be answered (B: M8)
	}
	for _, x := range o.disks {
		if x.takesPart() {
			o.sendCommit(x)
		}
	}
	o.event(raid.OwnerEvent{Kind: raid.EventReleased})
	o.die("released")
}

// State returns where the owner is in its life.
func (o *Owner) State() raid.OwnerState { return o.state }

// Committed returns the seq up to which all batches are committed.
func (o *Owner) Committed() raid.Seq { return o.commit }

// Status returns a snapshot.
func (o *Owner) Status() raid.OwnerStatus {
	s := raid.OwnerStatus{State: o.state, InSync: o.v.InSync(), Commit: o.commit, Next: o.next,
		Suspended: o.suspendedFor,
		Waiting:   o.disks.where(func(x *disk) bool { return x.inW }),
		Joining:   o.disks.where(func(x *disk) bool { return x.inJ }),
		Queued:    len(o.queue.writes) + len(o.queue.reads), CacheRows: len(o.cache.rows), Forced: o.forced,
		Scrub:   o.scrub.status(o.now),
		Awaited: o.reads.away.status(o.v.Layout.K), Move: o.migration.status()}
	for _, j := range o.joins {
		s.Resync = append(s.Resync, j.status())
	}
	return s
}

// The history of epochs grows with every takeover and is sent with every Start. What it says of an
// epoch is needed as long as a disk may hold records of that epoch, or an earlier one, without
// having been told whether they count (B: M9).

// histMax is the length at which the history is trimmed even if stale disks are then copied whole.
const histMax = 1000

// trimStep proposes HistTrim once every in-sync disk has started this epoch: a Start vouches for
// all records of the epochs before.
func (o *Owner) trimStep() {
	upto, due := histTrim(o.v, o.cfg.HistKept)
	if !due || !o.lists.enabled {
		return
	}
	steady := o.disks.chained() && len(o.joins) == 0 && o.suspendedNs == 0
	if steady && o.mayPropose() {
		o.propose(raid.VolumeCommand{Kind: raid.CmdHistTrim, Upto: upto})
	}
}

// histTrim returns the epoch up to which a history may be trimmed, and whether that is worthwhile.
func histTrim(v *raid.Volume, kept int) (upto raid.Epoch, due bool) {
	if len(v.Hist) <= kept {
		return 0, false
	}
	upto = v.Epoch - 2
	for _, m := range v.Members {
		if !m.InSync && len(v.Hist) <= histMax {
			upto = min(upto, max(m.Since, 1)-1)
		}
	}
	return upto, upto >= v.Hist[len(v.Hist)/2].To
}

// clock is an owner's time. It is monotonic, and records when the process was paused.
type clock struct {
	now     int64
	wokeNs  int64 // when a pause of the process ended: replies that came meanwhile may be unread
	sleptNs int64 // the same for a pause so long that disks would seem overdue
	longNs  int64 // the length of such a pause
}

// pauseNs is longer than any time between two ticks, unless the process was paused.
const pauseNs = 250 * ms

func (t *clock) tick(nowNs int64) {
	if nowNs-t.now > pauseNs {
		t.wokeNs = nowNs
	}
	if nowNs-t.now > t.longNs {
		t.sleptNs = nowNs
	}
	t.now = max(t.now, nowNs)
}
