package membership

import (
	"fmt"

	"clade/raid"
)

// RecordFork stops a volume, because a disk holds committed writes that the volume has lost.
type RecordFork struct {
	Vol  raid.VolumeID `json:"vol"`
	Fork raid.Fork     `json:"fork"`
}

// CommandType returns the tag on the wire.
func (*RecordFork) CommandType() string { return "fork" }

func (*RecordFork) needs() Capability { return capCommitFloors }

// Pending reports whether the fork is neither recorded nor resolved.
func (c *RecordFork) Pending(s *State) bool {
	v := s.Volume(c.Vol)
	return v != nil && !v.Data.Forked() && v.Data.Loses(c.Fork)
}

func (c *RecordFork) apply(s *State, _ Header) Result {
	if !s.Has(c.needs()) {
		return void("fork: %w", ErrNotRelease)
	}
	if !c.Pending(s) {
		return void("volume %d: the fork is recorded or resolved: %w", c.Vol, ErrInvalid)
	}
	w := *s.Volume(c.Vol)
	w.Data = w.Data.Clone()
	w.Data.Fork = c.Fork
	w.Data.Ver++
	s.putVolume(&w)
	return Result{Volume: c.Vol}
}

// KeepSide is an operator's decision about a volume whose disks went back in time: see
// raid.Volume.KeepSide. Takeovers that serve nothing may pass while the operator reads the preview,
// so the guard is not the volume's version.
type KeepSide struct {
	Vol        raid.VolumeID `json:"vol"`
	LastActive raid.Epoch    `json:"last_active"` // this and Fork: as in the preview
	Fork       raid.Fork     `json:"fork,omitzero"`
	Rewind     raid.DiskSet  `json:"rewind,omitempty"`
	Salvage    bool          `json:"salvage,omitempty"` // the disks in Rewind need not match
}

// CommandType returns the tag on the wire.
func (*KeepSide) CommandType() string { return "keep_side" }

func (c *KeepSide) needs() Capability {
	if c.Salvage {
		return CapSalvage
	}
	return capCommitFloors
}

// Text names the volume, and the data that it keeps or discards.
func (c *KeepSide) Text(s *State) string {
	if len(c.Rewind) == 0 {
		return fmt.Sprintf("volume force %s, discarding the writes on disk %d", s.VolumeName(c.Vol), c.Fork.Disk)
	}
	return fmt.Sprintf("volume force %s, keeping the data on %s", s.VolumeName(c.Vol), c.Rewind.Text())
}

func (c *KeepSide) apply(s *State, _ Header) Result {
	v := s.Volume(c.Vol)
	switch {
	case !s.Has(c.needs()):
		return void("keep_side: %w", ErrNotRelease)
	case v == nil:
		return void("volume %d: %w", c.Vol, ErrNotFound)
	case v.Data.LastActive != c.LastActive || v.Data.Fork != c.Fork:
		return void("volume %q has changed since the preview: %w", v.Name, raid.ErrEpoch)
	case v.Resting():
		return void("volume %q is switched off: %w", v.Name, ErrInUse)
	}
	d, err := v.Data.KeepSide(raid.NewDiskSet(c.Rewind...))
	if c.Salvage {
		d, err = v.Data.RequestSalvage(raid.NewDiskSet(c.Rewind...))
	}
	if err != nil {
		return Result{Volume: c.Vol, Err: fmt.Errorf("volume %q: %w", v.Name, err)}
	}
	w := *v
	w.Data = d
	if len(c.Rewind) > 0 {
		w.Origin = s.originForRewind(v, c.Salvage)
	}
	s.putVolume(&w)
	return Result{Volume: c.Vol}
}
