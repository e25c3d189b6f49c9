package daemon

import (
	"fmt"

	"github.com/prometheus/client_golang/prometheus"

	"clade/cluster/core/report"
)

// collectSmart returns the SMART data and the stall counts of the disks that work.
func collectSmart(s *report.Status) (out []prometheus.Metric) {
	for i := range s.Disks {
		d := &s.Disks[i]
		if d.State != "ok" {
			continue
		}
		labels := []string{"disk", fmt.Sprint(d.ID), "node", d.NodeName}
		unknown := d.Smart == nil || d.Smart.Error != ""
		out = append(out, gauge("clade_disk_smart_unknown", "1 while the SMART health of a disk's drive is unknown.",
			b2f(unknown), labels...))
		out = append(out, gauge("clade_disk_stalls", "Stalls of a disk within 24 hours, since its node opened it.",
			float64(d.Stalls), labels...))
		if unknown {
			continue
		}
		defects := uint64(0)
		for _, n := range d.Smart.Defects {
			defects += n
		}
		out = append(out, gauge("clade_disk_smart_defects", "Bad sectors and media errors that a disk's drive counts.",
			float64(defects), labels...))
	}
	return out
}
