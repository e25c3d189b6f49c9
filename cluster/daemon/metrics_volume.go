package daemon

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"clade/cluster/core/report"
	"clade/cluster/core/wire"
)

// collectVolumeIO returns what this node has served of each volume. A node keeps reporting a volume
// after a handoff, so that the sum over all nodes never falls while they run.
func collectVolumeIO(s *report.Status) (out []prometheus.Metric) {
	for i := range s.Volumes {
		v := &s.Volumes[i]
		io := v.IO.Local
		if v.Owner != s.Self && io == (wire.IOCounters{}) {
			continue
		}
		for kind, c := range map[string]wire.OpCounters{"read": io.Read, "write": io.Write, "flush": io.Flush} {
			labels := append(volumeLabels(v), "kind", kind)
			out = append(out,
				counter("clade_volume_io_total", "AoE requests to a volume that this node has answered, by kind.",
					float64(c.Ops), labels...),
				counter("clade_volume_io_seconds_total",
					"Summed latency of those requests. Divide by clade_volume_io_total for the mean latency.",
					float64(c.LatencyNs)/1e9, labels...))
			if kind != "flush" {
				out = append(out, counter("clade_volume_io_bytes_total",
					"Bytes read from or written to a volume on this node.", float64(c.Bytes), labels...))
			}
		}
	}
	return out
}

func volumeLabels(v *report.VolumeStatus) []string {
	return []string{"volume", v.Address, "name", strings.ToValidUTF8(v.Name, "\uFFFD")}
}

// collectCapacity returns the figures of clade df.
func collectCapacity(s *report.Status) []prometheus.Metric {
	c := s.Capacity
	bytes := func(name, help string, n uint64, labels ...string) prometheus.Metric {
		return gauge(name, help, float64(n), labels...)
	}
	out := []prometheus.Metric{
		bytes("clade_capacity_raw_bytes", "Capacity of all disks of the cluster.", c.RawBytes),
		bytes("clade_capacity_usable_bytes", "Space that volumes can hold: allocated plus free.", c.UsableBytes),
		bytes("clade_capacity_allocated_bytes", "Space reserved for volumes and snapshots.", c.AllocatedBytes),
		bytes("clade_capacity_written_bytes", "The part of the allocated space that holds data.", c.WrittenBytes),
		bytes("clade_capacity_trash_bytes", "The part of the allocated space that is in the trash.", c.TrashBytes),
		bytes("clade_capacity_provisioned_bytes", "Sum of the sizes of all volumes.", c.ProvisionedBytes),
	}
	if !c.Rebuild.Pending {
		out = append(out, gauge("clade_capacity_rebuild_possible",
			"1 while any one failed disk could be rebuilt on the other disks.", b2f(c.Rebuild.Possible)))
	}
	out = append(out, collectClasses(s)...)
	for i := range s.Volumes {
		v := &s.Volumes[i]
		out = append(out,
			bytes("clade_volume_allocated_bytes", "Space reserved for a volume and its snapshots, without parity.",
				v.AllocatedBytes, volumeLabels(v)...),
			bytes("clade_volume_written_bytes", "The part of a volume's allocated space that holds data.",
				v.WrittenBytes, volumeLabels(v)...))
	}
	return out
}
