package report

import (
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"clade/aoe"
	"clade/cluster/api"
	"clade/cluster/core/nvme/target"
	"clade/cluster/refusal"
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

	NQN  string `json:"nqn,omitempty"`
	Auth string `json:"auth,omitempty"` // api.AuthKey or api.AuthNone
	From string `json:"from,omitempty"` // the prefix from which the NQN is admitted

	OldKeys int      `json:"old_keys,omitempty"` // replaced, but still valid
	Sources []string `json:"sources,omitempty"`  // of all its attachments
	Refused []string `json:"refused,omitempty"`  // likewise
}

// HostOf describes a host, without its key and its volumes.
func HostOf(h membership.Host) HostStatus {
	out := HostStatus{Name: h.Name, MACs: append([]aoe.MAC{}, h.MACs...), Volumes: []string{}, NQN: h.NVMe.NQN}
	if h.NVMe.Key != "" {
		out.Auth = api.AuthKey
	} else if out.NQN != "" {
		out.Auth = api.AuthNone
	}
	if h.NVMe.From.IsValid() {
		out.From = h.NVMe.From.String()
	}
	return out
}

// addHosts lists the hosts, and says of each volume and each of its clients who may use it.
func (s *Status) addHosts(state *membership.State) {
	attached, named := map[string][]string{}, map[aoe.MAC]string{}
	for _, h := range state.Hosts {
		for _, m := range h.MACs {
			named[m] = h.Name
		}
	}
	oldKeys := countOldKeys(state)
	for i, v := range state.Volumes {
		x := &s.Volumes[i]
		x.Access, x.Attached = accessText(&v.Access), v.Access.Hosts.Names()
		x.FormerHosts, x.Shared = v.Access.FormerHosts(), v.Access.Shared
		x.Unused = v.Access.Unused && len(v.Access.Hosts) > 0
		x.NVMe = nvmeAttachments(state, v)
		x.Reservation = reservationOf(&v.Access)
		for _, name := range x.Attached {
			attached[name] = append(attached[name], x.Address)
		}
		x.Clients = append(x.Clients[:0:0], x.Clients...) // a View does not change
		for k := range x.Clients {
			c := &x.Clients[k]
			c.Host, c.ShutOut = named[c.MAC], !v.Access.Admits(c.MAC)
		}
	}
	s.Hosts = make([]HostStatus, 0, len(state.Hosts))
	for _, h := range state.Hosts {
		x := HostOf(h)
		x.OldKeys = oldKeys[h.Name]
		x.Volumes = append(x.Volumes, attached[h.Name]...)
		s.Hosts = append(s.Hosts, x)
	}
}

// sharingNotices reports volumes that several hosts use although nobody has asked for sharing. Idle
// hosts may be attached without --shared, and two that then mount an ordinary file system destroy
// it.
func (w *View) sharingNotices(out *Status) {
	for i := range out.Volumes {
		v := &out.Volumes[i]
		if !w.State.Volumes[i].Access.Unconfirmed {
			continue
		}
		users := matching(v.Attached, v.isConnected)
		if len(users) < 2 {
			continue
		}
		confirm := []any{"volume", "attach", v.Address, users[0], "--shared"}
		if v.NVMeOf(users[0]) != nil {
			confirm = append(confirm, "--nvme")
		}
		out.notice(fmt.Sprintf("volume-%d-sharing", v.ID),
			"detach all hosts but one, as in: "+refusal.Command("volume", "detach", v.Address, users[1])+
				". If they coordinate their writes: "+refusal.Command(confirm...),
			"%s (%s) is used by %s without --shared: mounting ext4 or XFS on several hosts destroys it",
			v.Address, v.Name, strings.Join(users, " and "))
	}
}

// isConnected reports whether a host has the volume open. NVMe/TCP reveals only the connection.
func (v *VolumeStatus) isConnected(host string) bool {
	if a := v.NVMeOf(host); a != nil {
		return len(a.Paths) > 0
	}
	return slices.ContainsFunc(v.Clients, func(c ClientStatus) bool { return c.Host == host && c.Open && !c.Former })
}

func nvmeAttachments(s *membership.State, v *membership.Volume) (out []api.NVMeAttachment) {
	for i := range v.Access.Hosts {
		if h := &v.Access.Hosts[i]; h.OverNVMe() {
			id := target.NGUID(s.Cluster, v.ID())
			out = append(out,
				api.NVMeAttachment{Host: h.Name, NQN: target.NQNOf(s, v, h), NGUID: hex.EncodeToString(id[:])})
		}
	}
	return out
}

// NVMeOf returns a host's attachment, or nil unless the host is attached over NVMe/TCP.
func (v *VolumeStatus) NVMeOf(host string) *api.NVMeAttachment {
	for i := range v.NVMe {
		if v.NVMe[i].Host == host {
			return &v.NVMe[i]
		}
	}
	return nil
}

// NVMeHosts returns the names of the hosts that are attached over NVMe/TCP.
func (v *VolumeStatus) NVMeHosts() (names []string) {
	for i := range v.NVMe {
		names = append(names, v.NVMe[i].Host)
	}
	return names
}

// ExcludesNVMe says why the volume refuses all hosts that use NVMe/TCP, or returns "".
func (v *VolumeStatus) ExcludesNVMe() string {
	switch {
	case len(v.Mask) > 0:
		return "its AoE mask excludes all NVMe/TCP hosts"
	case len(v.Reserved) > 0:
		return "its AoE reservation excludes all NVMe/TCP hosts"
	}
	return ""
}

func (n *NodeStatus) addListeners(row *membership.Node) {
	for _, address := range row.NVMe.List() {
		n.NVMe = append(n.NVMe, address.String())
	}
	n.NoSAN = row.SANPaths == 0
}

// NVMeAddresses returns the NVMe/TCP addresses of all nodes, including those that are down.
func (s *Status) NVMeAddresses() (out []string) {
	for i := range s.Nodes {
		out = append(out, s.Nodes[i].NVMe...)
	}
	return out
}

// HasSAN reports whether hosts can use AoE.
func (s *Status) HasSAN() bool {
	return len(s.NVMeAddresses()) == 0 ||
		slices.ContainsFunc(s.Nodes, func(n NodeStatus) bool { return !n.NoSAN && !n.Witness })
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
