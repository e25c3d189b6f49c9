package daemon

import (
	"github.com/prometheus/client_golang/prometheus"

	"clade/cluster/core/report"
)

// collectGroups returns the metrics of the volume groups.
func collectGroups(s *report.Status) (out []prometheus.Metric) {
	for i := range s.Groups {
		g := &s.Groups[i]
		out = append(out,
			gauge("clade_group_volumes", "Members of a volume group.", float64(len(g.Volumes)), "group", g.Name),
			gauge("clade_group_closed", "1 while no host can use the members of a group.",
				b2f(g.Closed != ""), "group", g.Name),
			gauge("clade_group_snapshots", "Group snapshots of a group.", float64(g.SnapshotCount), "group", g.Name),
			gauge("clade_group_incomplete_snapshots", "Group snapshots that have lost a member.",
				float64(g.IncompleteCount), "group", g.Name),
			gauge("clade_group_schedule_overdue", "1 while a scheduled group snapshot is more than five minutes late.",
				b2f(g.ScheduleOverdue), "group", g.Name))
		if g.SnapshotCount == 0 {
			continue
		}
		out = append(out,
			gauge("clade_group_snapshot_timestamp_seconds", "When the newest group snapshot was taken, in Unix time.",
				float64(g.NewestSnapshotMs)/1e3, "group", g.Name),
			gauge("clade_group_snapshot_pause_seconds", "How long the newest group snapshot paused writes.",
				float64(g.NewestPauseUs)/1e6, "group", g.Name))
	}
	return out
}
