package membership

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"clade/raid"
)

// A volume grows in two steps, so that no disk has to find out by itself that a shard is missing (B: C27). Grow plans the new extents. Every disk
// makes its empty shards of them and reports that (Grown). When all in-sync disks, and all disks that are new to the volume, have made theirs, the
// next epoch that begins has the new extents and the new size. The owner starts that epoch by a handoff to itself, so the data path never sees a
// volume change its size.

// growthState is the part of a Volume that tracks its growth.
type growthState struct {
	Growth *Growth `json:"growth,omitempty"` // nil: none is under way
	// Unknown has the growths that the cluster may have planned before it was recovered. A recovery
	// replaces the slice. Feature level 7.
	Unknown []UnknownGrowth `json:"unknown,omitempty"`
	// GrownFromBytes is the size before a growth, until an epoch with the new size is activated;
	// otherwise 0. Feature level 16.
	GrownFromBytes uint64 `json:"grown_from_bytes,omitempty"`
}

// Growth is the planned growth of a volume.
type Growth struct {
	SizeBytes uint64        `json:"size_bytes"` // the volume's new size
	Gen       uint64        `json:"gen"`        // of the new shards: the volume's version when they were planned
	Extents   []raid.Extent `json:"extents"`    // none if the last extent has enough spare room
	Disks     raid.DiskSet  `json:"disks"`      // disks with shards of Extents
	Made      raid.DiskSet  `json:"made"`       // the ones of Disks that have made their shards

	Mapped bool   `json:"mapped,omitempty"` // Extents are a part of the volume's pool. This and the following: feature level 9
	Index  uint64 `json:"index,omitempty"`  // with it: the Raft index of the plan; see PendingShards

	known *extentTotals // of Extents
}

// ShardsOn returns the shards of v that g places on a disk.
func (g *Growth) ShardsOn(v *raid.Volume, d raid.DiskID) []raid.ShardRef {
	out := (&raid.Volume{Extents: g.Extents}).ShardsOn(d)
	for i := range out {
		out[i].Extent += uint32(len(v.Extents))
	}
	return out
}

// Uses reports whether a disk holds shards of the volume, destination shards, or shards of its
// Growth.
func (v *Volume) Uses(d raid.DiskID) bool {
	return v.Data.Member(d) != nil || v.Growth != nil && v.Growth.Disks.Has(d) || v.DestinationMiB(d) > 0
}

// allExtents returns the volume's extents, followed by those of its Growth. Read only.
func (v *Volume) allExtents() []raid.Extent {
	if v.Growth == nil {
		return v.Data.Extents
	}
	return slices.Concat(v.Data.Extents, v.Growth.Extents)
}

// Waits returns the disks that must make their shards before the volume can grow, and have not: those in sync, and those that are new to it.
func (v *Volume) Waits() raid.DiskSet {
	if v.Growth == nil {
		return nil
	}
	var out raid.DiskSet
	for _, d := range v.Growth.Disks.Minus(v.Growth.Made) {
		if m := v.Data.Member(d); m == nil || m.InSync {
			out = append(out, d)
		}
	}
	return out
}

// Grows reports whether the next epoch begins with the new size. While a volume is unsure, its
// disks' in-sync lists say who has all data: a disk that is new to the volume would be taken for
// one that has missed everything.
func (v *Volume) Grows() bool {
	g := v.Growth
	if g == nil || v.Data.Unsure || len(v.Waits()) > 0 {
		return false
	}
	return v.GrowsOn(g.Disks)
}

// GrowsOn reports whether some disks alone could serve the new extents. Without k disks of each the whole volume would stop once it has them.
func (v *Volume) GrowsOn(disks raid.DiskSet) bool {
	whole := v.Whole().Union(v.comers()).And(disks)
	return (&raid.Volume{Layout: v.Data.Layout, Extents: v.Growth.Extents}).EveryExtentKeeps(whole)
}

// comers returns the disks that are new to the volume when it grows.
func (v *Volume) comers() (out raid.DiskSet) {
	for _, d := range v.Growth.Disks {
		if v.Data.Member(d) == nil {
			out = append(out, d)
		}
	}
	return out
}

