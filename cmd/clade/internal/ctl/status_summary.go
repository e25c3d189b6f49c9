package ctl

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"clade/cluster/core/report"
)

// With more volumes than this, the status counts them by health.
const statusSummaryFrom = 50

// statusRows returns the volumes that the status lists: all if they are few, otherwise the worst.
func statusRows(all []report.VolumeStatus) []report.VolumeStatus {
	rows := byAddress(all)
	if len(rows) <= statusRowsMax+1 {
		return rows
	}
	slices.SortStableFunc(rows, func(a, b report.VolumeStatus) int {
		worse := slices.Index(report.HealthsWorstFirst, a.Health) - slices.Index(report.HealthsWorstFirst, b.Health)
		return cmp.Or(worse, cmp.Compare(b.Condition, a.Condition))
	})
	return rows[:statusRowsMax]
}

// healthCounts returns a text like "3 degraded, 4093 healthy".
func healthCounts(volumes []report.VolumeStatus) string {
	counts := map[string]int{}
	order := slices.Clone(report.HealthsWorstFirst)
	for i := range volumes {
		health := volumes[i].HealthText()
		counts[health]++
		if !slices.Contains(order, health) {
			order = append(order, health)
		}
	}
	var parts []string
	for _, health := range order {
		if counts[health] > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", counts[health], health))
		}
	}
	return strings.Join(parts, ", ")
}
