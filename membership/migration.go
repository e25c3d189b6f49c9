package membership

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"clade/raid"
)

// The shards of a volume migrate in batches, so that only a few of them at a time need space for a
// destination shard (raid.DestShard):
//
//  1. Move plans a migration. The disks allocate empty shards, and confirm with Grown.
//  2. The next epoch includes the destination shards. Its owner copies the data.
//  3. When all are complete, the owner hands the volume off to itself. The new epoch begins with
//     the destination shards in place of their sources: the cutover.
//  4. When that epoch is activated, the sources are forgotten, and their disks delete them.
//
// Until then, nothing depends on the destination shards, and every step can be undone. A volume has
// one migration at a time. raid/owner/migration.go explains the copying, and why it is safe.

// Migration is a planned batch of shard migrations of one volume.
type Migration struct {
	Gen    uint64           `json:"gen"`             // of the new shards: the volume's version when planned
	Shards []raid.DestShard `json:"twins"`           // the destination shards, sorted by extent
	Made   raid.DiskSet     `json:"made,omitempty"`  // the disks that have allocated their shards
	Index  uint64           `json:"index,omitempty"` // a metadata backup up to this Raft index has the migration
	Why    MoveReason       `json:"why,omitempty"`

	Parity int `json:"parity,omitempty"` // if above 0, Shards are added parity, for this total (parity.go)

	Layout raid.Layout `json:"layout,omitzero"` // if set, Shards are those of this layout (layout.go)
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
	MoveReturn    MoveReason = "class"   // it is on a borrowed disk, and its class has space again
)

// MaxMigrationShards limits the shards of a Migration, and so the size of a Move.
const MaxMigrationShards = 512

// Disks returns the destination disks.
func (r *Migration) Disks() raid.DiskSet { return raid.DestDisks(r.Shards) }

// ShardsOn returns the shards of v that the migration places on a disk.
func (r *Migration) ShardsOn(v *raid.Volume, d raid.DiskID) []raid.ShardRef {
	return (&raid.Volume{Extents: v.Extents, Dests: r.Shards}).DestsOn(d)
}

// Move plans a Migration. The leader proposes it.
type Move struct {
	Vol    raid.VolumeID `json:"vol"`
	Shards []ShardMove   `json:"shards"`
	Why    MoveReason    `json:"why,omitempty"`    // MoveLayout, without Shards: change to the requested layout
	Parity bool          `json:"parity,omitempty"` // instead of Shards: add the requested parity
	Avoid  raid.DiskSet  `json:"avoid,omitempty"`  // with MoveLayout: disks that must not be used
}

// ShardMove is the migration of one shard. From identifies the shard, because no extent has two
// shards on a disk.
type ShardMove struct {
	Extent uint32      `json:"x"`
	From   raid.DiskID `json:"from"`
	To     raid.DiskID `json:"to"`
}

// CommandType returns the tag on the wire.
func (*Move) CommandType() string { return "move" }

func (*Move) needs() Capability { return capMigration }

