package membership

import (
	"slices"

	"clade/raid"
)

// A pool releases its last parts in three stages, each proposed by the volume's owner. First,
// owners stop allocating blocks there, and the current owner relocates the existing ones. Second,
// the parts are declared empty, which is final. Third, once the metadata backups know that, the
// next epoch begins without the parts, and the disks delete their shards. So a cluster that is
// recovered from such a backup does not look for them.

// Shrink is the progress of releasing parts of a pool. Feature level 9.
type Shrink struct {
	Parts int         `json:"parts"` // the number of parts that remain
	Stage ShrinkStage `json:"stage"`
	Index uint64      `json:"index"` // the Raft index at which Stage was reached
}

// ShrinkStage is a stage of a Shrink.
type ShrinkStage uint8

// The stages of a Shrink.
const (
	ShrinkNone ShrinkStage = iota
	ShrinkLeaving
	ShrinkEmpty
	ShrinkKnown
)

// ShrinkStage returns the stage that the shrinking of the volume's pool has reached.
func (v *Volume) ShrinkStage() ShrinkStage {
	if v.Pool == nil || v.Pool.Shrink == nil {
		return ShrinkNone
	}
	return v.Pool.Shrink.Stage
}

// MayShrink reports whether the pool can release parts now: nothing else is changing the volume's
// placement, and all disks have the newest map.
func (v *Volume) MayShrink() bool {
	return v.Pool != nil && v.Growth == nil && len(v.Destinations()) == 0 && !v.Frozen() &&
		len(v.Data.InSync()) == len(v.Data.Members)
}

// ShrinkPool advances a Shrink to its next stage, or returns from the first stage to ShrinkNone.
type ShrinkPool struct {
	Vol   raid.VolumeID `json:"vol"`
	Ver   uint64        `json:"ver"`
	Parts int           `json:"parts"`
	Stage ShrinkStage   `json:"stage"`
}

// CommandType returns the tag on the wire.
func (*ShrinkPool) CommandType() string { return "shrink_pool" }

func (*ShrinkPool) needs() Capability { return capSnapshots }

func (c *ShrinkPool) apply(s *State, _ Header) Result {
	v := s.Volume(c.Vol)
	if v == nil || v.Pool == nil {
		return void("the pool of volume %d: %w", c.Vol, ErrNotFound)
	}
	now := v.ShrinkStage()
	next := c.Stage == now+1 && c.Stage <= ShrinkKnown && (now == ShrinkNone || c.Parts == v.Pool.Shrink.Parts)
	switch {
	case c.Ver != v.Data.Ver:
		return void("volume %q is at version %d, not %d: %w", v.Name, v.Data.Ver, c.Ver, raid.ErrVersion)
	case c.Parts < 1 || c.Parts >= len(v.Pool.Parts) || (!next && (c.Stage != ShrinkNone || now != ShrinkLeaving)):
		return void("volume %q: stage %d with %d parts after stage %d: %w", v.Name, c.Stage, c.Parts, now, ErrInvalid)
	case c.Stage == ShrinkEmpty && !v.MayShrink():
		return void("volume %q is growing, migrating or degraded: %w", v.Name, ErrInUse)
	}
	w, p := *v, *v.Pool
	w.Data, w.Pool = v.Data.Clone(), &p
	w.Data.Ver++
	p.Shrink = nil
	if c.Stage != ShrinkNone {
		p.Shrink = &Shrink{Parts: c.Parts, Stage: c.Stage, Index: s.Applied}
	}
	s.putVolume(&w)
	return Result{Volume: c.Vol}
}

// dropParts removes the empty parts from the pool and from d, a clone of the volume's data. Disks
// that held nothing else leave the volume.
func (v *Volume) dropParts(d *raid.Volume) {
	p := *v.Pool
	p.Parts, p.Shrink = slices.Clip(p.Parts[:p.Shrink.Parts]), nil
	n, end := 0, p.Parts[len(p.Parts)-1]*raid.BlockBytes
	for d.Size = 0; d.Size < end; n++ {
		d.Size += extentsMiB(d.Layout, d.Extents[n:n+1]) << 20
	}
	d.Extents, v.Pool = slices.Clip(d.Extents[:n]), &p
	v.updateMembers(d, 0)
}

// GrowsIfShrunk reports whether the pool would have space to grow if another volume kept only its
// first parts. It may not: the freed space can lie in too few failure domains for this layout.
func (v *Volume) GrowsIfShrunk(s *State, other *Volume, parts int) bool {
	shrunk, pool := *other, *other.Pool
	shrunk.Data, shrunk.Pool, pool.Shrink = other.Data.Clone(), &pool, &Shrink{Parts: parts}
	shrunk.dropParts(shrunk.Data)
	s = s.Clone()
	s.putVolume(&shrunk)
	return v.PoolHeadroomMiB(s, s.Working()) > 0
}
