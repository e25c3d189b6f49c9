package report

import (
	"clade/aoe"
	"clade/membership"
)

// The values of VolumeStatus.Access.
const (
	AccessOpen   = "open"   // every host on the SAN may use the volume
	AccessHosts  = "hosts"  // the attached hosts may
	AccessNobody = "nobody" // no host may
)

// HostStatus is a host that an operator has added.
type HostStatus struct {
	Name    string    `json:"name"`
	MACs    []aoe.MAC `json:"macs"`
	Volumes []string  `json:"volumes"` // addresses of those to which it is attached
}

// addHosts lists the hosts, and says of each volume and each of its clients who may use it.
func (s *Status) addHosts(hosts membership.Hosts, volumes []*membership.Volume) {
	attached, named := map[string][]string{}, map[aoe.MAC]string{}
	for _, h := range hosts {
		attached[h.Name] = []string{}
		for _, m := range h.MACs {
			named[m] = h.Name
		}
	}
	for i, v := range volumes {
		x := &s.Volumes[i]
		x.Access, x.Attached = accessText(&v.Access), v.Access.Hosts.Names()
		for _, name := range x.Attached {
			attached[name] = append(attached[name], x.Address)
		}
		x.Clients = append(x.Clients[:0:0], x.Clients...) // a View does not change
		for k := range x.Clients {
			c := &x.Clients[k]
			c.Host, c.ShutOut = named[c.MAC], !v.Access.Admits(c.MAC)
		}
	}
	s.Hosts = make([]HostStatus, 0, len(hosts))
	for _, h := range hosts {
		s.Hosts = append(s.Hosts, HostStatus{h.Name, h.MACs, attached[h.Name]})
	}
}

func accessText(a *membership.Access) string {
	switch {
	case !a.Restricted:
		return AccessOpen
	case len(a.Hosts) == 0:
		return AccessNobody
	}
	return AccessHosts
}
