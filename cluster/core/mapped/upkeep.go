package mapped

import (
	"cmp"
	"errors"
	"slices"

	"clade/cluster/core/replication"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
	"clade/raid/blockmap"
)

// upkeep is the background work of a mapped volume's owner: it frees the blocks of deleted
// snapshots, and follows the schedule.
type upkeep struct {
	nextNs     int64
	lookedNs   int64           // when have was looked up; 0: it has changed
	have       blockmap.Result // the snapshots and the schedule
	known      bool            // have is
	deleting   bool
	busy       bool   // a snapshot is being taken or deleted
	retryMs    int64  // after a scheduled snapshot has failed: when to try again
	prune      bool   // a scheduled snapshot was taken: older ones may be surplus
	groupMs    int64  // when the volume's group had last taken one, as of the last look
	cannotGrow bool   // the pool cannot grow
	fullNs     int64  // since when writes find no space; 0: they do
	ver        uint64 // of the volume

	scheduleErr error // why the last scheduled snapshot has failed
	dueNs       int64 // since when a scheduled snapshot is due; 0: none is

	spareBytes uint64       // see SetSpare
	sending    []sentStream // recent transfers
	repair     rowRepair

	endDeletionStep func(nowNs int64) // tells the throttle; nil: no step is running
}

const (
	upkeepNs = 10 * ms  // between steps of a deletion while the owner is crowded
	lookNs   = 250 * ms // between looks at the schedule
	// Writes without space fail after this: Linux gives up the whole device after three minutes
	// without an answer.
	fullWaitNs = 120 * second
	sendingNs  = 30 * second // a transfer that has read nothing for this long has ended
	overdueNs  = 3600 * second

	fullBlocks = 64 // with more free blocks a write that found no space will find some when it is sent again
)

// Maintain does what is due for a mapped volume.
func (v *Volume) Maintain() {
	m, u := v.Map, &v.Map.upkeep
	if v.node.now < u.nextNs {
		return
	}
	u.nextNs = v.node.now + upkeepNs
	if len(m.pins.proposals) > 0 {
		m.pins.step()
	}
	for _, c := range m.calls {
		if next := c.next; c.expired() {
			c.end(nil, blockmap.ErrBusy)
		} else if next != nil {
			c.next = nil
			next()
		}
	}
	if !v.front.Opened() || !m.admits {
		v.expireEviction()
		v.leaveSweepQueue()
		return
	}
	k, d := &m.Blocks.Snapshots, v.Conf.Data
	if u.ver != d.Ver { // a disk may be back
		u.ver = d.Ver
		m.Blocks.Retry()
	}
	u.deleting = k.Deleting()
	if u.deleting {
		delete(m.reclaim.declinedNs, wire.ReclaimUnused) // there will be more to return
		v.deletionStep()
	}
	if !m.full() {
		u.fullNs = 0
	} else if u.fullNs == 0 {
		u.fullNs = v.node.now
	}
	m.Blocks.RefuseFull(u.fullNs != 0 && v.node.now-u.fullNs > fullWaitNs)
	if u.known && m.Blocks.Space().Known {
		v.shrinkStep()
		v.sweepStep()
	}
	u.repair.step(v)
	m.Flatten.step()
	m.Member.rollBack()
	if u.lookedNs == 0 || !u.known || v.node.now-u.lookedNs >= lookNs {
		u.lookedNs = v.node.now
		k.Sweep.SetAutomatic(v.Conf.AutoDefragments(v.node.Known.State))
		m.pins.update()
		m.Fetches.forgetIdle()
		m.Origin.probe()
		u.have, u.known = m.Member.have()
		if !u.known && v.damaged() { // the snapshot table may be lost permanently
			u.nextNs = v.node.now + lookNs
		}
		if !u.known {
			return
		}
		m.noteCopyEnd()
		v.withdrawOrphanedExports()
		m.Member.reconcile(&u.have)
		v.Space = v.report()
		switch {
		case u.busy, v.Conf.Trash != nil, v.prunePoints(), m.Replica(), m.Receiving() && u.have.Keep.Off():
		default:
			v.followSchedule()
		}
	}
}

// short reports whether the pool is nearly used up, and cannot grow.
func (m *Map) short() bool { return m.upkeep.cannotGrow && m.NearlyFull() }

