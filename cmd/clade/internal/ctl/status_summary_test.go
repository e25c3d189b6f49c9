package ctl

import (
	"fmt"
	"strings"
	"testing"

	"clade/cluster/core/report"
	"clade/membership"
)

func TestStatusSummarizesThousandsOfVolumes(t *testing.T) {
	s := &report.LocalStatus{Status: &report.Status{}}
	for i := range 4096 {
		s.Volumes = append(s.Volumes, report.VolumeStatus{Name: fmt.Sprint("vm", i), Health: "healthy",
			Slot: membership.Slot(i/255*256 + i%255), Address: fmt.Sprintf("e%d.%d", 7+i/255, i%255),
			Limit: &report.LimitStatus{Throttled: i%2 == 0}})
	}
	s.Volumes[3000].Health, s.Volumes[4000].Health = "degraded", "down"
	var out strings.Builder
	printVolumes(&out, s)
	lines := strings.Split(out.String(), "\n")
	if len(lines) > 25 || !strings.Contains(lines[1], "vm4000") || !strings.Contains(lines[2], "vm3000") {
		t.Fatalf("want a short list that begins with the worst volumes:\n%.3000s", &out)
	}
	for _, want := range []string{"+4086 more", "4096 volumes: 1 down, 1 degraded, 4094 healthy", "2038 more"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%q is not in\n%s", want, &out)
		}
	}
}
