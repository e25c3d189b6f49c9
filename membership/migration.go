package membership

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"clade/raid"
)

// Shards of a volume move in rounds, so that the room for their twins (raid.Twin) is needed for a few of them only:
//
//  1. Move plans a round. The disks make the empty shards, and say so as for a growth (Grown).
//  2. The next epoch has the twins. Its owner copies the shards.
//  3. When all twins are full, the owner hands the volume over to itself. The new epoch begins with the twins in the places of their shards.
//  4. With Activate the former places are forgotten, and their disks delete what they have there.
//
// Until then nothing depends on the twins, and every step can be taken back. A volume has one round at a time.

// Migration is a planned round of moves of a volume.
type Migration struct {
	Gen    uint64       `json:"gen"`             // of the new shards: the volume's version when they were planned
	Shards []raid.Twin  `json:"twins"`           // sorted by extent
	Made   raid.DiskSet `json:"made,omitempty"`  // the disks that have made their shards
	Index  uint64       `json:"index,omitempty"` // of Raft's log: a copy of the control state up to there knows the round
	Why    MoveReason   `json:"why,omitempty"`

	Parity int `json:"parity,omitempty"` // above 0: Twins are new shards, with which the volume has so many parities (parity.go)

	Layout raid.Layout `json:"layout,omitzero"` // if set, Twins are the shards of that layout (layout.go)
}

// MoveReason says why a shard migrates.
type MoveReason string

// The reasons. The first five are in order of urgency.
const (
	MoveLost      MoveReason = "lost"    // its disk is lost, and no spare replaces it
	MoveEvacuate  MoveReason = "leaves"  // its disk is being evacuated or replaced, or its node retires
	MoveMakeSpace MoveReason = "room"    // it frees space for a shard that must migrate
	MoveChosen    MoveReason = "chosen"  // an operator has chosen other disks for its volume
	MoveRebalance MoveReason = "spreads" // rebalancing: its disk is fuller than others
	MoveSeparate  MoveReason = "apart"   // it shares its volume's new failure domain with another shard
	MoveParity    MoveReason = "parity"  // it is a new parity shard, or frees a disk for one
	MoveLayout    MoveReason = "layout"  // it is a shard of a new layout
)

// MaxMigrationShards bounds the shards of a round, and with that the length of Move.
const MaxMigrationShards = 512

// Disks returns the disks with shards of the round.
func (r *Migration) Disks() raid.DiskSet { return raid.TwinDisks(r.Shards) }

// ShardsOn returns the shards of v that the round places on a disk.
func (r *Migration) ShardsOn(v *raid.Volume, d raid.DiskID) []raid.ShardRef {
	return (&raid.Volume{Extents: v.Extents, Twins: r.Shards}).TwinsOn(d)
}

// Move plans a round of moves of a volume's shards. The leader proposes it.
type Move struct {
	Vol    raid.VolumeID `json:"vol"`
	Shards []ShardMove   `json:"shards"`
	Why    MoveReason    `json:"why,omitempty"`    // MoveLayout, without Shards: the volume gets the layout that an operator has asked for
	Parity bool          `json:"parity,omitempty"` // instead of Shards: the volume gets the parity that an operator has asked for
	Avoid  raid.DiskSet  `json:"avoid,omitempty"`  // with MoveLayout: disks that get none of its shards
}

// ShardMove is the way of one shard. No extent has two shards on a disk.
type ShardMove struct {
	Extent uint32      `json:"x"`
	From   raid.DiskID `json:"from"`
	To     raid.DiskID `json:"to"`
}

// CommandType returns the tag on the wire.
func (*Move) CommandType() string { return "move" }

func (*Move) needs() Capability { return CapMigration }