// full reports whether writes find no space. The free blocks of a lost bitmap cannot be used.
func (m *Map) full() bool {
	r := m.Blocks.Space()
	return r.Full && (!r.Known || r.Free < fullBlocks || m.v.damaged())
}

// runJob takes or deletes a snapshot in the background. Only one such job runs at a time.
func (m *Map) runJob(start func(k *blockmap.Keeper, token uint64), then func(error)) {
	u := &m.upkeep
	u.busy = true
	m.Ask(start, func(r blockmap.Result) {
		u.busy, u.lookedNs = false, 0
		then(r.Err)
	})
}

// sentStream is a transfer that reads from this volume.
type sentStream struct {
	id, base [16]byte
	lastNs   int64 // its last step
}

// noteSending notes that a transfer needs a snapshot and its base, so that retention waits for it.
// Each transfer expires separately, because a replicated volume never stops sending.
func (u *upkeep) noteSending(nowNs int64, id, base [16]byte) {
	u.sending = append(slices.DeleteFunc(u.sending, func(s sentStream) bool {
		return nowNs-s.lastNs > sendingNs || (s.id == id && s.base == base)
	}), sentStream{id, base, nowNs})
}

// noteRead keeps the transfers of a snapshot alive.
func (u *upkeep) noteRead(nowNs int64, id [16]byte) {
	for i := range u.sending {
		if u.sending[i].id == id {
			u.sending[i].lastNs = nowNs
		}
	}
}

// isSending reports whether a transfer may still need a snapshot.
func (u *upkeep) isSending(nowNs int64, gen uint32) bool {
	i := slices.IndexFunc(u.have.Snapshots, func(s blockmap.Snapshot) bool { return s.Gen == gen })
	return i >= 0 && slices.ContainsFunc(u.sending, func(s sentStream) bool {
		id := u.have.Snapshots[i].ID
		return nowNs-s.lastNs <= sendingNs && (s.id == id || s.base == id)
	})
}

// followSchedule takes the snapshot that is due, or deletes a scheduled one that is past its
// retention. Manual snapshots always stay.
func (v *Volume) followSchedule() {
	m, u, clock := v.Map, &v.Map.upkeep, v.node.clock()
	nowMs := clock.NowMs
	keep, gen, drop := v.schedule(&u.have), uint32(0), false
	if g := v.node.Known.State.Groups.Of(v.ID); g != nil && g.TakenMs != u.groupMs {
		u.prune, u.groupMs = true, g.TakenMs
	}
	if u.prune {
		gen, drop = v.surplus(keep)
		u.prune = drop
	}
	switch {
	case drop && !u.isSending(v.node.now, gen):
		v.deleteSurplus(gen, "scheduled snapshot", (*blockmap.Keeper).Expire)
	case nowMs != 0 && (nowMs >= u.retryMs || nowMs < u.retryMs-60_000) && keep.Due(clock, u.have.TakenMs, m.short()):
		s := v.newSnapshot(freeName(u.have.Snapshots, "auto-", nowMs), 0, uint64(nowMs))
		s.Flags = blockmap.Scheduled
		m.runJob(func(k *blockmap.Keeper, token uint64) { k.Create(token, s) }, func(err error) {
			u.prune, u.scheduleErr = true, err
			if err != nil {
				u.retryMs = nowMs + 5000
			}
		})
	}
}

// surplus returns a scheduled snapshot to delete. Without any schedule, all of them stay.
func (v *Volume) surplus(keep blockmap.Schedule) (gen uint32, ok bool) {
	s, clock, have := v.node.Known.State, v.node.clock(), v.Map.upkeep.have.Snapshots
	switch ruled := blockmap.Schedule(s.RuledSchedule(v.Conf)); {
	case s.Groups.Of(v.ID) != nil && !ruled.Off():
		return keep.SurplusOfMember(ruled, clock, have)
	case keep.Off():
		return 0, false
	}
	return keep.Surplus(clock, have)
}

