package daemon

import (
	"fmt"

	"github.com/prometheus/client_golang/prometheus"

	"clade/cluster/core/report"
)

// collectClasses returns the capacity of each disk class, and the classes of disks and volumes.
func collectClasses(s *report.Status) (out []prometheus.Metric) {
	for _, name := range report.Classes(s.Disks).Names() {
		c := s.Classes.Of(name, s.Capacity)
		class := string(name)
		out = append(out,
			gauge("clade_class_raw_bytes", "Capacity of all disks of a class.", float64(c.RawBytes), "class", class),
			gauge("clade_class_usable_bytes", "Space that volumes can hold in a class: allocated plus free.",
				float64(c.UsableBytes), "class", class),
			gauge("clade_class_allocated_bytes", "Space reserved for volumes and snapshots in a class.",
				float64(c.AllocatedBytes), "class", class),
			gauge("clade_class_provisioned_bytes", "Sum of the sizes of the volumes of a class.",
				float64(c.ProvisionedBytes), "class", class))
		if !c.Rebuild.Pending {
			out = append(out, gauge("clade_class_rebuild_possible",
				"1 while any one failed disk could be rebuilt within its class.",
				b2f(c.Rebuild.Possible), "class", class))
		}
	}
	for i := range s.Disks {
		if d := &s.Disks[i]; d.Class != "" {
			out = append(out, gauge("clade_disk_class_info", "Always 1. Its label is the class of a disk.", 1,
				"disk", fmt.Sprint(d.ID), "class", string(d.Class)))
		}
	}
	for i := range s.Volumes {
		if v := &s.Volumes[i]; v.Class != "" {
			out = append(out, gauge("clade_volume_outside_class", "1 while a volume has shards outside its class.",
				b2f(len(v.OutsideClass) > 0), "volume", v.Address, "class", string(v.Class)))
		}
	}
	return out
}
