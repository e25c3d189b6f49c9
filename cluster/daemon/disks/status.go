package disks

import (
	"strconv"
	"uuid"

	"github.com/prometheus/client_golang/prometheus"

	"clade/cluster/core/diskpolicy"
	"clade/cluster/core/report"
	"clade/membership"
)

// List describes the disks. Call it in the core's goroutine.
func (m *Manager) List() []report.LocalDisk {
	out := make([]report.LocalDisk, 0, len(m.policy.Disks))
	for _, s := range m.policy.Disks {
		d := report.LocalDisk{Path: s.Path, Disk: s.ID, State: s.State.String()}
		d.Err, d.Do = m.trouble(m.opt.Node.State(), s)
		if s.Ident.UUID != [16]byte{} {
			d.UUID = uuid.UUID(s.Ident.UUID).String()
		}
		if s.State == diskpolicy.Open {
			d.Queued = m.locals[s].runner.Depth()
		}
		out = append(out, d)
	}
	return out
}

var (
	upMetric    = prometheus.NewDesc("clade_disk_up", "1 for a disk in use.", []string{"disk", "path"}, nil)
	queueMetric = prometheus.NewDesc("clade_disk_queue", "Requests that wait for a disk.", []string{"disk"}, nil)
	smartMetric = prometheus.NewDesc("clade_disk_failure_predicted",
		"1 while a disk's drive fails its SMART health check.", []string{"disk", "node"}, nil)
)

// Metrics returns the disks' metrics. Call it in the core's goroutine.
func (m *Manager) Metrics() (out []prometheus.Metric) {
	for _, s := range m.policy.Disks {
		id := strconv.FormatUint(uint64(s.ID), 10)
		up := 0.
		if s.State == diskpolicy.Open {
			up = 1
			failing := 0.
			if m.locals[s].predictsFailure() {
				failing = 1
			}
			out = append(out,
				prometheus.MustNewConstMetric(smartMetric, prometheus.GaugeValue, failing, id, m.opt.ID.Name))
			out = append(out, prometheus.MustNewConstMetric(queueMetric, prometheus.GaugeValue, float64(m.locals[s].runner.Depth()), id))
		}
		if up == 1 || !m.policy.LetGo(m.opt.Node.State(), s) {
			out = append(out, prometheus.MustNewConstMetric(upMetric, prometheus.GaugeValue, up, id, s.Path))
		}
	}
	return out
}

// Problems reports the disks of this node that do not work, except detached ones, which the cluster's status reports.
func (m *Manager) Problems() (out []report.Problem) {
	state := m.opt.Node.State()
	for _, s := range m.policy.Disks {
		row := state.DiskUUID(s.Ident.UUID)
		if what, do := m.trouble(state, s); what != "" && (row == nil || row.State != membership.DiskDetached) {
			p := report.Problem{Key: report.LocalDiskKey(s.Path), What: "disk " + s.Path + " of this node: " + what, Do: do}
			p.Briefly("disk " + s.Path + " of this node cannot be used")
			if row != nil && row.Node == m.opt.ID.Node { // only this node knows where another's disk is
				p.Cause = report.DiskKey(row.ID) // the whole cluster says so
			}
			out = append(out, p)
		}
	}
	return out
}
