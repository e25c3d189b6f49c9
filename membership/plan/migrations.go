package plan

import (
	"fmt"
	"slices"

	"clade/membership"
	"clade/raid"
)

// Times and sizes for the leader's decisions about migrations.
const (
	movesEveryNs   = 3e8
	rebuildEveryNs = 5e9        // searching for a spare is slow
	stallNs        = 10 * 60e9  // a migration whose disk is away this long is planned again
	settleNs       = 30 * 60e9  // rebalancing waits this long after disks change, to plan for all
	awaitMovesNs   = 10 * 60e9  // temporary settings expire after this if no migration begins
	avoidNs        = 2 * 3600e9 // a disk that failed to allocate shards is a last resort this long
	goneNs         = 24 * 3600e9
	movesAhead     = 4 * membership.MaxMigrationShards
)

// migrationState is what the planner remembers about migrations. A new leader starts from scratch.
type migrationState struct {
	lookedNs  int64
	memo      Cache
	batches   batchSizes
	waits     []migrationWait
	settledNs int64 // since when the disks are unchanged and no volume is degraded
	disks     int
	rebuildNs int64 // when rebuilds was computed
	rebuilds  raid.DiskSet
	said      uint64 // Moving.Said
	saidNs    int64  // since when it has that value

	avoid   raid.DiskSet // disks for whose allocation a migration has waited in vain
	avoidNs int64        // when the first of them was added
}

// migrationWait records since when a migration has been waiting for a disk.
type migrationWait struct {
	vol     raid.VolumeID
	gen     uint64
	sinceNs int64
}

// lostForLong returns the lost disks that are to be rebuilt on other disks because no spare fits. A
// disk that is being evacuated is rebuilt even if a spare fits or many disks are lost.
func (p *Planner) lostForLong(s *membership.State, nowNs int64) raid.DiskSet {
	m := &p.moves
	if p.opt.RebuildNs > 0 && nowNs-m.rebuildNs >= min(rebuildEveryNs, p.opt.RebuildNs) {
		m.rebuildNs, m.rebuilds = nowNs, nil
		for _, l := range p.lost {
			d := s.Disk(l.disk)
			if d != nil && nowNs-l.sinceNs >= p.opt.RebuildNs && s.UsedMiB(d.ID) > 0 &&
				(d.Leaving(s) || p.spareBeforeRebuild(s, d) == nil) {
				m.rebuilds = m.rebuilds.With(d.ID)
			}
		}
		if len(m.rebuilds) > 0 && len(TooManyLost(s)) > 0 {
			m.rebuilds = slices.DeleteFunc(m.rebuilds, func(id raid.DiskID) bool { return !s.Disk(id).Leaving(s) })
		}
	}
	m.rebuilds = slices.DeleteFunc(m.rebuilds, func(id raid.DiskID) bool {
		d := s.Disk(id)
		return d == nil || !s.Lost(d) || AwaitsRack(s, d)
	})
	return m.rebuilds.Union(CurrentOptions(s).Lost) // continue what a previous leader began
}

// planMigrations proposes the next migration for each volume that has none, cancels those that are
// no longer wanted, and completes finished operations.
func (p *Planner) planMigrations(s *membership.State, nowNs int64) (out []Decision) {
	m := &p.moves
	everyNs := movesEveryNs * int64(1+len(s.Volumes)/1024) // each look visits all volumes
	if nowNs-m.lookedNs < everyNs {
		return nil
	}
	m.lookedNs = nowNs
	if m.saidNs == 0 || m.said != s.Moving.Said {
		m.said, m.saidNs = s.Moving.Said, nowNs
	}
	if len(m.avoid) == 0 || nowNs-m.avoidNs >= avoidNs {
		m.avoid, m.avoidNs = nil, nowNs
	}
	lost := p.lostForLong(s, nowNs)
	rebalance := m.mayRebalance(s, nowNs)
	for _, v := range s.Volumes {
		if why := m.unwanted(s, v, lost, nowNs); why != "" {
			out = append(out, dropMigration(v, why))
		}
	}
	if len(out) > 0 {
		return out
	}
	out = completions(s)
	if s.Moving.Stopped {
		return out
	}
	plan := m.memo.Plan(s, Options{Lost: lost, Avoid: m.avoid, Rebalance: rebalance,
		Rebalancing: s.Moving.RebalancedMiB > 0, Limit: movesAhead})
	for _, v := range s.Volumes {
		dests, why := v.CurrentMigration()
		if len(dests) > 0 && why == membership.MoveLayout &&
			(plan.Rebuilds(v.ID()) || slices.Contains(plan.discarded, v.ID())) &&
			(!v.ReadyForCutover(s) || v.Retries > 0) {
			out = append(out, dropMigration(v, "the rebuild of a lost disk has priority"))
		}
	}
	m.batches.expire(nowNs)
	for _, c := range m.batches.nextMigrations(s, plan, m.avoid) {
		m.batches.proposed(s.Volume(c.Vol), nowNs)
		why := fmt.Sprintf("migrating %d shards of volume %s: %s", len(c.Shards), s.Volume(c.Vol).Name, c.Why)
		if c.Parity {
			why = fmt.Sprintf("adding parity to volume %s", s.Volume(c.Vol).Name)
		} else if c.Why == membership.MoveLayout {
			why = fmt.Sprintf("changing the layout of volume %s", s.Volume(c.Vol).Name)
		}
		out = append(out, Decision{Propose: c, Why: why})
	}
	rebalancing := s.Moving.Rebalances() && (s.Moving.RebalancedMiB != 0 || s.Moving.Now)
	if len(out) == 0 && len(plan.Moves) == 0 && (rebalance || !rebalancing) {
		return m.ended(s, nowNs)
	}
	return out
}

