package core

import (
	"testing"

	"clade/cluster/core/groups"
	"clade/cluster/core/wire"
	"clade/membership"
)

// A recovery must not forget a set that an operator knows of, even if it has lost a disk.
func TestAGroupSnapshotIsReportedOnceEnoughDisksHaveItsMetadata(t *testing.T) {
	for name, c := range map[string]struct {
		kind membership.SetKind
		want string
	}{
		"an operator's set": {membership.SetManual, waits},
		"a backup's set":    {membership.SetBackup, succeeds},
	} {
		t.Run(name, func(t *testing.T) {
			r := servedBy(t, 3)
			backedUpTo := func(index uint64) func(*wire.Heartbeat) {
				return func(hb *wire.Heartbeat) { hb.Copied = []uint64{index} }
			}
			applied := r.n.group.Applied()
			r.say(2, backedUpTo(1))
			r.n.Copied(r.now, []uint64{applied})
			call := r.ask(wire.AdminRequest{Kind: wire.KindGroup, Group: new(taking("s"))})
			set := &membership.Set{Kind: c.kind, Members: []membership.SetMember{{Vol: 1}}}
			r.n.leader.groups.answer(r.n, groups.Result{Request: r.n.admin.open[0].req.ID, Set: set})
			r.settle()
			r.expectReply(call, c.want)
			r.say(2, backedUpTo(applied))
			r.pass(ms)
			r.expectReply(call, succeeds)
		})
	}
}
