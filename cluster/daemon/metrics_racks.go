package daemon

import (
	"github.com/prometheus/client_golang/prometheus"

	"clade/cluster/core/report"
)

// collectRacks returns the metrics of the named racks.
func collectRacks(s *report.Status) (out []prometheus.Metric) {
	for i := range s.Racks {
		r := &s.Racks[i]
		if r.Unnamed {
			continue
		}
		out = append(out,
			gauge("clade_rack_up", "1 while this node hears some node of a rack.",
				b2f(r.State != "down"), "rack", r.Name),
			gauge("clade_rack_may_fail", "1 while every volume would still be served after the failure of a rack.",
				b2f(r.Stop != nil && r.Stop.May), "rack", r.Name),
			gauge("clade_rack_votes", "Nodes of a rack that vote.", float64(r.Votes), "rack", r.Name))
		for _, id := range r.Nodes {
			out = append(out, gauge("clade_node_rack_info", "1; the labels say which rack a node is in.", 1,
				"node", s.Node(id).Name, "rack", r.Name))
		}
	}
	for i := range s.Volumes {
		if v := &s.Volumes[i]; len(s.Racks) > 0 {
			out = append(out, gauge("clade_volume_rack_tolerance_lost",
				"1 while the failure of one rack would stop a volume that used to tolerate it.",
				b2f(v.InRack != nil && v.InRack.Weakened), "volume", v.Address))
		}
	}
	return out
}
