package daemon

import (
	"github.com/prometheus/client_golang/prometheus"

	"clade/cluster/api"
	"clade/cluster/core/report"
)

// collectReplication returns the metrics of peers and replicated volumes.
func collectReplication(s *report.Status) (out []prometheus.Metric) {
	for _, p := range s.Peers {
		of := []string{"peer", p.Name}
		out = append(out,
			gauge("clade_replication_peer_connected", "1 while this cluster is in contact with a peer cluster.",
				b2f(p.State == api.PeerConnected), of...),
			gauge("clade_replication_peer_capacity_bytes", "Space that a peer's replicas may use in this cluster.",
				float64(p.CapacityBytes), of...),
			gauge("clade_replication_peer_used_bytes", "Space that a peer's replicas use in this cluster.",
				float64(p.UsedBytes), of...))
	}
	for i := range s.Volumes {
		r := s.Volumes[i].Replication
		if r == nil || s.Volumes[i].Trash != nil { // its lag must not raise an alert
			continue
		}
		of := []string{"volume", r.Address, "peer", r.Peer, "role", r.Role}
		out = append(out,
			gauge("clade_replication_lag_seconds",
				"Age of the newest data on a volume's replica. Negative if a clock was set back.", r.LagSeconds, of...),
			gauge("clade_replication_lag_limit_seconds", "The replication lag above which a problem is reported.",
				float64(r.AlertSeconds), of...),
			gauge("clade_replication_points", "Recovery points on a volume's replica.", float64(r.Points), of...),
			gauge("clade_replication_split_brain", "1 while both sides of a volume's replication are primary.",
				b2f(r.State == api.ReplicationSplitBrain), of...))
	}
	return out
}
