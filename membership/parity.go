package membership

import (
	"cmp"
	"fmt"
	"slices"

	"clade/membership/placement"
	"clade/raid"
)

// A volume can get more parity while it is served. The first parities of a row do not depend on how many follow, so its shards stay as they are, and
// each extent gets further ones, outside of the rotation (raid.Volume.Unrotated).
//
// A disk is in sync for a whole volume or not at all. So the new shards go to disks that have nothing else of the volume, and these join it as stale
// ones: they are refilled as if they had replaced lost disks, and count for nothing until then. If there are no such disks, the volume's shards first
// move off some. Then a Round makes the new shards, and the owner hands the volume over to itself.

// MoveParity is the reason of a new parity shard, and of a shard that leaves a disk for one.
const MoveParity MoveReason = "parity"

// parityShardsMax bounds the new shards: the state lists each until the volume has them.
const parityShardsMax = 1 << 15

// MissingParity returns how many more parity shards each extent is to get.
func (v *Volume) MissingParity() int {
	return max(v.Choice.Parity-v.Data.Layout.M, 0)
}

// parityComplete reports whether the volume has the parity that an operator has asked for, and all of it is filled.
func (v *Volume) parityComplete() bool {
	return v.MissingParity() == 0 && v.Choice.For.And(v.Data.Disks()).SubsetOf(v.Data.InSync())
}

// awayFromParity returns those of some disks on which new extents are not in the way of the parity that the volume is to get: outside of the failure domains
// that are set aside, if that leaves enough. It returns nil if nothing is set aside, or no disk is left.
func (v *Volume) awayFromParity(s *State, disks raid.DiskSet) raid.DiskSet {
	if v.MissingParity() == 0 {
		return nil
	}
	disks = disks.Minus(v.Choice.For)
	aside := nodesWith(s.Disks, v.Choice.For)
	apart := slices.DeleteFunc(slices.Clone(disks), func(d raid.DiskID) bool {
		return slices.ContainsFunc(aside, func(n raid.NodeID) bool { return v.Domain.Joins(s, n, s.Disk(d).Node) })
	})
	if len(apart) > 0 && v.Domain.Count(s, nodesWith(s.Disks, apart)) >= v.Data.Layout.Width() {
		return apart
	}
	return normalise(disks)
}

// SourceDisk returns the disk of the shard whose place a twin takes; 0: it is a new parity shard, or one of another layout.
func (v *Volume) SourceDisk(t raid.Twin) raid.DiskID {
	if shards := v.Data.Extents[t.Extent].Shards; t.Position < len(shards) && t.Regions == 0 {
		return shards[t.Position].Disk
	}
	return 0
}

// shardsAfter returns the shards of an extent once a twin is one of them.
func (v *Volume) shardsAfter(t raid.Twin) []raid.Placement {
	shards := slices.Clone(v.Data.Extents[t.Extent].Shards)
	if t.Regions > 0 { // another layout keeps none of them
		shards = nil
	} else if t.Position < len(shards) {
		shards[t.Position] = t.Placement
		return shards
	}
	all := raid.TwinsOf(v.Data.Twins, t.Extent) // the extent may get several
	if len(all) == 0 {
		all = raid.TwinsOf(v.Round.Twins, t.Extent)
	}
	for i := range all {
		shards = append(shards, all[i].Placement)
	}
	return shards
}

// PlaceParity chooses a disk for each missing parity shard among candidates, or returns nil if a shard
// does not fit. all locates the existing shards, and at returns the disks of an extent.
func (v *Volume) PlaceParity(s *State, all, candidates Space, at func(extent int) []raid.DiskID) (out []raid.Twin) {
	for no, x := range v.Data.Extents {
		var siblings []*placement.Disk
		for _, d := range at(no) {
			siblings = append(siblings, all.Disk(d))
		}
		for range v.MissingParity() {
			d := placement.Shard(candidates, v.Domain.Kind(), siblings, int64(x.Regions), s.Has(CapMachineSpread))
			if d == nil {
				return nil
			}
			at := raid.Placement{Disk: d.ID}
			out = append(out, raid.Twin{Extent: uint32(no), Position: len(siblings), Placement: at})
			siblings = append(siblings, d)
		}
	}
	return out
}

