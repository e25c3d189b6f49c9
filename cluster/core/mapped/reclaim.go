package mapped

import (
	"errors"
	"slices"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
	"clade/raid/blockmap"
)

// reclaiming is one volume's part in freeing space when the disks are full. The node decides whose
// turn it is (cluster/core/reclaim.go); the volume says what it can offer, and takes the step.
type reclaiming struct {
	wroteNs int64 // the last write of a host; 0: none in this epoch, or since a copy ended
	copying bool  // the volume held an unfinished copy at the last look
	giving  bool  // the deletion in progress is for another volume

	othersTight    bool  // see SetOthersTight
	awaitedUntilNs int64 // until then, another volume counts as waiting for space from this one

	declinedNs map[wire.ReclaimStep]int64 // when a step turned out to gain nothing

	// The last check has found that deleting these would not help the volume's own writes.
	scheduledFutile, pointsFutile bool

	gains    []*gain
	measured measurement
	siblings Siblings
}

const (
	// declineNs is how long a step that gains nothing is not offered again.
	declineNs = 30 * second
	// writingNs is how long after its last write a volume can still make others give way.
	writingNs = 60 * second
	// stalledNs is how long writes wait for other volumes before their own snapshots are deleted.
	stalledNs = 30 * second
)

// Need describes a volume that lacks space.
type Need struct {
	Address string
	// Helps reports whether that volume could grow if this one kept only its first parts.
	Helps func(parts int) bool
}

// Receiving reports whether the volume holds an unfinished copy.
func (m *Map) Receiving() bool { return m.upkeep.have.Copying.Unfinished() }

// Short reports whether the volume needs space for hosts' writes and cannot grow. A copy is
// optional work, which never causes a deletion, even after it has completed.
func (m *Map) Short() bool {
	if !m.short() {
		return m.short()
	}
	unchanged := slices.ContainsFunc(m.upkeep.have.Snapshots, func(s blockmap.Snapshot) bool { return s.Same })
	closed := m.Receiving() || m.Replica() || m.reclaim.copying || m.v.Conf.Trash != nil
	return !closed && (m.reclaim.wroteNs != 0 || !unchanged)
}

// NearlyFull reports whether the pool has to grow now, and not merely in advance.
func (m *Map) NearlyFull() bool {
	r := m.Blocks.Space()
	return r.Known && r.Free < max(r.Pool/20, fullBlocks)
}

// noteCopyEnd resets what was observed during a copy. Writes of hosts were refused then, and the
// pool may have stopped growing only to leave headroom for other volumes.
func (m *Map) noteCopyEnd() {
	if m.reclaim.copying && !m.Receiving() {
		m.reclaim.wroteNs, m.upkeep.cannotGrow = 0, false
	}
	m.reclaim.copying = m.Receiving()
}

// Stalled reports whether writes have waited too long for other volumes to release space.
func (m *Map) Stalled(nowNs int64) bool {
	return m.upkeep.fullNs != 0 && nowNs-m.upkeep.fullNs > stalledNs
}

// idleForReclaim returns the volume's snapshots, if it can begin another step now.
func (m *Map) idleForReclaim() (have blockmap.Result, ok bool) {
	k := &m.Blocks.Snapshots
	if !m.upkeep.known || !m.admits || m.upkeep.busy || k.Deleting() || m.Evicting() {
		return have, false
	}
	return m.Member.have()
}

// Relieve cancels the volume's flatten, or else deletes its oldest scheduled snapshot, if that
// helps its own writes. log gets a sentence before each step, so that no crash can hide a deletion.
func (v *Volume) Relieve(log func(string)) {
	m := v.Map
	have, ok := m.idleForReclaim()
	nowMs := v.node.nowMs()
	if !ok || nowMs == 0 {
		return
	}
	list := holdings(v, &have)
	if firstOf(list, wire.HoldFlatten) != nil {
		m.Flatten.giveWay("the volume is running out of space", log)
		return
	}
	scheduled := snapshotsOf(list, wire.HoldScheduled, wire.HoldNewest)
	benefit, known := m.scheduledBenefit(scheduled, snapshotsOf(list, wire.HoldPoints))
	if !known {
		return
	}
	m.reclaim.scheduledFutile = !benefit.helps
	if benefit.helps {
		m.evictScheduled(&scheduled[0], benefit, "the volume", log)
	}
}

// ReleasePoints discards recovery points, if that helps the volume's own writes. log is as for
// Relieve.
func (m *Map) ReleasePoints(log func(string)) {
	have, ok := m.idleForReclaim()
	if !ok {
		return
	}
	points := snapshotsOf(holdings(m.v, &have), wire.HoldPoints)
	benefit, known := m.ownBenefit(points)
	if !known {
		return
	}
	m.reclaim.pointsFutile = !benefit.helps
	if benefit.helps {
		m.evictPoints(points, benefit, "the volume", log)
	}
}

