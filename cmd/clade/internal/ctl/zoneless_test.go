package ctl

import (
	"slices"
	"strings"
	"testing"
	"time"

	"clade/cluster/backup"
)

func TestATimeWithoutAZoneIsReportedIfTheZoneMatters(t *testing.T) {
	now := time.Date(2026, 3, 5, 12, 0, 0, 0, time.FixedZone("", 9*3600))
	taken := time.Date(2026, 3, 1, 10, 0, 0, 0, time.UTC)
	selection := func(q backup.Query) []string {
		if limit, _ := backup.ParseTime(q.Time); limit.Before(taken) {
			return nil
		}
		return []string{"the backup"}
	}
	for text, want := range map[string]string{
		"2026-03-01 14:30": "write 2026-03-01T14:30:59.999+09:00", "2026-03-01 19:30": "", "2026-03-01T14:30Z": "",
		"2026-03-01": "", "6h": "", "": "",
	} {
		got := zoneWarning(backup.Query{Time: text}, now, selection)
		if !strings.HasSuffix(got, want) || (got == "") != (want == "") {
			t.Errorf("%q: %q", text, got)
		}
	}
}

func TestADeletionNeedsTheTimeOfOneBackup(t *testing.T) {
	list := make([]backup.Backup, 3)
	for i, ms := range []int{0, 1000, 1500} {
		list[i].Time = time.Date(2026, 3, 1, 10, 0, 0, ms*1e6, time.UTC)
	}
	var got []int
	for _, text := range []string{"2026-03-01T19:00:00+09:00", "2026-03-01T10:00:01.500Z", "2026-03-01T10:00:01Z",
		"2026-03-01T10:00:00", "2026-03-01Z", "2026-03-01T10:00:07Z"} {
		got = append(got, onlyBackupAt(list, text))
	}
	if !slices.Equal(got, []int{0, 2, -1, -1, -1, -1}) {
		t.Errorf("got %v", got)
	}
}
