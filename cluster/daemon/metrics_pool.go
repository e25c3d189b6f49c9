package daemon

import (
	"github.com/prometheus/client_golang/prometheus"

	"clade/cluster/core/report"
)

// collectSpace returns the metrics of a volume that is thin, or has had snapshots.
func collectSpace(v *report.VolumeStatus) []prometheus.Metric {
	r := v.Space
	if r == nil || !r.Known {
		return nil
	}
	of := []string{"volume", v.Address}
	out := []prometheus.Metric{
		gauge("clade_volume_pool_bytes",
			"Space allocated for snapshots or thin provisioning, without parity.", float64(r.PoolBytes), of...),
		gauge("clade_volume_pool_used_bytes", "Used part of the space allocated for snapshots or thin provisioning.",
			float64(r.UsedBytes), of...),
		gauge("clade_volume_available_bytes",
			"Space that a volume can still use: allocated but unused, plus free on the disks.",
			float64(r.AvailableBytes), of...),
		gauge("clade_volume_full", "1 while a volume is out of space.", b2f(r.Full), of...),
		gauge("clade_volume_snapshots", "Snapshots of a volume.", float64(r.Snapshots), of...),
	}
	if !r.Safe {
		out = append(out, gauge("clade_volume_room_used_ratio",
			"Used share of the space available to a thin or snapshotted volume.",
			float64(r.Percent)/100, of...))
	}
	if f := r.Fragmentation; f != nil && f.Percent != nil {
		out = append(out, gauge("clade_volume_fragmentation_ratio",
			"Estimated share of a volume's data that is fragmented.", float64(*f.Percent)/100, of...))
	}
	if r.DaysLeft > 0 {
		out = append(out, gauge("clade_volume_room_left_seconds",
			"Time until a volume is out of space, at the recent rate.", r.DaysLeft*86400, of...))
	}
	if r.NewestMs > 0 {
		out = append(out, gauge("clade_volume_snapshot_timestamp_seconds", "When the newest snapshot was taken.", float64(r.NewestMs)/1000, of...))
	}
	return out
}
