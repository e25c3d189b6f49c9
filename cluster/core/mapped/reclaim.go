package mapped

import (
	"errors"
	"fmt"
	"slices"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
	"clade/raid/blockmap"
	"clade/raid/rule"
)

// reclaiming is one volume's part in freeing space when the disks are full. The node decides whose
// turn it is (cluster/core/reclaim.go); the volume says what it can offer, and takes the step.
type reclaiming struct {
	wroteNs int64 // the last write of a host; 0: none in this epoch, or since a copy ended
	copying bool  // the volume held an unfinished copy at the last look
	giving  bool  // the deletion in progress is for another volume

	othersTight bool // see SetOthersTight

	declinedNs map[wire.ReclaimStep]int64 // when a step turned out to gain nothing
	tally      *blockmap.Tally            // of the snapshots that the volume could delete for others
	talliedNs  int64                      // when the tally was complete; 0: it is not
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
	if !m.short() || rule.Off("COPY_OPTIONAL") {
		return m.short()
	}
	unchanged := slices.ContainsFunc(m.upkeep.have.Snapshots, func(s blockmap.Snapshot) bool { return s.Same })
	return !m.Receiving() && !m.Replica() && !m.reclaim.copying && (m.reclaim.wroteNs != 0 || !unchanged)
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
	if !m.upkeep.known || !m.admits || m.upkeep.busy || k.Deleting() || m.Member.expiring() {
		return have, false
	}
	return m.Member.have()
}

// Relieve cancels the volume's flatten, or else deletes its oldest scheduled snapshot, to free
// space for its own writes. log gets a sentence before each step, so that no crash can hide a
// deletion.
func (v *Volume) Relieve(log func(string)) {
	have, ok := v.Map.idleForReclaim()
	nowMs := v.node.nowMs()
	if !ok || nowMs == 0 || rule.Off("RELIEF") {
		return
	}
	switch h := ownRelief(holdings(v, &have, nowMs)); {
	case h == nil:
	case h.Kind == wire.HoldFlatten:
		v.Map.Flatten.giveWay("the volume is running out of space", log)
	default:
		log(fmt.Sprintf("deleting scheduled %s: the volume is running out of space",
			v.Map.Member.title(&h.snapshots[0])))
		v.Map.expire(&h.snapshots[0])
	}
}

// offer returns the first of the volume's holdings that it might release for another volume, or
// nil. After a release, the freed space has to go back to the disks first.
func (v *Volume) offer(list []holding) *holding {
	m, r, u, nowMs := v.Map, &v.Map.reclaim, &v.Map.upkeep, v.node.nowMs()
	r.giving = r.giving && (u.deleting || u.busy || m.Flatten.expendable() || m.Member.expiring())
	switch {
	case len(v.Conf.Pool.Parts) == 1 || !v.Conf.MayShrink() || m.shrink.backsOff(nowMs):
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
	list := holdings(v, &u.have, v.node.nowMs())
	for i := range list {
		out.Holds = append(out.Holds, list[i].Holding)
	}
	out.Relieves = u.deleting || u.busy || ownRelief(list) != nil
	if h := v.offer(list); h != nil {
		out.Offer = wire.Offer{Step: h.Kind.Step(), OldestMs: h.OldestMs}
	}
}

// partsNeededAfter returns the fewest parts that the pool could do with if more blocks were free.
func (v *Volume) partsNeededAfter(freed uint64) int {
	free, parts := (v.Map.Blocks.Space().Free+freed)*raid.BlockBytes, 1
	for parts < len(v.Conf.Pool.Parts) && !v.Conf.FitsInParts(parts, free) {
		parts++
	}
	return parts
}

// GiveWay takes a step that the volume has offered, unless the volume in need would gain nothing by
// it. The node calls it repeatedly while it is this volume's turn. log is as for Relieve.
func (v *Volume) GiveWay(step wire.ReclaimStep, need Need, log func(string)) {
	v.front.Wake()
	m, r := v.Map, &v.Map.reclaim
	have, ok := v.Map.idleForReclaim()
	if !ok || v.Conf.ShrinkStage() != membership.ShrinkNone {
		return
	}
	m.upkeep.have, m.upkeep.deleting = have, false
	h := v.offer(holdings(v, &have, v.node.nowMs()))
	if h == nil || h.Kind.Step() != step { // the offer is outdated
		return
	}
	gains := func(freed uint64) bool {
		parts := v.partsNeededAfter(freed)
		if parts < len(v.Conf.Pool.Parts) && need.Helps(parts) || freed > 0 && rule.Off("RECLAIM_GAIN") {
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
	case wire.HoldScheduled:
		if freed, known := m.freedBy(h.snapshots); known && gains(freed) {
			log(fmt.Sprintf("deleting scheduled %s: volume %s is running out of space",
				m.Member.title(&h.snapshots[0]), need.Address))
			r.beginGiving()
			m.expire(&h.snapshots[0])
		}
	case wire.HoldPoints:
		if freed, known := m.freedBy(h.snapshots); known && gains(freed) {
			r.beginGiving()
			m.releasePoints("volume "+need.Address, log)
		}
	}
}

// beginGiving notes a deletion for another volume. What it frees is returned before more is
// deleted.
func (r *reclaiming) beginGiving() {
	r.giving = true
	delete(r.declinedNs, wire.ReclaimUnused)
}

// freedBy returns how many blocks deleting some snapshots would free. The first call starts to
// count them in the background, and a later call gets the result, once.
func (m *Map) freedBy(list []blockmap.Snapshot) (blocks uint64, known bool) {
	r := &m.reclaim
	switch t := r.tally; {
	case t == nil:
		var gens []uint32
		for i := range list {
			gens = append(gens, list[i].Gen)
		}
		r.tally, r.talliedNs = blockmap.NewTally(gens...), 0
		m.continueTally()
	case r.talliedNs != 0:
		r.tally = nil
		return t.Blocks, m.v.node.now-r.talliedNs < second // an older count is from an earlier shortage
	}
	return 0, false
}

// continueTally completes the tally. After an error, the blocks counted so far have to do.
func (m *Map) continueTally() {
	r := &m.reclaim
	m.Ask(func(k *blockmap.Keeper, token uint64) { k.Count(token, r.tally) }, func(result blockmap.Result) {
		switch {
		case errors.Is(result.Err, blockmap.ErrBusy):
			r.tally = nil
		case result.Err != nil || r.tally.Done():
			r.talliedNs = m.v.node.now
		default:
			m.continueTally()
		}
	})
}
