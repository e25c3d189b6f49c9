package core

import (
	"cmp"
	"slices"

	"clade/cluster/core/front"
	"clade/cluster/core/mapped"
	"clade/cluster/core/replication"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// When hosts' writes leave a volume short of space, space is reclaimed in one order for the whole
// cluster, one step at a time:
//
//  1. Other volumes return the parts of their pools that they do not use.
//  2. Unfinished copies are discarded, and flattens are cancelled.
//  3. The short volume's own scheduled snapshots are deleted.
//  4. Other volumes' scheduled snapshots are deleted, the oldest first.
//  5. The short volume discards the recovery points that it holds as a primary.
//  6. Other primaries do.
//
// Steps 3 to 6 concern only the volumes for which an operator has chosen --when-full delete.
//
// A step that would not help is skipped (mapped/gain.go), and each deletion waits until the
// previous one has taken effect (mapped/eviction.go).
//
// A volume that is bound to a class gains nothing from other classes, so only the volumes with
// shards in its class count as others (P6).
//
// Each owner lists what its volume holds in that order: see wire.HoldKind. Heartbeats carry each
// volume's need and offer to all nodes. Every node derives the same order from them and acts only
// on the volumes that it owns, so no step needs a message or a leader.

const (
	reclaimEveryNs = 100 * ms
	// A step looks at all volumes, so its interval is at least this time for each volume.
	reclaimVolumeNs = ms / 10
	// releaseLagNs is how long this node's state may take to show space that a volume has released.
	releaseLagNs = 500 * ms
	// shrinkWaitNs is half the time after which writes without space fail.
	shrinkWaitNs = 60 * second
)

// poolView is a volume with a pool, and what its owner has last reported of it.
type poolView struct {
	wire.PoolReport

	conf *membership.Volume
}

// poolViews returns all volumes that have a pool. The report is empty if it is missing or outdated.
func (l volumes) poolViews(nowNs int64, s *membership.State, book *peerBook) (out []poolView) {
	for _, v := range l {
		c := v.Conf
		if c.Pool == nil {
			continue
		}
		view, r := poolView{conf: c}, v.Space
		if v.Owner == nil {
			r = cmp.Or(book.reported(nowNs, c.Data), &wire.VolumeReport{}).Pool
		}
		if r != nil && r.Parts == len(c.Pool.Parts) {
			view.PoolReport = *r
		}
		if c.ShrinkStage() != membership.ShrinkNone {
			view.Offer = wire.Offer{Step: wire.ReclaimUnused}
		}
		out = append(out, view)
	}
	return out
}

// reported returns what the last heartbeat of a volume's owner says of it, or nil.
func (b *peerBook) reported(nowNs int64, v *raid.Volume) *wire.VolumeReport {
	owner := b.last(v.Owner)
	if owner == nil || owner.hb == nil || nowNs-owner.heard >= report.NodeDownNs {
		return nil
	}
	return owner.reports.of(v.ID)
}

// lowOnSpace reports whether a volume is short of space, has used 90 % of its pool, or is deleting
// a set for lack of space.
func lowOnSpace(r *wire.VolumeReport) bool {
	return r.Pool != nil && (r.Pool.Short || r.Pool.Evicting != nil || r.Pool.FreeBytes <= r.Pool.Bytes/10)
}

// anyPressure reports whether reclaimStep has a reason to look at all volumes.
func anyPressure(fr *front.Front, book *peerBook) bool {
	for v := range fr.Schedule.Ready() {
		if v.Map != nil && (v.Map.Short() || v.Map.Evicting() || v.Map.Flatten.Unfinished()) {
			return true
		}
	}
	return slices.ContainsFunc(book.rows, func(x peerRow) bool {
		return slices.ContainsFunc(x.reports.notable, lowOnSpace)
	})
}

// reclaimer is what reclaimStep remembers.
type reclaimer struct {
	dueNs    int64
	pressure bool // at the last step, so the volumes may have to be told that it is over

	awaitedNs map[raid.VolumeID]int64 // since when writes have waited for each volume that is shrinking
}

// skipSlowShrinks withdraws the offers of the volumes that have kept writes waiting for too long.
// Shrinking a large volume can take hours, so the later steps must not wait for its end.
func (r *reclaimer) skipSlowShrinks(nowNs int64, pools []poolView) {
	before := r.awaitedNs
	r.awaitedNs = map[raid.VolumeID]int64{}
	if !slices.ContainsFunc(pools, func(p poolView) bool { return p.Short }) {
		return
	}
	writesWait := slices.ContainsFunc(pools, func(p poolView) bool { return p.Full })
	for i := range pools {
		p := &pools[i]
		sinceNs, awaited := before[p.conf.ID()]
		if p.conf.ShrinkStage() != membership.ShrinkLeaving || (!awaited && !writesWait) {
			continue
		}
		if !awaited {
			sinceNs = nowNs
		}
		r.awaitedNs[p.conf.ID()] = sinceNs
		if nowNs-sinceNs > shrinkWaitNs {
			p.Offer = wire.Offer{}
		}
	}
}

// reclaimStep does what the order asks of the volumes that are owned here.
func reclaimStep(n *Node) {
	r := &n.reclaim
	if n.now < r.dueNs || n.book.catchingUp(n.now) { // an unknown report may offer an earlier step
		return
	}
	before := r.pressure
	r.dueNs = n.now + max(reclaimEveryNs, int64(len(n.vols))*reclaimVolumeNs)
	r.pressure = anyPressure(n.front, &n.book)
	if !r.pressure && !before {
		return
	}
	s := n.group.State()
	pools := n.vols.poolViews(n.now, s, &n.book)
	r.skipSlowShrinks(n.now, pools)
	needy, giver := neediest(s, pools)
	tight := slices.DeleteFunc(slices.Clone(pools), func(p poolView) bool { return p.headroomMiB() == 0 })
	anyShort := slices.ContainsFunc(pools, func(p poolView) bool { return p.Short })
	measuring := false // one volume at a time
	for _, v := range n.vols {
		if v.Map == nil || !v.Serving() {
			if !r.pressure { // this is the last step, and the volume may be served here later
				v.pool.reservedMiB, v.pool.othersShort = 0, false
			}
			continue
		}
		v.pool.reservedMiB, v.pool.othersShort = reservedMiB(s, v.Conf, tight), anyShort
		log := func(text string) {
			n.ready.event(Event{Kind: EventVolume, Bad: true, Volume: v.ID, Slot: v.Conf.Slot, Epoch: v.Epoch,
				Text: text, Deletes: true})
		}
		v.Map.FollowSiblings(siblingReports(s, v.ID, pools), log)
		if anyShort && !measuring {
			measuring = v.Map.Measure()
		}
		if v.Map.Flatten.Unfinished() {
			said := func(d *raid.Volume) *wire.VolumeReport { return n.book.reported(n.now, d) }
			v.Map.Flatten.Follow(flattenConditions(v, s, n.reach(), said), log)
		}
		if v.Map.Short() {
			v.pool.relieve(n.now, v.Volume, rivals(s, v.Conf, pools), log)
		}
		if giver != nil && giver.conf.ID() == v.ID {
			v.GiveWay(giver.Offer.Step, mapped.Need{
				Address: s.Address(needy.conf.Slot),
				Helps:   func(parts int) bool { return needy.conf.GrowsIfShrunk(s, v.Conf, parts) },
			}, log)
		}
	}
}

// siblingReports returns the reports of the other members of a volume's group.
func siblingReports(s *membership.State, vol raid.VolumeID, pools []poolView) (out mapped.Siblings) {
	group := s.Groups.Of(vol)
	if group == nil {
		return nil
	}
	byID := func(p poolView, id raid.VolumeID) int { return cmp.Compare(p.conf.ID(), id) }
	for _, id := range group.Volumes {
		if i, ok := slices.BinarySearchFunc(pools, id, byID); ok && id != vol {
			out = append(out, &pools[i].PoolReport)
		}
	}
	return out
}

// relieve lets a short volume take its own steps, each when no other volume has an earlier one.
// Writes that have waited for too long do not wait for other volumes.
func (g *poolGrowth) relieve(nowNs int64, v *front.Volume, pools []poolView, log func(string)) {
	stalled := v.Map.Stalled(nowNs)
	if stalled || !g.waitsForOthers(nowNs, v.Conf, pools, wire.ReclaimSnapshot) {
		v.Relieve(log)
	}
	// A growth that waits for a disk is no reason for a full transfer.
	waits := g.waitsForOthers(nowNs, v.Conf, pools, wire.ReclaimPoints) || v.Conf.Growth != nil
	if v.Space != nil && !v.Space.Relieves && (stalled || !waits) {
		v.Map.ReleasePoints(log)
	}
}

// rivals returns the volumes whose space v could use.
func rivals(s *membership.State, v *membership.Volume, pools []poolView) []poolView {
	if !v.Choice.Class.Binds() {
		return pools
	}
	return slices.DeleteFunc(slices.Clone(pools), func(p poolView) bool { return !v.Choice.Competes(s, p.conf) })
}

// neediest returns a volume for which another has to release space, and that other volume, or nil.
// One that has no snapshots of its own to delete comes first. A growth that merely waits for a disk
// affects no other volume. A class in which nobody can give does not hold up the others.
func neediest(s *membership.State, pools []poolView) (needy, giver *poolView) {
	tried := map[membership.DiskClass]bool{} // "" stands for the volumes that no class binds
	for _, relieves := range []bool{false, true} {
		for i := range pools {
			p := &pools[i]
			var class membership.DiskClass
			if p.conf.Choice.Class.Binds() {
				class = p.conf.Choice.Class.Name
			}
			if tried[class] || !p.Short || p.Relieves != relieves || p.conf.Growth != nil ||
				p.conf.PoolHeadroomMiB(s, s.Working()) > 0 {
				continue
			}
			tried[class] = true
			if giver := nextToGive(rivals(s, p.conf, pools), p); giver != nil {
				return p, giver
			}
		}
	}
	return nil, nil
}

// nextToGive returns the volume whose turn it is to release space for the needy one, or nil.
func nextToGive(pools []poolView, needy *poolView) (next *poolView) {
	for i := range pools {
		p := &pools[i]
		if p.conf.ID() == needy.conf.ID() || p.Offer.Step == 0 || needy.goesFirst(p.Offer.Step) {
			continue
		}
		if next == nil ||
			cmp.Or(cmp.Compare(p.Offer.Step, next.Offer.Step), cmp.Compare(p.Offer.OldestMs, next.Offer.OldestMs)) < 0 {
			next = p
		}
	}
	return next
}

// goesFirst reports whether a short volume has a step of its own to take before another volume's.
func (p *poolView) goesFirst(step wire.ReclaimStep) bool {
	if step >= wire.ReclaimSnapshot && p.Relieves {
		return true
	}
	hasPoints := p.Replication != nil && p.Replication.Expendable
	return step == wire.ReclaimPoints && (hasPoints || p.BackupExpendable)
}

// waitsForOthers reports whether a short volume defers a step of its own, because another volume
// may release space at a smaller cost, or has just done so.
func (g *poolGrowth) waitsForOthers(nowNs int64, v *membership.Volume, pools []poolView, own wire.ReclaimStep) bool {
	if v.Growth != nil {
		return false
	}
	if slices.ContainsFunc(pools, func(p poolView) bool {
		return p.conf.ID() != v.ID() && p.Offer.Step != 0 && p.Offer.Step < own
	}) {
		g.offeredNs[own] = nowNs
	}
	return g.offeredNs[own] != 0 && g.askedNs < g.offeredNs[own]+releaseLagNs
}

// headroomMiB returns the raw disk space that has to stay free for the volume to remain below the
// 90 % at which status raises an alert.
func (p *poolView) headroomMiB() uint64 {
	tenth := (p.Bytes - min(p.FreeBytes, p.Bytes)) / 9
	mib := (tenth - min(p.FreeBytes, tenth)) >> 20
	if mib == 0 || p.Receiving || (p.Replication != nil && p.Replication.Role == replication.Replica) {
		return 0
	}
	if p.Snapshots == 0 && p.Schedule.Off() {
		mib = min(mib, p.conf.UnreservedMiB())
	}
	return mib * uint64(p.conf.Data.Layout.Width()) / uint64(p.conf.Data.Layout.K)
}

// reservedMiB returns how much of the free space a copy into a volume has to leave to the others.
func reservedMiB(s *membership.State, v *membership.Volume, pools []poolView) (mib uint64) {
	for i := range pools {
		if p := &pools[i]; p.conf.ID() != v.ID() && p.conf.Choice.Competes(s, v) {
			mib = max(mib, p.headroomMiB())
		}
	}
	return mib * uint64(v.Data.Layout.K) / uint64(v.Data.Layout.Width())
}

// spareMiB returns by how much the pool may grow for a copy of a snapshot.
func (g *poolGrowth) spareMiB(s *membership.State, v *membership.Volume) uint64 {
	space := v.PoolHeadroomMiB(s, s.Working())
	return space - min(space, g.reservedMiB)
}

// noteTightness tells a volume's map whether the disks can keep it and the other volumes below
// 90 %. That matters only if one of them is above, and finding out takes a search of the disks.
func (g *poolGrowth) noteTightness(s *membership.State, v *front.Volume) {
	spareMiB := uint64(0)
	space := v.Map.Blocks.Space()
	if g.reservedMiB > 0 || space.Free < space.Pool/10 {
		spareMiB = g.spareMiB(s, v.Conf)
		v.Map.SetSpare(spareMiB << 20)
	}
	v.Map.SetOthersTight(g.reservedMiB > 0 && spareMiB == 0)
}
