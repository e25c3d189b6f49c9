package runtime

import (
	"github.com/prometheus/client_golang/prometheus"

	"clade/cluster/report"
)

// collectLimit returns the metrics of the limit of a volume that is served here, if it has one.
func collectLimit(v *report.VolumeStatus) []prometheus.Metric {
	l := v.Limit
	if l == nil {
		return nil
	}
	labels := []string{"volume", v.Address}
	return []prometheus.Metric{
		gauge("clade_volume_limit_iops", "Requests a second that a volume may serve; 0: any number.", float64(l.IOPS), labels...),
		gauge("clade_volume_limit_bytes_per_second", "Bytes a second that a volume may serve; 0: any number.", l.MBps*1e6, labels...),
		gauge("clade_volume_limit_waiting", "Frames that wait for a volume's limit now.", float64(l.Waiting), labels...),
		counter("clade_volume_limit_delayed_total", "Frames that have waited for a volume's limit.", float64(l.Delayed), labels...),
		counter("clade_volume_limit_delayed_seconds_total", "Time that frames have waited for a volume's limit, added up.",
			float64(l.DelayedNs)/1e9, labels...),
	}
}
