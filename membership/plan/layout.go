package plan

import (
	"fmt"
	"slices"

	"clade/membership"
	"clade/raid"
)

// nextLayoutMigration returns the command for a layout migration that may be planned now, or nil.
// It leaves out the disks in avoid if it can.
func nextLayoutMigration(v *membership.Volume, s *membership.State, avoid raid.DiskSet) *membership.Move {
	c := &membership.Move{Vol: v.ID(), Why: membership.MoveLayout, Avoid: avoid}
	after, r := s.DryRun(c)
	if r.OK() && !starvedPoolWith(v, s, s.Space(), v.Destinations(), after.Volume(c.Vol).Planned.Shards).exists() {
		return c
	}
	if len(avoid) > 0 {
		return nextLayoutMigration(v, s, nil)
	}
	return nil
}

// RetainedLayoutShards returns the destination shards of the requested layout that will be kept:
// those being copied, then the planned ones.
func RetainedLayoutShards(v *membership.Volume, s *membership.State) []raid.DestShard {
	all := v.Destinations()
	if !v.WantsLayout() || !v.ChangingLayout() || v.Dropped || v.Data.Swapped {
		return nil
	}
	copiesOtherLayout := v.Data.Recodes() && !v.KeepsNewLayout()
	plansOtherLayout := v.Planned != nil && v.Planned.Layout != v.Choice.Layout
	unwanted := func(d raid.DiskID) bool {
		return s.Disk(d) == nil || s.Disk(d).Leaving(s) || (v.Choice.Moves && !v.Choice.Disks.Has(d))
	}
	if copiesOtherLayout || plansOtherLayout || slices.ContainsFunc(raid.DestDisks(all), unwanted) {
		return nil
	}
	return all
}

// yield says which space layout changes leave to the rebuilds of other volumes.
type yield int

const (
	yieldNothing     yield = iota
	yieldUnallocated       // they pause
	yieldAll               // they also discard their destination shards, and restart later
)

// relayout schedules the shards of a volume's new layout, as one Step per destination disk, and
// reports whether the layout change goes ahead. The cutover discards all present shards, so they
// are not migrated otherwise, except those on lost disks.
func (p *scheduler) relayout(v *membership.Volume, lost raid.DiskSet, y yield) bool {
	if v.ChangingLayout() { // discarded destinations and old shards are deleted shortly
		for _, t := range v.Destinations() {
			p.take(t.Disk, -int64(t.MiB(v.Data)))
		}
	}
	if !v.WantsLayout() {
		return false
	}
	kept := RetainedLayoutShards(v, p.s)
	if p.rebuildFirst(v, lost) {
		kept = nil
	}
	// Unless the volume is readable without them, the destination shards may hold the last copy.
	if y == yieldAll && !v.Frozen() && v.Data.EveryExtentKeeps(v.Whole().And(p.working)) {
		kept = nil
		p.plan.discarded = append(p.plan.discarded, v.ID())
	}
	for _, t := range kept {
		p.take(t.Disk, int64(t.MiB(v.Data)))
	}
	from := len(kept) / v.Choice.Layout.Width()
	if from == len(v.Data.Extents) {
		return true
	}
	free := spaceOf(p.list)
	x := Blocked{Vol: v.ID(), MiB: v.MiBWith(v.Choice.Layout) - v.ShardsMiB(kept),
		Reason: membership.MoveLayout, Why: p.whyImmobile(v)}
	dests := v.PlaceLayout(p.s, from, free)
	switch {
	case x.Why.exists():
	case y != yieldNothing:
		x.Why = lacksSpace("the rebuild of a lost disk needs the space for the new layout of %s", p.s.Address(v.Slot))
		x.NoSpace = true
	case dests == nil:
		free = free.Only(v.Choice.Within(p.s, p.s.Eligible(0), membership.Fallback))
		x.Why, x.NoSpace = inClass(&v.Choice, whyLayoutBlocked(v, p.s, free, x.MiB)), true
	default:
		x.Why, x.NoSpace = starvedPoolWith(v, p.s, spaceOf(p.disks), kept, dests), true
	}
	if x.Why.exists() {
		p.plan.Blocked = append(p.plan.Blocked, x)
		return from > 0
	}
	for shards := range slices.Chunk(dests, v.Choice.Layout.Width()) {
		p.noteWeakened(v, raid.DestDisks(shards), v.Choice.Layout.M)
	}
	gets := map[raid.DiskID]uint64{}
	for _, t := range dests {
		gets[t.Disk] += uint64(t.Regions)
	}
	for _, d := range raid.DestDisks(dests) {
		p.take(d, int64(gets[d]))
		p.plan.Moves = append(p.plan.Moves, Step{membership.ShardMove{To: d}, v.ID(), gets[d], membership.MoveLayout})
	}
	return true
}

