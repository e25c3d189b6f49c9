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

// Relayout is a volume that may be getting another layout.
type Relayout struct{ v *Volume }

// Relayout returns that view of a volume.
func (v *Volume) Relayout() Relayout { return Relayout{v} }

// Wanted reports whether an operator has asked for another layout than the volume has.
func (of Relayout) Wanted() bool {
	l := of.v.Choice.Layout
	return l.K > 0 && l != of.v.Data.Layout
}

// Parities returns the most parity shards that the volume has, or is about to have. So many disks may fail, with their copies of the control state.
func (of Relayout) Parities() int {
	if r := of.v.Round; r != nil {
		return max(of.v.Data.Layout.M, r.Layout.M)
	}
	return of.v.Data.Layout.M
}

// exchanging reports whether the present epoch is to begin with another layout, and may yet fall back to the former one.
func (of Relayout) exchanging() bool { return of.v.Data.Swapped && of.v.Data.Recodes() }

// begun reports whether the volume has twins with another layout, or these are planned.
func (of Relayout) begun() bool {
	return of.v.Data.Recodes() || of.v.Round != nil && of.v.Round.Layout.K > 0
}

// goesOn reports whether the volume has twins with the layout that is wanted, and keeps them.
func (of Relayout) goesOn() bool {
	d := of.v.Data
	return d.Recodes() && !d.Swapped && !of.v.Dropped && d.Recoding.Layout == of.v.Choice.Layout
}

// swaps reports whether nothing but the twins themselves stands in the way of the exchange. Extents that are planned have the present layout (T19).
func (of Relayout) swaps() bool { return of.goesOn() && (of.v.Growth == nil || mutated("T19")) }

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

// valid reports whether twins are all the shards of layout l for the extents from one on.
func (of Relayout) valid(twins []raid.Twin, l raid.Layout, from int) bool {
	d := of.v.Data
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

// sound reports whether what a restored volume has of another layout is possible.
func (of Relayout) sound() bool {
	d, r := of.v.Data, of.v.Round
	if l := of.v.Choice.Layout; l != (raid.Layout{}) && l.Validate() != nil {
		return false
	}
	if d.Recodes() && (!of.valid(d.Twins, d.Recoding.Layout, 0) || d.Swapped && !d.Exchangeable() ||
		d.Recoding.Unrotated < 0 || d.Recoding.Unrotated > d.Recoding.Layout.M) {
		return false
	}
	return r == nil || r.Layout.K == 0 && !d.Recodes() || len(r.Twins) > 0 && of.valid(r.Twins, r.Layout, int(r.Twins[0].Extent))
}

// MiB returns how much room the volume's extents take with a layout.
func (of Relayout) MiB(l raid.Layout) (mib uint64) {
	d := of.v.Data
	for i := range d.Extents {
		mib += uint64(d.Extents[i].As(d.Layout, l).Regions) * uint64(l.Width())
	}
	return mib
}

// place chooses disks for the shards of the wanted layout, for the extents from one on, as for a new volume. free is the room of the disks that may
// take them. They stay on those that an operator has chosen if they can, and must if the volume is moving there. It returns nil without room.
func (of Relayout) place(s *State, from int, free Space) []raid.Twin {
	c := &of.v.Choice
	if len(c.Disks) > 0 {
		if twins := of.placeOn(s, from, free.Only(c.Disks)); twins != nil || c.Moves {
			return twins
		}
	}
	return of.placeOn(s, from, free)
}

func (of Relayout) placeOn(s *State, from int, free Space) (out []raid.Twin) {
	v := of.v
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

// twins returns the new shards for a round that may be planned now, or why none may.
func (of Relayout) twins(s *State, avoid raid.DiskSet) ([]raid.Twin, error) {
	v := of.v
	if !of.Wanted() || v.Round != nil || len(v.Data.Twins) > 0 && (!of.goesOn() || v.Data.Exchangeable()) {
		return nil, fmt.Errorf("it is to get no other layout, or its shards are moving already: %w", ErrExists)
	}
	twins := of.place(s, v.Data.Recoded(), s.Space().Only(s.Eligible(BlocksMigration).Minus(avoid)))
	if twins == nil {
		return nil, fmt.Errorf("another layout: %w", ErrNoSpace)
	}
	return twins, nil
}

// nextRound returns the command for a round that may be planned now, or nil. It does without some disks if it can.
func (of Relayout) nextRound(s *State, avoid raid.DiskSet) *Move {
	if twins, err := of.twins(s, avoid); err == nil && of.crampsWith(s, s.Space(), of.v.moving(), twins) == "" {
		return &Move{Vol: of.v.ID(), Why: MoveLayout, Avoid: avoid}
	}
	if len(avoid) > 0 {
		return of.nextRound(s, nil)
	}
	return nil
}

// Kept returns the twins with the wanted layout that are to stay: those under way, then the planned ones.
func (of Relayout) Kept(s *State) []raid.Twin {
	v := of.v
	all := v.moving()
	if !of.Wanted() || !of.begun() || v.Dropped || v.Data.Swapped || v.Data.Recodes() && !of.goesOn() ||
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
	of := v.Relayout()
	if of.begun() { // twins that do not stay, or former places, are deleted in a moment
		for _, t := range v.moving() {
			p.take(t.Disk, -int64(t.MiB(v.Data)))
		}
	}
	if !of.Wanted() {
		return false
	}
	kept := of.Kept(p.s)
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
	x := StuckMoves{Vol: v.ID(), MiB: of.MiB(v.Choice.Layout) - v.Rounds().mib(kept), Reason: MoveLayout, Why: p.still(v)}
	twins := of.place(p.s, from, free)
	switch {
	case x.Why != "":
	case twins == nil:
		x.Why, x.Room = of.whyStuck(p.s, free, x.MiB), true
	default:
		x.Why, x.Room = of.crampsWith(p.s, spaceOf(p.disks), kept, twins), true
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

// whyStuck says what an operator has to do so that shards of so many MiB find their places.
func (of Relayout) whyStuck(s *State, free Space, mib uint64) string {
	v, l := of.v, of.v.Choice.Layout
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

// unwanted returns why a round for another layout should be taken back, apart from the reasons that hold for all rounds; or "".
func (of Relayout) unwanted() string {
	v := of.v
	switch r := v.Round; {
	case r != nil && r.Layout != v.Choice.Layout, v.Data.Recodes() && !of.goesOn():
		return "it is to get that layout no more"
	case r != nil && !r.follows(v.Data):
		return "it has changed since that was planned"
	case v.Frozen() && !v.Data.Unsure:
		return "it has lost disks for good"
	}
	return ""
}
