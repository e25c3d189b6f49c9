package membership

import (
	"slices"

	"clade/raid"
)

// Strictness says whether the disks confirm the owner's lease for each read (A.2, B: C18). Without
// that, an owner that a hypervisor has paused together with its clock can return stale data.
type Strictness struct {
	Strict bool `json:"strict"`
	// StrictChosen says that an operator has set Strict. Otherwise it follows State.hasVirtualNode.
	// Feature level 17.
	StrictChosen bool `json:"strict_chosen,omitempty"`
}

// SetStrict turns a volume's strict lease on or off. An owner keeps the mode that it started with,
// so it hands the volume off when the mode changes.
type SetStrict struct {
	Vol raid.VolumeID `json:"vol"`
	On  bool          `json:"on"`
}

// CommandType returns the tag on the wire.
func (*SetStrict) CommandType() string { return "set_strict" }

func (*SetStrict) needs() Capability { return capStrict }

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
	changed.Strictness = Strictness{c.On, s.Has(CapAutoStrict)}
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

func (*SetDefaultStrict) needs() Capability { return capStrict }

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
	s.Defaults.Strictness = Strictness{c.On, s.Has(CapAutoStrict)}
	return Result{}
}

// StrictIn reports whether the new volume is strict, given the cluster's default.
func (c *Create) StrictIn(s *State) bool { return c.strictness(s).Strict }

func (c *Create) strictness(s *State) Strictness {
	if c.Strict || c.NotStrict {
		return Strictness{c.Strict, s.Has(CapAutoStrict)}
	}
	return s.Defaults.Strictness
}

func (s *State) hasVirtualNode() bool {
	return slices.ContainsFunc(s.Nodes, func(n Node) bool { return n.Virtual })
}

// followNodes updates the default and the volumes for which no operator has chosen. It runs in the
// command that gives a node its term, so a virtual node never serves a volume in the wrong mode.
func (s *State) followNodes() {
	if !s.Has(CapAutoStrict) {
		return
	}
	strict := s.hasVirtualNode()
	if !s.Defaults.StrictChosen {
		s.Defaults.Strict = strict
	}
	for _, v := range s.Volumes {
		if !v.StrictChosen && v.Strict != strict {
			w := *v
			w.Strict = strict
			s.putVolume(&w)
		}
	}
}

// upgradeStrictness begins to follow the nodes. Until then, only an operator could turn strict on.
func (s *State) upgradeStrictness(physical []raid.NodeID, chosen Choices) {
	for i := range s.Nodes {
		s.Nodes[i].Virtual = !slices.Contains(physical, s.Nodes[i].ID)
	}
	s.Defaults.StrictChosen = s.Defaults.Strict || chosen.NotStrict
	for _, v := range s.Volumes {
		if v.Strict || slices.Contains(chosen.NotStrictVolumes, v.ID()) {
			w := *v
			w.StrictChosen = true
			s.putVolume(&w)
		}
	}
	s.followNodes()
}