// scheduleError says why the scheduled snapshot that is due has not been taken, or returns "". A
// lack of space is left out, because the status reports that itself.
func (v *Volume) scheduleError() string {
	m, u, nowMs := v.Map, &v.Map.upkeep, v.node.nowMs()
	due := v.schedule(&u.have).Due(v.node.clock(), u.have.TakenMs, m.short())
	if nowMs == 0 || m.Replica() || m.Receiving() || !due {
		u.scheduleErr, u.dueNs = nil, 0
		return ""
	}
	u.dueNs = cmp.Or(u.dueNs, v.node.now)
	switch {
	case u.scheduleErr != nil && !errors.Is(u.scheduleErr, blockmap.ErrBusy):
		return u.scheduleErr.Error()
	case v.node.now-u.dueNs > overdueNs:
		return "other work on its snapshots has held them up for over an hour"
	}
	return ""
}

// freeName returns a name with the time in UTC that no snapshot has.
func freeName(have []blockmap.Snapshot, prefix string, nowMs int64) string {
	return blockmap.TimedName(prefix, nowMs, func(name string) bool {
		return slices.ContainsFunc(have, func(s blockmap.Snapshot) bool { return s.Name == name })
	})
}

// PoolWant says whether a volume's pool is to grow.
type PoolWant struct {
	MostMiB  uint64 // 0: it is not
	Urgent   bool   // writes may soon have to wait for it
	Optional bool   // only a flatten needs it, so it must leave space for other volumes
}

// PoolWant returns what the pool of a volume that is owned here lacks.
func (v *Volume) PoolWant() PoolWant {
	m, p := v.Map, v.Conf.Pool
	r := m.Blocks.Space()
	if v.damaged() && m.full() { // its free space and snapshots may be unknown
		return PoolWant{MostMiB: membership.UnboundedMiB, Urgent: true}
	}
	if !r.Known || !m.upkeep.known {
		return PoolWant{}
	}
	use := m.poolUse()
	w := PoolWant{MostMiB: v.Conf.PoolLacksMiB(use), Urgent: p.Low(2 * use.FreeBytes)}
	return v.withWorkspace(m.Flatten.poolWant(w))
}

// poolUse returns what decides the size of the pool. Without snapshots a volume needs no more space
// than its size, unless it has leaked blocks.
func (m *Map) poolUse() membership.PoolUse {
	space := m.Blocks.Space()
	return membership.PoolUse{FreeBytes: space.Free * raid.BlockBytes, Borrowed: space.Borrowed,
		Unbounded: len(m.upkeep.have.Snapshots) > 0 || (m.full() && !m.upkeep.deleting)}
}

// Cramped says whether the disks have no space for the part that the pool wants.
func (m *Map) Cramped(yes bool) { m.upkeep.cannotGrow = yes }

// SetSpare says by how much the pool could grow for a copy or flatten that is about to begin.
func (m *Map) SetSpare(bytes uint64) { m.upkeep.spareBytes = bytes }

// report returns what status and the other nodes learn of the volume's space.
func (v *Volume) report() *wire.PoolReport {
	m, nowMs := v.Map, v.node.nowMs()
	r, u := m.Blocks.Space(), &m.upkeep
	out := &wire.PoolReport{Bytes: r.Pool * raid.BlockBytes, FreeBytes: r.Free * raid.BlockBytes,
		DayBytes:  m.Blocks.Trend(nowMs) * raid.BlockBytes,
		Snapshots: len(u.have.Snapshots), Schedule: wire.Schedule(u.have.Keep.WithWait()), Deleting: u.deleting,
		Full: m.full() && u.cannotGrow}
	out.Receiving, out.Parts = m.Receiving(), len(v.Conf.Pool.Parts)
	out.Clone, out.Sweep = m.Origin.report(), v.sweepReport()
	out.Short = m.Short() && m.reclaim.wroteNs != 0 && v.node.now-m.reclaim.wroteNs < writingNs
	out.Replication, out.Promoted = replication.ReportOf(&u.have), u.have.Link.PromotedMs != 0
	out.ScheduleError = v.scheduleError()
	out.LostBytes, out.LostSnapshots = r.Unreadable*raid.BlockBytes, r.LostSnapshots
	reportHoldings(v, out)
	for i := range u.have.Snapshots {
		s := &u.have.Snapshots[i]
		if s.Flags&blockmap.Temporary == 0 {
			out.NewestMs = s.TimeMs
		}
	}
	return out
}