// parityShards returns the new shards for a round that may be planned now, or why none may.
func (v *Volume) parityShards(s *State) ([]raid.Twin, error) {
	for _, id := range v.Choice.For {
		if v.Uses(id) {
			return nil, fmt.Errorf("disk %d has shards of the volume: %w", id, ErrInUse)
		}
	}
	if v.MissingParity() == 0 || v.Growth != nil || len(v.Data.Extents)*v.MissingParity() > parityShardsMax {
		return nil, fmt.Errorf("it is to get no more parity, or grows: %w", ErrInUse)
	}
	all := s.Space()
	candidates := all.Only(v.Choice.For.And(s.Eligible(BlocksMigration)))
	twins := v.PlaceParity(s, all, candidates, func(no int) []raid.DiskID { return disksAt(v.Data.Extents[no].Shards) })
	if twins == nil {
		return nil, fmt.Errorf("more parity: %w", ErrNoSpace)
	}
	return twins, nil
}

// hasParity reports whether a twin may be one of the new parity shards of a round, which may be nil.
func (r *Round) hasParity(d *raid.Volume, t raid.Twin) bool {
	return r != nil && len(d.Twins) == 0 && t.Position-d.Layout.K < r.Parity && r.Parity <= raid.ShardsMax-d.Layout.K
}

// ParityPlanHolds reports whether the volume, and what is asked for it, still are as they were when its round for more parity was planned.
func (v *Volume) ParityPlanHolds() bool {
	r := v.Round
	return r.Parity == v.Choice.Parity && v.Growth == nil && len(r.Twins) == len(v.Data.Extents)*(r.Parity-v.Data.Layout.M) &&
		len(r.Disks().And(v.Data.Disks())) == 0
}

// widen gives d, a clone, the parity shards of a round. Their disks have none of its data yet.
func (r *Round) widen(d *raid.Volume, came raid.Epoch) {
	extents := slices.Clone(d.Extents)
	for _, t := range r.Twins {
		x := &extents[t.Extent]
		x.Shards = append(slices.Clip(x.Shards), t.Placement)
	}
	for _, disk := range r.Disks() {
		d.Members = append(d.Members, raid.Member{Disk: disk, InSync: mutated("PARITY_IN_SYNC"), Came: came})
	}
	slices.SortFunc(d.Members, byDisk)
	d.Extents, d.Unrotated, d.Layout.M = extents, d.Unrotated+r.Parity-d.Layout.M, r.Parity
	if !mutated("PARITY_UNTOLD") { // as after an exchange: a state that does not know of it must not serve the volume
		d.Moved = r.Gen
	}
}

// parity plans what gives a volume more parity: its shards leave the disks that are set aside, then these get the new ones.
func (p *mover) parity(v *Volume) {
	if v.MissingParity() == 0 || v.Round != nil && v.Round.Parity > 0 {
		return
	}
	stuck := len(p.plan.Stuck)
	if p.leave(v, v.Choice.For, MoveParity); len(p.plan.Stuck) > stuck || p.enough() {
		return
	}
	at := func(no int) []raid.DiskID { return p.at(extentKey{v, no}) }
	why, twins := p.still(v), v.PlaceParity(p.s, spaceOf(p.disks), spaceOf(p.list).Only(v.Choice.For), at)
	if why != "" || twins == nil {
		p.plan.Stuck = append(p.plan.Stuck, StuckMoves{Vol: v.ID(), MiB: v.columnMiB() * uint64(v.MissingParity()), Reason: MoveParity, Room: why == "",
			Why: cmp.Or(why, fmt.Sprintf("%s needs %s for more parity, which cannot take it now: bring back what is missing, or repeat the command",
				p.name(v), v.Choice.For.Text()))})
		return
	}
	for _, t := range twins {
		mib := p.mib(extentKey{v, int(t.Extent)})
		p.take(t.Disk, mib)
		p.plan.Moves = append(p.plan.Moves, PlannedMove{ShardMove{Extent: t.Extent, To: t.Disk}, v.ID(), uint64(mib), MoveParity})
	}
}