// offer returns the first of the volume's holdings that it might release for another volume, or
// nil. After a release, the freed space has to go back to the disks first.
func (v *Volume) offer(list []holding) *holding {
	m, r, u, nowMs := v.Map, &v.Map.reclaim, &v.Map.upkeep, v.node.nowMs()
	r.giving = r.giving && (u.deleting || u.busy || m.Flatten.expendable() || m.Evicting())
	switch {
	case v.pinnedParts() == len(v.Conf.Pool.Parts) || !v.Conf.MayShrink():
		return nil
	case r.giving:
		return &holding{Holding: wire.Holding{Kind: wire.HoldUnused}}
	}
	for i := range list {
		step := list[i].Kind.Step()
		at, declined := r.declinedNs[step]
		if step != 0 && (!declined || v.node.now-at > declineNs) && (step != wire.ReclaimSnapshot || nowMs != 0) {
			return &list[i]
		}
	}
	return nil
}

// reportHoldings tells status and the other nodes what the volume holds, and would release next.
func reportHoldings(v *Volume, out *wire.PoolReport) {
	u := &v.Map.upkeep
	list := holdings(v, &u.have)
	for i := range list {
		h := list[i].Holding
		h.Bytes = max(h.Bytes, v.Map.reclaim.measured.bytes(&list[i]))
		out.Holds = append(out.Holds, h)
	}
	r := &v.Map.reclaim
	if !v.Map.Short() {
		r.scheduledFutile, r.pointsFutile = false, false
	}
	scheduled := firstOf(list, wire.HoldScheduled, wire.HoldNewest) != nil && !r.scheduledFutile
	out.Relieves = u.deleting || u.busy || v.Map.Evicting() || scheduled || firstOf(list, wire.HoldFlatten) != nil
	if out.Replication != nil {
		out.Replication.Expendable = firstOf(list, wire.HoldPoints) != nil && !r.pointsFutile
	}
	out.BackupExpendable = slices.ContainsFunc(snapshotsOf(list, wire.HoldPoints), v.Map.Member.ofBackup) &&
		!r.pointsFutile
	v.Map.reportEvictions(out)
	if h := v.offer(list); h != nil {
		out.Offer = wire.Offer{Step: h.Kind.Step(), OldestMs: h.OldestMs}
	}
}

// partsNeededAfter returns the fewest parts that the pool could do with if more blocks were free.
func (v *Volume) partsNeededAfter(freed uint64) int {
	use, parts := v.Map.poolUse(), v.pinnedParts()
	use.FreeBytes += freed * raid.BlockBytes
	for parts < len(v.Conf.Pool.Parts) && !v.Conf.FitsInParts(parts, use) {
		parts++
	}
	return parts
}

// GiveWay takes a step that the volume has offered, unless the volume in need would gain nothing by
// it. The node calls it repeatedly while it is this volume's turn. log is as for Relieve.
func (v *Volume) GiveWay(step wire.ReclaimStep, need Need, log func(string)) {
	v.front.Wake()
	m, r := v.Map, &v.Map.reclaim
	r.awaitedUntilNs = v.node.now + second
	have, ok := v.Map.idleForReclaim()
	if !ok || v.Conf.ShrinkStage() != membership.ShrinkNone {
		return
	}
	m.upkeep.have, m.upkeep.deleting = have, false
	h := v.offer(holdings(v, &have))
	if h == nil || h.Kind.Step() != step { // the offer is outdated
		return
	}
	gains := func(freed uint64) bool {
		parts := v.partsNeededAfter(freed)
		if parts < len(v.Conf.Pool.Parts) && need.Helps(parts) {
			return true
		}
		r.declinedNs[step] = v.node.now
		return false
	}
	m.upkeep.lookedNs = 0
	switch h.Kind {
	case wire.HoldUnused:
		if r.giving && m.Flatten.expendable() { // the cancellation is under way, or its proposal was lost
			m.Flatten.giveWay("volume "+need.Address+" is running out of space", log)
		} else if gains(0) {
			v.proposeShrink(v.partsNeededAfter(0), membership.ShrinkLeaving)
		}
	case wire.HoldFlatten:
		if gains(h.Bytes / raid.BlockBytes) {
			r.beginGiving()
			m.Flatten.giveWay("volume "+need.Address+" is running out of space", log)
		}
	case wire.HoldCopy:
		if id := have.Copying.ID; gains(h.Bytes / raid.BlockBytes) {
			log("discarding its unfinished copy of a snapshot: volume " + need.Address + " is running out of space")
			r.beginGiving()
			m.runJob(func(k *blockmap.Keeper, token uint64) { k.Discard(token, id) }, func(err error) {
				if err != nil && !errors.Is(err, blockmap.ErrBusy) {
					r.declinedNs[step] = v.node.now
				}
			})
		}
	case wire.HoldScheduled, wire.HoldPoints:
		freed, known := m.freedBy(h.snapshots, allBlocks)
		if !known || !gains(freed) {
			return
		}
		if v.partsNeededAfter(freed) == v.partsNeededAfter(0) {
			delete(r.declinedNs, wire.ReclaimUnused) // these parts can be returned without a deletion
			return
		}
		r.beginGiving()
		benefit := Benefit{Blocks: freed, Parts: len(v.Conf.Pool.Parts) - v.partsNeededAfter(freed)}
		if h.Kind == wire.HoldScheduled {
			m.evictScheduled(&h.snapshots[0], benefit, "volume "+need.Address, log)
		} else {
			m.evictPoints(h.snapshots, benefit, "volume "+need.Address, log)
		}
	}
}

// beginGiving notes a deletion for another volume. What it frees is returned before more is
// deleted.
func (r *reclaiming) beginGiving() {
	r.giving = true
	delete(r.declinedNs, wire.ReclaimUnused)
}
