package membership

import (
	"fmt"
	"slices"

	"clade/membership/placement"
	"clade/raid"
)

// A volume gets any other layout in one round, whose twins are all the shards of that layout (raid.Recoding). So it is there twice until the
// exchange, and all its extents always have one layout. If it grows meanwhile, a further round adds the twins of the new extents to the others.

// MoveLayout is the reason of the shards of another layout.
const MoveLayout MoveReason = "layout"

// layoutShardsMax bounds the shards of the new layout: the state lists each until the exchange.
const layoutShardsMax = 1 << 16

// WantsLayout reports whether an operator has asked for another layout than the volume has.
func (v *Volume) WantsLayout() bool {
	l := v.Choice.Layout
	return l.K > 0 && l != v.Data.Layout
}

// MaxParity returns the most parity shards that the volume has, or is about to have. So many disks may fail, with their copies of the control state.
func (v *Volume) MaxParity() int {
	if r := v.Round; r != nil {
		return max(v.Data.Layout.M, r.Layout.M)
	}
	return v.Data.Layout.M
}

// inLayoutCutover reports whether the present epoch is to begin with another layout, and may yet fall back to the former one.
func (v *Volume) inLayoutCutover() bool { return v.Data.Swapped && v.Data.Recodes() }

// ChangingLayout reports whether the volume has twins with another layout, or these are planned.
func (v *Volume) ChangingLayout() bool {
	return v.Data.Recodes() || v.Round != nil && v.Round.Layout.K > 0
}

// KeepsNewLayout reports whether the volume has twins with the layout that is wanted, and keeps them.
func (v *Volume) KeepsNewLayout() bool {
	d := v.Data
	return d.Recodes() && !d.Swapped && !v.Dropped && d.Recoding.Layout == v.Choice.Layout
}

// layoutReady reports whether nothing but the twins themselves stands in the way of the exchange. Extents that are planned have the present layout (T19).
func (v *Volume) layoutReady() bool {
	return v.KeepsNewLayout() && (v.Growth == nil || mutated("T19"))
}

// follows reports whether a planned round for another layout fits to the twins that d has: it is the first one, or adds to them.
func (r *Round) follows(d *raid.Volume) bool {
	if len(d.Twins) == 0 {
		return r.Twins[0].Extent == 0
	}
	return !d.Swapped && d.Recoding.Layout == r.Layout && int(r.Twins[0].Extent) == d.Recoded()
}

// begin gives d, a clone, the twins of a round.
func (r *Round) begin(d *raid.Volume) {
	if r.Twins[0].Extent == 0 || r.Layout.K == 0 {
		d.DropTwins()
	}
	d.Twins, d.Recoding.Layout = slices.Concat(d.Twins, r.Twins), r.Layout
}

// validLayoutShards reports whether twins are all the shards of layout l for the extents from one on.
func (v *Volume) validLayoutShards(twins []raid.Twin, l raid.Layout, from int) bool {
	d := v.Data
	if l.Validate() != nil || len(twins) == 0 || len(twins)%l.Width() != 0 || from+len(twins)/l.Width() > len(d.Extents) {
		return false
	}
	for i, t := range twins {
		x := from + i/l.Width()
		if int(t.Extent) != x || t.Position != i%l.Width() || t.Disk == 0 || t.Regions != d.Extents[x].As(d.Layout, l).Regions {
			return false
		}
	}
	return true
}

// layoutChangeValid reports whether what a restored volume has of another layout is possible.
func (v *Volume) layoutChangeValid() bool {
	d, r := v.Data, v.Round
	if l := v.Choice.Layout; l != (raid.Layout{}) && l.Validate() != nil {
		return false
	}
	if d.Recodes() && (!v.validLayoutShards(d.Twins, d.Recoding.Layout, 0) || d.Swapped && !d.Exchangeable() ||
		d.Recoding.Unrotated < 0 || d.Recoding.Unrotated > d.Recoding.Layout.M) {
		return false
	}
	return r == nil || r.Layout.K == 0 && !d.Recodes() || len(r.Twins) > 0 && v.validLayoutShards(r.Twins, r.Layout, int(r.Twins[0].Extent))
}

// MiBWith returns how much room the volume's extents take with a layout.
func (v *Volume) MiBWith(l raid.Layout) (mib uint64) {
	d := v.Data
	for i := range d.Extents {
		mib += uint64(d.Extents[i].As(d.Layout, l).Regions) * uint64(l.Width())
	}
	return mib
}