// nextEpoch returns a copy of a volume's data for epoch e, with its moves (turn), and its Growth if that is ready. Disks that are new to the volume are in sync, as
// their shards are empty. A stale disk that has not made its new shards is to be copied whole, since it could not tell them from lost ones. Binaries
// below CapRecovery take a growth in though its disks are gone.
func (s *State) nextEpoch(v *Volume, e raid.Epoch, handed bool) *raid.Volume {
	d := v.Data.Clone()
	if len(d.RewindTo) > 0 {
		e = max(e, d.RewindEpoch())
	}
	d.Epoch, d.Active = e, false
	d.Ver++
	came := raid.Epoch(0)
	if s.Has(capMigration) {
		v.advanceMigration(s, d, handed)
		came = e
		if v.ShrinkStage() == ShrinkKnown {
			v.dropParts(d)
		}
	}
	if !v.Grows() || (s.Has(CapRecovery) && !v.GrowsOn(s.Working())) {
		return d
	}
	if s.Has(CapActivatedSize) && v.Enlarges() {
		v.GrownFromBytes = v.ActivatedBytes()
	}
	v.takeIn(d, came)
	return d
}

// ActivatedBytes returns the size that hosts may rely on. The commands that start a larger epoch
// are bookkeeping, so a power cut can take the growth back until that epoch is activated.
func (v *Volume) ActivatedBytes() uint64 { return cmp.Or(v.GrownFromBytes, v.SizeBytes()) }

// takeIn gives d, a copy of the volume's data, the extents and the size of its Growth. came is the
// epoch with which new disks come, from capMigration on.
func (v *Volume) takeIn(d *raid.Volume, came raid.Epoch) {
	g := v.Growth
	var late raid.DiskSet
	for _, disk := range g.Disks {
		if m := d.Member(disk); m == nil {
			d.Members = append(d.Members, raid.Member{Disk: disk, InSync: true, Came: came})
			slices.SortFunc(d.Members, byDisk)
		} else if !g.Made.Has(disk) && g.Mapped && came != 0 {
			late = append(late, disk)
		} else if !g.Made.Has(disk) {
			m.Stale = 0
		}
	}
	d.Extents, d.Size = append(d.Extents, g.Extents...), g.SizeBytes
	if g.Mapped {
		v.addPoolPart(d, g, late)
	}
	v.Growth = nil
}

// growing returns a copy of the volume with a new Growth. Disks make a part of a pool only when copies of the control state know where it lies: a
// cluster that is founded anew from one of them could not serve the volume otherwise.
func (v *Volume) growing(s *State, sizeBytes uint64, extents []raid.Extent, mapped bool) *Volume {
	w := *v
	w.Data = v.Data.Clone()
	w.Data.Ver++
	for i := range extents {
		for j := range extents[i].Shards {
			extents[i].Shards[j].Gen = w.Data.Ver
		}
	}
	if v.ShrinkStage() != ShrinkNone { // only the last parts can be given back
		p := *v.Pool
		w.Pool, p.Shrink = &p, nil
	}
	w.Growth = &Growth{SizeBytes: sizeBytes, Gen: w.Data.Ver, Extents: extents, Disks: disksOf(extents), Mapped: mapped}
	w.Choice.borrow(s, v, w.Growth.Disks)
	if mapped {
		w.Growth.Index = s.Applied
	}
	return &w
}

// Grow makes a volume larger. Asking for the present size cancels a growth.
type Grow struct {
	Vol       raid.VolumeID `json:"vol"`
	SizeBytes uint64        `json:"size_bytes"`           // multiple of 4 KiB
	Disks     raid.DiskSet  `json:"disks"`                // empty: all
	FromBytes uint64        `json:"from_bytes,omitempty"` // if set, the command has no effect unless the volume has this size and is not growing, so it cancels no other growth
}

// CommandType returns the tag on the wire.
func (*Grow) CommandType() string { return "grow" }

