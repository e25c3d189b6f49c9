package report

import (
	"slices"
	"strings"

	"clade/cluster/api"
	"clade/cluster/core/nvme"
	"clade/cluster/refusal"
	"clade/membership"
)

// countOldKeys returns, by host, how many replaced keys still admit it to some volume.
func countOldKeys(state *membership.State) map[string]int {
	counts := map[string]int{}
	for _, v := range state.Volumes {
		for i := range v.Access.Hosts {
			attached := &v.Access.Hosts[i]
			if h := state.Hosts.Named(attached.Name); h != nil && len(h.OldKeys) > 0 {
				counts[h.Name] = max(counts[h.Name], len(h.OldKeysFor(attached)))
			}
		}
	}
	return counts
}

// addSorted adds texts to a sorted set.
func addSorted(set []string, texts ...string) []string {
	for _, text := range texts {
		if i, found := slices.BinarySearch(set, text); !found {
			set = slices.Insert(set, i, text)
		}
	}
	return set
}

// addSessions says from which machines, and with which keys, the NVMe hosts are connected.
func (w *View) addSessions(out *Status) {
	sessions := map[*api.NVMeAttachment][]nvme.Session{}
	for i := range out.Nodes {
		n := &out.Nodes[i]
		if n.State != "up" || len(n.NVMe) == 0 {
			continue
		}
		reported := w.heard(n.ID).Said.Sync.Sessions
		for k := range out.Volumes {
			for _, x := range reported[out.Volumes[k].ID] {
				switch a := out.Volumes[k].NVMeOf(x.Host); {
				case a == nil:
				case x.State == nvme.SessionEnded:
					a.Stale = addSorted(a.Stale, n.Name)
				case !slices.Contains(sessions[a], x):
					sessions[a] = append(sessions[a], x)
				}
			}
		}
	}
	for a, list := range sessions {
		describeSessions(a, list)
		byName := func(h HostStatus, name string) int { return strings.Compare(h.Name, name) }
		if i, found := slices.BinarySearchFunc(out.Hosts, a.Host, byName); found {
			h := &out.Hosts[i]
			h.Sources = addSorted(h.Sources, a.Sources...)
			h.Refused = addSorted(h.Refused, a.Refused...)
		}
	}
}

// describeSessions omits a refusal once the machine that caused it has disconnected.
func describeSessions(a *api.NVMeAttachment, sessions []nvme.Session) {
	var live []nvme.Session
	for _, x := range sessions {
		if x.State == nvme.SessionLive {
			live = append(live, x)
			a.Sources = addSorted(a.Sources, x.From)
			a.OldKey = a.OldKey || x.OldKey
			a.ReadOnly = a.ReadOnly || x.ReadOnly
			if x.Ambiguous {
				a.Ambiguous = addSorted(a.Ambiguous, x.From)
			}
		}
	}
	for _, x := range sessions {
		if len(live) > 0 && !slices.ContainsFunc(live, x.SameMachine) {
			a.Refused = addSorted(a.Refused, x.From)
		}
	}
}

// sessionProblems reports second machines, connections to ended attachments, and old keys.
func (s *Status) sessionProblems(names map[string]string) {
	// The addresses of volumes, and the sources that have won them, by host.
	contested, stale, oldKey := map[string][]string{}, map[string][]string{}, map[string][]string{}
	winners := map[string][]string{}
	for i := range s.Volumes {
		v := &s.Volumes[i]
		for _, a := range v.NVMe {
			if len(a.Refused) > 0 {
				contested[a.Host] = append(contested[a.Host], v.Address)
				winners[a.Host] = addSorted(winners[a.Host], a.Sources...)
			}
			if len(a.Stale) > 0 {
				stale[a.Host] = append(stale[a.Host], v.Address)
			}
			if a.OldKey {
				oldKey[a.Host] = append(oldKey[a.Host], v.Address)
			}
		}
	}
	for i := range s.Hosts {
		h := &s.Hosts[i]
		if volumes := contested[h.Name]; len(volumes) > 0 {
			s.add("host-"+h.Name+"-duplicate",
				"power off the refused machine first, or it takes over when the other disconnects. Then give "+
					"the clone its own /etc/nvme/hostnqn and /etc/nvme/hostid, and register it: "+
					refusal.Command("host", "add", "NAME", "--nqn", "NQN"),
				"two machines use the NQN of host %s: the one at %s is connected to %s, and the one at %s was refused",
				h.Name, strings.Join(winners[h.Name], ", "), listVolumes(volumes, names), strings.Join(h.Refused, ", "))
		}
		if volumes := stale[h.Name]; len(volumes) > 0 {
			s.notice("host-"+h.Name+"-stale",
				"on the host, unmount each volume, and run: "+
					refusal.Command("host", "connect", volumes[0], "--transport", "nvme"),
				"host %s has no working device for %s: it is still connected to an attachment that has ended",
				h.Name, listVolumes(volumes, names))
		}
		revoke := refusal.Command("host", "revoke-key", h.Name)
		if volumes := oldKey[h.Name]; len(volumes) > 0 {
			s.notice("host-"+h.Name+"-old-key",
				"on the host, install the new key as /etc/nvme/hostkey, and run: "+
					refusal.Command("host", "connect", volumes[0], "--transport", "nvme"),
				"host %s still uses an old key for %s", h.Name, listVolumes(volumes, names))
		} else if h.OldKeys > 0 {
			s.notice("host-"+h.Name+"-old-key", "once the host has its new key: "+revoke,
				"an old key of host %s is still valid", h.Name)
		}
	}
}
