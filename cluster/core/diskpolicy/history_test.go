package diskpolicy

import (
	"testing"

	"clade/membership"
	"clade/raid"
	"clade/store"
)

func TestADiskOfAnotherHistoryIsNotOpened(t *testing.T) {
	at := func(index, digest uint64) membership.History {
		return membership.History{Last: membership.Position{Index: index, Digest: digest},
			Marks: []membership.Mark{{Position: membership.Position{Index: 1}}}}
	}
	for _, c := range []struct {
		writer raid.NodeID
		digest uint64
		want   string
	}{{1, 1, "recover d"}, {1, 2, "halt d, close d"}, {2, 2, "close d"}} {
		x := newTable(t, membership.Disk{ID: 3, Node: 1, UUID: membership.UUID{1}, AttachGen: 1})
		x.s.Applied, x.s.Recoveries.History = 5, at(5, 0)
		x.p.Use(x.now, "d", store.Identity{})
		x.expect(0, "probe d")
		d := x.p.At("d")
		d.LastUse = LastUse{Cluster: cluster, Node: c.writer, History: at(6, c.digest)}
		x.p.Read(x.now, x.s, d, ident(1, 3, 1), nil)
		x.expect(0, "") // the node may only be lagging
		x.s.Applied, x.s.Recoveries.History = 6, at(6, 1)
		x.expect(0, c.want)
	}
}

func TestOnlyABackupOfThisClusterWithMarksDatesADisk(t *testing.T) {
	ahead := membership.History{Last: membership.Position{Index: 99}}
	marked := membership.History{Last: ahead.Last, Marks: []membership.Mark{{After: 98}}}
	x := newTable(t)
	for _, use := range []LastUse{{Cluster: cluster, History: ahead}, {History: marked}, LastUseOf([][]byte{{1}})} {
		if !x.p.sharesHistory(x.s, &Disk{LastUse: use}, 3) {
			t.Errorf("a disk waits because of %+v", use)
		}
	}
}
