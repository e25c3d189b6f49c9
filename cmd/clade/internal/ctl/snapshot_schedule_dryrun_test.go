package ctl

import (
	"strings"
	"testing"

	"clade/cluster/core/wire"
	"clade/raid/blockmap"
)

func TestADryRunNamesTheSnapshotsThatExpire(t *testing.T) {
	for keep, want := range map[wire.Schedule]string{
		{Hourly: 2}: ": a, b.", {Hourly: 1, Daily: 1}: ": b, c.", {Hourly: 4}: "No existing", {}: "No existing",
	} {
		var hourly []blockmap.Snapshot
		for i, name := range []string{"a", "b", "c", "d"} {
			hourly = append(hourly, blockmap.Snapshot{Name: name, TimeMs: int64(i) * 3600_000})
		}
		if got := expiryEffect(keep, hourly); !strings.Contains(got, want) {
			t.Errorf("%+v: %s", keep, got)
		}
	}
}
