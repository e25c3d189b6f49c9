package runtime

import (
	"github.com/prometheus/client_golang/prometheus"

	"clade/cluster/report"
)

// collectRoom returns the metrics of a volume that is thin, or has had snapshots.
func collectRoom(v *report.VolumeStatus) []prometheus.Metric {
	r := v.Room
	if r == nil || !r.Known {
		return nil
	}
	of := []string{"volume", v.Address}
	out := []prometheus.Metric{
		gauge("clade_volume_pool_bytes", "Room that a volume has taken for its snapshots, or as a thin one, without parity.", float64(r.PoolBytes), of...),
		gauge("clade_volume_pool_used_bytes", "How much of a volume's pool is used.", float64(r.UsedBytes), of...),
		gauge("clade_volume_available_bytes", "Free room in a volume's pool, and what the disks can still give.", float64(r.AvailableBytes), of...),
		gauge("clade_volume_full", "1 while writes to a volume find no room.", b2f(r.Full), of...),
		gauge("clade_volume_snapshots", "Snapshots of a volume.", float64(r.Snapshots), of...),
	}
	if !r.Safe {
		out = append(out, gauge("clade_volume_room_used_ratio", "How much of its room a volume has used that can run out of it.", float64(r.Percent)/100, of...))
	}
	if r.DaysLeft > 0 {
		out = append(out, gauge("clade_volume_room_left_seconds", "Time until a volume has no room, at the recent rate.", r.DaysLeft*86400, of...))
	}
	if r.Snapshots > 0 {
		out = append(out, gauge("clade_volume_snapshot_timestamp_seconds", "When the newest snapshot was taken.", float64(r.NewestMs)/1000, of...))
	}
	return out
}
