package report

import (
	"strings"
	"testing"

	"clade/cluster/core/replication"
	"clade/cluster/core/wire"
)

func TestTheRetentionOfAGroupsReplicaIsLoweredForTheGroup(t *testing.T) {
	w := newScene(t)
	w.group(1)
	link := &replication.Report{Role: replication.Replica, Grouped: true, Points: 2, Current: "b"}
	points := wire.Holding{Kind: wire.HoldReceived, Snapshots: 2}
	do := groupAdvice(&w.State.Groups, 1, &wire.PoolReport{Replication: link}, points)
	if !strings.Contains(do, "clade replication set --group vm --hourly") || replicationNeeds(link, points.Kind) {
		t.Errorf("the advice is %q", do)
	}
}
