package mapped

import (
	"fmt"
	"strings"
	"testing"

	"clade/cluster/core/replication"
	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
	"clade/raid/blockmap"
)

// askTogether starts requests in the same turn, repeats them, and returns their errors.
func (v *served) askTogether(list ...request) (errs []error) {
	var all []wire.AdminRequest
	for i := range list {
		all = append(all, wire.AdminRequest{ID: v.nextID(), Snapshot: &list[i]})
		v.Snapshot(all[i])
	}
	v.run(10 * turnNs)
	for _, q := range all {
		reply, answered := v.answers[q.ID]
		err := reply.Failure()
		if !answered {
			_, err = v.send(q)
		}
		errs = append(errs, err)
	}
	return errs
}

func TestSimultaneousRequests(t *testing.T) {
	cloneAs := func(snapshot, name string, slot membership.Slot) request {
		return request{Op: wire.SnapshotClone, Name: snapshot,
			Clone: &wire.CloneRequest{Volume: membership.Create{Slot: slot, Name: name}}}
	}
	rollBack, remove := request{Op: wire.SnapshotRollback, Name: "a"}, request{Op: wire.SnapshotDelete, Name: "a"}
	for name, c := range map[string]struct {
		first, second   request
		refusal         string // of the second
		stored, volumes int
	}{
		"two snapshots": {request{Op: wire.SnapshotCreate, Name: "b"}, request{Op: wire.SnapshotCreate, Name: "c"},
			"", 3, 1},
		"two clones":       {cloneAs("a", "x", 20), cloneAs("a", "y", 21), "", 1, 3},
		"two live clones":  {cloneAs("", "x", 20), cloneAs("", "y", 21), "", 2, 3},
		"of the same name": {cloneAs("a", "x", 20), cloneAs("a", "x", 21), "already used", 1, 2},
		"two deletions":    {remove, remove, "not found", 0, 1},
		"two rollbacks":    {rollBack, rollBack, "", 3, 1},
	} {
		t.Run(name, func(t *testing.T) {
			v := newVolumeWithA(t)
			errs := v.askTogether(c.first, c.second)
			expectError(t, errs[0], "")
			expectError(t, errs[1], c.refusal)
			expect(t, "snapshots", len(v.stored()), c.stored)
			expect(t, "volumes", len(v.State.Volumes), c.volumes)
		})
	}
}

func TestRequestsOfDifferentNodesMayHaveTheSameNumber(t *testing.T) {
	v := newVolume(t)
	for node := range raid.NodeID(2) {
		v.Snapshot(wire.AdminRequest{From: node, ID: 1,
			Snapshot: &request{Op: wire.SnapshotCreate, Name: fmt.Sprint(node)}})
	}
	v.run(turnNs)
	v.expectSnapshots("0 1")
}

func TestASlowCallLastsOnlyWhileItsRequestIsRepeated(t *testing.T) {
	for _, repeated := range []bool{false, true} {
		v := newVolume(t)
		v.diskStuck = true
		q := wire.AdminRequest{ID: 1, Snapshot: &request{Op: wire.SnapshotCreate, Name: "a"}}
		v.Snapshot(q)
		if v.run(callLifeNs * 3 / 5); repeated {
			v.Snapshot(q)
		}
		v.run(callLifeNs * 3 / 5)
		v.diskStuck = false
		v.run(turnNs)
		expect(t, "answered", len(v.answers) == 1, repeated)
	}
}

func TestARepeatedRequestFindsItsCloneWithoutItsSnapshot(t *testing.T) {
	v := newVolumeWithA(t)
	q := wire.AdminRequest{ID: v.nextID(), Snapshot: new(v.cloneRequest("a"))}
	first, _ := v.send(q)
	v.State.Volume(first.Clone).Origin.State = membership.Independent
	v.must(request{Op: wire.SnapshotDelete, Name: "a"})
	if again, err := v.send(q); err != nil || again.Clone != first.Clone {
		t.Errorf("%+v after %+v: %v", again, first, err)
	}
	_, err := v.create(true).send(q)
	expectError(t, err, "not found")
}

func TestALiveCloneHasThePresentSize(t *testing.T) {
	v := newVolume(t)
	v.clone("")
	v.Conf.Pool.SizeBytes *= 2
	expect(t, "size", v.clone("").Conf.SizeBytes(), 2*volumeBytes)
}

func TestAClonePinsItsSnapshotAlthoughAnotherVolumeWasDeleted(t *testing.T) {
	r := newPinRig(t)
	r.useVolumeID(&membership.Origin{Parent: 9})
	r.expectPinned("at first", false)
	r.node.Known.State.Volumes = r.node.Known.State.Volumes[:1]
	r.useVolumeID(&membership.Origin{Parent: 1, Snapshot: r.snapshot.ID})
	r.expectPinned("as many volumes, one of them its clone", true)
	r.node.Known.State.Volumes = r.node.Known.State.Volumes[:1]
	r.expectPinned("the clone is deleted", false)
}

func TestWhatALostProposalPins(t *testing.T) {
	for name, c := range map[string]struct {
		q       func(*served) request
		refusal string
	}{
		"a clone": {func(v *served) request { return v.cloneRequest("a") }, "no answer"},
		"an export": {func(*served) request { return request{Op: wire.SnapshotShow, Name: "a", Slot: new(9)} },
			"unexport"},
	} {
		t.Run(name, func(t *testing.T) {
			v := newVolumeWithA(t)
			v.snapshot("b")
			v.raftDown = true
			_, _ = v.ask(c.q(v))
			v.must(request{Op: wire.SnapshotDelete, Name: "b"})
			_, err := v.ask(request{Op: wire.SnapshotDelete, Name: "a"})
			expectError(t, err, c.refusal)
			v.raftDown = false
			v.run(2 * second)
			v.must(request{Op: wire.SnapshotDelete, Name: "a"})
		})
	}
}

