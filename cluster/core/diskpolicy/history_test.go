package diskpolicy

import (
	"strings"
	"testing"

	"clade/membership"
	"clade/membership/statetest"
	"clade/raid"
	"clade/store"
)

// historyAt returns a history that ends at index, and whose second mark follows the command after.
// The earlier a history ends, the later it resumes, as after a restore.
func historyAt(index, after uint64) membership.History {
	return membership.History{Last: membership.Position{Index: index, Digest: after}, Marks: []membership.Mark{
		{Position: membership.Position{Index: 1}},
		{Position: membership.Position{Index: after + 2, WallMs: int64(10 - after)}, After: after},
	}}
}

func TestADiskOfAnotherHistoryIsNotOpened(t *testing.T) {
	const same, restored, original = 3, 2, 4
	for name, c := range map[string]struct {
		writer     raid.NodeID
		after      uint64
		uuid       byte
		generation uint64
		want       string
	}{
		"the same history":               {1, same, 1, 1, "recover d"},
		"this node's restored disk":      {1, restored, 1, 1, "halt d, close d"},
		"a removed node's restored disk": {2, restored, 1, 1, "close d"},
		"another node's newer disk":      {2, original, 1, 1, "halt d, close d"},
		"the other history has moved it": {2, original, 1, 2, "halt d, close d"},
		"the other history has added it": {2, original, 2, 1, "halt d, close d"},
		"a removed node has added it":    {2, restored, 2, 1, "close d"},
	} {
		t.Run(name, func(t *testing.T) {
			x := newTable(t, membership.Disk{ID: 3, Node: 1, UUID: membership.UUID{1}, AttachGen: 1})
			x.s.Applied, x.s.Recoveries.History = 9, historyAt(9, same)
			x.p.Use(x.now, "d", store.Identity{})
			x.expect(0, "probe d")
			d := x.p.At("d")
			d.LastUse = LastUse{Cluster: cluster, Node: c.writer, History: historyAt(9, c.after)}
			x.p.Read(x.now, x.s, d, ident(c.uuid, 3, c.generation), nil)
			x.expect(0, c.want)
		})
	}
}

func TestADiskWithLostBookkeepingIsOpened(t *testing.T) {
	for decided, want := range map[uint64]string{7: "recover d", 8: "halt d, close d"} {
		x := newTable(t, membership.Disk{ID: 3, Node: 1, UUID: membership.UUID{1}, AttachGen: 1})
		x.s.Applied, x.s.Recoveries.History = 9, historyAt(9, 3)
		x.s.Recoveries.History.Marks[1].Decided = 7
		x.p.Use(x.now, "d", store.Identity{})
		x.expect(0, "probe d")
		d := x.p.At("d")
		d.LastUse = LastUse{Cluster: cluster, Node: 1, History: historyAt(20, 4)}
		d.LastUse.History.Decided = decided
		x.p.Read(x.now, x.s, d, ident(1, 3, 1), nil)
		x.expect(0, want)
	}
}

func TestADiskWaitsUntilItsNodeHasCaughtUp(t *testing.T) {
	x := newTable(t, membership.Disk{ID: 3, Node: 1, UUID: membership.UUID{1}, AttachGen: 1})
	x.s.Applied, x.s.Recoveries.History = 5, historyAt(5, 3)
	x.p.Use(x.now, "d", store.Identity{})
	x.expect(0, "probe d")
	d := x.p.At("d")
	d.LastUse = LastUse{Cluster: cluster, Node: 1, History: historyAt(6, 3)}
	x.p.Read(x.now, x.s, d, ident(1, 3, 1), nil)
	x.expect(0, "")
	x.s.Applied, x.s.Recoveries.History = 6, historyAt(6, 3)
	x.expect(0, "recover d")
}

func TestOnlyABackupOfThisClusterWithMarksDatesADisk(t *testing.T) {
	ahead := membership.History{Last: membership.Position{Index: 99}}
	marked := membership.History{Last: ahead.Last, Marks: []membership.Mark{{After: 98}}}
	x := newTable(t)
	for _, use := range []LastUse{{Cluster: cluster, History: ahead}, {History: marked}, LastUseOf([][]byte{{1}})} {
		if use.ahead(x.s) || use.diverges(x.s) {
			t.Errorf("a disk waits because of %+v", use)
		}
	}
}

func TestOnlyTheHistoryOfThisClusterRefusesADisk(t *testing.T) {
	for name, c := range map[string]struct {
		writtenIn      membership.UUID
		orders, advice string
	}{
		"a removed node has written the backup": {cluster, "close d", "clade disk replace 3 d --force"},
		"the backup is from before a recovery":  {otherCluster, "recover d", ""},
	} {
		t.Run(name, func(t *testing.T) {
			x := newTable(t, ownDisk(3))
			x.s.Applied, x.s.Recoveries.History = 9, historyAt(9, 3)
			d := x.read("d", ident(3, 3, 1))
			d.LastUse = LastUse{Cluster: c.writtenIn, Node: 2, History: historyAt(9, 2)}
			x.expect(0, c.orders)
			if !strings.HasSuffix(d.Do, c.advice) {
				t.Errorf("the advice is %q", d.Do)
			}
		})
	}
}

func TestTheNewestReadableBackupDatesADisk(t *testing.T) {
	s := statetest.New(t, membership.MaxFeatureLevel, 1, 0).State
	backups := [][]byte{[]byte("torn")}
	for _, writer := range []raid.NodeID{1, 2} {
		raw, err := (&membership.Backup{Index: s.Applied, Writer: writer, State: s}).Encode()
		if err != nil {
			t.Fatal(err)
		}
		backups = append(backups, raw)
	}
	if use := LastUseOf(backups); use.Node != 1 || use.Cluster != s.ID() {
		t.Errorf("got %+v", use)
	}
}
