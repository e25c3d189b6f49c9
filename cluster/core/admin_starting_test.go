package core

import (
	"testing"

	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/membership"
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

// Node 2 has the end of the upgrade in its log, but restarts before it learns of the commit.
func TestANodeWithAnUnappliedLogDoesNotAskForAnUpgrade(t *testing.T) {
	l := newLab(t, 3)
	l.level = int(membership.CapTrash) - 1
	l.found()
	l.pass(second)
	b := l.box(2)
	expect := func(want refusal.Code) {
		t.Helper()
		reply := l.operate(2, wire.AdminRequest{Kind: "propose", Command: &membership.SetTrashPeriod{}})
		if reply.Code != want {
			t.Fatalf("%s, want %s: %s", reply.Code, want, reply.Err)
		}
	}
	expect(refusal.NeedsUpgrade)
	l.begin(l.box(1), &membership.SetFeatureLevel{Level: membership.MaxFeatureLevel})
	l.until("the entry is stored", func() bool {
		last, err := b.log.LastIndex()
		return err == nil && last > b.node.group.Applied()
	})
	b.kill()
	l.isolate(b, true)
	b.start(true)
	expect(refusal.NoAnswer)
}
