package daemon

import (
	"github.com/prometheus/client_golang/prometheus"

	"clade/cluster/core/report"
)

// collectBackups returns the metrics of each volume's backups. The label "group" is empty unless
// the volume is backed up with its group.
func collectBackups(s *report.Status) (out []prometheus.Metric) {
	for i := range s.Volumes {
		v := &s.Volumes[i]
		for _, x := range v.Backups {
			labels := []string{"volume", v.Address, "name", v.Name, "group", x.Group, "repository", x.Repository}
			out = append(out,
				gauge("clade_backup_timestamp_seconds", "The Unix time of a volume's newest backup, or 0.",
					float64(x.LastMs)/1e3, labels...),
				gauge("clade_backup_overdue", "1 while a scheduled backup is overdue.", b2f(x.Overdue), labels...),
				gauge("clade_backup_damaged", "Backups that are damaged or lost, unless that was acknowledged.",
					float64(x.Damage.Backups-x.Acknowledged+x.Lost), labels...),
				gauge("clade_backup_verified_timestamp_seconds",
					"The Unix time of the last verification that ended without an error, or 0.",
					float64(x.VerifiedMs)/1e3, labels...))
		}
	}
	return out
}