// PlaceLayout chooses disks for the shards of the wanted layout, for the extents from one on, as for a new volume. free is the room of the disks that may
// take them. They stay on those that an operator has chosen if they can, and must if the volume is moving there. It returns nil without room.
func (v *Volume) PlaceLayout(s *State, from int, free Space) []raid.Twin {
	c := &v.Choice
	if len(c.Disks) > 0 {
		if twins := v.placeLayoutOn(s, from, free.Only(c.Disks)); twins != nil || c.Moves {
			return twins
		}
	}
	return v.placeLayoutOn(s, from, free)
}

func (v *Volume) placeLayoutOn(s *State, from int, free Space) (out []raid.Twin) {
	d, l := v.Data, v.Choice.Layout
	if len(d.Extents)*l.Width() > layoutShardsMax {
		return nil
	}
	var legacy []int // each limit below the node count of the largest machine
	for i := 0; v.Domain == DomainNode && i < len(s.Nodes); i++ {
		for len(legacy)+1 < min(len(Machines(s.Nodes).With(s.Nodes[i].ID)), l.Width()) {
			legacy = append(legacy, len(legacy)+1)
		}
	}
	sizes := make([]uint32, len(d.Extents))
	for i := range d.Extents {
		sizes[i] = d.Extents[i].As(d.Layout, l).Regions
	}
	placed, _ := placement.Extents(free, placement.Request{Domain: v.Domain.Kind(), Width: l.Width(),
		ShardMiB: sizes[from:], UnitMiB: uint64(slices.Max(sizes)),
		PerMachine: s.machineLimits(v.Domain, l.Width(), legacy)})
	for i, disks := range placed {
		no := from + i
		for pos := range disks {
			at := raid.Placement{Disk: disks[(pos+no)%len(disks)]}
			out = append(out, raid.Twin{Extent: uint32(no), Position: pos, Placement: at, Regions: sizes[no]})
		}
	}
	return out
}

// layoutShards returns the new shards for a round that may be planned now, or why none may.
func (v *Volume) layoutShards(s *State, avoid raid.DiskSet) ([]raid.Twin, error) {
	if !v.WantsLayout() || v.Round != nil || len(v.Data.Twins) > 0 && (!v.KeepsNewLayout() || v.Data.Exchangeable()) {
		return nil, fmt.Errorf("it is to get no other layout, or its shards are moving already: %w", ErrExists)
	}
	twins := v.PlaceLayout(s, v.Data.Recoded(), s.Space().Only(s.Eligible(BlocksMigration).Minus(avoid)))
	if twins == nil {
		return nil, fmt.Errorf("another layout: %w", ErrNoSpace)
	}
	return twins, nil
}

// nextLayoutMigration returns the command for a round that may be planned now, or nil. It does without some disks if it can.
func (v *Volume) nextLayoutMigration(s *State, avoid raid.DiskSet) *Move {
	if twins, err := v.layoutShards(s, avoid); err == nil && v.starvedPoolWith(s, s.Space(), v.moving(), twins) == "" {
		return &Move{Vol: v.ID(), Why: MoveLayout, Avoid: avoid}
	}
	if len(avoid) > 0 {
		return v.nextLayoutMigration(s, nil)
	}
	return nil
}

// RetainedLayoutShards returns the twins with the wanted layout that are to stay: those under way, then the planned ones.
func (v *Volume) RetainedLayoutShards(s *State) []raid.Twin {
	all := v.moving()
	if !v.WantsLayout() || !v.ChangingLayout() || v.Dropped || v.Data.Swapped || v.Data.Recodes() && !v.KeepsNewLayout() ||
		v.Round != nil && v.Round.Layout != v.Choice.Layout ||
		slices.ContainsFunc(raid.TwinDisks(all), func(d raid.DiskID) bool {
			return s.Disk(d) == nil || s.Disk(d).Leaving(s) || v.Choice.Moves && !v.Choice.Disks.Has(d)
		}) {
		return nil
	}
	return all
}

