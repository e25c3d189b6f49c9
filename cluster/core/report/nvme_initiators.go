package report

import (
	"strings"

	"clade/cluster/refusal"
)

// initiatorNotices names the hosts that may be two machines, and those that cannot write. They do
// not degrade the cluster's health, because two ports and a host that only reads are valid setups.
func (s *Status) initiatorNotices(names map[string]string) {
	ambiguous, readOnly := map[string][]string{}, map[string][]string{} // volumes, by host
	sources := map[string][]string{}
	for i := range s.Volumes {
		v := &s.Volumes[i]
		for _, a := range v.NVMe {
			if len(a.Ambiguous) > 0 {
				ambiguous[a.Host] = append(ambiguous[a.Host], v.Address)
				sources[a.Host] = addSorted(sources[a.Host], a.Ambiguous...)
			}
			if a.ReadOnly {
				readOnly[a.Host] = append(readOnly[a.Host], v.Address)
			}
		}
	}
	for i := range s.Hosts {
		host := s.Hosts[i].Name
		if volumes := ambiguous[host]; len(volumes) > 0 {
			s.notice("host-"+host+"-ambiguous",
				"if these are ports of one machine, connect each to a listener of its own. Otherwise power off "+
					"the clone now, and check the file systems. Then give the clone its own /etc/nvme/hostnqn and "+
					"/etc/nvme/hostid, and register it: "+refusal.Command("host", "add", "NAME", "--nqn", "NQN"),
				"host %s is connected to %s from %s; if one is a cloned machine, they overwrite each other's data",
				host, listVolumes(volumes, names), strings.Join(sources[host], " and ")).alerts = true
		}
		if volumes := readOnly[host]; len(volumes) > 0 {
			s.notice("host-"+host+"-read-only", "use an initiator with NVMe multipath and ANA, such as Linux's",
				"host %s cannot write to %s: its initiator does not accept ANA change notices",
				host, listVolumes(volumes, names)).alerts = true
		}
	}
}
