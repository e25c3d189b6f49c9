package daemon

import (
	"log/slog"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"clade/cluster/core"
	"clade/cluster/core/report"
	"clade/raid/rule"
)

// The test is not parallel, because violations belong to the whole process.
func TestViolationsAreReported(t *testing.T) {
	t.Cleanup(func() { violations = violationList{} })
	n := newLab(t, 1, 1).nodes[0]
	var log logged
	logger := &Runtime{node: &core.Node{}, log: slog.New(slog.NewTextHandler(&log, nil))}
	for range 3 {
		rule.WithoutAssertions(func() { rule.Assert(false, "planted") })
		logger.reportViolations()
	}
	if lines := log.lines(`"invariant violated" place=daemon/violations_test.go:`); len(lines) != 1 {
		t.Errorf("the log has %q", lines)
	}
	n.until("a problem", func(s *report.LocalStatus) bool {
		return slices.ContainsFunc(s.Problems, func(p report.Problem) bool {
			return strings.Contains(p.What, "planted")
		})
	})
	w := httptest.NewRecorder()
	n.r.stats.handler().ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	if !strings.Contains(w.Body.String(), "\nclade_invariant_violations_total 3\n") {
		t.Error("the metric does not count three violations")
	}
}
