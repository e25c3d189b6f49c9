package ctl

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
)

// runAgainst runs a command against a node that reports the given status.
func runAgainst(t *testing.T, s *report.Status, cmd *cobra.Command, args ...string) (output string, code int) {
	t.Helper()
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(report.LocalStatus{Status: s})
	}))
	defer node.Close()
	var out strings.Builder
	cmd.SetOut(&out)
	cmd.SetErr(&out)
	cmd.SilenceUsage, cmd.SilenceErrors = true, true
	code = cli.Run(cmd, append(args, "--api", node.URL))
	return out.String(), code
}

func TestTopPutsTheBusiestVolumeFirst(t *testing.T) {
	s := &report.Status{Volumes: []report.VolumeStatus{
		{Address: "e7.1", Name: "idle", IO: &report.VolumeIO{}},
		{Address: "e7.2", Name: "slow", IO: &report.VolumeIO{WriteIOPS: 3, WriteLatencyNs: 9e6}},
		{Address: "e7.3", Name: "stream", IO: &report.VolumeIO{ReadIOPS: 50, ReadBytesPerSecond: 2 << 20}},
		{Address: "e7.4", Name: "txn", IO: &report.VolumeIO{ReadIOPS: 40, WriteIOPS: 40}},
	}}
	for order, want := range map[string]string{"iops": "txn", "throughput": "stream", "latency": "slow",
		"name": "idle"} {
		out, _ := runAgainst(t, s, NewTopCommand(), "--json", "--sort", order)
		var got topSample
		if err := json.Unmarshal([]byte(out), &got); err != nil || len(got.Volumes) != 4 ||
			got.Volumes[0].Name != want {
			t.Errorf("by %s, %s is not first (%v):\n%s", order, want, err, out)
		}
	}
	out, code := runAgainst(t, s, NewTopCommand(), "--count", "2", "--interval", "100ms")
	if code != cli.OK || strings.Count(out, "4 volumes, 133 IOPS, 2.0 MiB/s") != 2 ||
		!strings.Contains(out, "9.00 ms") {
		t.Errorf("exit code %d:\n%s", code, out)
	}
}

func TestTopExplainsIOPSAboveALimit(t *testing.T) {
	s := &report.Status{Volumes: []report.VolumeStatus{{Address: "e7.1", IO: &report.VolumeIO{ReadIOPS: 3200}}}}
	for _, limit := range []*report.LimitStatus{nil, {IOPS: 100}} {
		s.Volumes[0].Limit = limit
		if out, _ := runAgainst(t, s, NewTopCommand()); strings.Contains(out, "count frames") != (limit != nil) {
			t.Errorf("with limit %+v:\n%s", limit, out)
		}
	}
}

// Zeros would look like an idle or empty cluster.
func TestTopAndDFRefuseANodeThatDoesNotReport(t *testing.T) {
	old := &report.Status{FeatureLevel: 9, Volumes: []report.VolumeStatus{{Address: "e7.1"}}}
	for _, cmd := range []*cobra.Command{NewTopCommand(), NewDFCommand()} {
		if out, code := runAgainst(t, old, cmd); code != refusal.Refused || !strings.Contains(out,
			"Upgrade that node") {
			t.Errorf("%s: exit code %d:\n%s", cmd.Name(), code, out)
		}
	}
}
