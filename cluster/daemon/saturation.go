package daemon

import (
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"clade/cluster/core/report"
	"clade/cluster/core/wire"
)

// saturation returns the resources that have been at their limit since its last call.
func (r *Runtime) saturation(nowNs int64) wire.Saturation {
	s := wire.Saturation{Disks: r.disks.Saturated(nowNs), CoreLoop: r.loop.offload.Saturated(),
		CPUQuota: r.loop.cpus.Throttled()}
	s.Peers, s.SentBytesPerSecond = r.peers.links.Saturated()
	return s
}

func collectBottlenecks(s *report.Status) (out []prometheus.Metric) {
	for _, resource := range report.Resources {
		limits := slices.ContainsFunc(s.Bottlenecks, func(b report.Bottleneck) bool { return b.Resource == resource })
		out = append(out, gauge("clade_bottleneck",
			"1 while clade status names a resource as a bottleneck: disks, link, log or cpu.",
			b2f(limits), "resource", string(resource)))
	}
	return out
}