func (c *Grow) needs() Capability {
	if c.FromBytes != 0 {
		return capGrowFrom
	}
	return capGrow
}

func (c *Grow) apply(s *State, h Header) Result {
	v := s.Volume(c.Vol)
	switch {
	case !s.Has(c.needs()): // the same error as from binaries that do not know the command
		return void("grow: %w", ErrNotRelease)
	case v == nil:
		return void("volume %d: %w", c.Vol, ErrNotFound)
	case v.Trash != nil && c.SizeBytes != v.SizeBytes():
		return Result{Err: s.CheckNotTrashed(c.Vol)}
	case c.SizeBytes%raid.BlockBytes != 0 || c.SizeBytes > maxVolumeBytes:
		return void("size of %d bytes: a multiple of 4 KiB, at most %d: %w", c.SizeBytes, uint64(maxVolumeBytes), ErrInvalid)
	case v.Pool != nil && c.SizeBytes > MappedBytesMax:
		return void("volume %q is thin, or has had snapshots, so it can have %d TiB at most: %w", v.Name, MappedBytesMax>>40, ErrInvalid)
	case c.FromBytes != 0 && (c.FromBytes != v.SizeBytes() || v.Enlarges()):
		return void("volume %q no longer has %d bytes, or is growing: %w", v.Name, c.FromBytes, ErrExists)
	case c.SizeBytes < v.SizeBytes():
		return void("volume %q has %d bytes, and cannot shrink to %d: %w", v.Name, v.SizeBytes(), c.SizeBytes, ErrInvalid)
	case v.Growth != nil && v.Growth.SizeBytes == c.SizeBytes, !v.Enlarges() && v.SizeBytes() == c.SizeBytes:
		return Result{Volume: c.Vol}
	case v.ShrinkStage() >= ShrinkEmpty:
		return void("volume %q is %w for a moment: it is releasing unused space; try again", v.Name, ErrInUse)
	case v.inLayoutCutover():
		return void("volume %q is %w for a moment: it is switching to its new layout; try again", v.Name, ErrInUse)
	case v.Enlarges() && c.SizeBytes != v.SizeBytes():
		return void("volume %q is growing to %d bytes: %w; wait, "+
			"or cancel the growth by requesting its current %d bytes",
			v.Name, v.Growth.SizeBytes, ErrExists, v.SizeBytes())
	}
	if c.SizeBytes == v.SizeBytes() {
		w := v.growing(s, 0, nil, false)
		w.Growth = nil
		s.putVolume(w)
		return Result{Volume: c.Vol}
	}
	v, extents, err := c.placeOrShareRacks(s, v)
	if err != nil {
		return Result{Err: fmt.Errorf("volume %q: %w", v.Name, err)}
	}
	s.putVolume(v.growing(s, c.SizeBytes, extents, v.Pool != nil)) // instead of a part of the pool, which the owner plans again
	return Result{Volume: c.Vol, Grows: c.SizeBytes - v.SizeBytes()}
}

