package ctl

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"clade/cluster/backup"
	"clade/cluster/refusal"
	"clade/cluster/timetext"
)

func TestATimeWithoutAZoneIsRefusedIfTheZoneMatters(t *testing.T) {
	berlin, err := timetext.LoadZone("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	taken := time.Date(2026, 10, 25, 1, 0, 0, 0, time.UTC) // when the clocks go back from 03:00 to 02:00
	selection := func(limit time.Time) string { return fmt.Sprint(limit.Before(taken)) }
	for text, want := range map[string][]string{
		"2026-10-25 01:30": {"db@2026-10-25T01:30:59.999+02:00", "db@2026-10-25T01:30:59.999Z"},
		"2026-10-25 02:30": {"02:30:59.999+02:00", "02:30:59.999+01:00", "02:30:59.999Z"},
		"2026-10-25 03:30": nil, "2026-10-25 00:30": nil, "2026-10-25T01:30Z": nil, "2026-10-25": nil,
		"6h": nil, "": nil,
	} {
		cmd := &cobra.Command{Use: "restore"}
		if err := cmd.ParseFlags([]string{"db@" + text}); err != nil {
			t.Fatal(err)
		}
		err := typedTime{"at", text, spanEnd}.refuseZoneless(cmd, taken.AddDate(0, 0, 9).In(berlin), selection)
		refused, _ := errors.AsType[*refusal.Failure](err)
		if (refused == nil) != (want == nil) ||
			slices.ContainsFunc(want, func(spelling string) bool { return !strings.Contains(refused.Next, spelling) }) {
			t.Errorf("%q: %#v", text, refused)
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