// dropMigration cancels the newest migration of a volume.
func dropMigration(v *membership.Volume, why string) Decision {
	dests, _ := v.CurrentMigration()
	return Decision{Propose: &membership.MoveDrop{Vol: v.ID(), Gen: raid.NewestGen(dests)},
		Why: fmt.Sprintf("migration of volume %s is cancelled: %s", v.Name, why)}
}

// mayRebalance reports whether rebalancing may run now: not while a volume is degraded, or soon
// after disks were added or removed.
func (m *migrationState) mayRebalance(s *membership.State, nowNs int64) bool {
	whole := MayRebalance(s)
	disks := 0
	for i := range s.Disks {
		if !s.Disks[i].Leaving(s) {
			disks++
		}
	}
	if m.settledNs == 0 || !whole || m.disks != disks {
		m.settledNs, m.disks = nowNs, disks
	}
	return s.Moving.Rebalances() && whole &&
		(s.Moving.Now || s.Moving.RebalancedMiB > 0 || nowNs-m.settledNs >= settleNs)
}

// MayRebalance reports whether all volumes have all their disks. Rebalancing runs only then: it is
// not urgent, and would compete with resyncs for the disks.
func MayRebalance(s *membership.State) bool {
	lacks := func(m raid.Member) bool {
		d := s.Disk(m.Disk)
		return !m.InSync || d == nil || d.State != membership.DiskOK || s.Lost(d)
	}
	return !slices.ContainsFunc(s.Volumes, func(v *membership.Volume) bool {
		return v.Frozen() || slices.ContainsFunc(v.Data.Members, lacks)
	})
}

// ended resets the settings that last only as long as the migrations. It is called when nothing is
// left to schedule.
func (m *migrationState) ended(s *membership.State, nowNs int64) []Decision {
	g := &s.Moving
	switch {
	case slices.ContainsFunc(s.Volumes, func(v *membership.Volume) bool { return len(v.Destinations()) > 0 }):
	case g.Begun || ((g.Fast || g.Now) && nowNs-m.saidNs >= awaitMovesNs):
		return []Decision{{Propose: &membership.MovesDone{All: true, Said: g.Said}, Why: "no migrations remain"}}
	case len(g.Gone) > 0 && nowNs-m.saidNs >= goneNs:
		return []Decision{{Propose: &membership.MovesDone{Forget: true, Said: g.Said},
			Why: "forgetting disks and nodes that were removed a day ago"}}
	}
	return nil
}

