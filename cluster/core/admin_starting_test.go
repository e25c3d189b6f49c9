package core

import (
	"testing"

	"clade/cluster/core/wire"
	"clade/cluster/refusal"
)

func TestANodeWithoutStateDoesNotAskForAnUpgrade(t *testing.T) {
	l := newLab(t, 2)
	l.box(2).start(false)
	reply := l.operate(2, wire.AdminRequest{Kind: "snapshot", Vol: 1,
		Snapshot: &wire.SnapshotRequest{Op: wire.SnapshotClone, Clone: &wire.CloneRequest{}}})
	if reply.Code != refusal.NoAnswer {
		t.Errorf("%s: %s", reply.Code, reply.Err)
	}
}
