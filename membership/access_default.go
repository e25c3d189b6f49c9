package membership

import "slices"

// SetDefaultAccess chooses whether new volumes are closed to all hosts, unless their Create says
// otherwise. Existing volumes do not change.
type SetDefaultAccess struct {
	Closed bool `json:"closed"`
}

// CommandType returns the tag on the wire.
func (*SetDefaultAccess) CommandType() string { return "set_default_access" }

func (*SetDefaultAccess) needs() Capability { return capCreateOptions }

// Text is the command line.
func (c *SetDefaultAccess) Text(*State) string {
	if c.Closed {
		return "volume default-access nobody"
	}
	return "volume default-access open"
}

func (c *SetDefaultAccess) apply(s *State, _ Header) Result {
	if err := FitsLevel(c, s.FeatureLevel); err != nil {
		return Result{Err: err}
	}
	s.Defaults.Closed = c.Closed
	return Result{}
}

// access returns who may use the new volume from its first moment. The command has been validated.
func (c *Create) access(s *State) Access {
	a := Access{Restricted: c.Nobody || len(c.Hosts) > 0 || (s.Defaults.Closed && !c.Open)}
	for _, name := range c.Hosts {
		a.Hosts, a.LetIn = a.Hosts.with(s.Hosts.Named(name).attachment(c.NVMe, s.Applied)), s.Applied
	}
	a.Shared = s.impliesSharing(a.Hosts)
	a.Unused = s.awaitsUse(&a)
	return a
}

// upgradeAccess closes future volumes to all hosts. Existing ones keep their hosts, and are shared
// if they have several, counting those that a fence agent may attach again.
func (s *State) upgradeAccess(chosen Choices) {
	s.Defaults.Closed = s.Defaults.Closed || !chosen.Open
	for _, v := range s.Volumes {
		hosts := slices.Concat(v.Access.Hosts, v.Access.Detached)
		if v.Trash != nil {
			hosts = append(hosts, v.Trash.Hosts...)
		}
		if s.impliesSharing(hosts) {
			w := *v
			w.Access.Shared = true
			s.putVolume(&w)
		}
	}
}
