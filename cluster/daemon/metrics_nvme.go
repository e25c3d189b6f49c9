package daemon

import (
	"cmp"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"clade/cluster/core/report"
)

// hostPaths summarizes the NVMe attachments of one host.
type hostPaths struct{ connected, unserved, fewest int }

// collectNVMe returns the metrics of NVMe/TCP by host, because attachments can be thousands.
func collectNVMe(s *report.Status) (out []prometheus.Metric) {
	hosts := map[string]hostPaths{}
	for i := range s.Volumes {
		v := &s.Volumes[i]
		for _, a := range v.NVMe {
			h := hosts[a.Host]
			if paths := len(a.Paths); paths > 0 {
				h.connected++
				h.fewest = min(cmp.Or(h.fewest, paths), paths)
				if !slices.Contains(a.Paths, v.OwnerName) {
					h.unserved++
				}
			}
			hosts[a.Host] = h
		}
	}
	for name, h := range hosts {
		out = append(out,
			gauge("clade_host_nvme_volumes", "Volumes to which a host is connected over NVMe/TCP.",
				float64(h.connected), "host", name),
			gauge("clade_host_nvme_unserved_volumes", "Connected volumes whose owner a host does not reach.",
				float64(h.unserved), "host", name),
			gauge("clade_host_nvme_paths", "Fewest nodes that a host reaches for any connected volume.",
				float64(h.fewest), "host", name))
	}
	return out
}