func (c *Move) apply(s *State, _ Header) Result {
	v := s.Volume(c.Vol)
	switch {
	case !s.Has(CapMigration): // the same error as from binaries that do not know the command
		return void("move: %w", ErrNotRelease)
	case v == nil:
		return void("volume %d: %w", c.Vol, ErrNotFound)
	case v.Planned != nil || len(v.Data.Twins) > 0 && c.Why != MoveLayout: // copies of the state that know a round must know how the last has ended
		return void("shards of volume %q are moving already: %w", v.Name, ErrExists)
	case s.Moving.Stopped:
		return void("an operator has stopped all moves: %w", ErrInUse)
	case v.Frozen():
		return void("volume %q has lost disks for good, or may have: %w; its shards stay where they are until it is whole", v.Name, ErrInUse)
	case v.ShrinkStage() >= ShrinkEmpty:
		return void("volume %q gives room back: %w", v.Name, ErrInUse)
	case (c.Parity != (c.Why == MoveLayout)) != (len(c.Shards) == 0) || c.Parity && c.Why == MoveLayout || len(c.Shards) > MaxMigrationShards:
		return void("%d shards, at most %d: %w", len(c.Shards), MaxMigrationShards, ErrInvalid)
	}
	w := *v
	w.Data = v.Data.Clone()
	w.Data.Ver++
	w.Planned = &Migration{Gen: w.Data.Ver, Index: s.Applied, Why: c.Why}
	free := s.Space()
	for _, m := range c.Shards {
		p, err := m.Check(s, v)
		if err != nil {
			return Result{Err: fmt.Errorf("volume %q, extent %d, from disk %d to disk %d: %w", v.Name, m.Extent, m.From, m.To, err)}
		}
		to := free.Disk(m.To)
		if to.FreeMiB -= int64(v.Data.Extents[m.Extent].Regions); to.FreeMiB < 0 {
			return void("volume %q: disk %d has no room for extent %d: %w", v.Name, m.To, m.Extent, ErrNoSpace)
		}
		w.Planned.Shards = append(w.Planned.Shards, raid.Twin{Extent: m.Extent, Position: p, Placement: raid.Placement{Disk: m.To, Gen: w.Planned.Gen}})
	}
	slices.SortFunc(w.Planned.Shards, func(a, b raid.Twin) int { return cmp.Compare(a.Extent, b.Extent) })
	for i := 1; i < len(w.Planned.Shards); i++ {
		if w.Planned.Shards[i-1].Extent == w.Planned.Shards[i].Extent { // their disks would have to be compared with each other as well
			return void("volume %q: two shards of extent %d in a round: %w", v.Name, w.Planned.Shards[i].Extent, ErrInvalid)
		}
	}
	var err error
	if r := w.Planned; c.Parity {
		r.Shards, err = v.parityShards(s)
		r.Parity = v.Choice.Parity
	} else if c.Why == MoveLayout {
		r.Shards, err = v.layoutShards(s, raid.NewDiskSet(c.Avoid...))
		r.Layout = v.Choice.Layout
	}
	if err != nil {
		return void("volume %q: %w", v.Name, err)
	}
	for i := range w.Planned.Shards {
		w.Planned.Shards[i].Gen = w.Planned.Gen
	}
	c.count(s, &w)
	s.putVolume(&w)
	return Result{Volume: c.Vol}
}

// count notes what every node needs in order to tell how far the moves have come.
func (c *Move) count(s *State, v *Volume) {
	s.Moving.Begun = true
	s.Moving.Said++
	if c.Why == MoveRebalance {
		s.Moving.RebalancedMiB += v.ShardsMiB(v.Planned.Shards)
	}
	for _, m := range c.Shards {
		if d := s.Disk(m.From); c.Why == MoveLost && d != nil {
			d.startEvacuation(s)
			d.Rebuilding = true
		}
	}
}

func (v *Volume) ShardsMiB(dests []raid.Twin) (mib uint64) {
	for _, t := range dests {
		mib += uint64(t.MiB(v.Data))
	}
	return mib
}

// CurrentMigration returns the round of a volume that is planned or under way, and why; none if it has been dropped, or its twins have taken their places.
func (v *Volume) CurrentMigration() (dests []raid.Twin, why MoveReason) {
	switch {
	case v.Planned != nil:
		return v.Planned.Shards, v.Planned.Why
	case v.Dropped || v.Data.Swapped:
		return nil, ""
	}
	return v.Data.Twins, v.MovesFor
}

// Check returns the position of a shard that is to move, or why it must not go there.
func (m ShardMove) Check(s *State, v *Volume) (position int, err error) {
	if int(m.Extent) >= len(v.Data.Extents) {
		return 0, ErrNotFound
	}
	position = slices.IndexFunc(v.Data.Extents[m.Extent].Shards, func(p raid.Placement) bool { return p.Disk == m.From })
	if position < 0 || slices.ContainsFunc(v.Data.Twins, func(t raid.Twin) bool { return t.Extent == m.Extent }) {
		return 0, fmt.Errorf("it is not there, or moves already: %w", ErrExists)
	}
	to := s.Disk(m.To)
	if to == nil {
		return 0, fmt.Errorf("disk %d: %w", m.To, ErrNotFound)
	}
	if s.Blocked(to, BlocksMigration&^DiskOrphaned) {
		return 0, fmt.Errorf("disk %d takes no shards now: %w", m.To, ErrInUse)
	}
	if row := v.Data.Member(m.To); row != nil && !row.InSync {
		return 0, fmt.Errorf("disk %d is being refilled: %w", m.To, ErrInUse)
	}
	if to.OrphanedMiB > 0 {
		return 0, fmt.Errorf("disk %d keeps data of former volumes: %w", m.To, ErrInUse)
	}
	return position, m.apart(s, v, to.Node)
}

