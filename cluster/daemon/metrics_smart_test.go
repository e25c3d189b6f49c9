package daemon

import (
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"clade/cluster/core/report"
)

func TestUnknownSmartHealthHasAMetric(t *testing.T) {
	for _, c := range []struct {
		smart   *report.SmartStatus
		unknown float64
	}{{nil, 1}, {&report.SmartStatus{Error: "Permission denied"}, 1}, {&report.SmartStatus{}, 0}} {
		metrics := collectSmart(&report.Status{Disks: []report.DiskStatus{{ID: 1, State: "ok", Smart: c.smart}}})
		first := prometheus.CollectorFunc(func(out chan<- prometheus.Metric) { out <- metrics[0] })
		if testutil.CollectAndCount(first, "clade_disk_smart_unknown") != 1 || testutil.ToFloat64(first) != c.unknown {
			t.Errorf("%+v: %s is %v, want %v", c.smart, metrics[0].Desc(), testutil.ToFloat64(first), c.unknown)
		}
	}
}

func TestStallsHaveAMetric(t *testing.T) {
	metrics := collectSmart(&report.Status{Disks: []report.DiskStatus{{ID: 1, State: "ok", Stalls: 3}}})
	second := prometheus.CollectorFunc(func(out chan<- prometheus.Metric) { out <- metrics[1] })
	if testutil.CollectAndCount(second, "clade_disk_stalls") != 1 || testutil.ToFloat64(second) != 3 {
		t.Errorf("%s is %v, want 3", metrics[1].Desc(), testutil.ToFloat64(second))
	}
}
