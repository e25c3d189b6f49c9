package core

import (
	"fmt"

	"clade/cluster/core/front"
	"clade/membership"
	"clade/raid"
	"clade/raid/owner"
)

// volume is what a node keeps of one volume, besides what initiators see of it.
type volume struct {
	*front.Volume
	id        raid.VolumeID // saves each step of a search a cache miss
	fresh     bool          // new: not yet processed
	freeEpoch raid.Epoch    // the epoch that FreeNs is about

	fence    raid.Epoch       // highest fence of a disk that refused our owner (B: L7)
	behind   raid.DiskSet     // disks that were too old for our last owner; none once the volume is served
	scrubbed raid.ScrubStatus // progress of scrubbing when this node last owned it
	missed   *owner.Missed    // likewise
	lossy    lossReports
	withheld withheld
	// Local disks keep shards that are no longer named until the state knows this epoch as active;
	// 0: they keep none.
	keptTo  raid.Epoch
	making  []making // shards that local disks make for its growth
	growsNs int64    // since when the next epoch will have the new size; 0: it will not
	turnsNs int64    // likewise, a new placement for migrating shards
	pool    poolGrowth
	nvme    nvmeView

	cutoverNs int64 // since when it is being handed off for a growth or migration; 0: it is not
}

// cutoverGraceNs is how long such a handoff may take before status reports the volume as down.
const cutoverGraceNs = 2 * second

// followCutover notes when a handoff for a growth or migration begins and ends.
func (v *volume) followCutover(nowNs int64, old, now *membership.Volume) {
	served := func(d *raid.Volume) bool { return d.Active && d.Released < d.Epoch }
	changing := old.Growth != nil || old.Planned != nil || len(old.Data.Dests) > 0 || old.ShrinkStage() != 0
	switch {
	case served(now.Data) || now.Resting():
		v.cutoverNs = 0
	case served(old.Data) && changing && now.Data.Released >= old.Data.Epoch:
		v.cutoverNs = max(nowNs, 1)
	}
}

// volumeChanged updates a volume from its replicated state.
func (n *Node) volumeChanged(v *volume, mv *membership.Volume) {
	old, shardsChanged := v.Conf, v.fresh || shardSetChanged(v.Conf, mv)
	if shardsChanged {
		for _, d := range n.disks.open { // it may have left the volume, or not join it after all
			if v.Conf.AllocatesOn(d) || (v.Conf.Data.Member(d) != nil && mv.Data.Member(d) == nil) {
				n.disks.odd = append(n.disks.odd, strayShards{disk: d, Holding: raid.Holding{Vol: v.ID}})
			}
		}
	}
	if moved := mv.Data.Moved; moved != 0 && (v.fresh || moved != old.Data.Moved) {
		n.disks.sources.index = n.group.Applied()
		if n.disks.keepsSources(mv) {
			n.copies.want(n.group.Applied(), &n.ready)
		}
	}
	n.front.Change(v.Volume, mv, v.fresh)
	v.fresh = false
	if mv.Handoff != 0 { // the next owner tries again
		v.Stops.Violations = nil
	}
	v.followCutover(n.now, old, mv)
	if !mv.Grows() {
		v.growsNs = 0
	} else if v.growsNs == 0 {
		v.growsNs = max(n.now, 1)
	}
	if shardsChanged {
		for _, d := range n.disks.open {
			n.disks.sendShards(n.group.State(), mv, d)
		}
	}
	n.disks.sendKept(n.group.State(), v)
	n.disks.growStep(n.now, n.group.State(), v)
	if v.Owner != nil {
		v.Owner.SetVolume(n.now, mv.Data)
		v.followLate(n.now, old)
		if mv.Resting() {
			v.Owner.RecordFinalFloor(n.book.machine.wallMs(n.now))
		}
		n.front.FollowHandoff(v.Volume)
		n.handOffToGrow(v)
	}
}

// handOffToGrow lets an owner here hand the volume over to itself: the next epoch has the new size,
// or a new placement for migrating shards. Disks that are being resynced, or have just returned,
// are waited for, because a disk without its new shards would be copied whole. So are the disks
// that the new part cannot do without. A change of strict mode also needs a new epoch.
func (n *Node) handOffToGrow(v *volume) {
	c := v.Conf
	turns := (c.Planned != nil || len(c.Data.Dests) > 0) && c.NeedsNewEpoch(n.group.State())
	if !turns {
		v.turnsNs = 0
	} else if v.turnsNs == 0 {
		v.turnsNs = max(n.now, 1)
	}
	grows := v.growsNs != 0 && c.GrowsOn(n.reach().And(n.group.State().Working()))
	if grows && v.Map != nil && v.Map.Member.DefersGrowth() && progressesSlowly(n) {
		grows = false // otherwise a repetition of the group snapshot is cheap
	}
	turns = turns && n.now-v.turnsNs >= int64(c.Retries)*turnAgainNs
	if ((grows || turns) && v.Owner.Settled(n.now-max(v.growsNs, v.turnsNs) < growWaitNs)) || v.poolTurns(grows) {
		v.Owner.Release(n.now)
	}
	if v.StrictChanged() {
		v.Owner.Release(n.now)
	}
	v.poolStep(n.group.State(), n.reach, &n.book, &n.ready)
}

