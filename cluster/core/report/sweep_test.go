package report

import (
	"strings"
	"testing"

	"clade/cluster/core/wire"
)

func TestASlowShrinkIsReported(t *testing.T) {
	for _, c := range []struct {
		seconds  int64
		daysLeft float64 // of another volume
		want     string
		alerts   int
	}{
		{3, 0, "", 0},
		{600, 1, "is returning 1.0 TiB of unused space: 5 % scanned, about 3 hours left", 0},
		{600, 0.1, "other volumes may run out of space first", 1},
	} {
		x := shrinkingOf(nil,
			wire.ShrinkReport{Bytes: 1 << 40, Moving: true, Percent: 5, Seconds: c.seconds, Left: 11400})
		s := &Status{Volumes: []VolumeStatus{{Space: &VolumeSpace{Shrinking: x}},
			{Space: &VolumeSpace{DaysLeft: c.daysLeft}}}}
		sweepNotices(s)
		got := ""
		for _, p := range s.Notices {
			got += p.What
		}
		if !strings.HasSuffix(got, c.want) || (got == "") != (c.want == "") || len(s.Alerts()) != c.alerts {
			t.Errorf("%+v: %q, with %d alerts", c, got, len(s.Alerts()))
		}
	}
}
