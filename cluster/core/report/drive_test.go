package report

import (
	"strings"
	"testing"

	"clade/cluster/core/wire"
)

func TestSmartFindingsAreReported(t *testing.T) {
	pending := map[string]uint64{"pending_sectors": 2000}
	for want, smart := range map[string]*wire.Smart{
		"":                                {Defects: pending},
		"now counts 2000 pending sectors": {Defects: pending, NewDefects: 8},
		"is too hot":                      {TooHot: true},
	} {
		w := newRackCluster(t, "---").view()
		w.Notes = []wire.DiskNote{{Disk: 1, Smart: smart}}
		s := fullStatus(w)
		got := alertText(s, "disk-1-defects") + alertText(s, "disk-1-hot") + alertText(s, "disk-1-smart")
		if (got == "") != (want == "") || !strings.Contains(got, want) || strings.Contains(got, "predicts") {
			t.Errorf("%+v: %q", smart, got)
		}
	}
}
