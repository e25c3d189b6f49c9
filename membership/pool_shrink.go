package membership

import (
	"slices"

	"clade/raid"
)

// A pool gives its last parts back in three steps, each proposed by the volume's owner. First no owner puts blocks there any more, and the present one
// moves them out. Then the parts are empty, which is final. When copies of the control state know that, the next epoch begins without them, and disks
// delete their shards: so a cluster that is founded anew from such a copy does not look for them.

// Shrink is a pool's way to fewer parts. Feature level 9.
type Shrink struct {
	Parts int         `json:"parts"` // that stay
	Stage ShrinkStage `json:"stage"`
	Index uint64      `json:"index"` // of Raft's log, where the stage was reached
}

// ShrinkStage says how far a Shrink has come.
type ShrinkStage uint8

// The stages of a Shrink.
const (
	ShrinkNone ShrinkStage = iota
	ShrinkLeaving
	ShrinkEmpty
	ShrinkKnown
)

// ShrinkStage returns how far the volume's pool has come in giving parts back.
func (v *Volume) ShrinkStage() ShrinkStage {
	if v.Pool == nil || v.Pool.Shrink == nil {
		return ShrinkNone
	}
	return v.Pool.Shrink.Stage
}

// MayShrink reports whether the pool can give parts back now: nothing else changes where the volume lies, and all disks have the newest map.
func (v *Volume) MayShrink() bool {
	return v.Pool != nil && v.Growth == nil && len(v.Destinations()) == 0 && !v.Frozen() && len(v.Data.InSync()) == len(v.Data.Members)
}

// FitsInParts reports whether a pool with so many free bytes would do with its first parts, and not have to grow. One that is not thin keeps the room that
// it needs without snapshots.
func (v *Volume) FitsInParts(parts int, freeBytes uint64) bool {
	p := v.Pool
	rest, end := &Pool{Home: p.Home, Parts: p.Parts[:parts]}, p.Parts[parts-1]
	given := (p.Parts[len(p.Parts)-1] - end) * raid.BlockBytes
	return freeBytes > given && !rest.Low(freeBytes-given) && (v.Thin() || end/blocksPerMiB >= v.fullyWrittenMiB())
}

// PartsNeeded returns how many parts a pool with so many free bytes should keep. It keeps half as much again free as it must, so that it does not grow
// and shrink by turns.
func (v *Volume) PartsNeeded(freeBytes uint64) int {
	p := v.Pool
	for n := 1; n < len(p.Parts); n++ {
		given := (p.Parts[len(p.Parts)-1] - p.Parts[n-1]) * raid.BlockBytes
		if freeBytes > given && v.FitsInParts(n, given+(freeBytes-given)/3*2) {
			return n
		}
	}
	return len(p.Parts)
}

// ShrinkPool brings a pool to the next stage of a Shrink, or from the first one back to ShrinkNone.
type ShrinkPool struct {
	Vol   raid.VolumeID `json:"vol"`
	Ver   uint64        `json:"ver"`
	Parts int           `json:"parts"`
	Stage ShrinkStage   `json:"stage"`
}

// CommandType returns the tag on the wire.
func (*ShrinkPool) CommandType() string { return "shrink_pool" }

func (*ShrinkPool) needs() Capability { return CapSnapshots }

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
	case c.Parts < 1 || c.Parts >= len(v.Pool.Parts) || !next && (c.Stage != ShrinkNone || now != ShrinkLeaving):
		return void("volume %q: stage %d with %d parts after stage %d: %w", v.Name, c.Stage, c.Parts, now, ErrInvalid)
	case c.Stage == ShrinkEmpty && !v.MayShrink():
		return void("volume %q grows, moves or lacks a disk: %w", v.Name, ErrInUse)
	}
	w, p := *v, *v.Pool
	w.Data, w.Pool = v.Data.Clone(), &p
	w.Data.Ver++
	if p.Shrink = nil; c.Stage != ShrinkNone {
		p.Shrink = &Shrink{Parts: c.Parts, Stage: c.Stage, Index: s.Applied}
	}
	s.putVolume(&w)
	return Result{Volume: c.Vol}
}

// dropParts takes the parts that are empty out of the pool and of d, a copy of the volume's data. Disks that had nothing else leave the volume.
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
