package membership

import (
	"strings"
	"testing"
)

func TestDiskPathsSurviveInLabels(t *testing.T) {
	for path, want := range map[string]string{
		"/dev/sdb":                   "/dev/sdb",
		"/srv/Speicher Süd/Platte ä": "/srv/Speicher Süd/Platte ä",
		`/srv/"a\x20b"/100%41`:       `/srv/"a\x20b"/100%41`,
		"/srv/a\x1b[2J\xff":          "/srv/a%1B[2J%FF",
		strings.Repeat("д", 100):     strings.Repeat("д", MaxAddrBytes/6),
	} {
		label := DiskLabel(path)
		if got := LabelText(label); got != want || !printable(label) || len(label) > MaxAddrBytes {
			t.Errorf("%q has the label %q, which reads %q", path, label, got)
		}
	}
	if got := LabelText("/srv/100%"); got != "/srv/100%" {
		t.Errorf("the label of an older release reads %q", got)
	}
}