// relayout plans the shards of another layout for a volume: one move for each disk that gets some. It reports whether the volume is on its way then.
// All its present shards are given up in the end, so no other moves are planned for them, but for those on lost disks.
func (p *mover) relayout(v *Volume, lost raid.DiskSet) bool {
	if v.ChangingLayout() { // twins that do not stay, or former places, are deleted in a moment
		for _, t := range v.moving() {
			p.take(t.Disk, -int64(t.MiB(v.Data)))
		}
	}
	if !v.WantsLayout() {
		return false
	}
	kept := v.RetainedLayoutShards(p.s)
	if !mutated("HEAL_FIRST") && p.healFirst(v, lost) {
		kept = nil
	}
	for _, t := range kept {
		p.take(t.Disk, int64(t.MiB(v.Data)))
	}
	from := len(kept) / v.Choice.Layout.Width()
	if from == len(v.Data.Extents) {
		return true
	}
	free := spaceOf(p.list)
	x := StuckMoves{Vol: v.ID(), MiB: v.MiBWith(v.Choice.Layout) - v.ShardsMiB(kept), Reason: MoveLayout, Why: p.still(v)}
	twins := v.PlaceLayout(p.s, from, free)
	switch {
	case x.Why != "":
	case twins == nil:
		x.Why, x.Room = v.whyLayoutStuck(p.s, free, x.MiB), true
	default:
		x.Why, x.Room = v.starvedPoolWith(p.s, spaceOf(p.disks), kept, twins), true
	}
	if x.Why != "" {
		p.plan.Stuck = append(p.plan.Stuck, x)
		return from > 0
	}
	gets := map[raid.DiskID]uint64{}
	for _, t := range twins {
		gets[t.Disk] += uint64(t.Regions)
	}
	for _, d := range raid.TwinDisks(twins) {
		p.take(d, int64(gets[d]))
		p.plan.Moves = append(p.plan.Moves, PlannedMove{ShardMove{To: d}, v.ID(), gets[d], MoveLayout})
	}
	return true
}

// healFirst plans moves for the shards that a volume has on lost disks, and reports whether there are any. Another layout may take days, or wait for
// an operator, so it begins anew after them. Shards that find no place are not stuck: that layout may do without their disks.
func (p *mover) healFirst(v *Volume, lost raid.DiskSet) bool {
	moves, stuck := len(p.plan.Moves), p.plan.Stuck
	p.anew[v] = false
	p.leave(v, lost, MoveLost)
	p.plan.Stuck = stuck
	return len(p.plan.Moves) > moves
}

// later lists what a volume that is on its way to another layout has on disks that are being emptied.
func (p *mover) later(v *Volume) {
	for _, id := range v.Data.Disks() {
		if d := p.s.Disk(id); d == nil || !d.Leaving(p.s) {
			continue
		}
		x := LaterMoves{Vol: v.ID(), Disk: id}
		for no := range v.Data.Extents {
			if k := (extentKey{v, no}); slices.Contains(p.at(k), id) {
				x.MiB += uint64(p.mib(k))
			}
		}
		if x.MiB > 0 {
			p.plan.Later = append(p.plan.Later, x)
		}
	}
}

// relaid gives the room back that volumes leave when they have their new layouts. Moves that must end soon do not count on it, but spreading does: it
// would move data to and fro otherwise.
func (p *mover) relaid() {
	for _, v := range p.s.Volumes {
		if p.anew[v] {
			for _, d := range v.Data.Disks() {
				p.take(d, -int64(v.UsedMiB(d)))
			}
		}
	}
}

// whyLayoutStuck says what an operator has to do so that shards of so many MiB find their places.
func (v *Volume) whyLayoutStuck(s *State, free Space, mib uint64) string {
	l := v.Choice.Layout
	var only raid.DiskSet
	if v.Choice.Moves {
		only, free = v.Choice.Disks, free.Only(v.Choice.Disks)
	}
	name, unit, has := fmt.Sprintf("e%d.%d as %d+%d", s.Shelf, v.Slot, l.K, l.M), v.Domain.Noun(s), v.Domain.Kind().Count(free)
	needs := fmt.Sprintf("disks on %d %ss", l.Width(), unit)
	if v.Domain == DomainDisk {
		needs = fmt.Sprintf("%d disks", l.Width())
	}
	switch shards := len(v.Data.Extents) * l.Width(); {
	case shards > layoutShardsMax:
		return fmt.Sprintf("%s would get %d shards at once, at most %d: copy it to a new volume", name, shards, layoutShardsMax)
	case has < l.Width() && only != nil:
		return fmt.Sprintf("%s needs %s, of those chosen there are %d: choose more disks", name, needs, has)
	case has < l.Width():
		return fmt.Sprintf("%s needs %s, there are %d that work: add a %s first", name, needs, has, unit)
	case only != nil:
		return fmt.Sprintf("%s needs %d MiB beside its present shards, and the chosen disks have too little room: choose more disks", name, mib)
	}
	return fmt.Sprintf("%s needs %d MiB beside its present shards, in equal parts on %d %ss, and there is too little room: add a disk first",
		name, mib, l.Width(), unit)
}

// layoutUnwanted returns why a round for another layout should be taken back, apart from the reasons that hold for all rounds; or "".
func (v *Volume) layoutUnwanted() string {
	switch r := v.Round; {
	case r != nil && r.Layout != v.Choice.Layout, v.Data.Recodes() && !v.KeepsNewLayout():
		return "it is to get that layout no more"
	case r != nil && !r.follows(v.Data):
		return "it has changed since that was planned"
	case v.Frozen() && !v.Data.Unsure:
		return "it has lost disks for good"
	}
	return ""
}
