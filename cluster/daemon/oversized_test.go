package daemon

import (
	"strings"
	"testing"

	"clade/cluster/core/report"
	"clade/membership"
)

func TestAnOversizedCommandIsRefused(t *testing.T) {
	t.Parallel()
	n := newLab(t, 1, 1).nodes[0]
	n.until("it has a lease", func(s *report.LocalStatus) bool { return s.LeaseValid })
	c := &membership.Create{Slot: 1, Name: strings.Repeat("x", membership.MaxCommandBytes), SizeBytes: 1 << 20}
	_, err := n.r.proposeCommand(n.lab.within(patience), c)
	if err == nil || !strings.Contains(err.Error(), "longer than 65536") {
		t.Errorf("want the limit, got %.300v", err)
	}
}
