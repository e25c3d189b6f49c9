package core

import (
	"slices"
	"strings"
	"testing"

	"clade/aoe"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/membership/statetest"
	"clade/raid"
)

func TestInvalidRequestsAreRefusedImmediately(t *testing.T) {
	dry := func(kind, op string) wire.AdminRequest {
		return wire.AdminRequest{Kind: kind, Vol: 1, DryRun: true, Snapshot: &wire.SnapshotRequest{Op: op, Name: "s"}}
	}
	huge := &membership.Note{Text: strings.Repeat("x", membership.MaxCommandBytes)}
	for name, c := range map[string]struct {
		request wire.AdminRequest
		want    string
	}{
		"a control request without a change": {wire.AdminRequest{Kind: "control", Vol: 1}, "no change"},
		"an operator's fence":                {wire.AdminRequest{Kind: kindFence, Index: 1}, "unknown request"},
		"a command that is too long": {wire.AdminRequest{Kind: "propose", Command: huge},
			"longer than"},
		"a dry run of a scrub":               {dry("scrub", wire.SnapshotDelete), "has no dry run"},
		"a dry run of a new snapshot":        {dry("snapshot", wire.SnapshotCreate), "has no dry run"},
		"a dry run of a snapshot's deletion": {dry("snapshot", wire.SnapshotDelete), "does not exist"},
		"no operation on snapshots":          {wire.AdminRequest{Kind: "snapshot"}, `needs an "op"`},
		"a clone of a missing volume": {wire.AdminRequest{Kind: "snapshot", Snapshot: new(cloning("s", 5))},
			"does not exist"},
		"a rewind of a missing volume": {wire.AdminRequest{Kind: wire.KindPlanRewind},
			"does not exist"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, statetest.New(t, membership.MaxFeatureLevel, 3, 1))
			call := r.ask(c.request)
			r.pass(ms)
			r.expectReply(call, c.want)
		})
	}
}

func TestTheNumberOfOpenRequestsIsBounded(t *testing.T) {
	r := following(t)
	for range adminMax - 1 {
		r.n.admin.open = append(r.n.admin.open, adminOpen{atNs: r.now, sent: r.now})
	}
	r.stalled = true
	r.expectReply(r.propose(&membership.Barrier{}), waits)
	r.expectReply(r.propose(&membership.Barrier{}), "too many")
}

func TestATimeoutNamesItsCause(t *testing.T) {
	const unexplained = "is there a quorum?"
	request := func(kind string) wire.AdminRequest {
		q := aboutSnapshots(1, wire.SnapshotList)
		q.Kind, q.Control = kind, &aoe.ControlRequest{}
		return q
	}
	idle := func(*rig) {}
	served := func(r *rig) { r.serveAt(1, 3) }
	off := func(r *rig) { r.switchOff(1) }
	for name, c := range map[string]struct {
		prepare func(*rig)
		request wire.AdminRequest
		want    string
	}{
		"an election": {func(r *rig) { r.disconnect(2, true) }, request("delete"), "is electing one"},
		"no quorum":   {func(r *rig) { r.silence(3); r.disconnect(2, true) }, request("delete"), "has no quorum"},
		"a hanging log": {func(r *rig) {
			r.hung = true
			r.commit(2, &membership.Barrier{})
		}, request("delete"), "Raft log"},
		"a hanging disk": {func(r *rig) { r.deaf = raid.DiskSet{2} }, request(wire.KindPlanRewind),
			"a disk of the volume"},
		"the site is off":                  {off, request("scrub"), "clade site on"},
		"a deletion while the site is off": {off, request("delete"), unexplained},
		"a silent owner of snapshots":      {served, request("snapshot"), "it may be suspended"},
		"a silent owner of a scrub":        {served, request("scrub"), unexplained},
		"a snapshot without an owner":      {idle, request("snapshot"), "is not served now"},
		"a scrub without an owner":         {idle, request("scrub"), "is not served now"},
		"a setting without an owner":       {idle, request("control"), "is not served now"},
		"an unknown volume": {func(r *rig) { r.stalled = true }, aboutSnapshots(9, wire.SnapshotList),
			unexplained},
	} {
		t.Run(name, func(t *testing.T) {
			r := following(t)
			r.create()
			c.prepare(r)
			call := r.ask(c.request)
			r.pass(second)
			r.expectReply(call, waits)
			r.ageRequests(adminTimeoutNs)
			r.pass(100 * ms)
			r.expectReply(call, c.want)
		})
	}
}

