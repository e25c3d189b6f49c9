package membership

import (
	"slices"

	"clade/raid"
)

// SetAutoDefragment chooses whether volumes on hard disks are defragmented without a request.
type SetAutoDefragment struct {
	On bool `json:"on"`
}

// CommandType returns the tag on the wire.
func (*SetAutoDefragment) CommandType() string { return "set_auto_defragment" }

func (*SetAutoDefragment) needs() Capability { return capDefragment }

// Text is the command line.
func (c *SetAutoDefragment) Text(*State) string {
	if c.On {
		return "volume auto-defragment on"
	}
	return "volume auto-defragment off"
}

func (c *SetAutoDefragment) apply(s *State, _ Header) Result {
	if err := FitsLevel(c, s.FeatureLevel); err != nil {
		return Result{Err: err}
	}
	s.Defaults.ManualDefragment = !c.On
	return Result{}
}

// AutoDefragments reports whether volumes on hard disks are defragmented without a request.
func (s *State) AutoDefragments() bool { return s.Has(capDefragment) && !s.Defaults.ManualDefragment }

// AutoDefragments reports whether that applies to this volume. On SSDs, it would double the wear
// for little gain.
func (v *Volume) AutoDefragments(s *State) bool {
	return s.AutoDefragments() &&
		slices.ContainsFunc(v.Data.Members, func(m raid.Member) bool { return s.Disk(m.Disk).IsHardDisk() })
}

// DefragmentWaitsFor returns what keeps a volume with a pool from being defragmented now, or "".
func (v *Volume) DefragmentWaitsFor() string {
	switch {
	case v.Data.LostRows > 0:
		return "the volume has lost blocks"
	case v.ShrinkStage() != ShrinkNone:
		return "the volume is returning unused space"
	case v.Growth != nil:
		return "the volume is allocating more space"
	case len(v.Destinations()) > 0:
		return "the volume is migrating"
	case !v.MayShrink():
		return "the volume is degraded"
	}
	return ""
}

// FullestDiskPercent returns how much of the volume's fullest disk is allocated, to any volume.
func (v *Volume) FullestDiskPercent(s *State) (percent int) {
	space := s.Space()
	for _, m := range v.Data.Members {
		if d := s.Disk(m.Disk); d != nil {
			percent = max(percent, int(100-100*space.Disk(m.Disk).FreeMiB/max(int64(d.CapacityMiB), 1)))
		}
	}
	return percent
}