// rebuildFirst schedules the rebuild of a volume's shards on lost disks, and reports whether there
// are any. A layout change may take days or wait for an operator, so it restarts after the rebuild.
// Shards without a destination do not count as blocked, because the new layout may not need their
// disks.
func (p *scheduler) rebuildFirst(v *membership.Volume, lost raid.DiskSet) bool {
	moves, blocked := len(p.plan.Moves), p.plan.Blocked
	p.converting[v] = false
	p.leave(v, lost, membership.MoveLost)
	p.plan.Blocked = blocked
	return len(p.plan.Moves) > moves
}

// deferEvacuation lists the shards that a volume with a layout change has on disks that are being
// evacuated.
func (p *scheduler) deferEvacuation(v *membership.Volume) {
	for _, id := range v.Data.Disks() {
		if d := p.s.Disk(id); d == nil || !d.Leaving(p.s) {
			continue
		}
		x := Deferred{Vol: v.ID(), Disk: id}
		for no := range v.Data.Extents {
			if k := (extentKey{v, no}); slices.Contains(p.at(k), id) {
				x.MiB += uint64(p.mib(k))
			}
		}
		if x.MiB > 0 {
			p.plan.Deferred = append(p.plan.Deferred, x)
		}
	}
}

// releaseOldLayouts credits the space that volumes free when their layout changes complete. Urgent
// migrations do not count on that space, but rebalancing does, or it would move data back and
// forth.
func (p *scheduler) releaseOldLayouts() {
	for _, v := range p.s.Volumes {
		if p.converting[v] {
			for _, d := range v.Data.Disks() {
				p.take(d, -int64(v.UsedMiB(d)))
			}
		}
	}
}

// whyLayoutBlocked says what an operator must do so that mib of new shards can be placed.
func whyLayoutBlocked(v *membership.Volume, s *membership.State, free membership.Space, mib uint64) Obstacle {
	l := v.Choice.Layout
	var only raid.DiskSet
	if v.Choice.Moves {
		only, free = v.Choice.Disks, free.Only(v.Choice.Disks)
	}
	name := fmt.Sprintf("%s as %d+%d", s.Address(v.Slot), l.K, l.M)
	unit := v.Domain.Noun(s)
	has := v.Domain.Kind().Count(free)
	needs := fmt.Sprintf("disks on %d %ss", l.Width(), unit)
	if v.Domain == membership.DomainDisk {
		needs = fmt.Sprintf("%d disks", l.Width())
	}
	switch shards := len(v.Data.Extents) * l.Width(); {
	case shards > membership.LayoutShardsMax(s.FeatureLevel):
		return Obstacle{Cause: fmt.Sprintf("%s would need %d new shards in one step, and the limit is %d",
			name, shards, membership.LayoutShardsMax(s.FeatureLevel)), Remedy: "copy it to a new volume"}
	case has < l.Width() && only != nil:
		return tooFewChosenDisks(name, needs, has)
	case has < l.Width():
		return lacksDomain(v, unit, "%s needs %s, but only %d are available", name, needs, has)
	case only != nil:
		return lacksChosenDisks(fmt.Sprintf("%s needs %d MiB in addition to its current shards, and ", name, mib),
			" have too little space")
	}
	return lacksSpace("%s needs %d MiB in addition to its current shards, in equal parts on %d %ss, "+
		"and there is not enough space", name, mib, l.Width(), unit)
}

// layoutUnwanted returns why a layout migration should be cancelled, or "". It leaves out the
// reasons that apply to all migrations.
func layoutUnwanted(v *membership.Volume) string {
	switch r := v.Planned; {
	case r != nil && r.Layout != v.Choice.Layout, v.Data.Recodes() && !v.KeepsNewLayout():
		return "the layout change was cancelled"
	case r != nil && !r.Follows(v.Data):
		return "the volume has changed since the migration was planned"
	case v.Frozen() && !v.Data.Unsure:
		return "the volume has permanently lost disks"
	}
	return ""
}
