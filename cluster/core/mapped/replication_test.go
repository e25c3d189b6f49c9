package mapped

import (
	"strings"
	"testing"

	"clade/cluster/core/replication"
	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
	"clade/raid/blockmap"
)

var theLink = replication.ID{1}

// command executes an operator's request about replication.
func (v *served) command(q replication.Request) (replication.Reply, error) {
	q.Nonce = replication.ID{byte(v.nextID())}
	return replication.Command(func(q replication.Request) (replication.Reply, error) {
		reply, err := v.ask(request{Op: wire.SnapshotReplicate, Replication: &q})
		if err != nil {
			return replication.Reply{}, err
		}
		return *reply.Replication, nil
	}, q)
}

func (v *served) mustCommand(q replication.Request) replication.View {
	v.t.Helper()
	reply, err := v.command(q)
	if err != nil {
		v.t.Fatalf("%s: %v", q.Op, err)
	}
	return reply.View
}

func newPrimary(t *testing.T) *served {
	v := newVolume(t)
	v.write(0, 1, 1)
	v.mustCommand(replication.Request{Op: replication.OpStart, Link: theLink, Role: replication.Primary})
	return v
}

func TestADemotionFencesTheHostsFirst(t *testing.T) {
	for name, c := range map[string]struct {
		state   func(*served)
		force   bool
		refusal string
		demotes bool // the command that clears an NVMe reservation
	}{
		"unused":           {nothing, false, "", false},
		"open":             {openByHost, false, "use --force", false},
		"open, with force": {openByHost, true, "", false},
		"no clock":         {func(v *served) { v.rig.node.Known.Clock.NowMs = 0 }, false, "no answer", false},
		"reserved": {func(v *served) { v.Conf.Access.Reservation.Registrants = make([]membership.Registrant, 1) },
			false, "", true},
	} {
		t.Run(name, func(t *testing.T) {
			v := newPrimary(t)
			c.state(v)
			_, err := v.command(replication.Request{Op: replication.OpDemote, Force: c.force})
			expectError(t, err, c.refusal)
			expect(t, "a replica", v.Map.Replica(), err == nil)
			if fences := proposals[*membership.Rollback](v.rig); err == nil {
				expect(t, "fences", len(fences), 1)
				expect(t, "the reservation ends", fences[0].Demotes, c.demotes)
			}
			expect(t, "announcements", v.announcements, 0)
		})
	}
}

func TestAFinalPointWaitsForAWriteInFlight(t *testing.T) {
	v := newPrimary(t)
	gen := v.mustCommand(replication.Request{Op: replication.OpView}).Gen
	v.diskStuck = true
	v.startWrite(0, 1, 2)
	q := wire.AdminRequest{ID: v.nextID(), Snapshot: &request{Op: wire.SnapshotReplicate,
		Replication: &replication.Request{Op: replication.OpDemote, Gen: gen, Nonce: replication.ID{9}}}}
	_, err := v.send(q)
	expect(t, "meanwhile", err, errNoAnswer)
	v.diskStuck = false
	_, err = v.send(q)
	expectError(t, err, "")
	v.mustCommand(replication.Request{Op: replication.OpPromote, Force: true})
	expect(t, "announcements", v.announcements, 1)
	v.expectBlock(0, 2)
}

func TestARehearsalForAGroupLooksAtTheHosts(t *testing.T) {
	attach := func(v *served) { v.Conf.Access.Hosts = membership.Hosts{{Name: "k8s", NVMeIndex: 1}} }
	for name, c := range map[string]struct {
		role    blockmap.Role
		use     func(*served)
		refusal string
	}{
		"an unused primary":   {blockmap.Primary, nothing, ""},
		"an attached primary": {blockmap.Primary, attach, "k8s"},
		"an attached replica": {blockmap.Replica, attach, ""},
		"an open replica":     {blockmap.Replica, openByHost, "db1"},
	} {
		t.Run(name, func(t *testing.T) {
			v := newVolume(t)
			v.setLink(blockmap.Link{ID: theLink, Role: c.role, Group: blockmap.LinkGroup{ID: theLink}})
			c.use(v)
			_, err := v.ask(request{Op: wire.SnapshotReplicate, Replication: &replication.Request{
				Op: replication.OpView, Rehearse: replication.OpResync, Group: theLink}})
			expectError(t, err, c.refusal)
			expect(t, "fences", v.Conf.Rollbacks(), 0)
		})
	}
}

