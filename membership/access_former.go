package membership

import "slices"

// FormerAttachments names the hosts that have lost an attachment to a volume. With it, the
// fence agent tells a host that is fenced already from one that was named by mistake.
type FormerAttachments struct {
	Hosts []string `json:"hosts,omitempty"` // sorted
	// Complete is false before the first detach, and permanently after one that went unrecorded.
	Complete bool `json:"complete,omitempty"`
}

// FormerHosts returns all hosts that have lost an attachment, or nil if they are not known.
func (a *Access) FormerHosts() []string {
	if a.ShutOut != 0 && !a.Former.Complete {
		return nil
	}
	return append([]string{}, a.Former.Hosts...)
}

// formerAfter returns Access.Former after a change that leaves the given hosts attached.
func (s *State) formerAfter(was *Access, attached Hosts) FormerAttachments {
	hosts := was.FormerHosts()
	if hosts == nil || !s.Has(CapFormerHosts) {
		return FormerAttachments{}
	}
	hosts = slices.DeleteFunc(append(hosts, was.Hosts.Names()...), func(name string) bool {
		return attached.Named(name) != nil
	})
	slices.Sort(hosts)
	if hosts = slices.Compact(hosts); len(hosts) > MaxAttached {
		return FormerAttachments{}
	}
	return FormerAttachments{Hosts: append([]string(nil), hosts...), Complete: true}
}

// forgetFormer keeps a later host with the name of a removed one from counting as fenced.
func (s *State) forgetFormer(host string) {
	for _, v := range s.Volumes {
		if i := slices.Index(v.Access.Former.Hosts, host); i >= 0 {
			w := *v
			w.Access.Former.Hosts = slices.Concat(v.Access.Former.Hosts[:i], v.Access.Former.Hosts[i+1:])
			s.putVolume(&w)
		}
	}
}
