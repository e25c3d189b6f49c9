package report

import (
	"strings"

	"clade/cluster/api"
	"clade/cluster/refusal"
)

// initiatorFindings lists the addresses of the volumes on which a host has each kind of problem.
type initiatorFindings struct {
	contested, stale, oldKey, ambiguous, readOnly []string

	winners []string // the sources that are connected to contested volumes
	sources []string // those that are ambiguous
}

func (f *initiatorFindings) add(volume string, a *api.NVMeAttachment) {
	if len(a.Refused) > 0 {
		f.contested = append(f.contested, volume)
		f.winners = addSorted(f.winners, a.Sources...)
	}
	if len(a.Stale) > 0 {
		f.stale = append(f.stale, volume)
	}
	if a.OldKey {
		f.oldKey = append(f.oldKey, volume)
	}
	if len(a.Ambiguous) > 0 {
		f.ambiguous = append(f.ambiguous, volume)
		f.sources = addSorted(f.sources, a.Ambiguous...)
	}
	if a.ReadOnly {
		f.readOnly = append(f.readOnly, volume)
	}
}

// initiatorProblems reports what is wrong with the sessions of each NVMe host.
func (s *Status) initiatorProblems(names map[string]string) {
	byHost := map[string]initiatorFindings{}
	for i := range s.Volumes {
		for _, a := range s.Volumes[i].NVMe {
			f := byHost[a.Host]
			f.add(s.Volumes[i].Address, &a)
			byHost[a.Host] = f
		}
	}
	for i := range s.Hosts {
		h := &s.Hosts[i]
		f := byHost[h.Name]
		f.reportLogins(s, h, names)
		f.reportSetups(s, h.Name, names)
	}
}

// reportLogins reports second machines, connections to ended attachments, and old keys.
func (f *initiatorFindings) reportLogins(s *Status, h *HostStatus, names map[string]string) {
	if volumes := f.contested; len(volumes) > 0 {
		s.add("host-"+h.Name+"-duplicate",
			"power off the refused machine first, or it takes over when the other disconnects. Then give "+
				"the clone its own /etc/nvme/hostnqn and /etc/nvme/hostid, and register it: "+
				refusal.Command("host", "add", "NAME", "--nqn", "NQN"),
			"two machines use the NQN of host %s: the one at %s is connected to %s, and the one at %s was refused",
			h.Name, strings.Join(f.winners, ", "), listVolumes(volumes, names), strings.Join(h.Refused, ", "))
	}
	if volumes := f.stale; len(volumes) > 0 {
		s.notice("host-"+h.Name+"-stale",
			"on the host, unmount each volume, and run: "+
				refusal.Command("host", "connect", volumes[0], "--transport", "nvme"),
			"host %s has no working device for %s: it is still connected to an attachment that has ended",
			h.Name, listVolumes(volumes, names)).after(passingNs)
	}
	revoke := refusal.Command("host", "revoke-key", h.Name)
	if volumes := f.oldKey; len(volumes) > 0 {
		s.notice("host-"+h.Name+"-old-key",
			"on the host, install the new key as /etc/nvme/hostkey, and run: "+
				refusal.Command("host", "connect", volumes[0], "--transport", "nvme"),
			"host %s still uses an old key for %s", h.Name, listVolumes(volumes, names)).after(24 * hourNs)
	} else if h.OldKeys > 0 {
		s.choice("host-"+h.Name+"-old-key", "once the host has its new key: "+revoke,
			"an old key of host %s is still valid", h.Name)
	}
}

// reportSetups names a host that may be two machines, or cannot write. This does not degrade the
// cluster's health, because two ports and a host that only reads are valid setups.
func (f *initiatorFindings) reportSetups(s *Status, host string, names map[string]string) {
	if volumes := f.ambiguous; len(volumes) > 0 {
		s.notice("host-"+host+"-ambiguous",
			"if these are ports of one machine, connect each to a listener of its own. Otherwise power off "+
				"the clone now, and check the file systems. Then give the clone its own /etc/nvme/hostnqn and "+
				"/etc/nvme/hostid, and register it: "+refusal.Command("host", "add", "NAME", "--nqn", "NQN"),
			"host %s is connected to %s from %s; if one is a cloned machine, they overwrite each other's data",
			host, listVolumes(volumes, names), strings.Join(f.sources, " and "))
	}
	if volumes := f.readOnly; len(volumes) > 0 {
		s.notice("host-"+host+"-read-only", "use an initiator with NVMe multipath and ANA, such as Linux's",
			"host %s cannot write to %s: its initiator does not accept ANA change notices",
			host, listVolumes(volumes, names))
	}
}