// ageRequests saves simulating the time for which the open requests have waited.
func (r *rig) ageRequests(ns int64) {
	for i := range r.n.admin.open {
		r.n.admin.open[i].atNs -= ns
	}
}

func (r *rig) writeLogSlowly() {
	r.hung = true
	r.commit(2, &membership.Barrier{})
	r.pass(250 * ms)
	r.hung = false
	r.settle()
}

func TestAPatientRequestOutlastsItsTimeoutWhileTheLogIsSlow(t *testing.T) {
	for name, c := range map[string]struct {
		then func(r *rig, call uint64)
		want string
	}{
		"the caller waits":          {func(*rig, uint64) {}, waits},
		"another caller has left":   {func(r *rig, call uint64) { r.n.AdminImpatient(call + 1) }, waits},
		"the caller has left":       {func(r *rig, call uint64) { r.n.AdminImpatient(call) }, "no answer"},
		"the log is fast again":     {func(r *rig, _ uint64) { r.must(&membership.Barrier{}) }, "no answer"},
		"the leader is lost":        {func(r *rig, _ uint64) { r.disconnect(2, true) }, "no leader"},
		"it has waited two minutes": {func(r *rig, _ uint64) { r.ageRequests(adminPatienceNs) }, "no answer"},
	} {
		t.Run(name, func(t *testing.T) {
			r := servedBy(t, 3)
			call := r.ask(wire.AdminRequest{Kind: "scrub", Vol: 1, Patient: true})
			r.writeLogSlowly()
			r.ageRequests(adminTimeoutNs)
			c.then(r, call)
			r.pass(ms)
			r.expectReply(call, c.want)
		})
	}
}

func TestAProposalIsRepeatedEverySecond(t *testing.T) {
	r := following(t)
	r.stalled = true
	r.propose(&membership.Barrier{})
	r.pass(adminRetryNs - ms)
	r.expect("proposals", len(r.proposed), 1)
	r.pass(ms)
	r.expect("proposals", len(r.proposed), 2)
}

func TestARequestIsProposedAsSoonAsThereIsALeader(t *testing.T) {
	r := following(t)
	r.disconnect(2, true)
	call := r.propose(&membership.Barrier{})
	r.leader = 3
	r.pass(ms)
	r.expectReply(call, succeeds)
}

func TestForwardedRequestsAreToldApartBySenderAndID(t *testing.T) {
	r := following(t)
	r.stalled = true
	for _, from := range (nodes{2, 2, 3}) {
		r.from(from,
			wire.PeerMessage{Admin: &wire.AdminRequest{ID: 7, Kind: "propose", Command: &membership.Barrier{}}})
	}
	r.resume()
	r.pass(adminRetryNs)
	r.expect("proposals", len(r.proposed), 2)
	r.expect("replies", r.receivers(isReply), nodes{2, 3})
}

func TestARequestIsForwardedOnce(t *testing.T) {
	handoff := wire.AdminRequest{Kind: "propose", Command: &membership.Handoff{Vol: 1, Epoch: 1, Target: 1}}
	for name, c := range map[string]struct {
		request wire.AdminRequest
		to      raid.NodeID
	}{
		"a scrub goes to the owner":     {wire.AdminRequest{Kind: "scrub", Vol: 1}, 3},
		"a deletion goes to the leader": {wire.AdminRequest{Kind: "delete", Vol: 1}, 2},
		"a handoff goes to the leader":  {handoff, 2},
		"a group goes to the leader":    {wire.AdminRequest{Kind: wire.KindGroup, Group: new(taking("s"))}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			r := servedBy(t, 3)
			r.ask(c.request)
			r.from(3, wire.PeerMessage{Admin: &c.request})
			r.expect("receivers", r.receivers(isRequest), nodes{c.to})
			r.expect("proposals", r.proposed, "[]")
		})
	}
}

// The owner of that time may have executed the request, and a snapshot must not be taken twice.
func TestAMisdirectedRequestAboutSnapshotsIsNotExecutedLater(t *testing.T) {
	for kind, replies := range map[string]nodes{"snapshot": {}, "scrub": {2}} {
		r := servedBy(t, 3)
		q := aboutSnapshots(1, wire.SnapshotList)
		q.Kind = kind
		r.from(2, wire.PeerMessage{Admin: &q})
		r.release(1)
		r.serveAt(1, 1)
		r.pass(adminRetryNs)
		r.expect("replies to a "+kind, r.receivers(isReply), replies)
	}
}

