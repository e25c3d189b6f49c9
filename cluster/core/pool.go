package core

import (
	"slices"

	"clade/cluster/core/mapped"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
	"clade/raid/backoff"
)

// poolGrowth is how the owner of a volume creates and enlarges its pool (membership.Pool).
type poolGrowth struct {
	askedNs int64  // when it last looked for space
	ver     uint64 // the volume's version then
	gen     uint64 // of the part that is planned
	sinceNs int64  // when this node first saw that one
	planned int    // that part, and those that it has replaced

	reservedMiB uint64 // of the free space, what a copy into this volume leaves to other volumes
	othersShort bool   // hosts wait, or soon will, for space that another volume cannot get

	// offeredNs has, for each step that this volume could take while it was short, when another
	// volume last offered an earlier one.
	offeredNs [wire.ReclaimPoints + 1]int64
}

const (
	poolAgainNs = second     // between attempts to plan a part, if nothing has changed
	partWaitNs  = 3 * second // see partHangs
	askAgainNs  = 10 * ms    // between attempts of an owner to execute a request about snapshots
)

// askSnapshot lets the owner here execute a request. A volume's first snapshot waits for its pool;
// the error says why there will be none.
func (v *volume) askSnapshot(r wire.AdminRequest, s *membership.State, reach raid.DiskSet,
	out *outlet) error {
	t := r.Snapshot.Transfer
	if v.Map != nil && ((t != nil && t.NeedBytes > 0) || r.Snapshot.Op == wire.SnapshotFlatten) {
		v.Map.SetSpare(v.pool.spareMiB(s, v.Conf) << 20)
	}
	if v.Map != nil && r.Snapshot.Op == wire.SnapshotReplicate {
		v.pool.noteTightness(s, v.Volume)
	}
	if v.Map != nil || v.ReadOnly() || !mapped.NeedsPool(r.Snapshot) {
		v.Snapshot(r)
		return nil
	}
	if r.Snapshot.Op == wire.SnapshotClone {
		if err := mapped.CheckFirstClone(s, v.Conf, r.Snapshot.Clone); err != nil {
			return err
		}
	}
	return planFirstPart(v, s, reach, out)
}

// planFirstPart proposes the pool that a volume needs for its first snapshot.
func planFirstPart(v *volume, s *membership.State, reach raid.DiskSet, out *outlet) error {
	if v.Conf.Growth != nil || !v.pool.due(out.now, v.Conf) {
		return nil
	}
	err := v.pool.planPart(s, v.Conf, reach, membership.UnboundedMiB, out)
	if err != nil {
		v.pool.askedNs = 0 // the next request is answered immediately, too
	}
	return err
}

// due reports whether it is time to look for space.
func (g *poolGrowth) due(nowNs int64, mv *membership.Volume) bool {
	return g.askedNs == 0 || g.ver != mv.Data.Ver || nowNs-g.askedNs >= poolAgainNs
}

// planPart proposes the next part of the pool, if there is space for one.
func (g *poolGrowth) planPart(s *membership.State, mv *membership.Volume, works raid.DiskSet, mostMiB uint64,
	out *outlet) error {
	g.askedNs, g.ver = out.now, mv.Data.Ver
	c, err := mv.NextPoolPart(s, works, mostMiB)
	if err == nil {
		_, _ = out.propose(c) // lost: proposed again
	}
	return err
}

// poolStep enlarges the pool of a volume that is owned here before it is used up. A part that is
// not created, because a disk has gone or refuses its shard, is replaced by a smaller one on other
// disks.
func (v *volume) poolStep(s *membership.State, reach func() raid.DiskSet, book *peerBook, out *outlet) {
	c, p := v.Conf, &v.pool
	if c.Growth == nil {
		p.planned = 0
	}
	if (c.Pool == nil && c.Growth == nil) || !v.Serving() {
		return
	}
	var want mapped.PoolWant
	if v.Map != nil {
		want = v.PoolWant()
	}
	cramped := false
	switch g := c.Growth; {
	case g != nil:
		if p.gen != g.Gen {
			p.gen, p.sinceNs = g.Gen, out.now
			p.planned++
		}
		cramped = out.now-p.sinceNs > partWaitNs && v.partHangs(out.now, reach().And(s.Working()), book)
		switch {
		case !cramped || (c.Enlarges() && want.MostMiB == 0):
		case c.Enlarges() && !p.due(out.now, c):
			return
		case c.Enlarges():
			cramped = !v.displaceGrowth(s, reach().Minus(c.Waits()), want, out)
		case p.due(out.now, c):
			// Without space elsewhere it keeps waiting.
			_ = p.planPart(s, c, reach().Minus(c.Waits()), max(g.MiB(c.Data.Layout)/2, 1), out)
		}
	case want.MostMiB == 0:
	case !p.due(out.now, c):
		return
	case p.othersShort && !v.Map.NearlyFull():
		// Growing in advance would take back the space that this volume may just have released.
	default:
		if (v.Map.Receiving() || v.Map.Replica() || want.Optional) && p.reservedMiB > 0 {
			want.MostMiB = min(want.MostMiB, p.spareMiB(s, c))
		}
		p.askedNs, p.ver = out.now, c.Data.Ver
		cramped = want.MostMiB == 0 || p.planPart(s, c, reach(), want.MostMiB, out) != nil
	}
	if v.Map != nil {
		v.Map.Cramped(cramped && !want.Optional)
	}
}