// unwanted returns why a volume's planned or running migration should be cancelled, or "".
func (m *migrationState) unwanted(s *membership.State, v *membership.Volume, lost raid.DiskSet, nowNs int64) string {
	dests, why := v.CurrentMigration()
	i := slices.IndexFunc(m.waits, func(w migrationWait) bool { return w.vol == v.ID() })
	if len(dests) == 0 {
		m.waits = slices.DeleteFunc(m.waits, func(w migrationWait) bool {
			return w.vol == v.ID() || s.Volume(w.vol) == nil
		})
		return ""
	}
	if i < 0 {
		i, m.waits = len(m.waits), append(m.waits, migrationWait{vol: v.ID()})
	}
	w, working := &m.waits[i], s.Working()
	if w.gen != dests[0].Gen || (v.Planned == nil &&
		!slices.ContainsFunc(dests, func(t raid.DestShard) bool { return !working.Has(t.Disk) })) {
		w.gen, w.sinceNs = dests[0].Gen, nowNs
	}
	// the shards of a new layout are useful only when they are complete
	last := why != membership.MoveLayout || v.Data.Unsure || (v.Data.Full() && !v.Frozen())
	if v.Planned == nil && last && (v.Frozen() || !v.Data.EveryExtentKeeps(v.Whole().And(working))) {
		return "" // a destination shard may hold the last copy
	}
	some := func(bad func(from, to *membership.Disk) bool) bool {
		return slices.ContainsFunc(dests, func(t raid.DestShard) bool {
			from, to := s.Disk(v.SourceDisk(t)), s.Disk(t.Disk)
			return to != nil && (from != nil || why == membership.MoveParity || why == membership.MoveLayout) &&
				bad(from, to)
		})
	}
	switch {
	case s.Moving.Stopped && why != membership.MoveLayout: // a layout change is long, so it only pauses
		return "an operator has paused all migrations"
	case some(func(_, to *membership.Disk) bool { return to.Leaving(s) }):
		return "a destination disk is being evacuated"
	case v.Planned != nil && some(func(_, to *membership.Disk) bool { return to.OrphanedMiB > 0 }):
		return "a destination disk holds orphaned data" // it was reported after the plan was made
	case why == membership.MoveEvacuate && some(func(from, _ *membership.Disk) bool { return !from.Leaving(s) }):
		return "the evacuation was cancelled"
	case why == membership.MoveLost &&
		some(func(from, _ *membership.Disk) bool { return !s.Lost(from) && !from.Leaving(s) }):
		return "the disk is back"
	case why == membership.MoveChosen &&
		(!v.Choice.Moves || some(func(from, to *membership.Disk) bool {
			return v.Choice.Disks.Has(from.ID) || !v.Choice.Disks.Has(to.ID)
		})):
		return "an operator has chosen other disks"
	case why == membership.MoveParity &&
		(v.MissingParity() == 0 || (v.Planned != nil && v.Planned.Parity > 0 && !v.ParityPlanHolds())):
		return "the request for more parity was cancelled, or the volume has changed"
	case why == membership.MoveLayout && v.Choice.Moves &&
		some(func(_, to *membership.Disk) bool { return !v.Choice.Disks.Has(to.ID) }):
		return "an operator has chosen other disks"
	case why == membership.MoveLayout && layoutUnwanted(v) != "":
		return layoutUnwanted(v)
	case why == membership.MoveLayout && !v.ReadyForCutover(s) &&
		starvedPoolWith(v, s, s.Space(), v.Destinations(), nil).exists():
		// the cutover frees space too
		return "a thin or snapshotted volume needs the space"
	case why == membership.MoveReturn && some(func(from, to *membership.Disk) bool {
		return v.Choice.Suits(from) >= v.Choice.Suits(to)
	}):
		return "a class has changed"
	case why == membership.MoveRebalance && (!s.Moving.Rebalances() || len(v.Choice.Disks) > 0):
		return "rebalancing was turned off"
	case why == membership.MoveRebalance && slices.ContainsFunc(v.Data.Members, func(x raid.Member) bool {
		return lost.Has(x.Disk) && v.DestinationMiB(x.Disk) == 0
	}):
		return "the rebuild of a lost disk has priority"
	case nowNs-w.sinceNs >= stallNs:
		if r := v.Planned; r != nil {
			m.avoid = m.avoid.Union(r.Disks().Minus(r.Made))
		}
		return "a destination disk has been unavailable for too long"
	}
	return ""
}

// completions returns the commands that complete operators' requests: removing a replaced disk or a
// retired node, and ending a volume's migration.
func completions(s *membership.State) (out []Decision) {
	done := func(c membership.MovesDone, format string, args ...any) {
		out = append(out, Decision{Propose: &c, Why: fmt.Sprintf(format, args...)})
	}
	for i := range s.Disks {
		switch d := &s.Disks[i]; {
		case d.Evacuating && d.Removes && d.OrphanedMiB == 0 && !s.DiskInUse(d.ID):
			done(membership.MovesDone{Disk: d.ID}, "disk %d was replaced, and is empty", d.ID)
		case d.Rebuilding && !s.Lost(d):
			done(membership.MovesDone{Back: d.ID}, "disk %d is back: its remaining shards are not rebuilt", d.ID)
		}
	}
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if !n.Retires || n.Leaving || !accepts(s, &membership.NodeLeave{Node: n.ID}) {
			continue
		}
		owns := slices.ContainsFunc(s.Volumes, func(v *membership.Volume) bool {
			return v.Data.Owner == n.ID && s.OwnerLives(v.Data)
		})
		if !owns && !slices.ContainsFunc(s.Disks, func(d membership.Disk) bool {
			return d.Node == n.ID && d.OrphanedMiB > 0
		}) {
			done(membership.MovesDone{Node: n.ID}, "node %s is retired and holds no data", n.Name)
		}
	}
	for _, v := range s.Volumes {
		if v.ChoiceReached() && len(v.Destinations()) == 0 {
			done(membership.MovesDone{Vol: v.ID()}, "volume %s has the disks or the layout that were chosen for it",
				v.Name)
		}
	}
	return out
}