// place finds room for the extents that are missing, on the volume's own disks and on those of living nodes.
func (c *Grow) place(s *State, v *Volume) ([]raid.Extent, error) {
	d := v.Data
	more, eachMiB := v.moreBytes(c.SizeBytes), uint64(DefaultExtentMiB)
	if more == 0 {
		return nil, nil
	}
	for i := range d.Extents {
		eachMiB = max(eachMiB, d.Extents[i].MiB(d.Layout))
	}
	for more>>20/eachMiB >= uint64(MaxExtents-len(d.Extents)) && eachMiB <= MaxExtentMiB/2 {
		eachMiB *= 2
	}
	var disks raid.DiskSet
	for i := range s.Disks {
		x := &s.Disks[i]
		chosen := len(c.Disks) == 0 || slices.Contains(c.Disks, x.ID)
		if chosen && (d.Member(x.ID) != nil || !s.Blocked(x, NodeDown)) {
			disks = append(disks, x.ID)
		}
	}
	if len(disks) == 0 {
		return nil, fmt.Errorf("neither on its disks nor on those of other nodes that are up: %w", ErrNoSpace)
	}
	a := allocation{bytes: more, layout: d.Layout, extentMiB: eachMiB, domain: v.Domain, legacy: v.legacyLimits(s)}
	a.enlarge(s, d.Size+more)
	if err := v.Choice.Class.checkDisks(s, c.Disks); err != nil {
		return nil, err
	}
	a.chooseInClass(s, &v.Choice, disks)
	if rest := v.awayFromParity(s, disks); rest != nil {
		preferred := a
		if preferred.disks = a.disks.Only(rest); preferred.fits(s) {
			a = preferred
		}
	}
	extents, err := a.place(s)
	if short, ok := errors.AsType[*noSpaceError](err); ok && v.Pool != nil { // its map grows, too
		short.fitsMiB -= min(short.fitsMiB, mapMiB(short.fitsMiB<<20))
	}
	if err != nil {
		return nil, fmt.Errorf("%w%s%s%s", err, a.classAdvice(s, v.Choice.Class, err), drainedAdvice(s),
			a.rackAdvice(s, v.Name, err))
	}
	if len(extents)+len(d.Extents) > MaxExtents {
		return nil, fmt.Errorf("%d extents, at most %d: %w", len(extents)+len(d.Extents), MaxExtents, ErrInvalid)
	}
	return extents, nil
}

// disksOf returns the disks that have shards of extents.
func disksOf(extents []raid.Extent) (out raid.DiskSet) {
	for i := range extents {
		for _, p := range extents[i].Shards {
			out = out.With(p.Disk)
		}
	}
	return out
}

// Grown says that a disk has made its shards of a Growth, or of a Migration. The disk's node
// proposes it.
type Grown struct {
	Vol  raid.VolumeID `json:"vol"`
	Gen  uint64        `json:"gen"`
	Disk raid.DiskID   `json:"disk"`
	UUID UUID          `json:"uuid"` // a disk that has replaced it since has made none
}

// CommandType returns the tag on the wire.
func (*Grown) CommandType() string { return "grown" }

func (*Grown) needs() Capability { return capGrow }

func (c *Grown) apply(s *State, h Header) Result {
	v, d := s.Volume(c.Vol), s.Disk(c.Disk)
	switch {
	case v != nil && v.Planned != nil && v.Planned.Gen == c.Gen:
		return v.migrationAllocated(s, c)
	case v.deferredAllocated(s, c):
		return Result{Volume: c.Vol, Disk: c.Disk}
	case v == nil || v.Growth == nil || v.Growth.Gen != c.Gen:
		return void("volume %d does not grow by generation %d: %w", c.Vol, c.Gen, ErrNotFound)
	case d == nil || d.UUID != c.UUID || !v.Growth.Disks.Has(c.Disk):
		return void("disk %d of volume %q: %w", c.Disk, v.Name, ErrNotFound)
	}
	w, g := *v, *v.Growth
	g.Made = g.Made.With(c.Disk)
	w.Growth = &g
	s.putVolume(&w)
	return Result{Volume: c.Vol, Disk: c.Disk}
}

// ungrow is called when a disk was replaced: the new one has made no shards.
func (s *State) ungrow(d raid.DiskID) {
	for _, v := range slices.Clone(s.Volumes) {
		if v.Planned != nil && v.Planned.Made.Has(d) {
			w, r := *v, *v.Planned
			r.Made = r.Made.Without(d)
			w.Planned = &r
			s.putVolume(&w)
			v = &w
		}
		if v.Growth == nil || !v.Growth.Made.Has(d) {
			continue
		}
		w, g := *v, *v.Growth
		g.Made = g.Made.Without(d)
		w.Growth = &g
		s.putVolume(&w)
	}
}

// ShardDisks returns the disks of an extent's shards, by position.
func ShardDisks(shards []raid.Placement) []raid.DiskID {
	out := make([]raid.DiskID, len(shards))
	for i := range shards {
		out[i] = shards[i].Disk
	}
	return out
}