// checkOwners creates and ends owners according to the applied state, and notes when a volume
// became free.
func (n *Node) checkOwners(vols volumes) {
	s := n.group.State()
	n.front.Known.FastMoves, n.front.Known.MovesStopped = s.Moving.Fast, s.Moving.Stopped
	n.front.Known.Priority = s.Moving.Priority
	upgraded := n.synced.level != s.FeatureLevel
	n.synced.level = s.FeatureLevel
	for _, v := range vols {
		if upgraded { // owners may have in-sync lists to send
			v.Wake()
		}
		d := v.Conf.Data
		if s.OwnerLives(d) {
			if d.Owner != n.opt.ID && v.Owner == nil {
				v.FreeNs = 0
			}
		} else if v.FreeNs == 0 || v.freeEpoch != d.Epoch {
			v.FreeNs, v.freeEpoch = max(n.now, 1), d.Epoch
		}
		mine := d.Owner == n.opt.ID && n.lease.Begun() && d.OwnerTerm == n.lease.Term() && d.Released < d.Epoch &&
			!n.ready.outdated() // a leader of an older release may have chosen this node
		switch {
		case v.Owner != nil && (!mine || v.Epoch != d.Epoch):
			n.dropOwner(v)
		}
		if v.missed.Outdated(d) {
			v.missed = nil
		}
		if mine && v.Owner == nil {
			n.takeOver(v)
		}
		n.nvme.followVolume(v, n.lease.Term())
		if v.Owner != nil {
			v.Owner.KeepInSyncLists(n.now)
			v.Owner.RecordLostRows(v.Conf.Pool != nil)
			if s.Has(membership.CapSalvage) {
				v.Owner.AllowSalvage()
			}
			if s.Has(membership.CapFilled) {
				v.Owner.RecordFills()
			}
		}
	}
}

// takeOver begins to own a volume.
func (n *Node) takeOver(v *volume) {
	d := v.Conf.Data
	cfg := n.opt.Owner
	cfg.Distance = func(d raid.DiskID) owner.Distance { return distance(n.group.State(), n.opt.ID, d) }
	cfg.Scrub = n.book.scrubbed(v.ID, v.Epoch, v.scrubbed)
	cfg.Missed, v.missed = v.missed, nil
	cfg.Seed = n.opt.Seed ^ n.ready.ids.next()*0x9E3779B97F4A7C15
	if v.FreeNs == 0 || v.freeEpoch+1 != d.Epoch {
		v.FreeNs = max(n.now, 1) // this node learns only now, with its own takeover, that the previous owner has ended
	}
	n.front.Take(v.Volume, cfg)
	v.Owner.SetFloor(n.group.State().Floor(v.ID))
	n.front.Stats.Takeovers++
	n.ready.event(Event{Kind: EventTakeover, Volume: v.ID, Slot: v.Conf.Slot, Epoch: d.Epoch})
	for _, x := range n.disks.open {
		v.Owner.Connected(n.now, x, true)
	}
	s := n.group.State()
	for _, id := range n.peers.conn {
		for _, x := range s.DisksOf(id) {
			v.Owner.Connected(n.now, x, true)
		}
	}
	v.Owner.NodeAlive(n.now, n.peers.alive(n.disks.open, n.group.State()))
	for i := range s.Nodes {
		if row := &s.Nodes[i]; !row.Held {
			v.Owner.NodeDead(n.now, s.DisksOf(row.ID))
		}
	}
}

// distance says how far a disk is from a node.
func distance(s *membership.State, from raid.NodeID, id raid.DiskID) owner.Distance {
	machines := membership.Machines(s.Nodes)
	racks := membership.Racks(s.Nodes)
	switch d := s.Disk(id); {
	case d == nil:
	case d.Node == from:
		return owner.SameNode
	case machines.Of(d.Node) == machines.Of(from):
		return owner.SameMachine
	case racks.Of(d.Node) == racks.Of(from):
		return owner.SameRack
	}
	return owner.Remote
}