// apart returns an error if a moving shard would share its new disk, or the failure domain there, with another shard of its extent.
func (m ShardMove) apart(s *State, v *Volume, node raid.NodeID) error {
	if mutated("TWIN_APART") {
		return nil
	}
	for _, p := range v.Data.Extents[m.Extent].Shards {
		if p.Disk == m.To {
			return fmt.Errorf("disk %d has another shard of it: %w", p.Disk, ErrInUse)
		}
		if o := s.Disk(p.Disk); p.Disk != m.From && o != nil && v.Domain.Joins(s, o.Node, node) {
			return fmt.Errorf("%s has another shard of it, on disk %d: %w", v.Domain.Text(s, node), p.Disk, ErrInUse)
		}
	}
	return nil
}

// Frozen reports whether a volume's shards stay where they are: its disks know better than the state which of them are in sync, or it has lost more
// of them than it bears.
func (v *Volume) Frozen() bool {
	d := v.Data
	return d.Unsure || d.Forced || len(d.GoneForGood) > 0 || d.Holes || len(v.GivenUp) > 0
}

// Destinations returns the twins of a volume and those that are planned: they take room, and their disks are used.
func (v *Volume) Destinations() []raid.Twin {
	if v.Planned == nil || mutated("TWIN_USES") {
		return v.Data.Twins
	}
	return slices.Concat(v.Data.Twins, v.Planned.Shards)
}

// DestinationMiB returns how much room of a disk the volume's twins take.
func (v *Volume) DestinationMiB(d raid.DiskID) (mib uint64) {
	for _, t := range v.Destinations() {
		if t.Disk == d {
			mib += uint64(t.MiB(v.Data))
		}
	}
	return mib
}

// migrationStarts reports whether the next epoch has the planned round as twins.
func (v *Volume) migrationStarts(s *State) bool {
	r := v.Planned
	if r == nil || v.Frozen() || r.Parity > 0 && (s.Moving.Stopped || !v.ParityPlanHolds()) ||
		r.Layout.K == 0 && len(v.Data.Twins) > 0 || r.Layout.K > 0 && !r.Follows(v.Data) ||
		!r.Disks().SubsetOf(r.Made) || !r.Disks().SubsetOf(s.Working()) {
		return false
	}
	return !slices.ContainsFunc(r.Disks(), func(d raid.DiskID) bool { m := v.Data.Member(d); return m != nil && !m.InSync })
}

// ReadyForCutover reports whether the volume's twins can take the places of their shards when the owner hands the volume over to itself.
func (v *Volume) ReadyForCutover(s *State) bool {
	d := v.Data
	if (!d.Full() && !mutated("SWAP_EARLY")) || len(d.Twins) == 0 || d.Swapped || v.Dropped || v.Frozen() {
		return false
	}
	if d.Recodes() && (!d.Exchangeable() || !v.layoutReady()) {
		return false
	}
	return raid.TwinDisks(d.Twins).SubsetOf(d.InSync().And(s.Working()))
}

// NeedsNewEpoch reports whether the next epoch changes where the volume's shards lie, so the owner should hand the volume over to itself.
func (v *Volume) NeedsNewEpoch(s *State) bool {
	return v.ReadyForCutover(s) || v.dropsMigration() || v.migrationStarts(s) || v.Data.Recoding.Halted
}

// dropsMigration reports whether the next epoch begins without the volume's twins. While it is frozen they may have the last copy of a shard. Those with
// another layout are of no use then, unless only the disks know where the data lie.
func (v *Volume) dropsMigration() bool {
	return v.Dropped && len(v.Data.Twins) > 0 && (!v.Frozen() || v.Data.Recodes() && !v.Data.Unsure)
}

// advanceMigration brings the moves of a volume into the next epoch, d. handed says that the active owner hands the volume over to itself. Only then may the
// exchange come: a former owner of any other kind may be asleep, and must find enough disks that refuse it among those that it knows.
func (v *Volume) advanceMigration(s *State, d *raid.Volume, handed bool) {
	if d.Recoding.Halted = false; d.Swapped { // that epoch was never active: not all new disks were there
		v.undoCutover(d)
		return
	}
	if (handed || mutated("SWAP_TAKEOVER")) && v.ReadyForCutover(s) {
		d.Exchange()
		return
	}
	switch {
	case v.dropsMigration():
		d.DropTwins()
		v.Dropped, v.Retries = false, 0
	case v.Frozen():
		return
	case !v.migrationStarts(s):
	case v.Planned.Parity == 0:
		v.Planned.begin(d)
		v.MovesFor, v.Planned = v.Planned.Why, nil
	case handed: // as for the exchange: from now on a former owner would not know all the disks that may go on without it
		v.Planned.addParity(d, d.Epoch)
		v.MovesFor, v.Planned = v.Planned.Why, nil
	}
	v.updateMembers(d, d.Epoch)
}