// mayMigrate reports whether the volume is being served and its shards may migrate.
func mayMigrate(v *membership.Volume, s *membership.State) bool {
	return !v.Frozen() && !v.Resting() && v.Data.Active && s.OwnerLives(v.Data) &&
		v.ShrinkStage() < membership.ShrinkEmpty
}

// nextMigrations returns the first migrations of a schedule: one for each volume that has none, and
// one at a time per owner node, unless the running one is less urgent or stalled. None of them
// needs space that another migration has yet to free.
func (b batchSizes) nextMigrations(s *membership.State, plan *Schedule, avoid raid.DiskSet) (out []*membership.Move) {
	if len(plan.Moves) == 0 {
		return nil
	}
	free := s.Space()
	working := s.Working()
	busy, urgent := map[raid.NodeID]bool{}, map[raid.NodeID]bool{}
	for _, v := range s.Volumes {
		if v.ChangingLayout() { // it may take days, so other migrations run alongside
			continue
		}
		if dests, why := v.CurrentMigration(); len(v.Destinations()) > 0 &&
			!slices.ContainsFunc(dests, func(t raid.DestShard) bool { return !working.Has(t.Disk) }) {
			busy[v.Data.Owner], urgent[v.Data.Owner] = true, urgent[v.Data.Owner] || why == membership.MoveLost
		}
	}
	full, seen, tried := map[raid.VolumeID]uint64{}, map[extentKey]bool{}, map[raid.VolumeID]bool{}
	for _, m := range plan.Moves {
		v := s.Volume(m.Vol)
		i, owner, k := slices.IndexFunc(out, func(c *membership.Move) bool { return c.Vol == m.Vol }),
			v.Data.Owner, extentKey{v, int(m.Extent)}
		if m.Why == membership.MoveLayout {
			if mayMigrate(v, s) && !tried[m.Vol] && !plan.Rebuilds(m.Vol) {
				if c := nextLayoutMigration(v, s, avoid); c != nil {
					out = append(out, c)
				}
			}
			tried[m.Vol] = true
			continue
		}
		later := seen[k] // the steps of one extent run in order, each in its own migration
		seen[k] = true
		switch {
		case later || full[m.Vol] >= b.next(v) || len(v.Destinations()) > 0 || !mayMigrate(v, s):
			continue
		case i < 0 && (urgent[owner] || (busy[owner] && m.Why != membership.MoveLost)),
			i >= 0 && (out[i].Why != m.Why || len(out[i].Shards) == membership.MaxMigrationShards):
			continue
		}
		if m.From == 0 { // all new parity shards form one migration, which copies nothing
			if c := (&membership.Move{Vol: m.Vol, Why: m.Why, Parity: true}); i < 0 && accepts(s, c) {
				out = append(out, c)
			}
			full[m.Vol] = b.next(v)
			continue
		}
		if _, err := m.ShardMove.Check(s, v); err != nil || free.Disk(m.To).FreeMiB < int64(m.MiB) {
			continue
		}
		if i < 0 {
			busy[owner], urgent[owner], i = true, m.Why == membership.MoveLost, len(out)
			out = append(out, &membership.Move{Vol: m.Vol, Why: m.Why})
		}
		out[i].Shards = append(out[i].Shards, m.ShardMove)
		free.Disk(m.To).FreeMiB -= int64(m.MiB)
		full[m.Vol] += m.MiB
	}
	return acceptedInOrder(s, out)
}

// acceptedInOrder leaves out the migrations that the cluster would refuse after the earlier ones.
// A new layout or added parity is placed only when its command is applied, so it can compete with
// another migration for the same free space.
func acceptedInOrder(s *membership.State, moves []*membership.Move) (out []*membership.Move) {
	if !slices.ContainsFunc(moves, func(c *membership.Move) bool { return len(c.Shards) == 0 }) {
		return moves
	}
	for _, c := range moves {
		if after, r := s.DryRun(c); r.OK() {
			s = after
			out = append(out, c)
		}
	}
	return out
}