// dropOwner ends an owner: there is another epoch, or our term is over.
func (n *Node) dropOwner(v *volume) {
	v.Owner.SetVolume(n.now, v.Conf.Data)
	v.Owner.DropQueued(n.now)
	for _, c := range v.Owner.Turn().Done { // of its last effects, only the ends of requests matter
		v.Completed(c)
	}
	if v.violation() == nil {
		v.scrubbed, v.missed = v.Owner.Status().Scrub, v.Owner.Missed()
	}
	n.front.Drop(v.Volume)
}

func (n *Node) volumeDeleted(v *volume) {
	delete(n.disks.streams, v.ID)
	n.nvme.forget(v)
	n.front.Remove(v.Volume)
	n.book.own.stale = append(n.book.own.stale, v.ID)
	for _, d := range n.disks.open {
		if v.Conf.Uses(d) {
			n.disks.deleteOn(d, v.ID)
		}
	}
}

// runOwners executes the effects of all owners.
func (n *Node) runOwners() {
	n.front.Known.Clock, n.front.Known.ClockNs = n.book.readClock(n.now), n.now
	for v := range n.vols.due(n.front) {
		n.front.Step(v.Volume)
		if v.Owner == nil {
			continue
		}
		n.runOwner(v)
		if n.front.Open(v.Volume) {
			n.takeFront()
			n.runOwner(v) // send the writes that waited to the disks now, not at the next tick
		}
	}
	for v := range n.vols.due(n.front) { // a parent comes before its clones, which may have just given it fetches
		if v.Map != nil && v.Map.Woken() && (v.Conf.Origin != nil || v.Map.Fetches.Open() > 0) {
			n.runOwner(v)
		}
	}
	for _, r := range n.disks.gone { // refusals of missing local disks, to the owners here
		n.routeReply(r)
	}
	clear(n.disks.gone)
	n.disks.gone = n.disks.gone[:0]
	n.takeFront()
	n.takeGroup()
}

// mapTurnsMax bounds the turns that an owner gets at a time for the requests of its block map,
// which may each lead to the next.
const mapTurnsMax = 8

// runOwner executes the effects of one owner, and of its block map.
func (n *Node) runOwner(v *volume) {
	if v.Map != nil {
		v.Pump()
	}
	for range mapTurnsMax {
		n.ownerTurn(v)
		if v.Map == nil || !v.Pump() {
			break
		}
	}
	if v.violation() != nil {
		n.stopVolume(v)
	}
	v.reloadStopped(n.now)
	if n.front.Wants.Any() {
		n.takeFront()
	}
}

func (n *Node) ownerTurn(v *volume) {
	fx := v.Owner.Turn()
	for _, r := range fx.Requests {
		if !v.Conf.HasDeferredShards(r.Env().Disk) {
			n.routeRequest(r)
		}
	}
	n.peers.proposeFor(n.group.State(), v, fx.Proposals)
	if fork, ok := v.Owner.UnrecordedFork(); ok {
		n.floors.noteFork(v.ID, fork)
	}
	proposeRevealedFloor(&n.ready, v)
	for _, e := range fx.Events {
		n.ownerEvent(v, e)
	}
	for _, c := range fx.Done {
		v.Completed(c)
	}
	for _, f := range fx.Forward {
		if at, ok := n.peers.receipts.at(v.ID, f.ID); ok {
			n.front.Forwarded(v.Volume, f, at)
		}
	}
}

func (n *Node) ownerEvent(v *volume, e raid.OwnerEvent) {
	switch e.Kind {
	case raid.EventActive:
		v.Active(n.now)
	case raid.EventFenced:
		v.fence = max(v.fence, e.Fence)
	case raid.EventBehind:
		v.behind = e.Disks
	}
	if e.Kind == raid.EventRepaired && e.Blocks > 0 {
		n.disks.repairs.add(n.group.State(), e.Disk, e.Blocks)
	}
	text := ownerEventText(e)
	if e.Kind == raid.EventUnreadable {
		more, tell := v.lossy.report(n.now)
		if !tell {
			return
		}
		if v.Map != nil {
			text += "; this offset is in the volume's allocated space, and differs from that of hosts"
		}
		if more > 0 {
			text += fmt.Sprintf("; %d similar reports were suppressed", more)
		}
	}
	bad := false
	switch e.Kind {
	case raid.EventDropped, raid.EventSuspended, raid.EventUnreadable, raid.EventRepaired, raid.EventOdd,
		raid.EventBehind, raid.EventLostWrites:
		bad = true
	}
	n.ready.event(Event{Kind: EventVolume, Owner: e.Kind, Volume: v.ID, Slot: v.Conf.Slot, Epoch: v.Epoch, Disk: e.Disk,
		Text: text, Bad: bad})
}