// columnMiB returns how much room one shard of each extent takes.
func (v *Volume) columnMiB() (mib uint64) {
	for i := range v.Data.Extents {
		mib += uint64(v.Data.Extents[i].Regions)
	}
	return mib
}

// setAside chooses the disks for more parity, and how much has to be copied for it, unless the command names them. It tries those that have nothing
// of the volume, then whole failure domains, from the one with the least of it on.
func (c *VolumeMove) setAside(s *State) error {
	v := s.Volume(c.Vol)
	if v == nil || c.Parity <= v.Data.Layout.M || len(c.For) > 0 || c.valid(s, v) != nil {
		return nil
	}
	domains, unused := c.domains(s, v)
	tries, l := []raid.DiskSet{unused}, v.Data.Layout
	if v.Choice.Parity == c.Parity && len(c.Disks) == 0 { // the command is repeated
		tries, c.MiB = slices.Insert(tries, 0, v.Choice.For), v.Choice.ParityMiB
	}
	for i := range max(len(domains)-l.Width(), 0) {
		tries = append(tries, raid.NewDiskSet(slices.Concat(domains[:i+1]...)...))
	}
	why := ""
	for _, c.For = range tries {
		after := s.Clone()
		if c.apply(after, Header{}).Err != nil {
			continue
		}
		plan, used := PlanMigrations(after, MoveOptions{Lost: CurrentOptions(s).Lost}), raid.DiskSet(nil)
		if i := slices.IndexFunc(plan.Stuck, func(x StuckMoves) bool { return x.Vol == c.Vol }); i >= 0 {
			if !plan.Stuck[i].Room {
				why = plan.Stuck[i].Why
			}
			continue
		}
		mib := uint64(0)
		for _, m := range plan.Moves {
			if m.Vol == c.Vol && m.Why == MoveParity {
				mib += m.MiB
				used = used.With(cmp.Or(m.From, m.To))
			}
		}
		if c.MiB = max(c.MiB, mib); len(used) > 0 { // else the round is planned already
			c.For = used
		}
		return nil
	}
	c.For = nil
	name, unit := fmt.Sprintf("e%d.%d as %d+%d", s.Shelf, v.Slot, l.K, c.Parity), v.Domain.Noun(s)
	switch {
	case why != "":
		return stuckError{&StuckMoves{Why: why}}
	case len(domains) < l.K+c.Parity && len(c.Disks) > 0:
		why = fmt.Sprintf("%s needs disks on %d %ss, of those chosen there are %d: choose more disks", name, l.K+c.Parity, unit, len(domains))
	case len(domains) < l.K+c.Parity:
		why = fmt.Sprintf("%s needs disks on %d %ss, there are %d that work: add a %s first", name, l.K+c.Parity, unit, len(domains), unit)
	default:
		why = fmt.Sprintf("%s needs %d MiB more, on disks that have nothing else of it, and there is too little room: add a disk first", name,
			v.columnMiB()*uint64(c.Parity-l.M))
	}
	return stuckError{&StuckMoves{Why: why, Room: true}}
}

// domains returns the disks that may take shards by failure domain, those with the least of the volume first, and the disks that have nothing of it.
func (c *VolumeMove) domains(s *State, v *Volume) (domains []raid.DiskSet, unused raid.DiskSet) {
	for i := range s.Disks {
		d := &s.Disks[i]
		if s.Blocked(d, BlocksMigration) || len(c.Disks) > 0 && !slices.Contains(c.Disks, d.ID) {
			continue
		}
		if !v.Uses(d.ID) {
			unused = append(unused, d.ID)
		}
		k := slices.IndexFunc(domains, func(x raid.DiskSet) bool { return v.Domain.Joins(s, s.Disk(x[0]).Node, d.Node) })
		if k < 0 {
			k, domains = len(domains), append(domains, nil)
		}
		domains[k] = append(domains[k], d.ID)
	}
	used := v.totals()[0].used
	has := func(x raid.DiskSet) (mib uint64) {
		for _, d := range x {
			mib += used[d]
		}
		return mib
	}
	slices.SortStableFunc(domains, func(a, b raid.DiskSet) int { return cmp.Compare(has(a), has(b)) })
	return domains, unused
}
