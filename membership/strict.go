package membership

import "clade/raid"

// SetStrict turns a volume's strict lease on or off. An owner keeps the mode that it started with,
// so it hands the volume off when the mode changes.
type SetStrict struct {
	Vol raid.VolumeID `json:"vol"`
	On  bool          `json:"on"`
}

// CommandType returns the tag on the wire.
func (*SetStrict) CommandType() string { return "set_strict" }

func (*SetStrict) needs() Capability { return CapStrict }

// Text is the command line.
func (c *SetStrict) Text(s *State) string {
	if c.On {
		return "volume strict " + s.VolumeName(c.Vol) + " on"
	}
	return "volume strict " + s.VolumeName(c.Vol) + " off"
}

func (c *SetStrict) apply(s *State, _ Header) Result {
	if err := FitsLevel(c, s.FeatureLevel); err != nil {
		return Result{Err: err}
	}
	v := s.Volume(c.Vol)
	if v == nil {
		return void("volume %d: %w", c.Vol, ErrNotFound)
	}
	changed := *v
	changed.Strict = c.On
	s.putVolume(&changed)
	return Result{Volume: c.Vol}
}

// SetDefaultStrict chooses whether new volumes are strict, unless their Create says otherwise.
// Existing volumes do not change.
type SetDefaultStrict struct {
	On bool `json:"on"`
}

// CommandType returns the tag on the wire.
func (*SetDefaultStrict) CommandType() string { return "set_default_strict" }

func (*SetDefaultStrict) needs() Capability { return CapStrict }

// Text is the command line.
func (c *SetDefaultStrict) Text(*State) string {
	if c.On {
		return "volume default-strict on"
	}
	return "volume default-strict off"
}

func (c *SetDefaultStrict) apply(s *State, _ Header) Result {
	if err := FitsLevel(c, s.FeatureLevel); err != nil {
		return Result{Err: err}
	}
	s.Defaults.Strict = c.On
	return Result{}
}

// StrictIn reports whether the new volume is strict, given the cluster's default.
func (c *Create) StrictIn(s *State) bool { return c.Strict || (s.Defaults.Strict && !c.NotStrict) }