func (c *Move) apply(s *State, _ Header) Result {
	v := s.Volume(c.Vol)
	switch {
	case !s.Has(capMigration): // the same error as from binaries that do not know the command
		return void("move: %w", ErrNotRelease)
	case v == nil:
		return void("volume %d: %w", c.Vol, ErrNotFound)
	case v.Planned != nil || (len(v.Data.Dests) > 0 && c.Why != MoveLayout):
		// a backup that has a migration must also know how the previous one ended
		return void("volume %q is already being migrated: %w", v.Name, ErrExists)
	case s.Moving.Stopped:
		return void("an operator has paused all migrations: %w", ErrInUse)
	case v.Frozen():
		return void("volume %q may have lost disks permanently: %w; "+
			"it cannot be migrated until it is fully redundant again", v.Name, ErrInUse)
	case v.ShrinkStage() >= ShrinkEmpty:
		return void("volume %q is releasing unused space: %w", v.Name, ErrInUse)
	case (c.Parity != (c.Why == MoveLayout)) != (len(c.Shards) == 0) || (c.Parity && c.Why == MoveLayout) ||
		len(c.Shards) > MaxMigrationShards:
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
			return Result{Err: fmt.Errorf("volume %q, extent %d, from disk %d to disk %d: %w",
				v.Name, m.Extent, m.From, m.To, err)}
		}
		to := free.Disk(m.To)
		if to.FreeMiB -= int64(v.Data.Extents[m.Extent].Regions); to.FreeMiB < 0 {
			return void("volume %q: disk %d has no space for extent %d: %w", v.Name, m.To, m.Extent, ErrNoSpace)
		}
		w.Planned.Shards = append(w.Planned.Shards,
			raid.DestShard{Extent: m.Extent, Position: p, Placement: raid.Placement{Disk: m.To, Gen: w.Planned.Gen}})
	}
	slices.SortFunc(w.Planned.Shards, func(a, b raid.DestShard) int { return cmp.Compare(a.Extent, b.Extent) })
	for i := 1; i < len(w.Planned.Shards); i++ {
		if w.Planned.Shards[i-1].Extent == w.Planned.Shards[i].Extent {
			// their destinations would have to be checked against each other
			return void("volume %q: two shards of extent %d in one migration: %w", v.Name,
				w.Planned.Shards[i].Extent, ErrInvalid)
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
	w.Choice.borrow(s, v, c.borrows(s, v, w.Planned))
	c.count(s, &w)
	s.putVolume(&w)
	return Result{Volume: c.Vol}
}

// count records what every node needs to report the progress of migrations.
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

// ShardsMiB returns the total size of the given destination shards.
func (v *Volume) ShardsMiB(dests []raid.DestShard) (mib uint64) {
	for _, t := range dests {
		mib += uint64(t.MiB(v.Data))
	}
	return mib
}

// CurrentMigration returns the destination shards that are planned or being copied, and the reason.
// It returns none if the migration was dropped or has reached its cutover.
func (v *Volume) CurrentMigration() (dests []raid.DestShard, why MoveReason) {
	switch {
	case v.Planned != nil:
		return v.Planned.Shards, v.Planned.Why
	case v.Dropped || v.Data.Swapped:
		return nil, ""
	}
	return v.Data.Dests, v.MovesFor
}

// Check returns the position of the shard in its extent, or why it must not migrate to m.To.
func (m ShardMove) Check(s *State, v *Volume) (position int, err error) {
	if int(m.Extent) >= len(v.Data.Extents) {
		return 0, ErrNotFound
	}
	position = slices.IndexFunc(v.Data.Extents[m.Extent].Shards, func(p raid.Placement) bool {
		return p.Disk == m.From
	})
	if position < 0 || slices.ContainsFunc(v.Data.Dests, func(t raid.DestShard) bool { return t.Extent == m.Extent }) {
		return 0, fmt.Errorf("the shard is not on that disk, or is already migrating: %w", ErrExists)
	}
	to := s.Disk(m.To)
	if to == nil {
		return 0, fmt.Errorf("disk %d: %w", m.To, ErrNotFound)
	}
	if s.Blocked(to, BlocksMigration&^DiskOrphaned) {
		return 0, fmt.Errorf("disk %d cannot receive shards now: %w", m.To, ErrInUse)
	}
	if row := v.Data.Member(m.To); row != nil && !row.InSync {
		return 0, fmt.Errorf("disk %d is resyncing: %w", m.To, ErrInUse)
	}
	if to.OrphanedMiB > 0 {
		return 0, fmt.Errorf("disk %d holds orphaned data: %w", m.To, ErrInUse)
	}
	if !v.Choice.MayMigrate(s, s.Disk(m.From), to) {
		return 0, fmt.Errorf("disk %d is not of class %s: %w", m.To, v.Choice.Class.Name, ErrInvalid)
	}
	return position, m.apart(s, v, to.Node)
}

// apart returns an error if the migrated shard would share a disk or a failure domain with another
// shard of its extent.
func (m ShardMove) apart(s *State, v *Volume, node raid.NodeID) error {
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

// Frozen reports whether a volume's shards must not migrate: only its disks know which of them are
// in sync, or it has lost more disks than it tolerates.
func (v *Volume) Frozen() bool {
	d := v.Data
	return d.Unsure || d.Forced || len(d.GoneForGood) > 0 || len(d.RewindTo) > 0 || d.Holes || len(v.GivenUp) > 0 ||
		d.Forked()
}

// Destinations returns the volume's destination shards, including planned ones. They take space,
// and their disks count as used.
func (v *Volume) Destinations() []raid.DestShard {
	if v.Planned == nil {
		return v.Data.Dests
	}
	if len(v.Data.Dests) == 0 { // a new layout has thousands, and callers ask for each disk
		return slices.Clip(v.Planned.Shards)
	}
	return slices.Concat(v.Data.Dests, v.Planned.Shards)
}

// DestinationMiB returns the space that the volume's destination shards take on a disk.
func (v *Volume) DestinationMiB(d raid.DiskID) (mib uint64) {
	for _, t := range v.Destinations() {
		if t.Disk == d {
			mib += uint64(t.MiB(v.Data))
		}
	}
	return mib
}

// migrationStarts reports whether the next epoch starts the planned migration.
func (v *Volume) migrationStarts(s *State) bool {
	r := v.Planned
	if r == nil || v.Frozen() {
		return false
	}
	parityWaits := r.Parity > 0 && (s.Moving.Stopped || !v.ParityPlanHolds())
	anotherRuns := r.Layout.K == 0 && len(v.Data.Dests) > 0
	outOfOrder := r.Layout.K > 0 && !r.Follows(v.Data)
	disksReady := r.Disks().SubsetOf(r.Made) && r.Disks().SubsetOf(s.Working())
	if parityWaits || anotherRuns || outOfOrder || !disksReady {
		return false
	}
	return !slices.ContainsFunc(r.Disks(), func(d raid.DiskID) bool {
		m := v.Data.Member(d)
		return m != nil && !m.InSync
	})
}

// ReadyForCutover reports whether the destination shards can replace their sources when the owner
// hands the volume off to itself.
func (v *Volume) ReadyForCutover(s *State) bool {
	d := v.Data
	copied := d.Full()
	if !copied || len(d.Dests) == 0 || d.Swapped || v.Dropped || v.Frozen() {
		return false
	}
	if d.Recodes() && (!d.Exchangeable() || !v.layoutReady()) {
		return false
	}
	return raid.DestDisks(d.Dests).SubsetOf(d.InSync().And(s.Working()))
}

// NeedsNewEpoch reports whether the next epoch would advance a migration, so that the owner should
// hand the volume off to itself.
func (v *Volume) NeedsNewEpoch(s *State) bool {
	return v.ReadyForCutover(s) || v.dropsMigration() || v.migrationStarts(s) || v.Data.Recoding.Halted
}

// dropsMigration reports whether the next epoch discards the destination shards. While the volume
// is frozen, they may hold the last copy of a shard. Those of a new layout are useless then, unless
// only the disks know where the data is.
func (v *Volume) dropsMigration() bool {
	if !v.Dropped || len(v.Data.Dests) == 0 {
		return false
	}
	return !v.Frozen() || (v.Data.Recodes() && !v.Data.Unsure)
}

// advanceMigration carries the volume's migration into the next epoch, d. handed says that the
// active owner hands the volume off to itself. Only then is a cutover allowed: any other previous
// owner may be paused, and when it resumes, enough of the disks that it knows must reject it.
func (v *Volume) advanceMigration(s *State, d *raid.Volume, handed bool) {
	d.Recoding.Halted = false
	if d.Swapped { // that epoch was never active: a destination disk was missing
		v.undoCutover(d)
		return
	}
	if handed && v.ReadyForCutover(s) {
		d.Exchange()
		return
	}
	switch {
	case v.dropsMigration():
		d.DropDests()
		v.Dropped, v.Retries = false, 0
	case v.Frozen():
		return
	case !v.migrationStarts(s):
	case v.Planned.Parity == 0:
		v.Planned.begin(d)
		v.MovesFor, v.Planned = v.Planned.Why, nil
	case handed: // as for a cutover: a previous owner would not know all disks that may continue without it
		v.Planned.addParity(d, d.Epoch)
		v.MovesFor, v.Planned = v.Planned.Why, nil
	}
	v.updateMembers(d, d.Epoch)
}

// undoCutover restores the source shards after a cutover whose epoch never became active.
func (v *Volume) undoCutover(d *raid.Volume) {
	d.Exchange()
	v.Retries = min(v.Retries, 1<<7) + 1
}

// undoOrphanedCutovers undoes the cutovers whose owner's term ended before they became active. The
// leader uses the shards' locations to decide which node can serve a volume.
func (s *State) undoOrphanedCutovers() {
	for _, v := range slices.Clone(s.Volumes) {
		if !v.Data.Swapped || s.OwnerLives(v.Data) {
			continue
		}
		w := *v
		w.Data = v.Data.Clone()
		w.Data.Ver++
		w.undoCutover(w.Data)
		s.putVolume(&w)
	}
}

// forgetAllocations forgets that the disks have allocated their shards of the volume's growth or
// planned migration. They have just given up all their shards of the volume.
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

// updateMembers removes the disks from d that no longer have a shard of the volume, and adds those
// that have a destination shard or are new in its extents.
func (v *Volume) updateMembers(d *raid.Volume, came raid.Epoch) {
	used, dests := totalsOf(v.known, d.Extents).used, raid.DestDisks(d.Dests)
	d.Members = slices.DeleteFunc(d.Members, func(m raid.Member) bool {
		return used[m.Disk] == 0 && !dests.Has(m.Disk)
	})
	for _, disk := range slices.Concat(slices.Sorted(maps.Keys(used)), dests) {
		if d.Member(disk) == nil {
			d.Members = append(d.Members, raid.Member{Disk: disk, InSync: true, Came: came})
			slices.SortFunc(d.Members, byDisk)
		}
	}
}

func byDisk(a, b raid.Member) int { return cmp.Compare(a.Disk, b.Disk) }

// migrationAllocated applies Grown to a planned migration.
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

// MoveDrop cancels a volume's migration: a planned one immediately, and one in progress with the
// next epoch. Completed migrations are not undone.
type MoveDrop struct {
	Vol raid.VolumeID `json:"vol"`
	Gen uint64        `json:"gen"` // of the migration
}

// CommandType returns the tag on the wire.
func (*MoveDrop) CommandType() string { return "move_drop" }

func (*MoveDrop) needs() Capability { return capMigration }

func (c *MoveDrop) apply(s *State, _ Header) Result {
	v := s.Volume(c.Vol)
	switch {
	case !s.Has(capMigration):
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
		return void("volume %q has no migration of generation %d: %w", v.Name, c.Gen, ErrNotFound)
	}
	if dests, why := v.CurrentMigration(); why == MoveRebalance {
		s.Moving.RebalancedMiB -= min(s.Moving.RebalancedMiB, v.ShardsMiB(dests))
	}
	s.putVolume(&w)
	return Result{Volume: c.Vol}
}

// MigrationGen returns the generation of the volume's newest destination shards, or 0 if there are
// none or they have been cut over.
func (v *Volume) MigrationGen() uint64 {
	if v.Data.Swapped {
		return 0
	}
	return raid.NewestGen(v.Data.Dests)
}
