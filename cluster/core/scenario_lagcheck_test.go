package core

import (
	"testing"

	"clade/cluster/core/wire"
	"clade/membership"
)

func TestALagCheckWritesNothingAndNoticesALag(t *testing.T) {
	l := newLab(t, 3)
	l.found()
	l.pass(second)
	check := wire.AdminRequest{Kind: wire.KindLagCheck}
	before := l.box(3).node.State().Applied
	if r := l.operate(3, check); r.Err != "" || l.box(3).node.State().Applied != before {
		t.Errorf("on a node that is up to date: %+v", r)
	}
	l.box(1).loses = func(m *wire.PeerMessage) bool { return m.Raft.GetTo() == 3 && len(m.Raft.GetEntries()) > 0 }
	l.must(1, &membership.Barrier{})
	if r := l.operate(3, check); r.Err == "" {
		t.Error("a node that lacks an entry counts as up to date")
	}
}