// Each growth of a pool starts a new epoch, which would otherwise stall a transfer for a second.
func TestARequestGoesToTheNextOwnerImmediately(t *testing.T) {
	r := servedBy(t, 3)
	r.release(1)
	r.ask(aboutSnapshots(1, wire.SnapshotList))
	r.serveAt(1, 3)
	r.pass(adminRetryNs / 10)
	r.expect("receivers", r.receivers(isRequest), nodes{3})
}

func TestOnlyAServingOwnerExecutesARequest(t *testing.T) {
	scrub := wire.AdminRequest{Kind: "scrub", Vol: 1}
	t.Run("its lease has run out", func(t *testing.T) {
		r := servedBy(t, 1)
		r.loseLease()
		r.expectReply(r.ask(scrub), waits)
	})
	t.Run("it has yet to take over", func(t *testing.T) {
		r := following(t)
		r.deaf = raid.DiskSet{1, 2, 3}
		r.must(r.takeover(r.create(), 1))
		r.expectReply(r.ask(scrub), waits)
	})
	t.Run("it has released the volume", func(t *testing.T) {
		r := servedBy(t, 3)
		r.release(1)
		r.ask(scrub)
		r.expect("receivers", r.receivers(isRequest), nodes{})
	})
}

func TestTheLeaderSaysWhyAHandoffIsImpossible(t *testing.T) {
	r := servedBy(t, 1)
	r.elect()
	r.say(2, func(hb *wire.Heartbeat) { hb.Reach = nil })
	r.endTerms(3)
	r.expectReply(r.propose(&membership.Handoff{Vol: 9, Epoch: 1, Target: 2}), "not found")
	r.expectReply(r.propose(&membership.Handoff{Vol: 1, Epoch: 1, Target: 3}), `node "n3" is down`)
	r.expectReply(r.propose(&membership.Handoff{Vol: 1, Epoch: 1, Target: 2}), "cannot serve volume")
}

func TestAReplyDescribesTheOutcome(t *testing.T) {
	r := servedBy(t, 3)
	grown := r.replies[r.propose(&membership.Grow{Vol: 1, SizeBytes: 12 << 20})]
	r.expect("the growth", *grown.Grows, 4<<20)
	added := r.replies[r.propose(&membership.DiskAdd{Node: 1, UUID: membership.UUID{9}, CapacityMiB: 100})]
	r.expect("the disk's generation", added.Gen, r.n.State().Disk(added.Disk).AttachGen)
}

// The operator's next request must see the outcome.
func TestAReplyWaitsUntilItsOutcomeHasAppliedHere(t *testing.T) {
	r := servedBy(t, 3)
	call := r.ask(wire.AdminRequest{Kind: "scrub", Vol: 1})
	reply := wire.AdminReply{Applied: r.n.group.Applied() + 1}
	r.answerLast(3, reply)
	r.expectReply(call, waits)
	r.must(&membership.Barrier{})
	r.answerLast(3, reply)
	r.expectReply(call, succeeds)
}

func TestOnlyTheLeadersNewsOfReplicationCounts(t *testing.T) {
	news := func(text string) wire.AdminRequest {
		return wire.AdminRequest{Kind: wire.KindReplicationNews, Body: []byte(text)}
	}
	r := following(t)
	r.from(2, wire.PeerMessage{Admin: new(news("leader"))})
	r.from(3, wire.PeerMessage{Admin: new(news("follower"))})
	r.expect("the news", string(r.n.View(r.now).News.JSON), "leader")
	r.expect("messages of a follower", slices.Concat(r.receivers(isRequest), r.receivers(isReply)), nodes{})
	r.elect()
	r.expectReply(r.ask(news("own")), succeeds)
	r.expect("messages of the leader", r.receivers(isRequest), nodes{2, 3})
}

