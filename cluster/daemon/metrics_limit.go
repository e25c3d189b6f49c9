package daemon

import (
	"github.com/prometheus/client_golang/prometheus"

	"clade/cluster/core/report"
)

// collectLimit returns the metrics of the limit of a volume that is served here, if it has one.
func collectLimit(v *report.VolumeStatus) []prometheus.Metric {
	l := v.Limit
	if l == nil {
		return nil
	}
	labels := []string{"volume", v.Address}
	return []prometheus.Metric{
		gauge("clade_volume_limit_iops", "A volume's QoS limit in requests per second; 0 means unlimited.",
			float64(l.IOPS), labels...),
		gauge("clade_volume_limit_bytes_per_second", "A volume's QoS limit in bytes per second; 0 means unlimited.",
			l.MBps*1e6, labels...),
		gauge("clade_volume_limit_waiting", "Frames currently delayed by a volume's QoS limit.",
			float64(l.Waiting), labels...),
		counter("clade_volume_limit_delayed_total", "Frames that were delayed by a volume's QoS limit.",
			float64(l.Delayed), labels...),
		counter("clade_volume_limit_delayed_seconds_total",
			"Total time that frames were delayed by a volume's QoS limit.",
			float64(l.DelayedNs)/1e9, labels...),
	}
}