func TestAPointIsListedAsPinnedAndTemporary(t *testing.T) {
	v := newPrimary(t).givingWay()
	v.snapshot("manual")
	expect(t, "an offered point", v.mustCommand(replication.Request{Op: replication.OpSync}).Offered.Number, 2)
	v.run(second)
	list := v.must(request{Op: wire.SnapshotList}).Snapshots
	expect(t, "the pins of a manual snapshot", len(list[0].PinnedBy), 0)
	expect(t, "the pins of the point", strings.Join(list[1].PinnedBy, " "), "replication")
	expect(t, "the newest snapshot in the report", v.Space.NewestMs, list[0].CreatedMs)
	expect(t, "expendable", v.Space.Replication.Expendable, true)
	expect(t, "expendable for backups", v.Space.BackupExpendable, false)
	_, err := v.command(replication.Request{Op: replication.OpStart, Link: replication.ID{2},
		Role: replication.Primary})
	expect(t, "a second link", refusal.CodeOf(err), refusal.Exists)
}

func TestAPrimaryWhosePointsGaveWayWaitsForSpace(t *testing.T) {
	for name, c := range map[string]struct {
		state   func(*served)
		refusal string
	}{
		"there is space":      {nothing, ""},
		"its pool is tight":   {func(v *served) { v.fill(0, 1) }, "not enough free space"},
		"but can grow":        {func(v *served) { v.fill(0, 1); v.Map.SetSpare(volumeBytes) }, ""},
		"another one's tight": {func(v *served) { v.Map.SetOthersTight(true) }, "not enough free space"},
	} {
		t.Run(name, func(t *testing.T) {
			v := newVolume(t)
			v.setLink(blockmap.Link{ID: theLink, Role: blockmap.Primary, Unpinned: true})
			c.state(v)
			_, err := v.command(replication.Request{Op: replication.OpSync})
			expectError(t, err, c.refusal)
		})
	}
}

func TestOnlyTheRetentionDeletesAPointOfAGroup(t *testing.T) {
	v := newVolume(t)
	v.take("old", blockmap.Received|blockmap.Marked)
	v.setLink(blockmap.Link{ID: theLink, Role: blockmap.Replica, Group: blockmap.LinkGroup{ID: theLink}})
	_, err := v.ask(request{Op: wire.SnapshotDelete, Name: "old"})
	expectError(t, err, "lower the retention")
	v.expectSnapshots("old")
}

// A point of a group is of no use without all its parts.
func TestAFullMemberKeepsAPointOfWhichAnotherPartIsInUse(t *testing.T) {
	for name, c := range map[string]struct {
		use  func(*served)
		left string
	}{
		"unused":   {nothing, ""},
		"exported": {exportA, "a"},
		"cloned":   {func(v *served) { v.clone("a") }, "a"},
		"flattened": {func(v *served) { v.clone("a").Conf.Origin.State = membership.Independent },
			""},
		"another snapshot is in use": {func(v *served) {
			v.snapshot("b")
			v.clone("b")
			v.must(request{Op: wire.SnapshotShow, Name: "b", Slot: new(9)})
		}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			v := newVolume(t).givingWay()
			other := v.create(true)
			v.commit(&membership.GroupCreate{Name: "vm", Volumes: []raid.VolumeID{v.ID, other.ID}})
			part := v.hold("a", blockmap.Received, 100)
			part.ID[15]++
			other.job(func(k *blockmap.Keeper, token uint64) { k.Create(token, part) })
			c.use(other)
			v.fill(100, 3)
			v.Map.FollowSiblings(Siblings{{}}, v.log)
			v.relieve()
			v.expectSnapshots(c.left)
			expect(t, "the other member is told", v.Space.Evicting != nil, c.left == "")
		})
	}
}