// Disk 2 has an old format, in which each shard needs a contiguous run.
func TestANewVolumeHasToFitIntoTheFreeRuns(t *testing.T) {
	const capacityMiB = 100
	create := func() wire.AdminRequest {
		return wire.AdminRequest{Kind: "propose", Command: statetest.Create(5, 2, 1, 100)}
	}
	clone := func() wire.AdminRequest {
		q := cloning("s", 5)
		q.Clone.Volume.ExtentMiB = 64
		return wire.AdminRequest{Kind: "snapshot", Vol: 1, Snapshot: &q}
	}
	cloneGroup := func() wire.AdminRequest {
		return wire.AdminRequest{Kind: "propose",
			Command: &membership.GroupClone{Name: "g", Clones: []membership.MemberClone{
				{Parent: 9, Volume: membership.Create{Slot: 4, Name: "a"}},
				{Parent: 1, Volume: membership.Create{Slot: 5, Name: "b", ExtentMiB: 64}}}}}
	}
	fragments := slices.Repeat([]uint64{2}, capacityMiB/2)
	for name, c := range map[string]struct {
		request      func() wire.AdminRequest
		runs         []uint64
		first, later string
	}{
		"one long run":           {create, []uint64{capacityMiB}, succeeds, succeeds},
		"a disk of a new format": {create, nil, succeeds, succeeds},
		"too many runs to list":  {create, slices.Repeat([]uint64{1}, wire.PiecesMax), succeeds, succeeds},
		"an outdated report":     {create, []uint64{1}, waits, succeeds},
		"short runs":             {create, fragments, "disk 2", "disk 2"},
		"short runs for a clone": {clone, fragments, "disk 2", "disk 2"},
		"short runs for a group": {cloneGroup, fragments, "disk 2", "disk 2"},
	} {
		t.Run(name, func(t *testing.T) {
			r := following(t)
			r.create(func(c *membership.Create) { c.SizeBytes = 1 << 30 })
			r.n.State().Disk(2).CapacityMiB = r.n.State().UsedMiB(2) + capacityMiB
			r.say(2, func(hb *wire.Heartbeat) { hb.Notes = []wire.DiskNote{{Disk: 2, Pieces: c.runs}} })
			call := r.ask(c.request())
			r.expectReply(call, c.first)
			r.ageRequests(freeSpaceWaitNs)
			r.pass(ms)
			r.expectReply(call, c.later)
		})
	}
}

func TestALagCheckCountsOnlyVoters(t *testing.T) {
	c := statetest.New(t, membership.MaxFeatureLevel, 5, 0)
	c.State.Voters.Cur = nodes{1, 2, 3}
	r := newRig(t, c)
	for reply, want := range map[string]string{"": succeeds, "unknown request": "may lag"} {
		r.forget()
		call := r.ask(wire.AdminRequest{Kind: wire.KindLagCheck})
		r.expect("receivers", r.receivers(isRequest), nodes{2, 3})
		r.expectReply(call, waits)
		r.answerLast(3, wire.AdminReply{Err: reply})
		r.expectReply(call, want)
		r.answerLast(2, wire.AdminReply{Applied: 99}) // too late to matter
		r.expectReply(call, want)
	}
}

func TestNoVolumeGetsTheAddressOfAnotherTarget(t *testing.T) {
	r := servedBy(t, 3)
	r.say(3, func(hb *wire.Heartbeat) { hb.Others = []wire.OtherReport{{Slot: 5, MAC: alienMAC}} })
	create := statetest.Create(5, 2, 1, 8)
	group := &membership.GroupClone{Name: "g", Clones: []membership.MemberClone{{Parent: 1, Volume: *create}}}
	r.expectReply(r.propose(create), alienMAC.String())
	r.expectReply(r.propose(group), alienMAC.String())
}

func TestAPeersUnknownRequestIsRefused(t *testing.T) {
	r := following(t)
	r.from(2, wire.PeerMessage{Admin: &wire.AdminRequest{Kind: "newer", Index: 1}})
	r.expect("replies", r.receivers(isReply), nodes{2})
}

// The first proposal may still apply, and the operator would be told that it had failed.
func TestAProposalOnItsWayIsNotRefusedForFragmentation(t *testing.T) {
	r := following(t)
	r.stalled = true
	call := r.propose(statetest.Create(1, 2, 1, 100))
	r.n.State().Disk(2).CapacityMiB = 100
	r.say(2, func(hb *wire.Heartbeat) {
		hb.Notes = []wire.DiskNote{{Disk: 2, Pieces: slices.Repeat([]uint64{2}, 50)}}
	})
	r.pass(adminRetryNs)
	r.resume()
	r.expectReply(call, succeeds)
}

// A node also proposes this command on its own, to catch up before it answers another request.
func TestAnOperatorsProposalOfADeathIsAnswered(t *testing.T) {
	r := following(t)
	r.expectReply(r.propose(&membership.NodeDead{Node: 3, Term: 1}), succeeds)
}
