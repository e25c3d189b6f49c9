package membership

import "clade/raid"

// FirstUse records that the only host of a volume has opened it. See Access.Unused. A late
// duplicate is harmless: it can only make a further attach need --shared.
type FirstUse struct {
	Vol raid.VolumeID `json:"vol"`
}

// CommandType returns the tag on the wire.
func (*FirstUse) CommandType() string { return "first_use" }

func (*FirstUse) needs() Capability { return CapShared }

func (c *FirstUse) apply(s *State, _ Header) Result {
	if err := FitsLevel(c, s.FeatureLevel); err != nil {
		return Result{Err: err}
	}
	v := s.Volume(c.Vol)
	if v == nil {
		return void("volume %d: %w", c.Vol, ErrNotFound)
	}
	w := *v
	w.Access.Unused = false
	s.putVolume(&w)
	return Result{Volume: c.Vol}
}

// awaitsUse reports whether the first use of a volume decides if it may get a further host.
func (s *State) awaitsUse(a *Access) bool { return s.Has(CapShared) && !a.Shared && len(a.Hosts) == 1 }