// undoCutover brings the former places back after an epoch that was to begin with the exchange.
func (v *Volume) undoCutover(d *raid.Volume) {
	if !mutated("SWAP_STAYS") {
		d.Exchange()
		v.Retries = min(v.Retries, 1<<7) + 1
	}
}

// undoOrphanedCutovers brings the former places of volumes back whose owner's term has ended before an exchange was active: the leader judges by the places which
// node can serve a volume.
func (s *State) undoOrphanedCutovers() {
	for _, v := range slices.Clone(s.Volumes) {
		if !v.Data.Swapped || s.OwnerLives(v.Data) || mutated("SWAP_ORPHANED") {
			continue
		}
		w := *v
		w.Data = v.Data.Clone()
		w.Data.Ver++
		w.undoCutover(w.Data)
		s.putVolume(&w)
	}
}

// forgetAllocations forgets that disks have made their shards of the volume's growth or next round: they have just given away all that they had of it.
func (v *Volume) forgetAllocations(disks raid.DiskSet) {
	if v.Growth != nil && len(v.Growth.Made.And(disks)) > 0 {
		g := *v.Growth
		g.Made = g.Made.Minus(disks)
		v.Growth = &g
	}
	if v.Planned != nil && len(v.Planned.Made.And(disks)) > 0 {
		r := *v.Planned
		r.Made = r.Made.Minus(disks)
		v.Planned = &r
	}
}

// updateMembers takes the disks out of d that have given away their last shard of the volume, and adds those that come with its twins, or are new in its
// extents.
func (v *Volume) updateMembers(d *raid.Volume, came raid.Epoch) {
	used, dests := totalsOf(v.known, d.Extents).used, raid.TwinDisks(d.Twins)
	d.Members = slices.DeleteFunc(d.Members, func(m raid.Member) bool { return used[m.Disk] == 0 && !dests.Has(m.Disk) })
	for _, disk := range slices.Concat(slices.Sorted(maps.Keys(used)), dests) {
		if d.Member(disk) == nil {
			d.Members = append(d.Members, raid.Member{Disk: disk, InSync: true, Came: came})
			slices.SortFunc(d.Members, byDisk)
		}
	}
}

func byDisk(a, b raid.Member) int { return cmp.Compare(a.Disk, b.Disk) }

// migrationAllocated is the effect of Grown for a planned round.
func (v *Volume) migrationAllocated(s *State, c *Grown) Result {
	d := s.Disk(c.Disk)
	if d == nil || d.UUID != c.UUID || !v.Planned.Disks().Has(c.Disk) {
		return void("disk %d of volume %q: %w", c.Disk, v.Name, ErrNotFound)
	}
	w, r := *v, *v.Planned
	r.Made = r.Made.With(c.Disk)
	w.Planned = &r
	s.putVolume(&w)
	return Result{Volume: c.Vol, Disk: c.Disk}
}

// MoveDrop takes moves of a volume back: those that are planned, or those under way. The latter end with the next epoch. What has moved stays.
type MoveDrop struct {
	Vol raid.VolumeID `json:"vol"`
	Gen uint64        `json:"gen"` // of the round
}

// CommandType returns the tag on the wire.
func (*MoveDrop) CommandType() string { return "move_drop" }

func (*MoveDrop) needs() Capability { return CapMigration }

func (c *MoveDrop) apply(s *State, _ Header) Result {
	v := s.Volume(c.Vol)
	switch {
	case !s.Has(CapMigration):
		return void("move_drop: %w", ErrNotRelease)
	case v == nil:
		return void("volume %d: %w", c.Vol, ErrNotFound)
	}
	w := *v
	w.Data = v.Data.Clone()
	w.Data.Ver++
	switch {
	case v.Planned != nil && v.Planned.Gen == c.Gen:
		w.Planned = nil
	case v.MigrationGen() == c.Gen && c.Gen != 0 && !v.Dropped && v.Planned == nil:
		w.Dropped = true
	default:
		return void("volume %q has no moves of generation %d: %w", v.Name, c.Gen, ErrNotFound)
	}
	if dests, why := v.CurrentMigration(); why == MoveRebalance {
		s.Moving.RebalancedMiB -= min(s.Moving.RebalancedMiB, v.ShardsMiB(dests))
	}
	s.putVolume(&w)
	return Result{Volume: c.Vol}
}

// MigrationGen returns the generation of the volume's newest twins; 0: it has none, or they are in the places of their shards.
func (v *Volume) MigrationGen() uint64 {
	if v.Data.Swapped {
		return 0
	}
	return raid.NewestGen(v.Data.Twins)
}