// Waits for a part that disks are still creating. Each replacement gets twice the time. The owner
// drops a member that hangs, so members are merely busy; of other disks it knows less.
var (
	partWaitsForMembers = backoff.New(30*second, 240*second)
	partWaitsForOthers  = backoff.New(partWaitNs, 240*second)
)

// partHangs reports whether a growth that has taken partWaitNs should be planned again. On disks
// that are only slow, that would restart the work, and snapshots would be deleted meanwhile.
func (v *volume) partHangs(nowNs int64, works raid.DiskSet, book *peerBook) bool {
	awaited, waits := v.Conf.Waits(), partWaitsForOthers
	switch {
	case !v.Conf.GrowsOn(works) || !awaited.SubsetOf(works):
		return true
	case len(awaited) == 0:
		return false
	case v.shardsRefused(nowNs, book):
		return true
	case awaited.SubsetOf(v.Conf.Data.InSync()):
		waits = partWaitsForMembers
	}
	return nowNs-v.pool.sinceNs > waits.After(v.pool.planned-1)
}

// shardsRefused reports whether a disk of any node refuses to create shards for the volume.
func (v *volume) shardsRefused(nowNs int64, book *peerBook) bool {
	return slices.ContainsFunc(v.making, func(m making) bool { return m.why != "" }) ||
		slices.ContainsFunc(book.present(nowNs, 0), func(hb *wire.Heartbeat) bool {
			return slices.ContainsFunc(hb.NoSpace, func(r wire.NoSpaceReport) bool { return r.Vol == v.ID })
		})
}

// displaceGrowth reports whether there is space for the part that the pool wants while an
// operator's growth hangs. A volume has one Growth at a time, so the part takes that one's place
// before writes have to wait: the operator can ask again, but snapshots that are deleted to free
// space do not come back.
func (v *volume) displaceGrowth(s *membership.State, works raid.DiskSet, want mapped.PoolWant, out *outlet) bool {
	v.pool.askedNs, v.pool.ver = out.now, v.Conf.Data.Ver
	c, err := v.Conf.NextPoolPart(s, works, want.MostMiB)
	if err == nil && want.Urgent {
		_, _ = out.propose(c) // lost: proposed again
		out.event(Event{Kind: EventVolume, Bad: true, Volume: v.ID, Slot: v.Conf.Slot, Epoch: v.Epoch,
			Text: "its growth is cancelled, because it was waiting for disks and its snapshots need space now; " +
				"repeat clade volume grow"})
	}
	return err == nil
}

// poolTurns reports whether the owner is to hand the volume over to itself for its pool, though a
// disk is being resynced. grows says that a part is ready: that waits for a better moment only as
// long as writes do not have to wait for it.
func (v *volume) poolTurns(grows bool) bool {
	c := v.Conf
	urgent := grows && !c.Enlarges() && (v.Map == nil || v.PoolWant().Urgent)
	return (urgent || c.ShrinkStage() == membership.ShrinkKnown) && v.Owner.Admitting()
}

// followLate makes the owner immediately ask the disks that have just made their shards late.
func (v *volume) followLate(nowNs int64, old *membership.Volume) {
	for _, m := range old.Data.Members {
		if old.HasDeferredShards(m.Disk) && !v.Conf.HasDeferredShards(m.Disk) {
			v.Owner.Opened(nowNs, m.Disk)
		}
	}
}
