package node

import (
	"strings"
	"testing"

	"clade/cluster/setup/recovery"
	"clade/membership"
)

func TestALargePlanListsOnlyLosses(t *testing.T) {
	for _, count := range []int{3, 4096} {
		p := &recovery.Plan{Volumes: make([]recovery.Volume, count)}
		p.Volumes[1].Loss, p.Volumes[1].Says = membership.LossData, "its data is lost"
		p.Volumes[2].Parent, p.Volumes[2].Says = "e7.1", "it is a clone"
		var out strings.Builder
		printPlan(&out, p)
		if got := out.String(); strings.Count(got, "\n") != 4 || !strings.Contains(got, "its data is lost") ||
			!strings.Contains(got, "it is a clone") || strings.Contains(got, "4094 of the 4096") != (count == 4096) {
			t.Errorf("%d volumes: %.500s", count, got)
		}
	}
}