func TestRefusalsInAStateOfTheVolume(t *testing.T) {
	remove := request{Op: wire.SnapshotDelete, Name: "a"}
	receive := func(v *served) { v.must(request{Op: wire.SnapshotRollback, Name: "a"}); v.startReceive() }
	for name, c := range map[string]struct {
		state func(*served)
		request
		want refusal.Code
	}{
		"delete the base of a receive": {receive, remove, refusal.InUse},
		"a snapshot of half a copy":    {receive, request{Op: wire.SnapshotCreate, Name: "b"}, refusal.InUse},
		"export to a missing shelf": {nothing, request{Op: wire.SnapshotShow, Name: "a", Slot: new(300)},
			refusal.Invalid},
		"delete a missing snapshot": {nothing, request{Op: wire.SnapshotDelete, Name: "b"}, refusal.NotFound},
		"roll back a closed group": {func(v *served) {
			v.commit(&membership.GroupCreate{Name: "vm", Volumes: []raid.VolumeID{v.ID}})
			v.backupsLag = true
			v.decideRollback(v.takeSet("b", membership.SetManual))
		}, request{Op: wire.SnapshotRollback, Name: "a"}, refusal.InUse},
	} {
		v := newVolumeWithA(t)
		c.state(v)
		_, err := v.ask(c.request)
		expect(t, name, refusal.CodeOf(err), c.want)
	}
}

func TestARefusalNamesWhatItIsAbout(t *testing.T) {
	v := newVolumeWithA(t)
	q := v.cloneRequest("a")
	q.Clone.Volume.SizeBytes = volumeBytes / 2
	_, err := v.ask(q)
	expect(t, "a bad clone is blamed on its parent", strings.HasPrefix(err.Error(), `volume "v1"`), false)
	_, err = v.dryRun(request{Op: wire.SnapshotDelete, Name: "b"})
	expectError(t, err, `snapshot "b" of volume "v1"`)
	makeReplica(v)
	_, err = v.command(replication.Request{Op: replication.OpPromote, Force: true, At: "b"})
	expectError(t, err, `no such snapshot: "b"`)
}

func TestAFullSnapshotTableRefusesARollbackBeforeHostsAreFenced(t *testing.T) {
	v := newVolumeWithA(t)
	for i := 1; i < blockmap.SnapshotsMax; i++ {
		v.Map.Blocks.Snapshots.Create(1<<40, blockmap.Snapshot{Name: fmt.Sprint(i)})
		if i%64 == 0 {
			v.Pump()
		}
	}
	v.run(turnNs)
	_, err := v.ask(request{Op: wire.SnapshotRollback, Name: "a"})
	expect(t, "code", refusal.CodeOf(err), refusal.NoRoom)
	expect(t, "fences", v.Conf.Rollbacks(), 0)
}

func TestARollbackWaitsForTheWritesInFlight(t *testing.T) {
	v := newVolumeWithA(t)
	v.Conf.Access.Reservation.Registrants = make([]membership.Registrant, 1)
	v.backupsLag = true
	q := wire.AdminRequest{ID: v.nextID(), Snapshot: &request{Op: wire.SnapshotRollback, Name: "a"}}
	v.Snapshot(q)
	v.run(5 * turnNs)
	v.diskStuck, v.backupsLag = true, false
	v.startWrite(0, 1, 3)
	v.run(5 * turnNs)
	v.diskStuck = false
	v.run(5 * turnNs)
	reply := v.answers[q.ID]
	expectError(t, reply.Failure(), "")
	v.expectBlock(0, 1)
	expect(t, "the reservation ends", proposals[*membership.Rollback](v.rig)[0].Demotes, false)
}

func TestWhichRequestsHaveADryRun(t *testing.T) {
	expect(t, "none", HasDryRun(nil), false)
	expect(t, "a deletion", HasDryRun(&request{Op: wire.SnapshotDelete}), true)
	expect(t, "a snapshot", HasDryRun(&request{Op: wire.SnapshotCreate}), false)
}

func TestAListSaysWhatPinsASnapshot(t *testing.T) {
	for want, use := range map[string]func(*served){
		"":        nothing,
		"clone":   func(v *served) { v.clone("a") },
		"receive": func(v *served) { v.must(request{Op: wire.SnapshotRollback, Name: "a"}); v.startReceive() },
	} {
		v := newVolumeWithA(t)
		use(v)
		expect(t, "pinned by", strings.Join(v.must(request{Op: wire.SnapshotList}).Snapshots[0].PinnedBy, " "), want)
	}
	expect(t, "an empty list is null", newVolume(t).must(request{Op: wire.SnapshotList}).Snapshots == nil, false)
}

func TestAGroupsRollbackHoldsUpOnlyTheGroupsReplication(t *testing.T) {
	v := newMember(t)
	v.backupsLag = true
	v.decideRollback(v.takeSet("a", membership.SetManual))
	for _, q := range []replication.Request{{Op: replication.OpView}, {Op: replication.OpStop, Group: theLink}} {
		v.must(request{Op: wire.SnapshotReplicate, Replication: &q})
	}
}
