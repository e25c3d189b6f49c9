package mapped

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"clade/cluster/core/groups"
	coded "clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
	"clade/raid/blockmap"
)

// Member is the part of a volume's owner in groups and their sets, for one epoch. This file obeys
// the coordinator while a set is taken. member_rollback.go rolls the volume back, and
// member_sets.go looks after the snapshots that belong to sets.
type Member struct {
	node *Node
	v    *Volume

	cut      cut
	rollback memberRollback

	unverified []membership.SetID // sets from before a recovery whose member may be missing
}

// cut is the progress of the last set that the volume was cut for.
type cut struct {
	set       membership.SetID
	release   groups.Order // the order that has ended the hold
	leader    raid.NodeID  // its sender; 0: there is none yet
	sealed    bool
	err       error
	sizeBytes uint64
	pauseNs   int64
}

// Reported is a report for the coordinator.
type Reported struct {
	To raid.NodeID
	groups.Report
}

func (g *Member) state() *membership.Groups { return &g.node.Known.State.Groups }

func (g *Member) blocks() *blockmap.Sets { return &g.v.Map.Blocks.Snapshots.Sets }

// follow takes a change of the volume's group, or of one of its sets.
func (g *Member) follow() {
	group := g.state().Of(g.v.ID)
	closed := group != nil && group.Rollback != nil
	if g.rollback.closed && !closed {
		g.rollback.unsaved = g.node.Known.State.Applied
	}
	g.rollback.closed = closed
	g.v.Map.upkeep.lookedNs = 0
	if _, holding := g.blocks().HoldEndNs(); holding && g.state().Begun(g.cut.set) == nil {
		_, _ = g.blocks().Release(g.node.now) // the set was aborted
	}
}

// idle reports whether the member needs no visit.
func (g *Member) idle() bool { return !g.rollback.closed && len(g.unverified) == 0 }

// DefersGrowth reports whether the pool's growth should wait for the commit of a set. A cut often
// makes the pool grow, and the new epoch would void the set (G4). Writes that lack space go first.
func (g *Member) DefersGrowth() bool { return g.state().Begun(g.cut.set) != nil && !g.v.Map.full() }

// Obey takes an order for this epoch. The volume is being served.
func (g *Member) Obey(from raid.NodeID, o groups.Order) {
	g.v.Map.wake()
	row := g.state().Begun(o.Set)
	var err error
	switch {
	case g.v.ReadOnly():
		err = errReadOnly
	case o.Step == groups.Check:
		err = g.checkRollback(o)
	case row == nil || row.Member(g.v.ID) == nil: // nothing would pin the snapshot (G5)
		return
	case o.Step == groups.Prepare:
		err = g.prepare(row)
	case o.Step == groups.Cut:
		err = g.takeCut(row)
	case o.Step == groups.Release && g.cut.set == o.Set:
		g.release(from, o)
		return
	default:
		return
	}
	if !errors.Is(err, blockmap.ErrBusy) || o.Step == groups.Cut { // during a cut, the other members' hosts wait
		g.node.Wants.Reports = append(g.node.Wants.Reports, Reported{from, o.Answer(g.explain(err))})
	}
}

// working reports whether the volume commits changes now, and is expected to continue.
func (g *Member) working() bool {
	v := g.v
	return v.front.Opened() && v.Owner.Admitting() && !v.front.HandingOff() && v.Map.closed == 0
}

func (g *Member) prepare(row *membership.Set) error {
	switch {
	case !g.working():
		return blockmap.ErrBusy
	case row.Kind == membership.SetScheduled && g.v.Map.short(): // the set would have to give way immediately
		return blockmap.ErrFull
	case row.Kind == membership.SetBackup && g.tooFullForBackup(row):
		return fmt.Errorf("%w: backups continue when usage is below 90 %%; see clade df", membership.ErrNoSpace)
	}
	return g.blocks().CheckCut(row.Name)
}

// tooFullForBackup keeps a series whose set has given way from starting one full upload after
// another, none of which could finish (B16).
func (g *Member) tooFullForBackup(row *membership.Set) bool {
	m := g.v.Map
	series := g.state().Backups.SeriesOfSet(row.Name)
	return series != nil && series.Evicted && (m.tight() || m.reclaim.othersTight)
}

// takeCut takes the snapshot and begins the hold, once for each set (G5).
func (g *Member) takeCut(row *membership.Set) (err error) {
	if g.cut.set == row.ID {
		return g.cut.err
	}
	if !g.working() {
		return blockmap.ErrBusy
	}
	m := g.v.Map
	s := blockmap.Snapshot{ID: row.SnapshotID(g.v.ID), Name: row.Name, TimeMs: row.TimeMs, Size: g.v.Conf.SizeBytes()}
	if row.Kind.Internal() {
		s.Flags = blockmap.Point
	}
	token := m.Ask(func(k *blockmap.Keeper, token uint64) { err = k.Sets.Cut(g.node.now, token, s) },
		func(r blockmap.Result) {
			if g.cut.set == row.ID {
				g.cut.sealed, g.cut.err = true, cmp.Or(g.cut.err, r.Err)
				g.reportSeal()
			}
		})
	if err != nil {
		delete(m.asks, token)
		return err
	}
	g.cut = cut{set: row.ID, sizeBytes: s.Size}
	return nil
}

func (g *Member) release(from raid.NodeID, order groups.Order) {
	if c := &g.cut; c.leader == 0 {
		pauseNs, err := g.blocks().Release(g.node.now)
		c.leader, c.release, c.pauseNs, c.err = from, order, pauseNs, cmp.Or(c.err, err)
	}
	g.reportSeal()
}

// reportSeal answers the release once the snapshot has committed, and all earlier writes have ended
// (G6).
func (g *Member) reportSeal() {
	c := &g.cut
	if c.leader == 0 || (!c.sealed && c.err == nil) {
		return
	}
	r := c.release.Answer(g.explain(c.err))
	r.SizeBytes, r.PauseNs = c.sizeBytes, c.pauseNs
	g.node.Wants.Reports = append(g.node.Wants.Reports, Reported{c.leader, r})
}

// explain turns a refusal of the map into one that names the volume, and has a code.
func (g *Member) explain(err error) error {
	is := func(list ...error) bool {
		return slices.ContainsFunc(list, func(target error) bool { return errors.Is(err, target) })
	}
	var code coded.Code
	switch {
	case err == nil:
		return nil
	case is(blockmap.ErrExists):
		code = coded.Exists
	case is(blockmap.ErrNone):
		code = coded.NotFound
	case is(blockmap.ErrCopying, blockmap.ErrReplica):
		code = coded.InUse
	case is(blockmap.ErrMany, blockmap.ErrRetired, blockmap.ErrFull):
		code = coded.NoRoom
	}
	return coded.WithCode(code, fmt.Errorf("volume %q: %w", g.v.Conf.Name, err))
}
