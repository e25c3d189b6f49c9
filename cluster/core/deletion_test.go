package core

import (
	"testing"

	"clade/cluster/core/replication"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

const wallMs = 1e12

// leading returns a leader whose cluster has some volumes, which node 3 serves.
func leading(t *testing.T, volumes int) *rig {
	t.Helper()
	r := following(t)
	for range volumes {
		r.serveAt(r.create(), 3)
	}
	r.elect()
	r.forget()
	return r
}

func (r *rig) setWall() { r.n.Machine().WallNs = wallMs*ms - r.now }

func deleting(vol raid.VolumeID, mode membership.DeleteMode) wire.AdminRequest {
	return wire.AdminRequest{Kind: "delete", Vol: vol, DeleteMode: mode}
}

// askedToRelease returns the volumes whose owners were asked to release them.
func (r *rig) askedToRelease() (out []raid.VolumeID) {
	for _, p := range r.out.Peers {
		if m := p.Msg.ReleaseVolume; m != nil {
			out = append(out, m.Vol)
		}
	}
	return out
}

func (r *rig) hasOwner(vol raid.VolumeID) bool { return r.n.State().OwnerLives(r.volume(vol).Data) }

func inTrash(sinceMs int64) func(*membership.Volume) {
	return func(v *membership.Volume) { v.Trash = &membership.Trash{Seconds: 60, SinceMs: sinceMs} }
}

func TestADeletionAffectsOnlyItsVolumeAndItsRequest(t *testing.T) {
	r := leading(t, 3)
	other := r.ask(deleting(2, ""))
	scrub := r.ask(wire.AdminRequest{Kind: "scrub", Vol: 1})
	call := r.ask(deleting(1, ""))
	r.expect("volumes to release", r.askedToRelease(), "[2 1]")
	r.release(3)
	r.expect("the third volume has a new owner", r.hasOwner(3), true)
	r.release(1)
	r.expect("takeovers", len(proposals[*membership.Takeover](r)), 1)
	r.expectReply(call, succeeds)
	r.expectReply(other, waits)
	r.pass(adminRetryNs)
	r.expectReply(scrub, "does not exist")
}

func TestAVolumeIsServedAgainIfItsDeletionHasEnded(t *testing.T) {
	for name, end := range map[string]func(*rig){
		"it has timed out": func(r *rig) {
			r.ageRequests(adminTimeoutNs)
			r.n.leader.deleting[0].until = r.now
			r.pass(ms)
		},
		"it is protected now": func(r *rig) { r.must(&membership.SetProtected{Vol: 1, On: true}) },
		"it has got a clone":  func(r *rig) { r.edit(2, cloneOf(1)); r.pass(adminRetryNs) },
	} {
		t.Run(name, func(t *testing.T) {
			r := leading(t, 2)
			r.ask(deleting(1, ""))
			end(r)
			r.release(1)
			r.expect("deletions", len(proposals[*membership.Delete](r)), 0)
			r.expect("the volume has an owner", r.hasOwner(1), true)
		})
	}
}

func TestARefusedDeletionCancelsNoOther(t *testing.T) {
	r := leading(t, 2)
	r.must(&membership.SetProtected{Vol: 2, On: true})
	call := r.ask(deleting(1, ""))
	r.expectReply(r.ask(deleting(2, "")), "protected")
	r.expectReply(r.ask(deleting(1, membership.DeletePurge)), "not in the trash")
	r.release(1)
	r.expectReply(call, succeeds)
}

func TestADeletionIsRepeatedIfATakeoverComesFirst(t *testing.T) {
	r := leading(t, 1)
	call := r.ask(deleting(1, ""))
	r.stalled = true
	r.release(1)
	r.commit(2, r.takeover(1, 2))
	r.acknowledge(r.n.group.Applied() + 1)
	r.resume()
	r.pass(adminRetryNs)
	r.expectReply(call, waits)
	r.release(1)
	r.expectReply(call, succeeds)
}

func TestAPurgeSucceedsOnlyWhenItHasApplied(t *testing.T) {
	r := leading(t, 1)
	r.edit(1, inTrash(0))
	r.expectReply(r.ask(deleting(1, "")), "outside the trash")
	call := r.ask(deleting(1, membership.DeletePurge))
	r.stalled = true
	r.release(1)
	r.acknowledge(r.n.group.Applied() + 1)
	r.pass(adminRetryNs)
	r.expectReply(call, waits)
	r.resume()
	r.expectReply(call, succeeds)
}

func TestAMoveToTheTrashDoesNotAnswerAPermanentDeletion(t *testing.T) {
	r := leading(t, 1)
	r.setWall()
	r.must(&membership.SetTrashPeriod{Seconds: 60})
	normal := r.ask(deleting(1, ""))
	permanent := r.ask(deleting(1, membership.DeleteSkipTrash))
	r.release(1)
	r.expectReply(normal, succeeds)
	r.expectReply(permanent, waits)
	r.expect("the start of the period", r.volume(1).Trash.SinceMs, int64(wallMs))
	r.expect("metadata backups are written", r.out.Copy, true)
}

func TestADeletionSucceedsIfAnEarlierLeadersProposalHasTrashedTheVolume(t *testing.T) {
	r := leading(t, 1)
	r.must(&membership.SetTrashPeriod{Seconds: 60})
	call := r.ask(deleting(1, ""))
	ver := r.volume(1).Data.Ver
	r.stalled = true
	r.release(1)
	r.commit(2, &membership.Delete{Vol: 1, Epoch: 1, Ver: ver})
	r.acknowledge(r.n.group.Applied() + 1)
	r.resume()
	r.expectReply(call, waits)
	r.pass(adminRetryNs)
	r.expectReply(call, succeeds)
}

func TestOnlyADryRunMayAssumeThatClonesAreGone(t *testing.T) {
	r := leading(t, 2)
	r.edit(2, cloneOf(1))
	r.expectReply(r.ask(wire.AdminRequest{Kind: "delete", Vol: 1, DryRun: true, AfterClones: true}), succeeds)
	r.expectReply(r.ask(wire.AdminRequest{Kind: "delete", Vol: 1, DryRun: true}), "by the clone")
	r.expectReply(r.ask(wire.AdminRequest{Kind: "delete", Vol: 1, AfterClones: true}), "by the clone")
	r.expect("volumes to release", r.askedToRelease(), "[]")
}

func TestWhatKeepsAnExpiredVolumeInTheTrash(t *testing.T) {
	for name, c := range map[string]struct {
		prepare func(*rig)
		want    string
	}{
		"nothing":         {func(*rig) {}, "[1]"},
		"a clone":         {func(r *rig) { r.edit(2, cloneOf(1)) }, "[]"},
		"the site is off": {func(r *rig) { r.switchOff(1) }, "[]"},
		"a group's snapshot": {func(r *rig) {
			r.n.State().Groups.Sets = append(r.n.State().Groups.Sets,
				&membership.Set{Name: "s", Kind: membership.SetManual, Members: []membership.SetMember{{Vol: 1}}})
		}, "[]"},
	} {
		t.Run(name, func(t *testing.T) {
			r := leading(t, 2)
			c.prepare(r)
			r.setWall()
			r.edit(1, inTrash(wallMs-3600_000))
			r.pass(200 * ms)
			r.expect("volumes to release", r.askedToRelease(), c.want)
		})
	}
}

func TestATrashPeriodStartsWhenTheTimeIsKnown(t *testing.T) {
	r := leading(t, 1)
	r.edit(1, inTrash(0))
	r.pass(second)
	r.expect("proposals without a clock", len(proposals[*membership.StartTrashPeriod](r)), 0)
	r.setWall()
	r.pass(second)
	r.expect("the period has started", r.volume(1).Trash.SinceMs >= wallMs, true)
	r.expect("volumes to release", r.askedToRelease(), "[]")
}

func TestFewVolumesLeaveTheTrashSimultaneously(t *testing.T) {
	r := leading(t, expiriesMax+1)
	r.setWall()
	for i, v := range r.n.State().Volumes {
		r.n.State().Volumes[i] = edited(v, inTrash(wallMs-3600_000))
	}
	r.pass(ms)
	r.expect("volumes to release", len(r.askedToRelease()), expiriesMax)
	r.pass(second)
	r.expect("with the repetitions", len(r.askedToRelease()), 2*expiriesMax)
}

func TestAVolumeInTheTrashIsReadButNotChanged(t *testing.T) {
	transfer := func(q wire.TransferRequest) *wire.SnapshotRequest {
		return &wire.SnapshotRequest{Op: wire.SnapshotTransfer, Transfer: &q}
	}
	replicate := func(op replication.Op) *wire.SnapshotRequest {
		return &wire.SnapshotRequest{Op: wire.SnapshotReplicate, Replication: &replication.Request{Op: op}}
	}
	for name, c := range map[string]struct {
		request *wire.SnapshotRequest
		allowed bool
	}{
		"listing changes":      {transfer(wire.TransferRequest{Step: wire.StepChanges}), true},
		"sending":              {transfer(wire.TransferRequest{Step: wire.StepRead}), true},
		"receiving":            {transfer(wire.TransferRequest{Step: wire.StepWrite}), false},
		"viewing replication":  {replicate(replication.OpView), true},
		"stopping replication": {replicate(replication.OpStop), true},
		"a promotion":          {replicate(replication.OpPromote), false},
	} {
		expectSame(t, name, allowedInTrash(c.request), c.allowed)
	}
	r := servedBy(t, 1)
	r.edit(1, inTrash(0))
	r.expectReply(r.ask(wire.AdminRequest{Kind: "scrub", Vol: 1}), succeeds)
}

func TestAnOwnerIgnoresAReleaseForAnotherEpoch(t *testing.T) {
	r := servedBy(t, 1)
	r.create()
	for _, m := range []wire.ReleaseVolume{{Vol: 1, Epoch: 2}, {Vol: 2}, {Vol: 9}} {
		r.from(2, wire.PeerMessage{ReleaseVolume: &m})
	}
	r.pass(100 * ms)
	r.expect("the volume has an owner", r.hasOwner(1), true)
	r.from(2, wire.PeerMessage{ReleaseVolume: &wire.ReleaseVolume{Vol: 1, Epoch: 1}})
	r.pass(100 * ms)
	r.expect("the volume has an owner", r.hasOwner(1), false)
}

func TestAMoveToTheTrashThatOutlastsItsRequestAnswersNoOther(t *testing.T) {
	r := leading(t, 1)
	r.must(&membership.SetTrashPeriod{Seconds: 60})
	r.ask(deleting(1, ""))
	r.ageRequests(adminTimeoutNs)
	r.pass(ms)
	permanent := r.ask(deleting(1, membership.DeleteSkipTrash))
	r.release(1)
	r.expect("it is in the trash", r.volume(1).Trash != nil, true)
	r.expectReply(permanent, waits)
}

func TestADeletionThatHasTimedOutDelaysNoFailover(t *testing.T) {
	r := leading(t, 1)
	r.pass(100 * ms)
	r.ask(deleting(1, ""))
	r.ageRequests(adminTimeoutNs)
	r.n.leader.deleting[0].until = r.now
	r.pass(ms)
	r.endTerms(3)
	r.expect("the volume has an owner", r.hasOwner(1), true)
}
