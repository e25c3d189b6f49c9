package report

import (
	"strings"
	"testing"

	"clade/cluster/core/wire"
	"clade/raid"
)

// TestAnUnreadableBlockHasAWayOut, also if no host can write it.
func TestAnUnreadableBlockHasAWayOut(t *testing.T) {
	w := movingCluster()
	text, held := w.migrationWaits(w.State.Volumes[0], nil, &wire.VolumeReport{Move: raid.MoveStatus{Unreadable: 1}})
	if _, do, _ := strings.Cut(text, ": "); !held || !strings.Contains(do, "clade initiator copy") {
		t.Errorf("%q", text)
	}
}
